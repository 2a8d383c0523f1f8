/** The entries of docs/reference/security.md that no other test covers, each against an agent with default deny. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { makePool } from '../../../src/agent/network/rpc/pool.ts'
import { silentLog } from '../../../src/base/logging/log.ts'
import { nodeHost } from '../../../src/host/node.ts'
import { ConsulError } from '../../../src/model/errors.ts'
import { encodeWith, Reader } from '../../../src/wire/msgpack/msgpack.ts'
import { METHOD_CODECS } from '../../../src/wire/rpc/methods.ts'
import { untyped } from '../../../src/wire/schema.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'

const all = secured()
let server: SecuredAgent
/** Uses non-default settings. */
let lenient: SecuredAgent
let names = 0

before(async () => {
  const connect = { enabled: true }
  const settings = { connect, http_config: { use_cache: false }, proconsul: { envoy_overrides_need_mesh_write: false } }
  ;[server, lenient] = await Promise.all([
    all.start({ kind: 'ours', name: 'server', server: true, settings: { connect } }),
    all.start({ kind: 'ours', name: 'lenient', server: true, settings }),
  ])
  for (const agent of [server, lenient]) {
    await all.until('the CA is ready', async () => (await agent.request('GET', '/v1/connect/ca/roots')).status === 200)
    await all.until('ACLs work', async () => (await agent.request('GET', '/v1/acl/tokens')).status === 200)
  }
})
after(() => all.stop())

async function tokenFor(agent: SecuredAgent, Rules: string): Promise<string> {
  const { ID } = await agent.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: `policy-${++names}`, Rules })
  return (await agent.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ ID }] })).SecretID
}

suite('the agent cache', () => {
  test('invented tokens share one entry of CA roots', async () => {
    await server.must('GET', '/v1/agent/connect/ca/roots')
    for (const token of ['invented-1', 'invented-2']) {
      assert.equal(
        (await server.request('GET', '/v1/agent/connect/ca/roots', undefined, token)).headers['x-cache'],
        'HIT',
      )
    }
  })

  test('use_cache = false applies to CA roots and to connect/authorize', async () => {
    const body = { Target: 'db', ClientCertURI: 'spiffe://x.consul/ns/default/dc/dc1/svc/web' }
    await lenient.must('PUT', '/v1/connect/intentions/exact?source=web&destination=db', { Action: 'allow' })
    const roots = await lenient.request('GET', '/v1/agent/connect/ca/roots')
    const decision = await lenient.request('POST', '/v1/agent/connect/authorize', body)
    assert.equal(JSON.parse(roots.body).Roots.length, 1)
    assert.equal(JSON.parse(decision.body).Authorized, true)
    assert.deepEqual([roots.headers['x-cache'], decision.headers['x-cache']], [undefined, undefined])
  })

  test('a cached leaf certificate needs service:write', async () => {
    await server.must('GET', '/v1/agent/connect/ca/leaf/cached')
    for (const token of ['', 'invented', await tokenFor(server, 'service "cached" { policy = "read" }')]) {
      assert.equal((await server.request('GET', '/v1/agent/connect/ca/leaf/cached', undefined, token)).status, 403)
    }
  })
})

test('responses that repeat input have a type that browsers do not render', async () => {
  const html = '<html><script>1</script>'
  await server.must('PUT', '/v1/kv/page', html)
  const paths = ['/v1/kv/page?raw', `/v1/agent/service/${html}`, `/v1/kv/a?dc=${html}`, `/v1/${html}`]
  for (const path of [...paths, '/v1/agent/monitor', '/v1/agent/metrics/stream']) {
    const headers = { 'X-Consul-Token': MANAGEMENT, 'Content-Type': 'text/html' }
    const response = await fetch(`http://127.0.0.1:${server.ports.http}${path}`, { headers })
    await response.body?.cancel()
    assert.match(response.headers.get('content-type') ?? '', /^(text\/plain|application\/json)/, path)
  }
})

test('the anonymous token, sent explicitly, does not learn that results were filtered', async () => {
  await server.must('PUT', '/v1/kv/hidden/a', 'x')
  await server.must('PUT', '/v1/agent/service/register', { Name: 'hidden' })
  await server.must('PUT', '/v1/catalog/register', {
    Node: 'hidden',
    Address: '10.0.0.1',
    Service: { Service: 'hidden' },
  })
  await server.must('POST', '/v1/query', { Name: 'hidden', Service: { Service: 'hidden' } })
  const known = await tokenFor(server, '')
  const requests: [string, string, unknown?][] = [
    ['GET', '/v1/catalog/services'],
    ['GET', '/v1/agent/services'],
    ['GET', '/v1/query/hidden/execute'],
    ['PUT', '/v1/txn', [{ KV: { Verb: 'get-tree', Key: 'hidden/' } }]],
  ]
  for (const [method, path, body] of requests) {
    const filtered = async (token: string) => {
      const response = await server.request(method, path, body, token)
      return 'x-consul-results-filtered-by-acls' in response.headers || /FilteredByACLs":true/.test(response.body)
    }
    assert.deepEqual([await filtered(known), await filtered('anonymous')], [true, false], path)
  }
})

suite('writes over RPC', () => {
  const pool = makePool(nodeHost(silentLog))
  after(() => pool.stop())

  /** The operations go through the decoder first, which fills in missing fields as the server would. */
  function apply(Ops: unknown[], Token: string) {
    const bytes = encodeWith((writer) => untyped.write(writer, { Datacenter: 'dc1', Token, Ops }))
    const args = METHOD_CODECS['Txn.Apply'].args.read(new Reader(bytes))
    return pool.call(`127.0.0.1:${server.ports.server}`, 'Txn.Apply', args)
  }

  test('deleting a session needs session:write', async () => {
    const { ID } = await server.must<{ ID: string }>('PUT', '/v1/session/create', { NodeChecks: [] })
    const token = await tokenFor(server, 'session_prefix "" { policy = "read" }')
    const { Errors } = await apply([{ Session: { Verb: 'delete', Session: { ID } } }], token)
    assert.match(Errors?.[0]?.What ?? '', /session:write/)
    assert.equal((await server.must<unknown[]>('GET', `/v1/session/info/${ID}`)).length, 1)
  })

  test('rows imported from a peer are not covered by rules for local names', async () => {
    const Token = await tokenFor(server, 'service_prefix "" { policy = "write" }  node_prefix "" { policy = "write" }')
    const imported = { Node: 'n', PeerName: 'other' }
    const ops = [
      { Node: { Verb: 'delete', Node: imported } },
      { Service: { Verb: 'delete', Node: 'n', Service: { Service: 'web', PeerName: 'other' } } },
      { Check: { Verb: 'delete', Check: { ...imported, CheckID: 'c' } } },
    ]
    for (const op of ops) assert.match((await apply([op], Token)).Errors?.[0]?.What ?? '', /peering:write/)
    const deregister = { ...imported, Datacenter: 'dc1', ServiceID: '', CheckID: '', Token }
    await assert.rejects(
      pool.call(`127.0.0.1:${server.ports.server}`, 'Catalog.Deregister', deregister),
      /peering:write/,
    )
  })

  test('malformed operations are rejected, and the server keeps running', async () => {
    const kinds = ['KV', 'Node', 'Service', 'Check', 'Session', 'Intention']
    const bodies = [{}, ...['nonsense', 'set', 'delete', 'create'].map((Verb) => ({ Verb, Op: Verb }))]
    const ops = [null, {}, ...kinds.flatMap((kind) => bodies.map((body) => ({ [kind]: body })))]
    for (const op of ops) await apply([op], MANAGEMENT).catch((error) => assert.ok(error instanceof ConsulError))
    assert.equal(await server.must('PUT', '/v1/kv/after', 'x'), true)
    assert.doesNotMatch(server.agent.output(), /RPC failed|TypeError/)
  })
})

suite('Envoy overrides', () => {
  const OWNER = 'service_prefix "" { policy = "write" }  node_prefix "" { policy = "write" }'
  const LUA = { Name: 'builtin/lua', Arguments: { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'x' } }
  const PluginConfig = { VmConfig: { Code: { Local: { Filename: 'plugin.wasm' } } } }
  const WASM = { Name: 'builtin/wasm', Arguments: { Protocol: 'tcp', ListenerType: 'inbound', PluginConfig } }
  const upstream = (Config: object) => ({ Upstreams: [{ DestinationName: 'db', LocalBindPort: 9, Config }] })
  const PROXIES = [
    { EnvoyExtensions: [LUA] },
    { Config: { envoy_public_listener_json: '{}' } },
    { Config: { ENVOY_BOOTSTRAP_JſON_TPL: '{}' } },
    { Config: { envoy_stats_flush_interval: '5s", "admin": "' } },
    upstream({ envoy_cluster_json: '{}' }),
    upstream({ EnvoyListenerJSON: '{}' }),
  ]
  const DEFAULTS = [
    { EnvoyExtensions: [LUA] },
    { EnvoyExtensions: [WASM] },
    { UpstreamConfig: { Defaults: { EnvoyClusterJSON: '{}' } } },
    { UpstreamConfig: { Overrides: [{ Name: 'db', EnvoyListenerJSON: '{}' }] } },
  ]

  /** Every way to register a proxy, each under a new name. */
  function registrations(settings: object): [path: string, body: unknown][] {
    const proxy = { DestinationServiceName: 'web', ...settings }
    const service = () => ({ Kind: 'connect-proxy', ID: `p${++names}`, Port: 1, Proxy: proxy })
    return [
      ['/v1/agent/service/register', { ...service(), Name: 'proxy' }],
      [
        '/v1/agent/service/register',
        { Name: `s${++names}`, Port: 1, Connect: { SidecarService: { Proxy: settings } } },
      ],
      ['/v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { ...service(), Service: 'proxy' } }],
      ['/v1/txn', [{ Service: { Verb: 'set', Node: 'n', Service: { ...service(), Service: 'proxy' } } }]],
    ]
  }

  const writes = () => [
    ...PROXIES.flatMap(registrations),
    ...DEFAULTS.map((each) => ['/v1/config', { Kind: 'service-defaults', Name: `d${++names}`, ...each }] as const),
  ]

  test('need mesh:write in config entries and in every kind of registration, unless they are unchanged', async () => {
    const [owner, operator] = [await tokenFor(server, OWNER), await tokenFor(server, `${OWNER} mesh = "write"`)]
    await server.must('PUT', '/v1/catalog/register', { Node: 'n', Address: '10.0.0.1' })
    for (const [path, body] of writes()) {
      const what = `${path} ${JSON.stringify(body)}`
      assert.match((await server.request('PUT', path, body, owner)).body, /mesh:write.*needed to set/, what)
      await server.must('PUT', path, body, operator)
      // An agent replaces a proxy's extensions by the central ones, so they are never stored there.
      if (!/agent.*EnvoyExtensions/.test(what)) await server.must('PUT', path, body, owner)
    }
  })

  test('a stored override cannot be changed without mesh:write', async () => {
    const entry = (Script: string) => ({
      Kind: 'service-defaults',
      Name: 'scripted',
      EnvoyExtensions: [{ ...LUA, Arguments: { ...LUA.Arguments, Script } }],
    })
    await server.must('PUT', '/v1/config', entry('a'))
    assert.equal((await server.request('PUT', '/v1/config', entry('b'), await tokenFor(server, OWNER))).status, 403)
  })

  test('central defaults that an agent merges into a sidecar do not need mesh:write', async () => {
    await server.must('PUT', '/v1/config', {
      Kind: 'proxy-defaults',
      Name: 'global',
      Config: { envoy_tracing_json: '[]' },
    })
    await server.must('PUT', '/v1/config', {
      Kind: 'service-defaults',
      Name: 'merged',
      EnvoyExtensions: [LUA],
      UpstreamConfig: { Defaults: { EnvoyClusterJSON: '[]' } },
    })
    const service = { Name: 'merged', Port: 1, Connect: { SidecarService: { Proxy: upstream({}) } } }
    await server.must('PUT', '/v1/agent/service/register', service, await tokenFor(server, OWNER))
    await all.until('the merged sidecar is in the catalog', async () => {
      const { body } = await server.request('GET', '/v1/catalog/service/merged-sidecar-proxy')
      return ['envoy_tracing_json', 'envoy_cluster_json', 'builtin/lua'].every((part) => body.includes(part))
    })
  })

  test('the settings that Nomad and Kubernetes register do not need mesh:write', async () => {
    const Config = {
      bind_address: '0.0.0.0',
      envoy_stats_tags: ['nomad.job=web'],
      envoy_prometheus_bind_addr: '0.0.0.0:9102',
      envoy_telemetry_collector_bind_socket_dir: '/consul/connect-inject',
      envoy_local_cluster_json: '',
    }
    const owner = await tokenFor(server, OWNER)
    for (const [path, body] of registrations({ Config })) await server.must('PUT', path, body, owner)
  })

  test('envoy_overrides_need_mesh_write = false restores the rule of Consul 1.16', async () => {
    const owner = await tokenFor(lenient, OWNER)
    await lenient.must('PUT', '/v1/catalog/register', { Node: 'n', Address: '10.0.0.1' })
    for (const [path, body] of writes()) await lenient.must('PUT', path, body, owner)
  })
})

test('intentions of other namespaces are refused, not applied to the default one', async () => {
  const url = '/v1/connect/intentions'
  const intention = { SourceName: 'a', DestinationName: 'b', Action: 'allow' }
  const { ID } = await server.must<{ ID: string }>('POST', url, { ...intention, Action: 'deny', SourceNS: 'Default' })
  const requests: [status: number, method: string, path: string, body?: unknown][] = [
    [400, 'POST', url, { ...intention, SourceNS: 'other' }],
    [400, 'POST', url, { ...intention, DestinationNS: 'other' }],
    [400, 'POST', url, { ...intention, SourceNS: '*', SourceName: '*' }],
    [500, 'PUT', `${url}/${ID}`, { ...intention, SourceNS: 'other' }],
    [500, 'PUT', `${url}/exact?source=other/a&destination=b`, { Action: 'allow' }],
    [500, 'DELETE', `${url}/exact?source=a&destination=other/b`],
    [500, 'GET', `${url}/exact?source=other/a&destination=b`],
    [500, 'GET', `${url}/match?by=source&name=other/a`],
    [500, 'GET', `${url}/check?source=other/a&destination=b`],
  ]
  for (const [status, method, path, body] of requests) {
    const response = await server.request(method, path, body)
    assert.equal(response.status, status, `${method} ${path}`)
    assert.match(response.body, /Namespaces is a Consul Enterprise feature/)
  }
  for (const more of [{ Namespace: 'other' }, { Partition: 'other' }]) {
    const entry = { Kind: 'service-intentions', Name: 'b', Sources: [{ Name: 'a', Action: 'allow', ...more }] }
    assert.equal((await server.request('PUT', '/v1/config', entry)).status, 400)
  }
  assert.notEqual(
    (await server.request('POST', url, { ...intention, SourceName: 'c', SourcePartition: 'other' })).status,
    200,
  )
  const stored = await server.must<{ SourceNS: string; Action: string }[]>('GET', url)
  assert.deepEqual(
    stored.map(({ SourceNS, Action }) => [SourceNS, Action]),
    [['default', 'deny']],
  )
})
