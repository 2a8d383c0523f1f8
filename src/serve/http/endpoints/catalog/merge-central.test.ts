/**
 * Tests how config entries are merged into proxies in responses. The expected values come from Consul 1.16.4, without
 * the fields that have zero values.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../../../test/support/http-api.ts'

const LUA = { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'x' }
const ALL = {
  Kind: 'proxy-defaults',
  Name: 'global',
  Config: { protocol: 'http', deep: { a: [1] } },
  MeshGateway: { Mode: 'remote' },
  AccessLogs: { Enabled: true, Type: 'file', Path: '/tmp/x' },
  TransparentProxy: { OutboundListenerPort: 15002, DialedDirectly: true },
  EnvoyExtensions: [{ Name: 'builtin/lua', Arguments: LUA }],
}
const WEB = {
  Kind: 'service-defaults',
  Name: 'web',
  Protocol: 'http',
  MaxInboundConnections: 7,
  UpstreamConfig: {
    Defaults: { ConnectTimeoutMs: 300, Limits: { MaxConnections: 5 } },
    Overrides: [
      { Name: 'db', PassiveHealthCheck: { MaxFailures: 3 }, MeshGateway: { Mode: 'local' } },
      { Name: 'unasked', Protocol: 'grpc' },
      { Name: 'far', Peer: 'east', ConnectTimeoutMs: 9 },
    ],
  },
}
const UPSTREAMS = [
  { DestinationName: 'db', LocalBindPort: 9001, Config: { connect_timeout_ms: 77, mesh_gateway: { Mode: 'none' } } },
  { DestinationName: 'api', LocalBindPort: 9002, MeshGateway: { Mode: 'none' } },
  { DestinationName: 'far', LocalBindPort: 9003, DestinationPeer: 'east' },
  { DestinationName: 'far2', LocalBindPort: 9004, DestinationPeer: 'east', Config: { protocol: 'grpc' } },
  { DestinationName: 'q', LocalBindPort: 9005, DestinationType: 'prepared_query' },
]

interface MergedProxy {
  Mode: string
  Upstreams?: { DestinationName: string; MeshGateway: { Mode?: string }; Config: object; CentrallyConfigured?: true }[]
}

/** Writes the config entries, registers a proxy, and returns it as the health endpoint reports it. */
async function mergedProxy(
  entries: object[],
  registered: object,
  { Kind = 'connect-proxy', merge = true } = {},
): Promise<MergedProxy> {
  const api = makeTestHttpApi()
  const put = async (path: string, value: object) => {
    const { status, text } = await api.request('PUT', path, { body: JSON.stringify(value) })
    assert.equal(status, 200, text)
  }
  for (const entry of entries) await put('/v1/config', entry)
  await put('/v1/catalog/register', {
    Node: 'n',
    Address: '10.0.0.1',
    Service: { Kind, Service: 'proxy', Port: 1, Proxy: registered },
  })
  const { text } = await api.request('GET', `/v1/health/service/proxy${merge ? '?merge-central-config' : ''}`)
  return (JSON.parse(text) as [{ Service: { Proxy: MergedProxy } }])[0].Service.Proxy
}

/** Maps each upstream's name to its mesh gateway mode and configuration. */
function upstreamsOf({ Upstreams }: MergedProxy) {
  return Object.fromEntries(
    (Upstreams ?? []).map(({ DestinationName, MeshGateway, Config, CentrallyConfigured }) => [
      `${DestinationName}${CentrallyConfigured ? ' of the entry' : ''}`,
      [MeshGateway.Mode ?? '', Config],
    ]),
  )
}

suite('merge-central-config', () => {
  test('fills in the unset fields of upstreams, except the protocol of peered ones', async () => {
    const proxy = await mergedProxy([ALL], { DestinationServiceName: 'web', Upstreams: UPSTREAMS })
    assert.deepEqual(upstreamsOf(proxy), {
      db: ['remote', { connect_timeout_ms: 77, protocol: 'http' }],
      api: ['none', { protocol: 'http' }],
      far: ['remote', null],
      far2: ['remote', { protocol: 'grpc' }],
      q: ['', null],
    })
  })

  test('merges the proxy defaults field by field', async () => {
    const { Upstreams: _, ...proxy } = await mergedProxy([ALL, WEB], {
      DestinationServiceName: 'web',
      TransparentProxy: { OutboundListenerPort: 999 },
      AccessLogs: { Type: 'stderr' },
      EnvoyExtensions: [{ Name: 'builtin/lua', Arguments: { ...LUA, Script: 'y' } }],
    })
    assert.deepEqual(proxy, {
      DestinationServiceName: 'web',
      Mode: '',
      Config: { deep: { a: [1] }, max_inbound_connections: 7, protocol: 'http' },
      MeshGateway: { Mode: 'remote' },
      Expose: {},
      AccessLogs: { Enabled: true, Type: 'stderr', Path: '/tmp/x' },
      TransparentProxy: { OutboundListenerPort: 999, DialedDirectly: true },
      EnvoyExtensions: [{ Name: 'builtin/lua', Required: false, Arguments: LUA, ConsulVersion: '', EnvoyVersion: '' }],
    })
  })

  test('a transparent proxy gets the upstreams that only config entries name', async () => {
    const registered = { DestinationServiceName: 'web', Mode: 'transparent', Upstreams: UPSTREAMS }
    const limits = { MaxConnections: 5 }
    const mesh_gateway = { Mode: 'remote' }
    assert.deepEqual(upstreamsOf(await mergedProxy([ALL, WEB], registered)), {
      db: ['local', { connect_timeout_ms: 77, limits, passive_health_check: { MaxFailures: 3 }, protocol: 'http' }],
      api: ['none', { connect_timeout_ms: 300, limits, protocol: 'http' }],
      far: ['remote', { connect_timeout_ms: 9, limits }],
      far2: ['remote', { connect_timeout_ms: 300, limits, protocol: 'grpc' }],
      q: ['', null],
      'unasked of the entry': ['remote', { connect_timeout_ms: 300, limits, mesh_gateway, protocol: 'grpc' }],
      '* of the entry': ['remote', { connect_timeout_ms: 300, limits, mesh_gateway }],
    })
  })

  test('a merged proxy can be registered again unchanged', async () => {
    const proxy = await mergedProxy([ALL, WEB], { DestinationServiceName: 'web', Mode: 'transparent' })
    assert.deepEqual(await mergedProxy([], proxy, { merge: false }), proxy)
  })

  test('a config entry can make a proxy transparent without upstream settings', async () => {
    const entry = { Kind: 'service-defaults', Name: 'web', Mode: 'transparent', UpstreamConfig: { Defaults: {} } }
    const proxy = await mergedProxy([entry], { DestinationServiceName: 'web' })
    assert.deepEqual([proxy.Mode, upstreamsOf(proxy)], ['transparent', { '* of the entry': ['', null] }])
    const { Kind, Name } = ALL
    const older = { Kind, Name, Mode: 'transparent', Config: { mesh_gateway: { mode: 'local' } } }
    assert.deepEqual(upstreamsOf(await mergedProxy([older], { DestinationServiceName: 'web' })), {
      '* of the entry': ['local', { mesh_gateway: { mode: 'local' } }],
    })
  })

  test('a gateway gets the defaults but no upstreams, which the catalog would reject', async () => {
    const proxy = await mergedProxy([{ ...ALL, Mode: 'transparent' }], {}, { Kind: 'terminating-gateway' })
    assert.deepEqual([proxy.Mode, proxy.Upstreams], ['transparent', undefined])
  })
})
