/** The mesh features of Consul 1.17 to 2.1 with real Envoy. The cases share one API gateway and a few sidecars. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createReadStream, renameSync, writeFileSync } from 'node:fs'
import { connect as connectHttp2, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { readArchive, writeArchive } from '../../../src/wire/archive/archive.ts'
import { type Pair, selfSigned, writeAll } from '../../support/certificates.ts'
import { type SdsServer, startSdsServer } from '../../support/envoy/sds-server.ts'
import { freePort, type Gateway, http, type Mesh, NO_ENVOY, type Service, startMesh } from '../../support/envoy.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT } from '../../support/secured.ts'

const XFCC = 'x-forwarded-client-cert'
const defaults = (Name: string, more: object = {}) => ({ Kind: 'service-defaults', Name, Protocol: 'http', ...more })
const prefix = (Value: string, more: object = {}) => [{ Path: { Match: 'prefix', Value }, ...more }]
const to = (...names: string[]) => names.map((Name) => ({ Name }))
/** A changed listener applies only to new connections. With hot restart, Envoys on one host would clash. */
const envoyArgs = ['--drain-time-s', '1', '--disable-hot-restart']

/** Completes a TLS handshake, verifying the certificate against `ca`. */
async function handshake(port: number, servername: string, ca: string, options: ConnectionOptions = {}) {
  const socket = connectTls({ host: '127.0.0.1', port, servername, ca, ...options })
  try {
    await once(socket, 'secureConnect')
    return true
  } finally {
    socket.destroy()
  }
}

describe('features of later versions', { skip: NO_ENVOY }, () => {
  let mesh: Mesh
  let sds: SdsServer
  let external: Record<'listener-certificate' | 'route-certificate', Pair>
  let gateway: Gateway
  let web: Service
  let api: Service
  let Port: number
  let root: string

  const responds = (status: number, ...args: Parameters<typeof http>) =>
    mesh.until(`status ${status} for ${args[1]?.path}`, async () => (await http(...args)).status === status)
  const presents = (...args: Parameters<typeof handshake>) =>
    mesh.until(`the certificate of ${args[1]}`, () => handshake(...args))
  const isClosed = (port: number) =>
    mesh.until('a closed port', () =>
      http(port).then(
        () => false,
        ({ code }) => code === 'ECONNREFUSED',
      ),
    )
  const listen = (more: object, ...others: object[]) => {
    const Listeners = [{ Name: 'main', Port, Protocol: 'http', MaxRequestHeadersKB: 96 }, ...others]
    return mesh.config({ Kind: 'api-gateway', Name: 'api-gateway', Listeners, ...more })
  }
  const route = (Name: string, SectionName: string, Rules: object[], more: object = {}) =>
    mesh.config({ Kind: 'http-route', Name, Parents: [{ Name: 'api-gateway', SectionName }], Rules, ...more })
  const rules = (...Rules: object[]) => route('main', 'main', Rules)
  const cli = (...args: string[]) => runCommand(args, { env: { ...mesh.client.env, CONSUL_HTTP_TOKEN: MANAGEMENT } })

  before(async () => {
    external = {
      'listener-certificate': await selfSigned({ names: ['listener.test'] }),
      'route-certificate': await selfSigned({ names: ['route.test'] }),
    }
    // The ACLs deny by default.
    const settings = { default_intention_policy: 'allow' }
    mesh = await startMesh({ settings })
    sds = await startSdsServer(external)
    Port = await freePort()
    const Config = { envoy_extra_static_clusters_json: sds.clusterJson, envoy_server_header_name: 'edge' }
    await mesh.config({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http', ...Config } })
    await listen({})
    ;[gateway, web, api] = await Promise.all([
      mesh.gateway('api', { rules: 'mesh = "read"', envoyArgs }),
      mesh.service('web', { upstreams: ['api', 'billing'], envoyArgs }),
      mesh.service('api', { version: 'oldest', envoyArgs }),
    ])
    type Roots = { Roots: { RootCert: string }[] }
    root = (await mesh.client.must<Roots>('GET', '/v1/connect/ca/roots')).Roots[0]!.RootCert
  })
  after(() => mesh?.stop().finally(() => sds?.stop()))

  test('default_intention_policy decides, and the application learns its caller', async () => {
    const { headers } = await mesh.reaches(web.upstream('api'), 'api', { headers: { [XFCC]: 'URI=forged' } })
    assert.match(String(headers[XFCC]), /^By=[^,]+;URI=[^,;]+\/svc\/web$/)
  })

  test("an API gateway's route does not lead out of its prefix", async () => {
    await rules({ Matches: prefix('/public/'), Services: to('web') })
    assert.equal((await mesh.reaches(Port, 'web', { path: '/public/a/../b' })).path, '/public/b')
    const statuses = { '..': 404, '%2e%2E': 404, '%252e%252e': 400, 'a%2f..%2f..': 400, '..a': 200 }
    assert.equal((await http(Port, { path: '/public/..;/admin' })).echo, undefined)
    for (const [segment, status] of Object.entries(statuses))
      assert.equal((await http(Port, { path: `/public/${segment}/admin` })).status, status, segment)
  })

  test('a rewritten path does not lead out of its replacement', async () => {
    const rule = { Filters: { URLRewrite: { Path: '/public/' } }, Services: to('web') }
    const rewrites = (path: string) => async () => (await http(Port, { path })).echo?.path === '/public/a'
    await rules({ ...rule, Matches: prefix('/v1') })
    await mesh.until('the rule with a prefix', rewrites('/v1/a'))
    for (const path of ['/v1../admin', '/v1%2e%2e/admin', '/v1..%2fadmin', '/v1..'])
      assert.equal((await http(Port, { path })).status, 400, path)
    await rules(rule)
    await mesh.until('the rule without one', rewrites('/a'))
    assert.equal((await http(Port, { path: '/..%2Fadmin' })).status, 400)
  })

  test('Invert, response filters, weights of 0 and the server header', async () => {
    const Headers = [{ Match: 'exact', Name: 'x-team', Value: 'ops', Invert: true }]
    const header = (name: string) => ({ Headers: [{ Set: { [name]: '1' } }] })
    const Services = [
      { Name: 'api', Weight: 1, ResponseFilters: header('x-service') },
      { Name: 'web', Weight: 0 },
    ]
    await rules(
      { Matches: prefix('/', { Headers }), ResponseFilters: header('x-rule'), Services },
      { Services: to('web') },
    )
    await mesh.reaches(Port, 'api', { headers: { 'x-team': 'dev' } })
    for (let i = 0; i < 20; i++) {
      const { echo, headers } = await http(Port, { headers: { 'x-team': 'dev' } })
      assert.deepEqual([echo?.name, headers['x-rule'], headers['x-service'], headers.server], ['api', '1', '1', 'edge'])
    }
    assert.equal((await http(Port, { headers: { 'x-team': 'ops' } })).echo?.name, 'web')
  })

  test('retries, timeouts, limits and passive health checks', async (t) => {
    const Filters = {
      RetryFilter: { NumRetries: 2, RetryOnStatusCodes: [418] },
      URLRewrite: { Path: '/retried' },
    }
    const slow = { Matches: prefix('/slow'), Filters: { TimeoutFilter: { RequestTimeout: '50ms' } } }
    const Services = [{ Name: 'api', Limits: { MaxPendingRequests: 9 } }]
    const PassiveHealthCheck = {
      ConsecutiveGatewayFailure: 2,
      EnforcingConsecutiveGatewayFailure: 100,
      Consecutive5xx: 50,
    }
    await listen({ Defaults: { MaxConnections: 7, PassiveHealthCheck } })
    await rules({ Matches: prefix('/flaky'), Filters, Services }, { ...slow, Services }, { Services })
    await mesh.until('the new rules', async () => (await http(Port, { path: '/flaky' })).echo?.path === '/retried')
    const released = Promise.withResolvers<undefined>()
    let failures = 2
    api.app.onRequest = ({ path }) =>
      path === '/slow' ? released.promise : path === '/down' ? 502 : failures-- > 0 ? 418 : 200
    t.after(() => {
      released.resolve(undefined)
      delete api.app.onRequest
    })
    assert.equal((await http(Port, { path: '/flaky' })).status, 200)
    assert.equal((await http(Port, { path: '/slow' })).status, 504)
    const limits = /^api\..*::default_priority::max_connections::7\n.*::max_pending_requests::9$/m
    await gateway.envoy.until('the limits', async () => limits.test(await gateway.envoy.admin('/clusters')))
    for (let i = 0; i < 2; i++) await http(Port, { path: '/down' })
    const detected = /^cluster\.api\..*\.ejections_detected_consecutive_gateway_failure$/
    await gateway.envoy.until('the outlier', async () => (await gateway.envoy.stat(detected)) > 0)
    await listen({})
  })

  test("a service's router applies behind the gateway under the feature gate, and may ignore case", async () => {
    const HTTP = { PathPrefix: '/shop/api/', CaseInsensitive: true }
    const Routes = [
      { Match: { HTTP }, Destination: { Service: 'api', PrefixRewrite: '/v2/' } },
      { Match: { HTTP: { PathExact: '/private' } }, Destination: { Service: 'api' } },
    ]
    await mesh.config({ Kind: 'service-router', Name: 'web', Routes })
    await rules({ Matches: prefix('/shop'), Services: to('web') })
    await responds(404, Port)
    await mesh.reaches(Port, 'web', { path: '/shop/API/cart' })
    await mesh.client.must('PUT', '/v1/operator/feature/api-gateway-upstream-routing', { Enabled: true })
    assert.equal((await mesh.reaches(Port, 'api', { path: '/shop/API/cart?all' })).path, '/v2/cart?all')
    assert.equal((await http(Port, { path: '/shop/other' })).echo?.name, 'web')
    assert.equal((await http(Port, { path: '/private' })).status, 404)
    await rules({ Services: to('web') })
    assert.equal((await mesh.reaches(Port, 'api', { path: '/private' })).path, '/private')
    assert.equal((await http(Port, { path: '/SHOP/api/cart' })).echo?.path, '/v2/cart')
    await mesh.deleteConfig('service-router', 'web')
  })

  test('larger headers, Lua at the gateway, and no server header', async () => {
    const headers = Object.fromEntries([1, 2, 3, 4, 5, 6, 7].map((i) => [`x-large-${i}`, 'x'.repeat(10_000)]))
    const Script = 'function envoy_on_response(response) response:headers():add("x-lua", "1") end'
    const lua = { Name: 'builtin/lua', Arguments: { ProxyType: 'api-gateway', Listener: 'outbound', Script } }
    // The application refuses such headers itself.
    const Patches = [
      {
        ResourceFilter: { ResourceType: 'route', TrafficDirection: 'outbound' },
        Op: 'add',
        Path: '/request_headers_to_remove',
        Value: Object.keys(headers),
      },
    ]
    await rules({ Filters: { Headers: [{ Remove: Object.keys(headers) }] }, Services: to('web') })
    await mesh.reaches(Port, 'web', { headers })
    assert.equal((await http(web.upstream('api'), { headers })).status, 431)
    const EnvoyExtensions = [{ Name: 'builtin/property-override', Arguments: { ProxyType: 'connect-proxy', Patches } }]
    await mesh.config(defaults('web', { MaxRequestHeadersKB: 96, EnvoyExtensions }))
    await mesh.reaches(web.upstream('api'), 'api', { headers })

    const Config = { protocol: 'http', envoy_suppress_envoy_headers: true }
    await mesh.config({ Kind: 'proxy-defaults', Name: 'global', Config, EnvoyExtensions: [lua] })
    await mesh.until('the script', async () => (await http(Port)).headers['x-lua'] === '1')
    await mesh.until('no server header', async () => (await http(Port)).headers.server === undefined)
    assert.equal((await http(web.upstream('api'))).headers['x-lua'], undefined)
  })

  test('TLS.Enabled presents the mesh certificate, also for gRPC, and SDS takes precedence', async () => {
    const [grpc, secure] = [await freePort(), await freePort()]
    await mesh.config(defaults('rpc', { Protocol: 'grpc' }))
    await mesh.service('rpc', { app: 'http2' })
    await listen(
      { TLS: { Enabled: true, TLSMinVersion: 'TLSv1_3', SDS: { ClusterName: 'sds' } } },
      { Name: 'grpc', Port: grpc, Protocol: 'grpc' },
      { Name: 'sds', Port: secure, Protocol: 'http', TLS: { SDS: { CertResource: 'listener-certificate' } } },
    )
    await route('rpc', 'grpc', [{ Services: to('rpc') }])
    const own = { Name: 'api', TLS: { SDS: { CertResource: 'route-certificate' } } }
    await route('own', 'sds', [{ Services: [own] }], { Hostnames: ['route.test'] })
    await presents(Port, 'web.api-gateway.consul', root)
    await assert.rejects(handshake(Port, 'web.api-gateway.consul', root, { maxVersion: 'TLSv1.2' }), /protocol version/)
    await assert.rejects(http(Port))
    await presents(secure, 'listener.test', external['listener-certificate'].cert)
    await presents(secure, 'route.test', external['route-certificate'].cert)
    await mesh.until('a response over HTTP/2', async () => {
      const session = connectHttp2(`https://127.0.0.1:${grpc}`, { ca: root, servername: 'rpc.api-gateway.dc1.consul' })
      try {
        session.on('error', () => {})
        return JSON.parse(await text(session.request({ ':path': '/pkg.Service/Call' }))).name === 'rpc'
      } finally {
        session.destroy()
      }
    })
  })

  test('certificates in files are selected by SNI, and replaced when a file is moved into place', async () => {
    const port = await freePort()
    async function install(Name: string) {
      const pair = await selfSigned({ names: [`${Name}.test`] })
      const { next } = writeAll(join(mesh.folder, Name), { next: pair.cert + pair.key })
      const path = join(mesh.folder, Name, 'current.pem')
      renameSync(next, path)
      await mesh.config({ Kind: 'file-system-certificate', Name, Certificate: path, PrivateKey: path })
      return pair.cert
    }
    const [one, two] = [await install('one'), await install('two')]
    const Certificates = ['one', 'two'].map((Name) => ({ Kind: 'file-system-certificate', Name }))
    await listen({}, { Name: 'files', Port: port, Protocol: 'http', TLS: { Certificates } })
    await presents(port, 'one.test', one)
    await presents(port, 'two.test', two)
    await presents(port, 'one.test', await install('one'))
  })

  test('a required ext-authz checks outbound requests, and access logs reach a collector', async (t) => {
    const authz = await mesh.app('authz')
    authz.onRequest = ({ path }) => (path === '/open' ? 200 : 401)
    let logs = ''
    const collector = createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
      stream.on('error', () => {}).on('data', (data: Buffer) => (logs += data.toString('latin1')))
      stream.on('end', () => stream.respond({ ':status': 200, 'grpc-status': '0' }, { endStream: true }))
    })
    collector.on('session', (session) => t.after(() => session.on('error', () => {}).destroy()))
    t.after(() => void collector.close())
    await once(collector.listen(0, '127.0.0.1'), 'listening')
    const otel = (ListenerType: string) => {
      const Config = {
        GrpcService: { Target: { URI: `127.0.0.1:${(collector.address() as AddressInfo).port}` } },
        BufferFlushInterval: '10ms',
        RetryPolicy: { NumRetries: 2 },
        Body: `${ListenerType} %REQ(:PATH)%`,
        Attributes: { tier: 1 },
      }
      return { Name: 'builtin/otel-access-logging', Required: true, Arguments: { ListenerType, Config } }
    }
    const Config = { HttpService: { Target: { URI: `127.0.0.1:${authz.port}`, Timeout: '30s' } } }
    const check = {
      Name: 'builtin/ext-authz',
      Required: true,
      ConsulVersion: '>= 1.17',
      Arguments: { ListenerType: 'outbound', Config },
    }
    await mesh.config(
      defaults('web', { EnvoyExtensions: [check, otel('outbound')] }),
      defaults('api', { EnvoyExtensions: [otel('inbound')] }),
    )
    await responds(401, web.upstream('api'), { path: '/closed' })
    await mesh.reaches(Port, 'web', { path: '/closed' })
    await mesh.until('both logs', async () => {
      await http(web.upstream('api'), { path: '/open' })
      return logs.includes('outbound /open') && logs.includes('inbound /open')
    })
    await mesh.config(defaults('web'), defaults('api'))
    await mesh.reaches(web.upstream('api'), 'api', { path: '/closed' })
  })

  test('request normalization and key exchange groups', async () => {
    const port = web.upstream('api')
    assert.equal((await http(port, { path: '/a/../b' })).echo?.path, '/a/../b')
    const RequestNormalization = {
      MergeSlashes: true,
      PathWithEscapedSlashesAction: 'REJECT_REQUEST',
      HeadersWithUnderscoresAction: 'REJECT_REQUEST',
    }
    const curves = { ECDHCurves: ['P-384'] }
    const TLS = { Incoming: curves, Outgoing: curves }
    await mesh.config({ Kind: 'mesh', ValidateClusters: true, TLS, HTTP: { Incoming: { RequestNormalization } } })
    await mesh.until('a normalized path', async () => (await http(port, { path: '/a/..//b' })).echo?.path === '/b')
    assert.equal((await http(port, { path: '/a%2Fb' })).status, 400)
    assert.equal((await http(port, { headers: { x_team: 'ops' } })).status, 400)
    assert.ok((await web.envoy.stat(/^cluster\.api\..*\.ssl\.curves\.P-384$/)) > 0)
    await mesh.deleteConfig('mesh', 'mesh')
  })

  test('a terminating gateway normalizes paths, may keep the host, and reloads its CA file', async (t) => {
    const [pair, other] = [await selfSigned({ names: ['billing.test'] }), await selfSigned({ names: ['other.test'] })]
    const billing = createHttpsServer(pair, ({ url: path, headers }, response) =>
      response.end(JSON.stringify({ name: 'billing', path, headers })),
    )
    t.after(() => billing.close().closeAllConnections())
    await once(billing.listen(0, '127.0.0.1'), 'listening')
    const Service = { Service: 'billing', Address: 'localhost', Port: (billing.address() as AddressInfo).port }
    await mesh.client.must('PUT', '/v1/catalog/register', { Node: 'outside', Address: '127.0.0.1', Service })
    const files = writeAll(join(mesh.folder, 'billing'), { ca: other.cert, next: pair.cert })
    const link = (more: object) => {
      const Services = [{ Name: 'billing', CAFile: files.ca, SNI: 'billing.test', ...more }]
      return mesh.config({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services })
    }
    await link({})
    const { envoy } = await mesh.gateway('terminating', { rules: 'service "billing" { policy = "write" }' })
    const port = web.upstream('billing')
    await envoy.until('the wrong CA', async () => {
      await http(port)
      return (await envoy.stat(/^cluster\.billing\..*\.ssl\.fail_verify_error$/)) > 0
    })
    renameSync(files.next, files.ca)
    const request = { path: '/a/../b', headers: { host: 'kept.test' } }
    const { path, headers } = await mesh.reaches(port, 'billing', request)
    assert.deepEqual([path, headers.host], ['/b', 'localhost'])
    assert.match(String(headers[XFCC]), /^By=[^,]+;URI=[^,;]+\/svc\/web$/)
    await link({ DisableAutoHostRewrite: true })
    await mesh.until('the kept host', async () => (await http(port, request)).echo?.headers.host === 'kept.test')
  })

  test('Contains and IgnoreCase in intentions', async () => {
    const Permissions = [
      { Action: 'deny', HTTP: { Header: [{ Name: 'x-role', Contains: 'guest' }] } },
      { Action: 'allow', HTTP: { Header: [{ Name: 'x-role', Contains: 'admin', IgnoreCase: true }] } },
      { Action: 'deny', HTTP: { PathPrefix: '/' } },
    ]
    await mesh.config({ Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Permissions }] })
    const port = web.upstream('api')
    await responds(403, port)
    for (const [role, status] of Object.entries({ 'dev, ADMIN': 200, 'admin, guest': 403, dev: 403 }))
      assert.equal((await http(port, { headers: { 'x-role': role } })).status, status, role)
  })

  test('unknown fields in a restored snapshot are reported, and fail closed', async () => {
    const secure = await freePort()
    const TLS = { SDS: { ClusterName: 'sds', CertResource: 'listener-certificate' } }
    const strict = { Name: 'strict', Port: await freePort(), Protocol: 'http', TLS: { MinVersion: 'TLSv1_1' } }
    await listen({}, { Name: 'sds', Port: secure, Protocol: 'http', TLS }, strict)
    const Headers = [{ Match: 'present', Name: 'x-team', Invert: true }]
    await rules({ Matches: prefix('/admin', { Headers }), Services: to('web') }, { Services: to('web') })
    await presents(secure, 'listener.test', external['listener-certificate'].cert)

    const file = join(mesh.folder, 'later.snap')
    assert.equal((await cli('snapshot', 'save', file)).code, 0)
    const parts: Buffer[] = []
    const meta = await readArchive(createReadStream(file), (bytes) => void parts.push(Buffer.from(bytes)))
    // Other names of the same length stand for the fields of a later version.
    const renamed = Buffer.concat(parts)
      .toString('latin1')
      .replaceAll('\xa6Invert\xc3', '\xa6Negate\xc3')
      .replaceAll('\xaaIgnoreCase', '\xaaIgnoreTail')
      .replaceAll('\xa3SDS\x82', '\xa3HSM\x82')
      .replaceAll('TLSv1_1', 'TLSv1_4')
    async function* state() {
      yield Buffer.from(renamed, 'latin1')
    }
    const archive: Uint8Array[] = []
    for await (const part of writeArchive({ meta, size: renamed.length, state: state(), now: 0 }))
      archive.push(part.slice())
    writeFileSync(file, Buffer.concat(archive))

    const { code, stderr } = await cli('snapshot', 'restore', file)
    assert.equal(code, 0, stderr)
    const line = 'http-route "main": Rules[0].Matches[0].Headers[0].Negate is unknown, so the rules that it applies to'
    assert.ok(stderr.includes(`Warning: ${line}`), stderr)
    assert.match(stderr, /Listeners\[2\]\.TLS\.MinVersion = "TLSv1_4" is unknown, so the listeners .* stay closed/)
    await isClosed(secure)
    await responds(503, Port, { path: '/admin' })
    assert.equal((await http(Port, { path: '/admin', headers: { 'x-team': 'ops' } })).status, 503)
    await mesh.reaches(Port, 'web')
    await responds(403, web.upstream('api'), { headers: { 'x-role': 'admin' } })

    const check = await cli('migrate', 'check')
    assert.deepEqual([check.code, check.stdout.includes(line)], [2, true], check.stdout)
    type Metrics = { Gauges: { Name: string; Value: number }[] }
    await mesh.until('the metric', async () => {
      const { Gauges } = await mesh.servers[0]!.must<Metrics>('GET', '/v1/agent/metrics')
      return Gauges.find(({ Name }) => Name.endsWith('state.unknown_config_entries'))?.Value === 4
    })
  })
})
