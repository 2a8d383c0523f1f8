/**
 * A mesh with a mix of Consul and Proconsul servers. Writes made under any leader apply on every server, and virtual
 * IPs, which each server computes itself, agree. With three versions, as during an upgrade from Consul 1.8, no server
 * crashes on another's writes.
 */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { sendTimeoutNow } from '../../support/elections.ts'
import { type Kind, missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

/** The error of 1.16 leaders for intention writes while a 1.8 server is present. */
const UPGRADE_IN_PROGRESS = /read only while being upgraded/

interface RaftServer {
  ID: string
  Node: string
  Leader: boolean
  Voter: boolean
}

const MESH = { settings: { connect: { enabled: true } } }

async function startServers(all: Secured, kinds: readonly Kind[], acl: object): Promise<SecuredAgent[]> {
  const servers: SecuredAgent[] = []
  for (const [n, kind] of kinds.entries()) {
    const options = { kind, name: `s${n}-${kind}`, server: true, expect: kinds.length, lan: servers }
    servers.push(await all.start({ ...options, ...MESH, acl: { ...acl } }))
  }
  return servers
}

/** Makes a server of the given kind the leader. Consul 1.8 has no endpoint that transfers leadership. */
async function makeLeader(all: Secured, servers: readonly SecuredAgent[], kind: Kind): Promise<void> {
  await all.until(`one of ${kind} leads`, async () => {
    const path = '/v1/operator/raft/configuration?stale'
    const { Servers } = await servers.at(-1)!.must<{ Servers: RaftServer[] }>('GET', path)
    const of = ({ Node }: RaftServer) => servers.find(({ name }) => name === Node)!
    const leader = Servers.find(({ Leader }) => Leader)
    if (leader === undefined) return false
    if (of(leader).kind === kind) return (await of(leader).request('PUT', '/v1/kv/x', 'x')).status === 200
    if (of(leader).kind === '1.8.7') {
      const { address, ports } = servers.find((server) => server.kind === kind)!
      await sendTimeoutNow({ host: address, port: ports.server })
    } else {
      const { ID } = Servers.find((server) => of(server).kind === kind)!
      await of(leader).request('POST', `/v1/operator/raft/transfer-leader?id=${ID}`)
    }
    return false
  })
}

/**
 * Through each server, writes a proxy service, a config entry and intentions by name and by ID, and requests a leaf
 * certificate.
 */
async function writeAll(all: Secured, servers: readonly SecuredAgent[], mark: string): Promise<void> {
  for (const [n, at] of servers.entries()) {
    const name = `${mark}-${n}`
    const put = async (path: string, body: unknown, method = 'PUT') => {
      let summary = ''
      await all.until(`${method} ${path} at ${at.name}`, async () => {
        const response = await at.request(method, path, body)
        summary = `${response.status} ${response.body}`
        return response.status === 200 || UPGRADE_IN_PROGRESS.test(response.body)
      })
      return summary
    }
    const proxyFields = { Proxy: { DestinationServiceName: name } }
    const Service = { Service: `${name}-proxy`, Kind: 'connect-proxy', Port: 80, ...proxyFields }
    await put('/v1/catalog/register', { Node: `node-${name}`, Address: '10.0.0.9', Service })
    await put('/v1/config', { Kind: 'service-defaults', Name: name, Protocol: 'tcp' })
    await put('/v1/connect/intentions', { ...SOURCE, DestinationName: name, Action: 'deny' }, 'POST')
    // Consul 1.8 leaders do not support this operation.
    if (servers.every(({ kind }) => kind !== '1.8.7')) {
      await put(`/v1/connect/intentions/exact?source=by-name&destination=named-${name}`, { Action: 'allow' })
    }
    assert.match(await put(`/v1/agent/connect/ca/leaf/${name}`, undefined, 'GET'), /BEGIN CERTIFICATE/)
  }
}

const SOURCE = { SourceName: 'web', SourceType: 'consul' }

/** The intentions and proxy addresses in a server's own state. */
async function stateOf(at: SecuredAgent): Promise<unknown> {
  const intentions = await at.must<Record<string, unknown>[]>('GET', '/v1/connect/intentions?stale')
  const services = await at.must<Record<string, unknown>>('GET', '/v1/catalog/services?stale')
  const proxies = Object.keys(services).filter((name) => name.endsWith('-proxy'))
  const addresses = await Promise.all(
    proxies.map(async (name) => {
      const [row] = await at.must<{ ServiceTaggedAddresses?: object }[]>('GET', `/v1/catalog/service/${name}?stale`)
      return [name, row?.ServiceTaggedAddresses ?? {}]
    }),
  )
  const rows = intentions.map(({ ID, SourceName, DestinationName, Action }) => [
    ID,
    SourceName,
    DestinationName,
    Action,
  ])
  return JSON.stringify({ rows, addresses: addresses.sort() })
}

async function sameEverywhere(all: Secured, servers: readonly SecuredAgent[]): Promise<string> {
  let states: unknown[] = []
  await all
    .until('all servers agree', async () => {
      states = await Promise.all(servers.map(stateOf))
      return states.every((state) => state === states[0])
    })
    .catch((error: unknown) => {
      for (const state of states) assert.equal(state, states[0])
      throw error
    })
  return String(states[0])
}

/** Consul's leader refuses this write. When Proconsul proposes it, Consul's servers must apply it too. */
async function rewriteProxyDefaults(all: Secured, servers: readonly SecuredAgent[]): Promise<void> {
  await makeLeader(all, servers, 'ours')
  const defaults = (Config: object) => ({
    Kind: 'proxy-defaults',
    Name: 'global',
    Config: { protocol: 'http', ...Config },
  })
  const router = { Kind: 'service-router', Name: 'routed', Routes: [{ Match: { HTTP: { PathExact: '/a' } } }] }
  for (const entry of [defaults({}), router, defaults({ rewritten: true })]) {
    await all.until(`${entry.Kind} to be written`, () => servers[0]!.must('PUT', '/v1/config', entry))
  }
  for (const at of servers) {
    await all.until(`${at.name} to apply it`, async () =>
      (await at.request('GET', '/v1/config/proxy-defaults/global?stale')).body.includes('rewritten'),
    )
  }
}

for (const kinds of [
  ['1.16.4', 'ours', '1.16.4'],
  ['ours', '1.16.4', 'ours'],
] as const) {
  suite(`the mesh of ${kinds.join(', ')}`, { skip: missing(...kinds), timeout: 300_000 }, () => {
    const all = secured()
    after(() => all.stop())

    test('has the same state on every server under any leader', async () => {
      const servers = await startServers(all, kinds, {})
      let state = ''
      for (const kind of ['1.16.4', 'ours', '1.16.4'] as const) {
        await makeLeader(all, servers, kind)
        await writeAll(all, servers, `by-${kind.replaceAll('.', '')}-${Math.random().toString(36).slice(2, 6)}`)
        state = await sameEverywhere(all, servers)
      }
      // Consul leaders enable virtual IPs some time after their election, so the first may go to a config entry.
      assert.match(state, /240\.0\.0\./)
      await rewriteProxyDefaults(all, servers)
    })
  })
}

suite('the mesh of three kinds of servers', { skip: missing('1.8.7', '1.16.4'), timeout: 300_000 }, () => {
  const all = secured()
  after(() => all.stop())

  test('works under each leader, and assigns virtual IPs once the 1.8 server has left', async () => {
    // With ACLs enabled, 1.8 servers crash on writes of 1.16 leaders, even without Proconsul.
    const acl = { enabled: false }
    // As in an upgrade, the oldest leads first. It cannot once 1.16.4 has led, which changes the CA provider's ID.
    const servers = await startServers(all, ['1.8.7'], acl)
    const read = <T>(path: string) => servers[0]!.must<T>('GET', path)
    await all.until('a CA', async () => (await read<{ Roots: unknown[] }>('/v1/connect/ca/roots')).Roots.length > 0)
    for (const kind of ['1.16.4', 'ours'] as const) {
      const name = `s${servers.length}-${kind}`
      servers.push(await all.start({ kind, name, server: true, expect: 0, lan: servers, ...MESH, acl }))
    }
    await all.until('three voters', async () => {
      const { Servers } = await read<{ Servers: RaftServer[] }>('/v1/operator/raft/configuration')
      return Servers.filter(({ Voter }) => Voter).length === 3
    })
    for (const kind of ['1.8.7', 'ours'] as const) {
      await makeLeader(all, servers, kind)
      await writeAll(all, servers, `by-${kind.replaceAll('.', '')}-${Math.random().toString(36).slice(2, 6)}`)
      assert.doesNotMatch(await sameEverywhere(all, servers), /240\.0\.0\./)
    }
    await makeLeader(all, servers, '1.16.4')
    for (const { name, agent } of servers) assert.equal(agent.child.exitCode, null, name)
    const [old, ...others] = servers
    await makeLeader(all, servers, 'ours')
    await old!.request('PUT', '/v1/agent/leave').catch(() => {})
    await all.until('there are addresses', async () => /240\.0\.0\./.test(await sameEverywhere(all, others)))
  })
})
