/** A client cannot tell whether a read worker or the main thread serves it. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { get } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import { text } from 'node:stream/consumers'
import { after, afterEach, before, suite, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { serverNames, writeAll } from '../../support/certificates.ts'
import { queryDns } from '../../support/dns-client.ts'
import { type Response, startWorkerServer, type WorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT } from '../../support/secured.ts'

suite('a server with read workers', { timeout: 180_000 }, () => {
  let server: WorkerServer
  const names: Record<string, string> = { key: 'a', service: 'web', gateway: 'web', node: 'n1', state: 'any' }

  before(async () => {
    server = await startWorkerServer({ min: 2, max: 2 })
    await server.put('/v1/kv/a', 'first')
    const Service = { Service: 'web', Port: 80 }
    await server.put('/v1/catalog/register', {
      Node: 'n1',
      Address: '10.0.0.1',
      Service,
      Check: { Name: 'up', Status: 'passing' },
    })
    await server.put('/v1/config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
    const Failover = { NearestN: 1 }
    names.id = JSON.parse(
      (await server.main('POST', '/v1/query', { body: { Name: 'q', Service: { Service: 'web' } } })).body,
    ).ID
    await server.main('POST', '/v1/query', { body: { Name: 'far', Service: { Service: 'none', Failover } } })
    names.kind = 'service-defaults'
  })
  afterEach(() => server.closeConnections())
  after(() => server.stop())

  const blocked = (count: number) =>
    server.until(`${count} blocked`, async () => (await server.metric('rpc_queries_blocking')) >= count)

  async function tokenFor(name: string, Rules: string): Promise<{ SecretID: string; AccessorID: string }> {
    await server.put('/v1/acl/policy', { Name: name, Rules })
    return server.put('/v1/acl/token', { Policies: [{ Name: name }] })
  }

  test('a worker enforces templated policies', async () => {
    const TemplatedPolicies = [{ TemplateName: 'builtin/node', TemplateVariables: { Name: 'n1' } }]
    const { SecretID: token } = await server.put('/v1/acl/token', { TemplatedPolicies })
    const { body } = await server.fresh('GET', '/v1/catalog/nodes', { token })
    assert.deepEqual(
      JSON.parse(body).map(({ Node }: { Node: string }) => Node),
      ['n1'],
    )
  })

  test('every endpoint that workers serve responds as on the main thread', async () => {
    const paths = ROUTES.filter(({ endpoint }) => endpoint.readWorkers)
      .flatMap(operationsOf)
      .filter(({ method }) => method === 'GET')
      .map(({ path }) => path.replace(/\{(\w+)\}/, (_, name) => names[name]!))
    paths.push('/v1/query/far/execute', '/v1/kv/a/../../agent/self', '/v1/kv//a', '/v1/kv/missing', '/v1/catalog/none')
    const queries = [
      '',
      '?stale',
      '?consistent',
      '?near=_agent&pretty',
      '?dc=dc1',
      '?dc=nowhere',
      '?filter=(',
      '?stale&max_stale=1s',
      '?%63ached',
    ]
    // The agent cache reports a hit only the second time, and the last contact of a cached result is its age.
    const comparable = ({ status, headers: { date, age, 'x-cache': cache, ...headers }, body }: Response) => ({
      status,
      headers: cache === undefined ? headers : { ...headers, 'x-consul-lastcontact': undefined },
      body,
    })
    const connection = server.connection()
    const reads = await server.metric('workers_reads')
    for (const url of paths.flatMap((path) => queries.map((query) => path + query))) {
      for (const token of [MANAGEMENT, '', 'unknown']) {
        const options = { token, headers: { Connection: 'keep-alive' } }
        const before = comparable(await server.main('GET', url, options))
        const actual = comparable(await connection('GET', url, options))
        // The server's own registration and coordinate may change the state at any time.
        if (!isDeepStrictEqual(actual, before))
          assert.deepEqual(actual, comparable(await server.main('GET', url, options)), url)
      }
    }
    await server.until('workers served them', async () => (await server.metric('workers_reads')) > reads + paths.length)
  })

  test('an acknowledged write is visible on every connection, and no index goes back', async () => {
    const connections = [server.connection(), server.connection(), server.connection(), server.main]
    let index = 0
    for (let i = 0; i < 200; i++) {
      await connections[i % 4]!('PUT', '/v1/kv/counter', { body: String(i) })
      const reads = await Promise.all(connections.map((send) => send('GET', '/v1/kv/counter?raw')))
      assert.deepEqual(
        reads.map(({ body }) => body),
        Array(4).fill(String(i)),
      )
      for (const { headers } of reads) assert.ok(Number(headers['x-consul-index']) > index)
      index = Number(reads[0]!.headers['x-consul-index'])
    }
  })

  test('a value in several log entries, and one that is too large', async () => {
    const body = randomBytes(512 << 10)
    assert.equal((await server.fresh('PUT', '/v1/kv/large', { body })).body, 'true')
    assert.ok((await server.fresh('GET', '/v1/kv/large?raw')).bytes.equals(body))
    const tooLarge = await server.fresh('PUT', '/v1/kv/large', { body: Buffer.alloc((512 << 10) + 1) })
    assert.equal(tooLarge.status, 413)
  })

  test('a write wakes the blocking queries of all workers, and a disconnect ends one', async () => {
    const idle = await server.metric('rpc_queries_blocking')
    const url = `/v1/kv/a?raw&index=${(await server.main('GET', '/v1/kv/a')).headers['x-consul-index']}`
    const waiting = Array.from({ length: 4 }, () => server.fresh('GET', url))
    const controller = new AbortController()
    const abandoned = [url, '/v1/catalog/nodes?index=999999&dc=dc1', '/v1/acl/policies?index=999999'].map((each) =>
      assert.rejects(server.fresh('GET', each, { signal: controller.signal })),
    )
    await blocked(idle + 7)
    controller.abort()
    await Promise.all(abandoned)
    await server.until('three ended', async () => (await server.metric('rpc_queries_blocking')) === idle + 4)
    await server.put('/v1/kv/a', 'second')
    assert.deepEqual(
      (await Promise.all(waiting)).map(({ body }) => body),
      Array(4).fill('second'),
    )
  })

  test('a deleted token stops working at once, and its blocking queries end', async () => {
    const { SecretID: token, AccessorID } = await tokenFor('keys', 'key_prefix "" { policy = "read" }')
    const connections = [server.connection(), server.connection()]
    for (const send of connections) assert.equal((await send('GET', '/v1/kv/a', { token })).status, 200)
    const idle = await server.metric('rpc_queries_blocking')
    const waiting = server.fresh('GET', '/v1/kv/a?index=999999', { token })
    await blocked(idle + 1)
    await server.main('DELETE', `/v1/acl/token/${AccessorID}`)
    for (const send of connections) assert.equal((await send('GET', '/v1/kv/a', { token })).status, 403)
    assert.equal((await waiting).status, 403)
    await server.until('logged', async () =>
      server.log.some(({ name, message }) => name === 'agent.http' && message === 'Request error'),
    )
  })

  test("DNS follows the state, the agent's token and a reload", async () => {
    const answers = async () =>
      (await queryDns(server.ports.dns, 'web.service.consul')).answers!.map(
        (each) => each.type === 'A' && [each.data, each.ttl],
      )
    assert.deepEqual(await answers(), [])
    const rules = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
    await server.put('/v1/agent/token/default', { Token: (await tokenFor('dns', rules)).SecretID })
    assert.deepEqual(await answers(), [['10.0.0.1', 0]])
    await server.put('/v1/catalog/register', { Node: 'n1', Address: '10.0.0.2' })
    assert.deepEqual(await answers(), [['10.0.0.2', 0]])
    await server.reload({ dns_config: { service_ttl: { '*': '7s' } } })
    await server.put('/v1/agent/token/default', { Token: MANAGEMENT })
    assert.deepEqual(await answers(), [['10.0.0.2', 7]])
    await server.put('/v1/agent/token/default', { Token: '' })
    assert.deepEqual(await answers(), [])
  })

  test('metrics count the requests of all threads', async () => {
    const name = 'api_http_count{method="GET",path="v1_session_list"}'
    const before = await server.metric(name)
    for (const send of [server.fresh, server.fresh, server.fresh, server.main]) await send('GET', '/v1/session/list')
    await server.until('all are counted', async () => (await server.metric(name)) === before + 4)
  })

  test('a snapshot is saved and restored through a worker, and all workers serve the restored state', async () => {
    await server.put('/v1/kv/restored', 'old')
    const { bytes } = await server.fresh('GET', '/v1/snapshot')
    await server.put('/v1/kv/restored', 'new')
    const connections = [server.connection(), server.connection()]
    const { headers } = await connections[0]!('GET', '/v1/kv/restored')
    const idle = await server.metric('rpc_queries_blocking')
    const url = `/v1/kv/restored?raw&index=${headers['x-consul-index']}`
    const waiting = server.fresh('GET', url)
    await blocked(idle + 1)
    assert.equal((await server.fresh('PUT', '/v1/snapshot', { body: bytes })).status, 200)
    for (const send of connections) assert.equal((await send('GET', '/v1/kv/restored?raw')).body, 'old')
    assert.equal((await waiting).body, 'old')
    // An index from before the restore does not block for long.
    assert.equal((await server.fresh('GET', url)).body, 'old')
    assert.equal(await server.metric('workers_failed'), 0)
  })

  test('an event stream is relayed as it is produced, and ends with its client', async () => {
    const idle = await server.metric('rpc_queries_blocking')
    const headers = { Accept: 'text/event-stream', 'X-Consul-Token': MANAGEMENT }
    const [response] = await once(
      get(`http://127.0.0.1:${server.ports.http}/v1/kv/a?raw`, { headers, agent: false }),
      'response',
    )
    let received = ''
    response.on('data', (chunk: Buffer) => (received += chunk))
    await server.put('/v1/kv/a', 'streamed')
    await server.until('the event', async () => received.includes('streamed'))
    await blocked(idle + 1)
    response.destroy()
    await server.until('its query ended', async () => (await server.metric('rpc_queries_blocking')) <= idle)
  })

  test('HTTPS speaks HTTP/2, and uses a reloaded certificate at once', async () => {
    const session = connectHttp2(`https://127.0.0.1:${server.ports.https}`, { ca: server.ca.cert })
    const send = (method: string, path: string, body?: string) =>
      text(
        session
          .request({ ':method': method, ':path': path, 'x-consul-token': MANAGEMENT }, { endStream: false })
          .end(body),
      )
    assert.equal(await send('PUT', '/v1/kv/h2', 'over TLS'), 'true')
    assert.equal(await send('GET', '/v1/kv/h2?raw'), 'over TLS')
    session.destroy()
    const renewed = await server.ca.issue(serverNames())
    writeAll(server.folder, { cert: renewed.cert, key: renewed.key })
    await server.reload({})
    const sockets = [1, 2, 3].map(() => connectTls({ host: '127.0.0.1', port: server.ports.https, ca: server.ca.cert }))
    await Promise.all(sockets.map((socket) => once(socket, 'secureConnect')))
    const serials = sockets.map((socket) => socket.getPeerX509Certificate()!.serialNumber)
    for (const socket of sockets) socket.destroy()
    assert.deepEqual(serials, Array(3).fill(new X509Certificate(renewed.cert).serialNumber))
  })

  test('a child process inherits no connection', async () => {
    await server.connection()('GET', '/v1/kv/a')
    assert.doesNotMatch(execFileSync('ls', ['-l', '/proc/self/fd'], { encoding: 'utf8' }), / ([3-9]|\d\d+) -> socket:/)
  })

  test('the connection limit counts the connections of all workers', async () => {
    const connections = Array.from({ length: 4 }, server.connection)
    for (const send of connections) await send('GET', '/v1/kv/a')
    await server.reload({ limits: { http_max_conns_per_client: 4 } })
    assert.equal((await server.fresh('GET', '/v1/kv/a')).status, 429)
    server.closeConnections()
    await server.until('admitted again', async () => (await server.fresh('GET', '/v1/kv/a')).status === 200)
    await server.reload({ limits: {} })
  })

  test('a worker that dies costs only its connections, and is replaced', async () => {
    const idle = await server.metric('rpc_queries_blocking')
    const url = `/v1/kv/a?raw&index=${(await server.main('GET', '/v1/kv/a')).headers['x-consul-index']}`
    const waiting = Array.from({ length: 8 }, () =>
      server.fresh('GET', url).then(
        ({ body }) => body,
        () => 'reset',
      ),
    )
    await blocked(idle + 8)
    await server.threads[0]!.terminate()
    await server.until('noticed', async () => (await server.metric('workers_failed')) === 1)
    await server.put('/v1/kv/a', 'survived')
    assert.deepEqual([...new Set(await Promise.all(waiting))].sort(), ['reset', 'survived'])
    await server.serving(2)
    for (const send of [server.connection(), server.connection()])
      assert.equal((await send('GET', '/v1/kv/a?raw')).body, 'survived')
    assert.equal((await queryDns(server.ports.dns, 'server.node.consul')).type, 'response')
  })

  test('a rate limit applies to all workers at once, and they stop without losing a blocking query', async () => {
    const connections = [server.connection(), server.connection()]
    for (const send of connections) await send('GET', '/v1/kv/a')
    const idle = await server.metric('rpc_queries_blocking')
    const waiting = server.fresh(
      'GET',
      `/v1/kv/a?raw&index=${(await server.main('GET', '/v1/kv/a')).headers['x-consul-index']}`,
    )
    await blocked(idle + 1)
    await server.reload({
      limits: { rpc_rate: 0, rpc_max_burst: 0, request_limits: { mode: 'enforcing', read_rate: 0 } },
    })
    for (const send of connections) assert.equal((await send('GET', '/v1/kv/a')).status, 429)
    await server.serving(0)
    await server.reload({ limits: {}, proconsul: { read_workers: { max: 0 } } })
    await server.put('/v1/kv/a', 'last')
    assert.equal((await waiting).body, 'last')
    server.closeConnections()
    await server.until('all threads ended', async () => server.threads.every(({ threadId }) => threadId === -1))
    assert.equal((await queryDns(server.ports.dns, 'server.node.consul')).type, 'response')
    assert.equal(await server.metric('workers_failed'), 1)
  })
})
