/** Tests what recorded responses cannot show: backend calls, compact JSON, compression, errors and blocking. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { aCheck, aService } from '../../../test/support/cluster.ts'
import { aRequest, headerOf, makeTestHttpApi, type TestHttpApi } from '../../../test/support/http-api.ts'
import { makeLog } from '../../base/logging/log.ts'
import { Registry } from '../../base/metrics/metrics.ts'
import { allowAll } from '../../core/acl/authorizer.ts'
import { Scheduler } from '../../host/scheduler.ts'
import { NO_CONNECT, NO_PROXY } from '../../model/catalog/catalog.ts'
import { ConsulError } from '../../model/errors.ts'
import { bodyBytesMax, makeHttpHandler } from './index.ts'
import { ROUTES } from './routes.ts'

const META = { KnownLeader: true, LastContact: 0, Index: 7 }

/** Returns the arguments of the single RPC that a request makes. */
async function argsOf(api: TestHttpApi, method: string, url: string, headers = {}): Promise<Record<string, unknown>> {
  api.local = false
  api.calls.length = 0
  await api.request(method, url, { headers })
  assert.equal(api.calls.length, 1, url)
  return api.calls[0]!.args
}

suite('backend calls', () => {
  test('plain reads respond synchronously', () => {
    const api = makeTestHttpApi()
    for (const url of ['/v1/kv/a', '/v1/health/service/consul', '/v1/catalog/nodes', '/v1/status/leader']) {
      assert.ok(!(api.handle(aRequest('GET', url)) instanceof Promise), url)
    }
    assert.deepEqual(api.calls, [])
  })

  test('read options', async () => {
    const api = makeTestHttpApi()
    assert.deepEqual(await argsOf(api, 'GET', '/v1/kv/a'), { Datacenter: 'dc1', Token: '', Key: 'a' })
    assert.deepEqual(await argsOf(api, 'GET', '/v1/kv/a?index=5&wait=10s&stale&token=t'), {
      Datacenter: 'dc1',
      Token: 't',
      AllowStale: true,
      MaxQueryTime: 10e9,
      MinQueryIndex: 5,
      Key: 'a',
    })
    const cached = await argsOf(api, 'GET', '/v1/kv/a?cached', { 'Cache-Control': 'max-age=0, stale-if-error=30' })
    assert.deepEqual(cached, {
      Datacenter: 'dc1',
      Token: '',
      UseCache: true,
      MaxAge: 0,
      MustRevalidate: true,
      StaleIfError: 30e9,
      Key: 'a',
    })
  })

  test('token precedence: parameter, then header, then bearer', async () => {
    const api = makeTestHttpApi()
    const all = { 'X-Consul-Token': 'header', Authorization: 'Bearer bearer' }
    assert.equal((await argsOf(api, 'GET', '/v1/kv/a?token=param', all)).Token, 'param')
    assert.equal((await argsOf(api, 'GET', '/v1/kv/a?token=', all)).Token, 'header')
    assert.equal((await argsOf(api, 'GET', '/v1/kv/a', { Authorization: 'bEARER  x y' })).Token, 'x')
    assert.equal((await argsOf(api, 'GET', '/v1/kv/a', { Authorization: 'Basic x' })).Token, '')
    assert.equal((await argsOf(api, 'GET', '/v1/kv/a', { Authorization: 'x' })).Token, '')
    const body = '{"Node":"n","Address":"1.1.1.1","Token":"body"}'
    await api.request('PUT', '/v1/catalog/register', { body, headers: { 'X-Consul-Token': 'header' } })
    assert.equal(api.calls.at(-1)!.args.Token, 'header')
  })

  test('near, tag and node-meta parameters', async () => {
    const api = makeTestHttpApi()
    const url = '/v1/health/service/web?near=_agent&tag=a&tag=b&node-meta=k:v:w&node-meta=__proto__&dc=dc1'
    const args = await argsOf(api, 'GET', url, { 'X-Forwarded-For': '9.9.9.9, 1.1.1.1' })
    assert.deepEqual(args.Source, { Datacenter: 'dc1', Node: 'x', Ip: '9.9.9.9' })
    assert.deepEqual(args.ServiceTags, ['a', 'b'])
    assert.equal(args.TagFilter, true)
    assert.deepEqual(Object.entries(args.NodeMetaFilters as object), [
      ['k', 'v:w'],
      ['__proto__', ''],
    ])
    const spoofed = await argsOf(api, 'GET', '/v1/catalog/nodes?near=n', { 'X-Forwarded-For': 'evil' })
    assert.deepEqual(spoofed.Source, { Datacenter: 'dc1', Node: 'n', Ip: '127.0.0.1' })
  })

  test('a blocking query is aborted when the client disconnects', async () => {
    const api = makeTestHttpApi()
    api.local = false
    api.stubs.set('KVS.Get', () => new Promise(() => {}))
    let leave = () => {}
    void api.request('GET', '/v1/kv/a?index=9', {
      onGone: (run) => {
        leave = run
      },
    })
    const { signal } = api.calls[0]!
    assert.equal(signal!.aborted, false)
    leave()
    assert.equal(signal!.aborted, true)
  })

  test('a response staler than max_stale is retried on the leader', async () => {
    const api = makeTestHttpApi()
    api.local = false
    const contacts = [5e9, 1e6]
    api.stubs.set('Catalog.ListNodes', () => ({ ...META, LastContact: contacts.shift(), Nodes: null }))
    const response = await api.request('GET', '/v1/catalog/nodes?max_stale=2s')
    assert.deepEqual(
      api.calls.map(({ args }) => [args.AllowStale, args.MaxStaleDuration]),
      [
        [true, 2e9],
        [false, 0],
      ],
    )
    assert.equal(headerOf(response, 'X-Consul-Effective-Consistency'), 'leader')
    assert.equal(headerOf(response, 'X-Consul-Lastcontact'), '1')
  })

  test('max_stale is served from local state without an RPC, unless that is too stale', async () => {
    const api = makeTestHttpApi()
    const contacts = [1e9, 5e9, 0]
    api.stubs.set('Catalog.ListNodes', () => ({ ...META, LastContact: contacts.shift(), Nodes: null }))
    const consistency = async () =>
      headerOf(await api.request('GET', '/v1/catalog/nodes?max_stale=2s'), 'X-Consul-Effective-Consistency')
    assert.deepEqual([await consistency(), api.calls.length], ['stale', 0])
    assert.deepEqual([await consistency(), api.calls.length], ['leader', 1])
  })
})

suite('responses', () => {
  test('JSON is compact by default, and pretty with ?pretty or in dev mode', async () => {
    const plain = makeTestHttpApi({ dev: false })
    assert.equal((await plain.request('GET', '/v1/status/peers')).text, '["127.0.0.1:8300"]')
    assert.equal((await plain.request('GET', '/v1/status/peers?pretty')).text, '[\n    "127.0.0.1:8300"\n]\n')
    assert.equal((await makeTestHttpApi().request('GET', '/v1/status/peers')).text, '[\n    "127.0.0.1:8300"\n]\n')
  })

  test('compact and pretty JSON have the same content', async () => {
    const plain = makeTestHttpApi({ dev: false })
    const pretty = makeTestHttpApi({ dev: true })
    const body = JSON.stringify({
      Node: 'n',
      Address: '1.1.1.1',
      NodeMeta: { a: '[{",:\\' },
      Service: { Service: 's' },
    })
    for (const api of [plain, pretty]) {
      await api.request('PUT', '/v1/catalog/register', { body })
      await api.request('PUT', '/v1/kv/%22%5B%7B,:', { body: 'v' })
      await api.request('PUT', '/v1/kv/b', { body: 'w' })
    }
    for (const url of [
      ...['/v1/catalog/nodes', '/v1/catalog/services', '/v1/catalog/service/s', '/v1/catalog/node/n', '/v1/agent/self'],
      ...['/v1/health/service/consul', '/v1/health/service/s', '/v1/health/state/any', '/v1/kv/?recurse', '/v1/kv/b'],
      ...['/v1/catalog/node-services/x', '/v1/agent/members', '/v1/session/list', '/v1/kv/?keys'],
    ]) {
      const [short, long] = [(await plain.request('GET', url)).text, (await pretty.request('GET', url)).text]
      assert.equal(short, JSON.stringify(JSON.parse(long)), url)
      assert.equal(long, `${JSON.stringify(JSON.parse(short), null, 4)}\n`, url)
    }
  })

  test('an index of 0 is reported as 1, and last contact in whole milliseconds', async () => {
    const api = makeTestHttpApi()
    api.stubs.set('KVS.Get', () => ({ Index: 0, LastContact: 1_999_999, KnownLeader: false, Entries: null }))
    const response = await api.request('GET', '/v1/kv/a')
    assert.deepEqual(response.headers.slice(2), [
      ...['X-Consul-Index', '1', 'X-Consul-Knownleader', 'false', 'X-Consul-Lastcontact', '1'],
      ...['X-Consul-Query-Backend', 'blocking-query', 'X-Consul-Default-Acl-Policy', 'allow'],
    ])
  })

  test('a long body is gzipped for clients that accept it', async () => {
    const api = makeTestHttpApi()
    const headers = { 'Accept-Encoding': 'deflate, gzip;q=0.5' }
    await api.request('PUT', '/v1/kv/big', { body: 'x'.repeat(100_000) })
    for (const url of ['/v1/kv/big', '/v1/kv/big?raw']) {
      const compressed = await api.request('GET', url, { headers })
      const plain = await api.request('GET', url)
      assert.equal(headerOf(compressed, 'Content-Encoding'), 'gzip', url)
      assert.equal(gunzipSync(compressed.body as Uint8Array).toString(), plain.text, url)
    }
    const missing = await api.request('GET', '/v1/kv/none', { headers })
    assert.deepEqual([headerOf(missing, 'Content-Encoding'), missing.body], [undefined, undefined])
    const unwanted = await api.request('GET', '/v1/kv/big', { headers: { 'Accept-Encoding': 'gzip;q=0' } })
    assert.equal(headerOf(unwanted, 'Content-Encoding'), undefined)
  })

  test('compression starts at 1,400 bytes, as in Consul', async () => {
    const api = makeTestHttpApi()
    const encodingOf = async (url: string) =>
      headerOf(await api.request('GET', url, { headers: { 'Accept-Encoding': 'gzip' } }), 'Content-Encoding')
    await api.request('PUT', '/v1/kv/short', { body: 'x'.repeat(1399) })
    await api.request('PUT', '/v1/kv/long', { body: 'x'.repeat(1400) })
    await api.request('PUT', `/v1/kv/wide/${encodeURIComponent('€'.repeat(470))}`)
    assert.equal(await encodingOf('/v1/status/leader'), undefined)
    assert.equal(await encodingOf('/v1/kv/short?raw'), undefined)
    assert.equal(await encodingOf('/v1/kv/long?raw'), 'gzip')
    assert.equal(await encodingOf('/v1/kv/wide/?keys'), 'gzip')
  })

  test('configured headers are added to every response, and the response’s own win', async () => {
    const api = makeTestHttpApi({ responseHeaders: { 'access-control-allow-origin': '*', VARY: 'Origin' } })
    for (const url of ['/v1/status/leader', '/v1/kv/none', '/v1/kv/a?wait=x']) {
      const response = await api.request('GET', url)
      assert.equal(headerOf(response, 'Access-Control-Allow-Origin'), '*')
      assert.equal(headerOf(response, 'Vary'), 'Accept-Encoding')
    }
    for (const url of ['/', '/nope', '/v1/nope']) {
      assert.equal(headerOf(await api.request('GET', url), 'Access-Control-Allow-Origin'), '*', url)
    }
  })

  test('?passing omits failing instances and keeps Consul’s order', async () => {
    const api = makeTestHttpApi({ dev: false })
    const statuses = ['passing', 'critical', 'passing', 'warning', 'passing']
    const Nodes = statuses.map((Status, i) => ({
      Node: {
        ID: '',
        Node: `n${i}`,
        Address: '',
        Datacenter: 'dc1',
        TaggedAddresses: null,
        Meta: null,
        CreateIndex: 1,
        ModifyIndex: 1,
      },
      Service: aService({ Service: 'web' }),
      Checks: [aCheck({ Status: 'passing' }), aCheck({ Status })],
    }))
    api.stubs.set('Health.ServiceNodes', () => ({ ...META, Nodes }))
    const { text } = await api.request('GET', '/v1/health/service/web?passing')
    const left = (JSON.parse(text) as { Node: { Node: string } }[]).map(({ Node }) => Node.Node)
    assert.deepEqual(left, ['n0', 'n4', 'n2'])
    assert.equal(Nodes.length, 5)
  })
})

suite('errors', () => {
  test('each error code maps to its status, with the message as the body', async () => {
    const api = makeTestHttpApi()
    const cases: [ConsulError, number, string][] = [
      [new ConsulError('no-leader'), 500, 'No cluster leader'],
      [new ConsulError('permission-denied'), 403, 'Permission denied'],
      [new ConsulError('acl-not-found'), 403, 'ACL not found'],
      [new ConsulError('rate-limited'), 429, ''],
      [new ConsulError('refused', 'Must provide node'), 500, 'Must provide node'],
      [new ConsulError('not-found', 'gone'), 404, 'gone'],
    ]
    for (const [error, status, text] of cases) {
      api.stubs.set('KVS.Get', () => {
        throw error
      })
      for (const local of [true, false]) {
        api.local = local
        const response = await api.request('GET', '/v1/kv/a')
        assert.deepEqual([response.status, response.text], [status, text])
        assert.equal(headerOf(response, 'X-Consul-Index'), undefined)
      }
    }
  })

  /** A handler with a failing backend, and its log records. */
  function failing(fail: { peek?(): undefined; call?(): Promise<never>; cached?(): Promise<never> }) {
    const records: string[] = []
    const log = makeLog(
      'agent',
      ({ name, level, message }) => records.push(`${name} ${level} ${message}`),
      () => 'info',
    )
    const handle = makeHttpHandler({
      self: { dev: false, datacenter: 'dc1', nodeName: 'node' } as never,
      log,
      now: () => 0,
      date: () => 0,
      stopping: new AbortController().signal,
      scheduler: new Scheduler({ now: () => 0, soon: (run) => void setImmediate(run) }),
      random: { float: () => 0, int: () => 0, bytes: () => new Uint8Array() },
      snapshot: () => Promise.reject(new Error('no')),
      leaf: () => Promise.reject(new Error('no')),
      cached: () => Promise.reject(new Error('no')),
      peek: () => undefined,
      call: () => Promise.reject(new Error('no')),
      registry: new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0),
      authorize: () => allowAll,
      ...fail,
    })
    return { handle, records }
  }

  test('an internal error gives a 500 and is logged', async () => {
    const { handle, records } = failing({
      call: () => Promise.reject(new Error('no')),
      peek: () => {
        throw new TypeError('broken')
      },
    })
    assert.equal((await handle(aRequest('GET', '/v1/kv/a'))).status, 500)
    assert.deepEqual(records, ['agent.http error Request error', 'agent.http error Unexpected failure'])
  })

  test('an RPC aborted by a client disconnect is not logged as an error', async () => {
    for (const disconnects of [true, false]) {
      let leave = () => {}
      const { handle, records } = failing({
        peek: () => undefined,
        call: async () => {
          if (disconnects) leave()
          throw new ConsulError('no-leader')
        },
      })
      const onGone = (run: () => void) => {
        leave = run
      }
      await handle(aRequest('GET', '/v1/kv/a?index=9', { onGone }))
      assert.deepEqual(records, disconnects ? [] : ['agent.http error Request error'])
    }
  })

  test('cached responses have X-Cache and Age headers', async () => {
    const api = makeTestHttpApi()
    for (const url of ['/v1/health/service/consul', '/v1/catalog/service/consul', '/v1/catalog/services']) {
      const response = await api.request('GET', `${url}?cached`)
      assert.deepEqual([headerOf(response, 'X-Cache'), headerOf(response, 'Age')], ['HIT', '3'], url)
      assert.equal(response.text, (await api.request('GET', url)).text)
      assert.equal(headerOf(await api.request('GET', url), 'X-Cache'), undefined)
    }
    assert.equal(
      headerOf(await makeTestHttpApi({ useCache: false }).request('GET', '/v1/catalog/services?cached'), 'Age'),
      undefined,
    )
  })

  test('catalog requests are counted by outcome', async () => {
    const api = makeTestHttpApi()
    const counts = () =>
      Object.fromEntries(
        api.metrics
          .series()
          .filter(({ name, total }) => /client\.(api|rpc\.error)/.test(name) && total.sum > 0)
          .map(({ name, total }) => [name.replace(/^.*client\./, ''), total.sum]),
      )
    await api.request('GET', '/v1/catalog/nodes')
    await api.request('GET', '/v1/catalog/nodes?filter=((')
    await api.request('GET', '/v1/catalog/nodes?wait=x')
    await api.request('GET', '/v1/catalog/nodes?dc=none')
    await api.request('GET', '/v1/catalog/connect/web')
    await api.request('PUT', '/v1/catalog/nodes')
    assert.deepEqual(counts(), {
      'api.catalog_connect_service_nodes': 1,
      'api.catalog_nodes': 4,
      'api.success.catalog_nodes': 1,
      'api.success.catalog_service_nodes': 1,
      'rpc.error.catalog_nodes': 2,
    })
  })

  test('a cache timeout sets X-Cache only on the endpoints where Consul does', async () => {
    const { handle } = failing({ cached: () => Promise.reject(new ConsulError('nothing-cached')) })
    const outcome = async (url: string) => {
      const response = await handle(aRequest('GET', url))
      return [response.status, response.body, headerOf(response, 'X-Cache')]
    }
    const message = 'internal error: response type not correct'
    for (const url of ['/v1/health/service/a?cached', '/v1/catalog/service/a?cached', '/v1/discovery-chain/a?cached']) {
      assert.deepEqual(await outcome(url), [500, message, 'MISS'], url)
    }
    for (const url of ['/v1/catalog/services?cached', '/v1/catalog/datacenters?cached']) {
      assert.deepEqual(await outcome(url), [500, message, undefined], url)
    }
  })

  test('discovery_max_stale allows stale reads unless the request overrides it', async () => {
    const api = makeTestHttpApi({ discoveryMaxStale: 5e9 })
    api.local = false
    const consistencyOf = async (url: string) => {
      api.calls.length = 0
      await api.request('GET', url)
      const { AllowStale = false, MaxStaleDuration = 0 } = api.calls[0]?.args ?? {}
      return [AllowStale, MaxStaleDuration]
    }
    for (const url of ['/v1/catalog/nodes', '/v1/health/service/consul', '/v1/health/service/consul?passing']) {
      assert.deepEqual(await consistencyOf(url), [true, 5e9], url)
    }
    assert.deepEqual(await consistencyOf('/v1/catalog/nodes?max_stale=1s'), [true, 1e9])
    for (const url of ['/v1/catalog/nodes?consistent', '/v1/catalog/nodes?leader', '/v1/kv/x', '/v1/session/list']) {
      assert.deepEqual(await consistencyOf(url), [false, 0], url)
    }
  })

  test('blocked paths and writes from disallowed addresses are rejected', async () => {
    const api = makeTestHttpApi({
      blockEndpoints: ['/v1/agent', '/v1/kv/secret'],
      mayWrite: (address) => address !== '127.0.0.1',
    })
    for (const url of ['/v1/agent/self', '/v1/agent/members', '/v1/kv/secret', '/v1/kv/secrets/x', '/v1/kv/%73ecret']) {
      const { status, text } = await api.request('GET', url)
      assert.deepEqual([status, text], [403, 'Endpoint is blocked by agent configuration'], url)
    }
    assert.equal((await api.request('GET', '/v1/kv/other')).status, 404)
    for (const method of ['PUT', 'DELETE']) {
      const { status, text } = await api.request(method, '/v1/kv/other')
      assert.deepEqual([status, text], [403, 'Access is restricted'], method)
    }
    assert.equal((await api.request('OPTIONS', '/v1/kv/other')).status, 200)
    assert.equal((await api.request('POST', '/v1/kv/other')).status, 405)
  })

  test('blocking a key also blocks its history, feed, retention and replication', async () => {
    const paths = ROUTES.filter(({ pattern }) => /^\/v1\/kv-.*\/$/.test(pattern))
    assert.equal(paths.length, 5)
    const isBlocked = async (prefix: string, method: string, url: string) => {
      const api = makeTestHttpApi({ blockEndpoints: [prefix] })
      return (await api.request(method, `${url}?at=0&versions=2`)).status === 403
    }
    for (const { pattern, methods } of paths) {
      for (const method of methods) {
        for (const prefix of ['/v1/kv/', '/v1/kv/secret/', pattern]) {
          assert.ok(await isBlocked(prefix, method, `${pattern}%73ecret/a`), `${method} ${pattern} with ${prefix}`)
        }
        assert.ok(!(await isBlocked('/v1/kv/secret/', method, `${pattern}other`)), `${method} ${pattern}`)
      }
    }
    assert.ok(await isBlocked('/v1/kv/secret/', 'DELETE', '/v1//kv-history/secret/a'))
    assert.ok(await isBlocked('/v1/kv/', 'GET', '/v1/kv-retention'))
  })

  test('unprintable paths are accepted if the filter is disabled', async () => {
    assert.equal((await makeTestHttpApi().request('GET', '/v1/kv/a%00b')).status, 400)
    assert.equal((await makeTestHttpApi({ printableOnly: false }).request('GET', '/v1/kv/a%00b')).status, 404)
  })

  test('translate_wan_addrs returns WAN addresses for other datacenters', async () => {
    const INDEXES = { CreateIndex: 1, ModifyIndex: 1 }
    const Node = {
      Node: 'n',
      Address: '10.0.0.1',
      TaggedAddresses: { wan: '192.0.2.1' },
      Meta: null,
      ID: '',
      ...INDEXES,
    }
    const Service = {
      ...INDEXES,
      ID: 's',
      Service: 's',
      Address: '10.0.0.2',
      Port: 80,
      Kind: '',
      Tags: [],
      Meta: {},
      Weights: null,
      TaggedAddresses: { wan: { Address: '192.0.2.2', Port: 8080 } },
      Proxy: NO_PROXY,
      Connect: NO_CONNECT,
      EnableTagOverride: false,
    }
    const withRemoteDc = (translateWanAddrs: boolean) => {
      const api = makeTestHttpApi({ translateWanAddrs })
      api.stubs.set('Health.ServiceNodes', () => ({ Index: 1, Nodes: [{ Node, Service, Checks: [] }] }))
      api.stubs.set('Catalog.ListNodes', () => ({ Index: 1, Nodes: [Node] }))
      // A query that failed over returns remote nodes although no other datacenter was requested.
      const found = { Index: 1, Service: 's', Nodes: [{ Node, Service, Checks: [] }], DNS: { TTL: '' }, Failovers: 1 }
      api.stubs.set('PreparedQuery.Execute', () => ({ ...found, Datacenter: 'dc2' }))
      return api
    }
    const translated = await withRemoteDc(true).request('GET', '/v1/health/service/s?dc=dc2')
    assert.equal(headerOf(translated, 'X-Consul-Translate-Addresses'), 'true')
    const [row] = JSON.parse(translated.text) as {
      Node: { Address: string }
      Service: { Address: string; Port: number }
    }[]
    assert.deepEqual([row!.Node.Address, row!.Service.Address, row!.Service.Port], ['192.0.2.1', '192.0.2.2', 8080])
    assert.match((await withRemoteDc(true).request('GET', '/v1/catalog/nodes?dc=dc2')).text, /"Address": "192.0.2.1"/)
    assert.match((await withRemoteDc(true).request('GET', '/v1/query/s/execute')).text, /"Address": "192.0.2.1"/)
    assert.match((await withRemoteDc(false).request('GET', '/v1/query/s/execute')).text, /"Address": "10.0.0.1"/)
    assert.match((await withRemoteDc(true).request('GET', '/v1/health/service/s')).text, /"Address": "10.0.0.1"/)
    const plain = await withRemoteDc(false).request('GET', '/v1/health/service/s?dc=dc2')
    assert.match(plain.text, /"Address": "10.0.0.1"/)
    assert.equal(headerOf(plain, 'X-Consul-Translate-Addresses'), undefined)
  })

  test('each request is logged at debug level, with its token redacted', async () => {
    const urls: unknown[] = []
    const log = makeLog(
      '',
      ({ fields }) => urls.push(fields.url),
      () => 'debug',
    )
    const api = makeTestHttpApi()
    const handle = makeHttpHandler({
      self: { dev: false, datacenter: 'dc1', nodeName: 'node' } as never,
      log,
      now: () => 0,
      date: () => 0,
      stopping: new AbortController().signal,
      scheduler: new Scheduler({ now: () => 0, soon: (run) => void setImmediate(run) }),
      random: { float: () => 0, int: () => 0, bytes: () => new Uint8Array() },
      call: () => Promise.reject(new Error('no')),
      snapshot: () => Promise.reject(new Error('no')),
      leaf: () => Promise.reject(new Error('no')),
      cached: () => Promise.reject(new Error('no')),
      registry: new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0),
      authorize: () => allowAll,
      peek: (method, args) =>
        method === 'Status.Peers' ? ([] as never) : (api.stubs.get(method)?.(args as never) as never),
    })
    await handle(aRequest('GET', '/v1/status/peers?token=secret&x=1'))
    await handle(aRequest('PUT', '/v1/acl/destroy/secret?x=1'))
    assert.deepEqual(urls, ['/v1/status/peers?token=<hidden>&x=1', '/v1/acl/destroy/<hidden>?x=1'])
  })

  test('an endpoint accepts only its own methods', async () => {
    const api = makeTestHttpApi()
    assert.equal((await api.request('GET', '/v1/acl/bootstrap')).status, 405)
    const { text } = await api.request('GET', '/v1/kv/k?filter=x')
    assert.equal(text, '')
  })

  test('oversized values and bodies get 413, with the size', async () => {
    const api = makeTestHttpApi({ kvMaxValueSize: 10 })
    const put = (url: string, headers = {}) => api.request('PUT', url, { tooLarge: true, headers })
    assert.match(
      (await put('/v1/kv/a', { 'Content-Length': '11' })).text,
      /^Request body\(11 bytes\) too large, max size: 10 /,
    )
    assert.match((await put('/v1/kv/a')).text, /^Request body\(over 10 bytes\) too large/)
    assert.equal((await put('/v1/catalog/register')).status, 413)
    assert.equal((await put('/v1/session/create')).status, 413)
    assert.equal((await api.request('PUT', '/v1/kv/a', { body: '01234567890' })).status, 413)
    assert.equal((await api.request('PUT', '/v1/kv/a', { body: '0123456789' })).status, 200)
    const bound = bodyBytesMax({ kvMaxValueSize: 10 })
    assert.deepEqual([bound('PUT', '/v1/kv/a'), bound('GET', '/v1/kv/a'), bound('DELETE', '/v1/kv/a')], [10, 0, 0])
    assert.equal(bound('PUT', '/v1/agent/service/register'), 32 << 20)
  })

  test('a service has a content hash, and a query with another hash returns at once', async () => {
    const api = makeTestHttpApi()
    await api.request('PUT', '/v1/agent/service/register', { body: '{"Name":"a"}' })
    const first = await api.request('GET', '/v1/agent/service/a?hash=0')
    const hash = headerOf(first, 'X-Consul-Contenthash')
    assert.equal(first.status, 200)
    assert.equal((JSON.parse(first.text) as { ContentHash: string }).ContentHash, hash)
    // Nothing changes asynchronously in the test backend, so a blocking query returns at once.
    assert.equal(headerOf(await api.request('GET', `/v1/agent/service/a?hash=${hash}`), 'X-Consul-Contenthash'), hash)
    await api.request('PUT', '/v1/agent/service/register', { body: '{"Name":"a","Port":1}' })
    assert.notEqual(headerOf(await api.request('GET', '/v1/agent/service/a'), 'X-Consul-Contenthash'), hash)
  })
})

suite('requests', () => {
  test('session defaults that Consul’s HTTP layer fills in', async () => {
    const api = makeTestHttpApi()
    const created = async (body: string) => {
      await api.request('PUT', '/v1/session/create', { body })
      return api.calls.at(-1)!.args.Session as Record<string, unknown>
    }
    const bare = await created('')
    assert.deepEqual(
      [bare.Node, bare.LockDelay, bare.Behavior, bare.NodeChecks, bare.Checks, bare.TTL],
      ['x', 15e9, 'release', ['serfHealth'], null, ''],
    )
    assert.equal((await created('{"LockDelay":5}')).LockDelay, 5e9)
    assert.equal((await created('{"LockDelay":5000}')).LockDelay, 5000)
    assert.equal((await created('{"LockDelay":"1m"}')).LockDelay, 60e9)
    assert.deepEqual((await created('{"Checks":[]}')).NodeChecks, [])
    assert.deepEqual((await created('{"Checks":null}')).NodeChecks, [])
    const both = await created('{"Checks":["a"],"NodeChecks":["b"]}')
    assert.deepEqual([both.Checks, both.NodeChecks], [['a'], ['b']])
    assert.equal((await created('{"Checks":["a"],"NodeChecks":[]}')).Checks, null)
  })

  test('flags keep all 64 bits, values all bytes', async () => {
    const api = makeTestHttpApi()
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i)
    await api.request('PUT', '/v1/kv/a?flags=18446744073709551615', { body: bytes })
    assert.deepEqual((await api.request('GET', '/v1/kv/a?raw')).body, bytes)
    assert.match((await api.request('GET', '/v1/kv/a')).text, /"Flags": 18446744073709551615,/)
  })

  test('serves the root path, absolute URLs and `OPTIONS *`', async () => {
    const api = makeTestHttpApi()
    assert.equal((await api.request('GET', '/')).text, 'Consul Agent')
    assert.equal((await api.request('GET', 'http://host:1/v1/status/leader')).status, 200)
    assert.equal((await api.request('GET', 'HTTP://host')).text, 'Consul Agent')
    assert.equal((await api.request('OPTIONS', '*')).status, 200)
    assert.equal((await api.request('GET', 'v1/status/leader')).status, 400)
  })

  test('honours replace-existing-checks, and accepts scripts only when enabled', async () => {
    const script = '{"Name":"a","Check":{"Args":["x"],"Interval":"1s"}}'
    assert.equal((await makeTestHttpApi().request('PUT', '/v1/agent/service/register', { body: script })).status, 500)
    const api = makeTestHttpApi({ enableScriptChecks: true })
    assert.equal((await api.request('PUT', '/v1/agent/service/register', { body: script })).status, 200)
    await api.request('PUT', '/v1/agent/service/register?replace-existing-checks', { body: '{"Name":"a"}' })
    assert.equal((await api.request('GET', '/v1/agent/checks')).text, '{}\n')
  })
})
