/** Sidecars with real Envoy: routing entries changed under traffic, protocols, proxy settings and overrides. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { createServer, get } from 'node:http'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { freePort, http, type Mesh, NO_ENVOY, type Service, startMesh } from '../../support/envoy.ts'

type Fields = Record<string, unknown>

const defaults = (Name: string, Protocol: string, fields: Fields = {}) => ({
  Kind: 'service-defaults',
  Name,
  Protocol,
  ...fields,
})
const resolver = (fields: Fields) => ({ Kind: 'service-resolver', Name: 'api', ...fields })
const splitter = (...Splits: Fields[]) => ({ Kind: 'service-splitter', Name: 'api', Splits })
const Subsets = { v1: { Filter: 'Service.Meta.version == 1' }, v2: { Filter: 'Service.Meta.version == 2' } }

describe('sidecars', { skip: NO_ENVOY }, () => {
  let mesh: Mesh
  let web: Service
  let v1: Service
  let v2: Service
  let backup: Service
  let db: Service
  let metricsPort: number
  let socketPath: string

  before(async () => {
    mesh = await startMesh()
    metricsPort = await freePort()
    socketPath = join(mesh.folder, 'api.sock')
    await mesh.config(defaults('api', 'http'), defaults('backup', 'http'), defaults('rpc', 'grpc'))
    for (const service of ['api', 'backup', 'db', 'rpc']) await mesh.allow('web', service)
    await mesh.client.must('POST', '/v1/query', { Name: 'any-backup', Service: { Service: 'backup' } })
    const version = (version: string) => ({ id: `api-${version}`, sidecar: { Meta: { version } } })
    const query = { DestinationName: 'any-backup', DestinationType: 'prepared_query' }
    ;[v1, v2, backup, db] = await Promise.all([
      mesh.service('api', version('1')),
      mesh.service('api', { ...version('2'), version: 'oldest' }),
      mesh.service('backup'),
      mesh.service('db', { app: 'tcp' }),
      mesh.service('rpc', { app: 'http2' }),
    ])
    web = await mesh.service('web', { upstreams: ['api', 'db', 'rpc', query] })
    await Promise.all([web.envoy.endpoints('api', 2), web.envoy.endpoints('db', 1), web.envoy.endpoints('rpc', 1)])
  })
  after(() => mesh?.stop())

  /** Waits until the resources of a type that web's Envoy uses contain the text. */
  const applied = (resource: string, text: string) =>
    web.envoy.until(`${text} in ${resource}`, async () => JSON.stringify(await web.envoy.dump(resource)).includes(text))
  const listenerChanges = () => web.envoy.stat(/^listener_manager\.listener_(modified|removed)$/)

  test('TCP, HTTP, HTTP/2 and prepared query upstreams', async () => {
    await mesh.reachesTcp(web.upstream('db'), 'db')
    await mesh.reaches(web.upstream('rpc'), 'rpc')
    await mesh.reaches(web.upstream('any-backup'), 'backup')
    const { headers } = await mesh.reaches(web.upstream('api'), 'api-1')
    assert.match(String(headers['x-forwarded-client-cert']), /URI=spiffe:\/\/[^/]+\/ns\/default\/dc\/dc1\/svc\/web\b/)
    assert.ok((await web.envoy.stat(/^http\.upstream\.api\.default\.default\.dc1\.downstream_rq_2xx$/)) > 0)
  })

  test('resolvers, splitters and routers change without a lost request or a drained listener', async () => {
    const port = web.upstream('api')
    const changes = await listenerChanges()
    const traffic = [mesh.traffic(port), mesh.traffic(port, { keepAlive: true })]
    const reach = (app: string) => Promise.all(traffic.map((each) => each.more(3, app)))
    await reach('api-2')

    await mesh.config(resolver({ Subsets, DefaultSubset: 'v1' }))
    await applied('dynamic_route_configs', '"v1.api.')
    await reach('api-1')

    const tagged = { Weight: 100, ServiceSubset: 'v2', RequestHeaders: { Set: { 'x-split': '50% of %PROTOCOL%' } } }
    await mesh.config(splitter({ Weight: 0, ServiceSubset: 'v1' }, tagged))
    const echo = await mesh.reaches(port, 'api-2', { headers: { 'x-split': 'replaced' } })
    assert.equal(echo.headers['x-split'], '50% of HTTP/1.1')
    await reach('api-2')

    const Match = { HTTP: { PathPrefix: '/old/', Methods: ['PUT'], Header: [{ Name: 'x-user', Regex: 'a.*' }] } }
    const Destination = { Service: 'backup', PrefixRewrite: '/new/', NumRetries: 2, RetryOnStatusCodes: [500] }
    await mesh.config({ Kind: 'service-router', Name: 'api', Routes: [{ Match, Destination }] })
    const request = { method: 'PUT', path: '/old/x', headers: { 'x-user': 'ann' } }
    assert.equal((await mesh.reaches(port, 'backup', request)).path, '/new/x')
    let failures = 2
    backup.app.onRequest = () => (failures-- > 0 ? 500 : undefined)
    assert.deepEqual([(await http(port, request)).status, failures], [200, -1])

    const LoadBalancer = {
      Policy: 'ring_hash',
      RingHashConfig: { MinimumRingSize: 64 },
      HashPolicies: [{ Field: 'cookie', FieldValue: 'sticky', CookieConfig: { Session: true } }],
    }
    await mesh.config(resolver({ Subsets, LoadBalancer }))
    await mesh.until('a cookie', async () => (await http(port)).headers['set-cookie'] !== undefined)

    await mesh.deleteConfig('service-router', 'api')
    await mesh.deleteConfig('service-splitter', 'api')
    await mesh.config(resolver({ Redirect: { Service: 'backup' } }))
    await reach('backup')
    await mesh.deleteConfig('service-resolver', 'api')
    await reach('api-1')

    for (const each of traffic) assert.deepEqual((await each.stop()).failures, [])
    assert.equal(await listenerChanges(), changes)
  })

  test('failover is added, used and removed without a lost request', async () => {
    const traffic = [1, 2, 3].map(() => mesh.traffic(web.upstream('api'), { keepAlive: true }))
    const reach = (app: string) => Promise.all(traffic.map((each) => each.more(3, app)))
    for (const Service of ['backup', '', 'backup', '', 'backup']) {
      await mesh.config(resolver(Service === '' ? {} : { Failover: { '*': { Service } } }))
      const has = async () => [...(await web.envoy.clusters()).keys()].some((name) => name.startsWith('failover'))
      await web.envoy.until('the failover targets to change', async () => (await has()) === (Service !== ''))
      await reach('api-1')
    }
    for (const each of [v1, v2]) await each.setHealth('critical')
    await reach('backup')
    for (const each of [v1, v2]) await each.setHealth('passing')
    await reach('api-2')
    await mesh.deleteConfig('service-resolver', 'api')
    for (const each of traffic) assert.deepEqual((await each.stop()).failures, [])
  })

  test('defaults and the mesh entry change under traffic', async () => {
    const traffic = [mesh.traffic(web.upstream('api')), mesh.traffic(web.upstream('db'), { protocol: 'tcp' })]
    const AccessLogs = { Enabled: true, JSONFormat: '{"logged_path":"%REQ(:PATH)%"}' }
    const Expose = { Paths: [{ Path: '/metrics', LocalPathPort: backup.app.port, ListenerPort: metricsPort }] }
    const Defaults = {
      Limits: { MaxConnections: 77 },
      PassiveHealthCheck: { Interval: '1s', MaxFailures: 9, BaseEjectionTime: '0s' },
      BalanceOutboundConnections: 'exact_balance',
    }
    const tls = { TLSMinVersion: 'TLSv1_3' }
    await mesh.config(
      defaults('web', 'tcp', { UpstreamConfig: { Defaults } }),
      defaults('db', 'tcp', { MaxInboundConnections: 50, Expose }),
      { Kind: 'mesh', TLS: { Outgoing: tls }, HTTP: { SanitizeXForwardedClientCert: true } },
      { Kind: 'proxy-defaults', Name: 'global', AccessLogs },
    )
    await applied('dynamic_active_clusters', '"max_connections":77')
    await web.envoy.until('TLS 1.3', async () => (await web.envoy.stat(/^cluster\.db\..*ssl\.versions\.TLSv1\.3$/)) > 0)
    await mesh.until('a request without the certificate', async () => {
      const { echo } = await http(web.upstream('api'), { path: '/logged' })
      return echo?.name === 'api-1' && echo.headers['x-forwarded-client-cert'] === undefined
    })
    await mesh.reaches(metricsPort, 'backup', { path: '/metrics' })
    assert.equal((await http(metricsPort, { path: '/other' })).status, 404)
    await db.envoy.until('the connection limit', async () =>
      (await db.envoy.admin('/stats')).includes('connection_limit.'),
    )
    await applied('dynamic_listeners', 'logged_path')
    for (const each of traffic) await each.more(3)
    for (const each of traffic) assert.deepEqual((await each.stop()).failures, [])
  })

  test('overrides, tracing and a Unix socket', async () => {
    const type = (name: string) => ({ '@type': `type.googleapis.com/envoy.${name}` })
    const cluster = {
      ...type('config.cluster.v3.Cluster'),
      name: 'own-db',
      type: 'EDS',
      connect_timeout: '1s',
      eds_cluster_config: { eds_config: { ads: {}, resource_api_version: 'V3' } },
    }
    const tracing = {
      ...type('extensions.filters.network.http_connection_manager.v3.HttpConnectionManager.Tracing'),
      random_sampling: { value: 12 },
    }
    const other = await mesh.register('web', { id: 'web-2' })
    const [publicPort, dbPort] = [await freePort(), await freePort()]
    const typed_config = {
      ...type('extensions.filters.network.tcp_proxy.v3.TcpProxy'),
      stat_prefix: 'own',
      cluster: 'local_app',
    }
    const listener = {
      ...type('config.listener.v3.Listener'),
      name: 'own',
      address: { socket_address: { address: '127.0.0.1', port_value: publicPort } },
      filter_chains: [{ filters: [{ name: 'envoy.filters.network.tcp_proxy', typed_config }] }],
    }
    await mesh.client.must('PUT', '/v1/agent/service/register', {
      Kind: 'connect-proxy',
      ID: other.proxyId,
      Name: 'web-sidecar-proxy',
      Port: publicPort,
      Proxy: {
        DestinationServiceName: 'web',
        DestinationServiceID: other.id,
        LocalServicePort: other.app.port,
        Config: {
          envoy_public_listener_json: JSON.stringify(listener),
          envoy_listener_tracing_json: JSON.stringify(tracing),
        },
        Upstreams: [
          { DestinationName: 'api', LocalBindSocketPath: socketPath, LocalBindSocketMode: '0640' },
          { DestinationName: 'db', LocalBindPort: dbPort, Config: { envoy_cluster_json: JSON.stringify(cluster) } },
          { DestinationName: 'rpc', LocalBindPort: await freePort(), Config: { envoy_listener_json: '{' } },
        ],
      },
    })
    const envoy = await mesh.envoy({ token: other.token, args: [`-proxy-id=${other.proxyId}`], version: 'oldest' })
    await envoy.listening(publicPort, dbPort)
    await envoy.endpoints(/^own-db$/, 1)
    await mesh.reachesTcp(dbPort, 'db')
    await assert.rejects(http(publicPort))
    assert.equal(other.app.count, 0)

    await envoy.endpoints('api', 2)
    const status = await new Promise((done, fail) => {
      get({ socketPath, agent: false }, (response) => done(response.resume().statusCode)).on('error', fail)
    })
    assert.deepEqual([status, statSync(socketPath).mode & 0o777], [200, 0o640])
    assert.match(JSON.stringify(await envoy.dump('dynamic_listeners')), /"random_sampling":\{"value":12\}/)
  })

  // Without redirection, a connection's original destination is the outbound listener's own address and port.
  test("a transparent proxy reaches a destination, which does not capture the mesh's traffic to its port", async (context) => {
    const port = await freePort()
    const outside = createServer((_, response) => response.end('{"name":"outside"}'))
    context.after(() => void outside.close().closeAllConnections())
    await once(outside.listen(port, '127.0.0.2'), 'listening')
    await mesh.config(
      defaults('outside', 'http', { Destination: { Addresses: ['127.0.0.2'], Port: port } }),
      defaults('by-name', 'tcp', { Destination: { Addresses: ['by-name.invalid'], Port: 443 } }),
      { Kind: 'terminating-gateway', Name: 'terminating-gateway', Services: [{ Name: 'outside' }] },
    )
    for (const service of ['outside', 'by-name', 'db']) await mesh.allow('client', service)
    await Promise.all([
      mesh.service('client', { proxy: { Mode: 'transparent', TransparentProxy: { OutboundListenerPort: port } } }),
      mesh.gateway('terminating', { rules: 'service "outside" { policy = "write" }' }),
    ])
    await mesh.reaches(port, 'outside', { headers: { host: `127.0.0.2:${port}` } })

    const TaggedAddresses = { virtual: { Address: '127.0.0.1', Port: port } }
    const Checks = [{ Name: 'down', TTL: '1h' }]
    await mesh.register('db', { id: 'db-2', app: 'tcp', sidecar: { TaggedAddresses, Checks } })
    await mesh.reachesTcp(port, 'db')
  })
})
