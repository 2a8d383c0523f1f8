/** `operator top` on two secured servers with a client agent in front, and on a server with read workers. */

import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { TopCaller, TopReport } from '../../../src/model/cluster/top.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { queryDns } from '../../support/dns-client.ts'
import { grpcApi } from '../../support/grpc-api.ts'
import { runCommand } from '../../support/process.ts'
import { startWorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'
import { NO_READ_WORKERS } from '../../support/system-features.ts'

interface Token {
  AccessorID: string
  SecretID: string
}

const VALUE = 'v'.repeat(10_000)
const MADE_UP = '99999999-9999-4999-8999-999999999999'

suite('operator top', { timeout: 240_000 }, () => {
  const world = secured()
  let first: SecuredAgent
  let second: SecuredAgent
  let client: SecuredAgent
  let operator: Token

  async function createToken(
    Name: string,
    Rules = 'key_prefix "" { policy = "read" } service_prefix "" { policy = "read" }',
  ) {
    await client.must('PUT', '/v1/acl/policy', { Name, Rules })
    const token = await client.must<Token>('PUT', '/v1/acl/token', { Description: `the ${Name}`, Policies: [{ Name }] })
    for (const server of [first, second]) {
      const read = () => server.request('GET', '/v1/acl/token/self?stale', undefined, token.SecretID)
      await world.until('the token is replicated', async () => (await read()).status === 200)
    }
    return token
  }

  async function callerOf(
    scope: string,
    { AccessorID }: Token,
    method: string,
    at = client,
  ): Promise<TopCaller | undefined> {
    const { Callers } = await at.must<TopReport>('GET', `/v1/${scope}/top?group-by=accessor,method&limit=1000`)
    return Callers.find(({ Accessor, Method }) => Accessor === AccessorID && Method.endsWith(method))
  }

  const top = (...args: string[]) =>
    runCommand(['operator', 'top', `-http-addr=127.0.0.1:${client.ports.http}`, `-token=${MANAGEMENT}`, ...args])

  before(async () => {
    const ca = await makeTestCa()
    const { cert, key } = await ca.issue(serverNames())
    const files = writeAll(world.folder, { ca: ca.cert, cert, key })
    const verify = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
    const tls = { internal_rpc: { ca_file: files.ca, cert_file: files.cert, key_file: files.key, ...verify } }
    const common = { kind: 'ours', settings: { ...PATIENT_GOSSIP, tls } } as const
    first = await world.start({ ...common, name: 'first', server: true, grpc: true })
    ;[second, client] = await Promise.all([
      world.start({ ...common, name: 'second', server: true, expect: 0, lan: [first] }),
      world.start({ ...common, name: 'client', lan: [first] }),
    ])
    for (const agent of [first, second, client])
      await world.until('it serves writes', async () => (await agent.request('PUT', '/v1/kv/a', VALUE)).status === 200)
    operator = await createToken('operator', 'operator = "read"')
  })
  after(() => world.stop())

  test('a client agent counts its HTTP requests, and the servers their RPCs', async () => {
    const app = await createToken('app')
    for (let i = 0; i < 10; i++) await client.must('GET', '/v1/kv/a', undefined, app.SecretID)
    for (let i = 0; i < 3; i++) await client.must('GET', '/v1/catalog/services?cached', undefined, app.SecretID)
    const http = (await callerOf('agent', app, 'GET /v1/kv/'))!
    assert.deepEqual([http.Requests, http.Description, http.Watches], [10, 'the app', 0])
    assert.ok(http.MainThreadMs > 0 && http.BytesOut > 10 * VALUE.length)
    assert.equal((await callerOf('agent', app, 'GET /v1/catalog/services'))?.Requests, 3)
    const rpc = (await callerOf('operator', app, 'RPC KVS.Get'))!
    // A follower forwards them to the leader.
    assert.ok([10, 20].includes(rpc.Requests), `${rpc.Requests}`)
    assert.ok(rpc.MainThreadMs > 0 && rpc.BytesIn > 0 && rpc.BytesOut >= VALUE.length)
  })

  test('a blocking query is an open watch, and its later runs are charged to it', async () => {
    const watcher = await createToken('watcher')
    const { headers } = await first.request('GET', '/v1/kv/a')
    const blocked = client.request(
      'GET',
      `/v1/kv/a?stale&index=${Number(headers['x-consul-index']) + 1e6}`,
      undefined,
      watcher.SecretID,
    )
    blocked.catch(() => {})
    const usage = () => callerOf('operator', watcher, 'RPC KVS.Get')
    await world.until('the query blocks', async () => (await usage())?.Watches === 1)
    assert.equal((await callerOf('agent', watcher, 'GET /v1/kv/'))?.Watches, 1)
    const before = (await usage())!
    await client.must('PUT', '/v1/kv/a', `${VALUE}w`)
    await world.until('it has run again', async () => (await usage())!.MainThreadMs > before.MainThreadMs)
    assert.equal((await usage())!.Requests, before.Requests)
    await client.must('DELETE', `/v1/acl/token/${watcher.AccessorID}`)
    assert.equal((await blocked).status, 403)
    for (const scope of ['agent', 'operator']) {
      await world.until('the watch has ended', async () => {
        const { Callers } = await client.must<TopReport>('GET', `/v1/${scope}/top?group-by=method&limit=1000`)
        return Callers.every(({ Method, Watches }) => Watches === 0 || !/kv/i.test(Method))
      })
    }
  })

  test('subscriptions, public gRPC streams and DNS queries are counted', async () => {
    const mesh = await createToken('mesh', 'service_prefix "" { policy = "write" } node_prefix "" { policy = "read" }')
    await client.must('GET', '/v1/health/service/consul?cached', undefined, mesh.SecretID)
    await world.until('it is subscribed', async () => (await callerOf('operator', mesh, '/Subscribe'))?.Watches === 1)
    assert.ok((await callerOf('operator', mesh, '/Subscribe'))!.BytesOut > 0)

    const api = grpcApi(`127.0.0.1:${first.ports.grpc}`)
    try {
      await api.watch('watchServers', {}, mesh.SecretID)()
      const stream = (await callerOf('agent', mesh, '/WatchServers', first))!
      assert.deepEqual([stream.Requests, stream.Watches, stream.BytesOut > 0], [1, 1, true])
    } finally {
      api.close()
    }
    await world.until('it has ended', async () => (await callerOf('operator', mesh, '/WatchServers'))?.Watches === 0)

    await client.must('PUT', '/v1/agent/token/dns', { Token: mesh.SecretID })
    for (let i = 0; i < 4; i++) await queryDns(client.ports.dns, 'consul.service.consul')
    const dns = (await callerOf('agent', mesh, 'DNS query'))!
    assert.deepEqual([dns.Requests, dns.BytesOut > dns.BytesIn, dns.MainThreadMs > 0], [4, true, true])
  })

  test('it needs operator:read, shows descriptions only to those who may read them, and never a secret', async () => {
    await client.request('GET', '/v1/kv/a', undefined, MADE_UP)
    for (const path of ['/v1/agent/top?limit=1000', '/v1/operator/top?limit=1000']) {
      assert.equal((await client.request('GET', path, undefined, '')).status, 403)
      const { body } = await client.request('GET', path, undefined, operator.SecretID)
      const { Callers }: TopReport = JSON.parse(body)
      assert.ok(Callers.some(({ Accessor, Address }) => Accessor === '(unknown)' && Address === '127.0.0.1'))
      assert.ok(Callers.every(({ Accessor, Description }) => Description === '' || Accessor === operator.AccessorID))
      for (const secret of [MADE_UP, MANAGEMENT, operator.SecretID]) assert.ok(!body.includes(secret))
    }
    for (const query of ['sort=x', 'group-by=method,x', 'limit=0', 'limit=1001'])
      assert.equal((await client.request('GET', `/v1/operator/top?${query}`)).status, 400, query)
  })

  test('the command groups, sorts and limits, and names the servers that do not report', async () => {
    const [table, json, unknown] = await Promise.all([
      top('-local', '-limit=2'),
      top('-format=json', '-group-by=node', '-sort=requests'),
      top('-node=client'),
    ])
    assert.match(
      table.stdout,
      /^Callers of client in the last \d+ s\n\nAccessor +Address +Method +Requests .*\n.*\n.*\nTotal /,
    )
    const { Callers, Total }: TopReport = JSON.parse(json.stdout)
    assert.deepEqual(Callers.map(({ Node }) => Node).sort(), ['first', 'second'])
    assert.ok(Callers[0]!.Requests >= Callers[1]!.Requests)
    assert.equal(Callers[0]!.Requests + Callers[1]!.Requests, Total.Requests)
    assert.deepEqual([unknown.code, unknown.stderr], [1, 'client is not reporting: not a server of this datacenter\n'])

    await second.agent.kill()
    const { code, stdout, stderr } = await top()
    assert.equal(code, 0)
    assert.match(stdout, /^Callers of first in/)
    assert.match(stderr, /^second is not reporting: /)
  })
})

test('the requests and watches of read workers are in the report of their server', {
  skip: NO_READ_WORKERS,
  timeout: 120_000,
}, async (t) => {
  const server = await startWorkerServer({ min: 1, max: 1 })
  t.after(server.stop)
  await server.put('/v1/kv/a', VALUE)
  async function reads(): Promise<TopCaller> {
    const { Callers }: TopReport = JSON.parse((await server.main('GET', '/v1/agent/top?limit=1000')).body)
    return Callers.find(({ Method }) => Method === 'GET /v1/kv/')!
  }
  const send = server.connection()
  for (let i = 0; i < 5; i++) await send('GET', '/v1/kv/a')
  const { Requests, WorkerMs, Address } = await reads()
  assert.deepEqual([Requests, WorkerMs > 0, Address], [5, true, '127.0.0.1'])
  const abort = new AbortController()
  send('GET', '/v1/kv/a?index=1000000', { signal: abort.signal }).catch(() => {})
  await server.until('it blocks', async () => (await reads()).Watches === 1)
  abort.abort()
  await server.until('it has ended', async () => (await reads()).Watches === 0)
})
