/** Leases and external checks on three servers and a client agent, with TLS and default deny. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo, Server } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import type { TLSSocket } from 'node:tls'
import { connect } from '../../../src/api/index.ts'
import { openApi } from '../../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { makeOpenApiValidator } from '../../support/openapi-responses.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const cluster = secured()
const { until } = cluster
const servers: SecuredAgent[] = []
let client: SecuredAgent
let clientConfig: string
const TOKENS = { web: '22222222-2222-2222-2222-222222222222', checker: '33333333-3333-3333-3333-333333333333' }
const ALLOWED = { allowed_networks: ['127.0.0.1/32'] }
const api = (agent: SecuredAgent, token = MANAGEMENT) =>
  connect({ address: `http://127.0.0.1:${agent.ports.http}`, token })

let isHealthy = true
let forbiddenConnections = 0
const presentedCertificates = new Set<unknown>()
const closers: (() => void)[] = []
const targets = { http: '', https: '', http2: '', udp: '', forbidden: '' }

async function listen(server: Server, host = '127.0.0.1'): Promise<string> {
  await once(server.listen(0, host), 'listening')
  closers.push(() => server.close())
  return `${host}:${(server.address() as AddressInfo).port}`
}

async function startTargets(tls: { cert: string; key: string }): Promise<void> {
  targets.forbidden = await listen(
    createServer((_, response) => response.end()).on('connection', () => forbiddenConnections++),
    '127.0.0.2',
  )
  targets.http = await listen(
    createServer(({ url }, response) => {
      if (url === '/away') return response.writeHead(302, { Location: `http://${targets.forbidden}` }).end()
      return response.writeHead(isHealthy || url === '/steady' ? 200 : 500).end('the body')
    }),
  )
  targets.https = await listen(
    createHttpsServer({ ...tls, requestCert: true, rejectUnauthorized: false }, ({ socket }, response) => {
      presentedCertificates.add((socket as TLSSocket).getPeerCertificate().subject?.CN)
      response.end()
    }),
  )
  const http2 = createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
    stream
      .on('error', () => {})
      .respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
    stream.resume().end(Uint8Array.of(0, 0, 0, 0, 2, 8, 1))
  })
  targets.http2 = await listen(http2)
  const udp = createSocket('udp4').on('message', (_, { port, address }) => udp.send('pong', port, address))
  await once(udp.bind(0, '127.0.0.1'), 'listening')
  closers.push(() => udp.close())
  targets.udp = `127.0.0.1:${udp.address().port}`
}

before(async () => {
  const ca = await makeTestCa()
  const pair = await ca.issue(serverNames())
  await startTargets(pair)
  const files = writeAll(join(cluster.folder, 'tls'), { ca_file: ca.cert, cert_file: pair.cert, key_file: pair.key })
  const common = {
    ...PATIENT_GOSSIP,
    tls: { defaults: { ...files, verify_incoming: true, verify_outgoing: true } },
    enable_agent_tls_for_checks: true,
  }
  const proconsul = { agentless: { leases: true }, external_checks: { ...ALLOWED, ca_file: files.ca_file } }
  for (const name of ['s1', 's2', 's3']) {
    // Servers need no token of their own to run checks.
    const options = { server: true, expect: 3, lan: servers, settings: { ...common, proconsul }, acl: { tokens: {} } }
    servers.push(await cluster.start({ kind: 'ours', name, ...options }))
  }
  client = await cluster.start({ kind: 'ours', name: 'client', lan: servers, settings: common })
  clientConfig = join(cluster.folder, 'client-3.json')
  await until('a leader', async () => (await client.must<string>('GET', '/v1/status/leader')) !== '')
  await until('three checkers', async () => (await api(client).operator.agentless()).Checkers.length === 3)
  const Rules = 'node_prefix "" { policy = "write" }\nservice_prefix "" { policy = "write" }'
  await api(client).acl.policies.create({ Name: 'checker', Rules })
  await api(client).acl.tokens.create({ SecretID: TOKENS.checker, Policies: [{ Name: 'checker' }] })
  await api(client).acl.tokens.create({ SecretID: TOKENS.web, ServiceIdentities: [{ ServiceName: 'web' }] })
})

after(async () => {
  await cluster.stop()
  for (const close of closers) close()
})

function register(Node: string, Service: string, checks: Record<string, object>, Status = 'critical') {
  const Checks = Object.entries(checks).map(([Name, Definition]) => ({ Name, ServiceID: Service, Status, Definition }))
  const registration = {
    Node,
    Address: '10.0.0.1',
    NodeMeta: { 'external-node': 'true' },
    Service: { Service },
    Checks,
  }
  return api(client).catalog.register(registration)
}

const checksOf = async (node: string) => (await api(client).health.node(node)).value
const hasStatus = (node: string, status: string) =>
  until(`the checks of ${node} are ${status}`, async () => {
    const checks = await checksOf(node)
    assert.deepEqual([...new Set(checks.map(({ Status }) => Status))], [status], JSON.stringify(checks))
    return true
  })
const isGone = (node: string) =>
  until(`the service of ${node} is gone`, async () => (await checksOf(node)).length === 0)

test("the servers run every kind of network check, without the agent's certificate", async () => {
  const Interval = '1s'
  await register('kinds', 'db', {
    http: { HTTP: `http://${targets.http}/steady`, Interval },
    https: { HTTP: `https://${targets.https}`, Interval },
    tcp: { TCP: targets.http, Interval },
    udp: { UDP: targets.udp, Interval },
    grpc: { GRPC: targets.http2, Interval },
    h2ping: { H2PING: targets.http2, H2PingUseTLS: false, Interval },
  })
  await hasStatus('kinds', 'passing')
  assert.match((await checksOf('kinds')).find(({ Name }) => Name === 'http')!.Output, /200 OK Output: the body$/)
  assert.deepEqual([...presentedCertificates], [undefined])
})

test('a registration without a status keeps the result of an unchanged check that a checker runs', async () => {
  const probe = { TCP: targets.http, Interval: '1s' }
  const checks = { same: probe, changed: probe }
  await register('again', 'db', checks)
  await hasStatus('again', 'passing')
  await register('again', 'db', { manual: {} }, 'passing')
  const same = async () => (await checksOf('again')).find(({ Name }) => Name === 'same')!
  const before = await same()
  await register('again', 'db', { ...checks, changed: { TCP: targets.forbidden }, manual: {} }, '')
  assert.deepEqual(await same(), before)
  const statuses = (await checksOf('again')).map(({ Name, Status }) => `${Name} ${Status}`)
  assert.deepEqual(statuses, ['changed critical', 'manual critical', 'same passing'])
  await register('again', 'db', { same: probe }, 'warning')
  assert.notEqual((await same()).ModifyIndex, before.ModifyIndex)
  await api(client).catalog.deregister({ Node: 'again' })
})

test('a target outside the networks is refused, also after a redirect, and a script is never run', async () => {
  const marker = join(cluster.folder, 'ran')
  await register('script', 'db', { script: { ScriptArgs: ['touch', marker], Interval: '1s' } })
  const soon = { Interval: '1s', DeregisterCriticalServiceAfter: '1s' }
  const checks = { direct: { TCP: targets.forbidden, ...soon }, away: { HTTP: `http://${targets.http}/away`, ...soon } }
  await register('outside', 'db', checks, 'passing')
  await hasStatus('outside', 'critical')
  for (const { Output } of await checksOf('outside')) assert.match(Output, /127\.0\.0\.2.*allowed_networks/)
  assert.deepEqual([forbiddenConnections, existsSync(marker)], [0, false])
})

test('a failing check becomes critical, and then deregisters its service but not its node', async () => {
  const failing = { HTTP: `http://${targets.http}`, Interval: '1s', DeregisterCriticalServiceAfter: '1s' }
  await register('failing', 'db', { failing })
  await hasStatus('failing', 'passing')
  isHealthy = false
  await isGone('failing')
  assert.notEqual((await api(client).catalog.node('failing')).value, null)
  assert.equal((await checksOf('outside')).length, 2)
})

test("a lease is renewed through any agent, by its service's token only, and its row stays the same", async () => {
  await register('tasks', 'web', { lease: { TTL: '1h' } })
  await register('tasks', 'db', { other: { TTL: '1h' } })
  await until('the leader accepts a renewal', () =>
    api(client, TOKENS.web)
      .catalog.renew('tasks', 'lease')
      .then(() => true),
  )
  const before = await checksOf('tasks')
  assert.deepEqual(
    before.map(({ Status }) => Status),
    ['passing', 'critical'],
  )
  for (const agent of [...servers, client]) {
    assert.ok(await api(agent, TOKENS.web).catalog.renew('tasks', 'lease'))
    await assert.rejects(api(agent, TOKENS.web).catalog.renew('tasks', 'other'), /Permission denied/)
  }
  for (const { agent } of servers) assert.doesNotMatch(agent.output(), /a server lacks proconsul.agentless.leases/)
  assert.deepEqual(await checksOf('tasks'), before)
})

test('the endpoints respond as the OpenAPI description says', async () => {
  const described = makeOpenApiValidator(openApi(ROUTES))
  for (const [method, url, expected, content] of [
    ['PUT', '/v1/catalog/renew/lease?node=tasks', 200, ''],
    ['PUT', '/v1/catalog/renew/missing?node=tasks', 404, 'missing'],
    ['GET', '/v1/catalog/monitors?node=tasks', 200, '"lease"'],
    ['GET', '/v1/catalog/monitors?node=kinds', 200, '"probe"'],
    ['GET', '/v1/operator/agentless', 200, '"s1"'],
  ] as const) {
    const { status, headers, body } = await client.request(method, url)
    assert.ok(status === expected && body.includes(content), `${url}: ${status} ${body}`)
    const pairs = Object.entries(headers).map(([name, value]): [string, string] => [name, String(value)])
    assert.equal(described.responseError({ method, url, status, headers: pairs, body }), undefined)
  }
})

test('timers start again after a restore', async () => {
  await register('restored', 'web', { lease: { TTL: '1h' } }, 'passing')
  await register('short', 'web', { lease: { TTL: '2s', DeregisterCriticalServiceAfter: '1s' } }, 'passing')
  const snapshot = await buffer((await api(client).snapshot.save()).archive)
  await api(client).catalog.deregister({ Node: 'restored' })
  await isGone('short')
  await api(client).snapshot.restore(Readable.from([snapshot]))
  await until('the restored lease is known', async () => Boolean(await api(client).catalog.renew('restored', 'lease')))
  await isGone('short')
})

test('a client agent takes the work after a reload, once it has a token that may write everything', async () => {
  const settings = JSON.parse(readFileSync(clientConfig, 'utf8'))
  const reload = (token: string) => {
    writeFileSync(clientConfig, JSON.stringify({ ...settings, proconsul: { external_checks: { ...ALLOWED, token } } }))
    return client.must('PUT', '/v1/agent/reload')
  }
  await reload(TOKENS.web)
  await client.agent.printed(/cannot run external checks: set proconsul.external_checks.token/)
  await reload(TOKENS.checker)
  await register('moved', 'db', { tcp: { TCP: targets.http, Interval: '1s' } })
  await until('the client agent runs the check', async () => {
    return (await api(client).catalog.monitors({ node: 'moved' })).Monitors[0]?.Checker === 'client'
  })
  await client.agent.kill()
})

test('a frozen leader is replaced: checks and leases go on, and it follows when it wakes', async (t) => {
  let old: SecuredAgent | undefined
  await until('a leader', async () => {
    const { Leader } = await api(servers[0]!).operator.agentless()
    old = servers.find(({ name }) => name === Leader)
    return true
  })
  const other = servers.find((server) => server !== old)!
  client = other
  t.after(() => old!.agent.child.kill('SIGCONT'))
  old!.agent.child.kill('SIGSTOP')
  await until('another leader', async () => {
    const leader = await other.must<string>('GET', '/v1/status/leader')
    return leader !== '' && !leader.endsWith(`:${old!.ports.server}`)
  })
  await register('later', 'db', { tcp: { TCP: targets.http, Interval: '1s' } })
  await register('expiring', 'web', { lease: { TTL: '1s' } }, 'passing')
  await hasStatus('later', 'passing')
  await hasStatus('expiring', 'critical')
  await until('the leader accepts a renewal', () =>
    api(other)
      .catalog.renew('tasks', 'lease', { status: 'critical' })
      .then(() => true),
  )
  // This renewal waits in a socket. By the state that the old leader wakes with, there would be nothing to write.
  const renewal = old!.request('PUT', '/v1/catalog/renew/lease?node=tasks')
  old!.agent.child.kill('SIGCONT')
  if ((await renewal).status === 200) assert.equal((await checksOf('tasks'))[0]!.Status, 'passing')
})
