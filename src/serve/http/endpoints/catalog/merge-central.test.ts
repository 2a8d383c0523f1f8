/**
 * Proxies in answers as configuration entries complete them. What is expected was answered by Consul 1.16.4, but for fields
 * that say nothing, which are left out of the comparison.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeDoor } from '../../../../../test/support/http-api.ts'

const LUA = { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'x' }
const ALL = {
  ...{ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http', deep: { a: [1] } } },
  MeshGateway: { Mode: 'remote' },
  AccessLogs: { Enabled: true, Type: 'file', Path: '/tmp/x' },
  TransparentProxy: { OutboundListenerPort: 15002, DialedDirectly: true },
  EnvoyExtensions: [{ Name: 'builtin/lua', Arguments: LUA }],
}
const WEB = {
  ...{ Kind: 'service-defaults', Name: 'web', Protocol: 'http', MaxInboundConnections: 7 },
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

interface Shown {
  Mode: string
  Upstreams?: { DestinationName: string; MeshGateway: { Mode?: string }; Config: object; CentrallyConfigured?: true }[]
}

/** The proxy of service web, registered with what is given, as the answer shows it with these entries. */
async function shown(entries: object[], given: object, { Kind = 'connect-proxy', merge = true } = {}): Promise<Shown> {
  const door = makeDoor()
  const put = async (path: string, value: object) => {
    const { status, text } = await door.ask('PUT', path, { body: JSON.stringify(value) })
    assert.equal(status, 200, text)
  }
  for (const entry of entries) await put('/v1/config', entry)
  await put('/v1/catalog/register', {
    ...{ Node: 'n', Address: '10.0.0.1' },
    Service: { Kind, Service: 'proxy', Port: 1, Proxy: given },
  })
  const { text } = await door.ask('GET', `/v1/health/service/proxy${merge ? '?merge-central-config' : ''}`)
  return (JSON.parse(text) as [{ Service: { Proxy: Shown } }])[0].Service.Proxy
}

/** Of each upstream its name, the mode of its mesh gateway, and its configuration. */
function upstreamsOf({ Upstreams }: Shown) {
  return Object.fromEntries(
    (Upstreams ?? []).map(({ DestinationName, MeshGateway, Config, CentrallyConfigured }) => [
      `${DestinationName}${CentrallyConfigured ? ' of the entry' : ''}`,
      [MeshGateway.Mode ?? '', Config],
    ]),
  )
}

suite('merge-central-config', () => {
  test('upstreams get what was left empty; how peered ones are called is never taken over', async () => {
    const proxy = await shown([ALL], { DestinationServiceName: 'web', Upstreams: UPSTREAMS })
    assert.deepEqual(upstreamsOf(proxy), {
      db: ['remote', { connect_timeout_ms: 77, protocol: 'http' }],
      api: ['none', { protocol: 'http' }],
      far: ['remote', null],
      far2: ['remote', { protocol: 'grpc' }],
      q: ['', null],
    })
  })

  test('what all proxies share is taken over, field by field', async () => {
    const { Upstreams: _, ...proxy } = await shown([ALL, WEB], {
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

  test('a transparent proxy has upstreams that only entries name', async () => {
    const given = { DestinationServiceName: 'web', Mode: 'transparent', Upstreams: UPSTREAMS }
    const limits = { MaxConnections: 5 }
    const mesh_gateway = { Mode: 'remote' }
    assert.deepEqual(upstreamsOf(await shown([ALL, WEB], given)), {
      db: ['local', { connect_timeout_ms: 77, limits, passive_health_check: { MaxFailures: 3 }, protocol: 'http' }],
      api: ['none', { connect_timeout_ms: 300, limits, protocol: 'http' }],
      far: ['remote', { connect_timeout_ms: 9, limits }],
      far2: ['remote', { connect_timeout_ms: 300, limits, protocol: 'grpc' }],
      q: ['', null],
      'unasked of the entry': ['remote', { connect_timeout_ms: 300, limits, mesh_gateway, protocol: 'grpc' }],
      '* of the entry': ['remote', { connect_timeout_ms: 300, limits, mesh_gateway }],
    })
  })

  test('what is shown can be registered as it is', async () => {
    const proxy = await shown([ALL, WEB], { DestinationServiceName: 'web', Mode: 'transparent' })
    assert.deepEqual(await shown([], proxy, { merge: false }), proxy)
  })

  test('an entry may make a proxy transparent, and need not say more of its upstreams', async () => {
    const entry = { Kind: 'service-defaults', Name: 'web', Mode: 'transparent', UpstreamConfig: { Defaults: {} } }
    const proxy = await shown([entry], { DestinationServiceName: 'web' })
    assert.deepEqual([proxy.Mode, upstreamsOf(proxy)], ['transparent', { '* of the entry': ['', null] }])
    const { Kind, Name } = ALL
    const older = { Kind, Name, Mode: 'transparent', Config: { mesh_gateway: { mode: 'local' } } }
    assert.deepEqual(upstreamsOf(await shown([older], { DestinationServiceName: 'web' })), {
      '* of the entry': ['local', { mesh_gateway: { mode: 'local' } }],
    })
  })

  test('a gateway takes over the rest, but has no upstreams: the catalog would refuse it', async () => {
    const proxy = await shown([{ ...ALL, Mode: 'transparent' }], {}, { Kind: 'terminating-gateway' })
    assert.deepEqual([proxy.Mode, proxy.Upstreams], ['transparent', undefined])
  })
})
