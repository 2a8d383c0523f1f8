/**
 * What resolvers need of a real agent: none of a recursor's DNS cookies, and empty non-terminals, which reveal
 * only names that the DNS token may read.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import dnsPacket, { type OptAnswer, type Packet, type RecordType } from 'dns-packet'
import type { Listener } from '../../../src/host/host.ts'
import { listenUdp } from '../../../src/host/net/udp.ts'
import { queryRaw } from '../../support/dns-bytes.ts'
import { queryDns } from '../../support/dns-client.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'

const COOKIE = 10
const DNS_TOKEN = '22222222-2222-2222-2222-222222222222'
const RULES = `
  node_prefix "" { policy = "read" }
  node_prefix "secret" { policy = "deny" }
  service_prefix "" { policy = "read" }
  service "vault" { policy = "deny" }`

const cluster = secured()
let recursor: Listener
let server: SecuredAgent
let client: SecuredAgent

/** Like BIND, it appends its own cookie to a client's. */
function respond(bytes: Uint8Array): Uint8Array {
  const { id, questions, additionals = [] } = dnsPacket.decode(Buffer.from(bytes))
  for (const { options } of additionals as OptAnswer[]) {
    for (const option of options as unknown as { code: number; data: Buffer }[])
      if (option.code === COOKIE) option.data = Buffer.concat([option.data.subarray(0, 8), Buffer.alloc(16, 1)])
  }
  const answers = [{ type: 'A', name: questions![0]!.name, data: '192.0.2.1' } as const]
  return dnsPacket.encode({ type: 'response', id, questions, answers, additionals })
}

function register(Node: string, Service: string, Tags: string[], more: object = {}, Status = 'passing') {
  const entry = {
    Node,
    Address: '10.0.0.1',
    Service: { Service, Tags, ...more },
    Check: { Name: Service, ServiceID: Service, Status },
  }
  return server.must('PUT', '/v1/catalog/register', entry)
}

async function rcodeOf(agent: SecuredAgent, name: string, type: RecordType = 'A'): Promise<string> {
  const { rcode, answers } = (await queryDns(agent.ports.dns, `${name}.consul`, type)) as {
    rcode?: string
    answers?: unknown[]
  }
  return answers?.length ? 'records' : rcode!
}

before(async () => {
  recursor = await listenUdp({ host: '127.0.0.1', port: 0 }, (bytes, from, port) => port.send(respond(bytes), from))
  const options = {
    kind: 'ours' as const,
    acl: { tokens: { agent: MANAGEMENT, dns: DNS_TOKEN } },
    settings: { recursors: [`127.0.0.1:${recursor.address.port}`] },
  }
  server = await cluster.start({ ...options, name: 'server', server: true })
  await cluster.until('a leader', async () => (await server.request('GET', '/v1/acl/tokens')).status === 200)
  await server.must('PUT', '/v1/acl/policy', { Name: 'dns', Rules: RULES })
  await server.must('PUT', '/v1/acl/token', { SecretID: DNS_TOKEN, Policies: [{ Name: 'dns' }] })
  await register('db1.EU.example', 'web', ['v1.2.Stable'], { Ports: [{ Name: 'http', Port: 80, Default: true }] })
  await register('db2.eu.example', 'web', ['v0.old'], {}, 'critical')
  await register('db1.EU.example', 'vault', ['a.b'])
  await register('secret1.hidden', 'web', ['x.covert'])
  await register('secret2', 'db', [])
  await register('db3.secret2', 'db', [])
  client = await cluster.start({ ...options, name: 'client', lan: [server] })
  await cluster.until(
    'the client has joined',
    async () => (await client.request('GET', '/v1/acl/tokens')).status === 200,
  )
})
after(async () => {
  await cluster.stop()
  await recursor.close()
})

async function exchange(query: Packet): Promise<Packet> {
  const bytes = dnsPacket.encode({ type: 'query', id: 1, ...query })
  const response = await queryRaw(`127.0.0.1:${client.ports.dns}`, { line: '', bytes, network: 'udp', random: false })
  return dnsPacket.decode(Buffer.from(response!))
}

test("no response has a server cookie, after which c-ares would discard the agent's own", async () => {
  const opt = { type: 'OPT', name: '.', udpPayloadSize: 1232, options: [{ code: COOKIE, data: Buffer.alloc(8, 7) }] }
  for (const name of ['example.com', 'web.service.consul']) {
    const { answers, additionals } = await exchange({
      flags: dnsPacket.RECURSION_DESIRED,
      questions: [{ type: 'A', name }],
      additionals: [opt as unknown as OptAnswer],
    })
    assert.deepEqual([answers!.length, (additionals!.at(-1) as OptAnswer).options], [1, []], name)
  }
})

test('a resolver that looks for zone cuts finds none below the domain', async () => {
  const found = async (name: string, flags: number) => {
    const { answers, authorities } = await exchange({ flags, questions: [{ type: 'NS', name }] })
    return [...answers!, ...authorities!].map(({ type }) => type)
  }
  assert.deepEqual(await found('service.consul', 0), ['SOA'])
  await cluster.until('the server is in the catalog', async () => (await found('consul', 0))[0] === 'NS')
  assert.deepEqual(await found('service.consul', dnsPacket.RECURSION_DESIRED), ['NS'])
})

const PARENTS = [
  ...['_tcp.service', '_tcp.service.dc1', '_tcp.service.dc1.dc', '_tcp.service.http.port', '_tcp.query'],
  ...['_tcp', '_tcp.dc1', '_stable.service'],
  ...['stable.web.service', '2.stable.web.service.dc1', 'port.web.service', 'stable.web.service.http.port'],
  ...['example.node', 'eu.example.node.dc1', 'secret2.node'],
]
const MISSING = [
  ...['table.web.service', 'v1.web.service', 'port.db.service', 'stable.web.service.sql.port', 'stable.none.service'],
  ...['ample.node', 'db1.node', '_none._tcp', '_none._tcp.service', '_tcp.service.nowhere', 'tcp.service', 'tcp'],
  // Their only children are unhealthy, or hidden by ACLs.
  ...['old.web.service', 'b.vault.service', 'covert.web.service', 'hidden.node', '_vault._tcp'],
]

test('a name exists if a name below it does that the token may read', async () => {
  for (const agent of [server, client]) {
    for (const type of ['A', 'AAAA', 'TXT'] as const) {
      for (const name of PARENTS) assert.equal(await rcodeOf(agent, name, type), 'NOERROR', `${name} ${type}`)
      for (const name of MISSING) assert.equal(await rcodeOf(agent, name, type), 'NXDOMAIN', `${name} ${type}`)
    }
    for (const name of ['_tcp', '_tcp.service', 'stable.web.service', 'port.web.service'])
      assert.equal(await rcodeOf(agent, name, 'SRV'), 'NOERROR', name)
    assert.deepEqual(
      [await rcodeOf(agent, '_web._tcp'), await rcodeOf(agent, '_web._tcp', 'SRV')],
      ['NOERROR', 'records'],
    )
  }
})

test("a node's parent comes and goes with it, also in a client agent's view", async () => {
  const becomes = (rcode: string) => cluster.until(rcode, async () => (await rcodeOf(client, 'us.node')) === rcode)
  for (let i = 0; i < 20; i++) assert.equal(await rcodeOf(client, 'us.node'), 'NXDOMAIN')
  await register('db.us', 'db', [])
  await becomes('NOERROR')
  await server.must('PUT', '/v1/catalog/deregister', { Node: 'db.us' })
  await becomes('NXDOMAIN')
})
