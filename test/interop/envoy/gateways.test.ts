/** Ingress, API and terminating gateways with real Envoy, each changed under traffic. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import { type Pair, selfSigned, writeAll } from '../../support/certificates.ts'
import { REQUEST_TIMEOUT_MS } from '../../support/envoy/apps.ts'
import { type SdsServer, startSdsServer } from '../../support/envoy/sds-server.ts'
import { type Envoy, freePort, type Gateway, http, type Mesh, NO_ENVOY, startMesh, tcp } from '../../support/envoy.ts'

/** Its SNI would exceed the 255 bytes that Envoy allows. */
const LONG_NAME = 'x'.repeat(220)

const protocol = (Name: string, Protocol: string) => ({ Kind: 'service-defaults', Name, Protocol })
const host = (name: string) => ({ headers: { host: name } })
const listenerChanges = (envoy: Envoy) => envoy.stat(/^listener_manager\.listener_(added|modified|removed)$/)

/** Sends a request over TLS, verifying the certificate against `ca`. @returns the name of the application */
function https(port: number, servername: string, ca: string, options: ConnectionOptions = {}): Promise<string> {
  return new Promise((done, fail) => {
    const target = { host: '127.0.0.1', port, servername, ca, ...host(servername) }
    request({ ...options, ...target, agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) }, (response) => {
      text(response)
        .then((body) => done(JSON.parse(body).name))
        .catch(fail)
    })
      .on('error', fail)
      .end()
  })
}

describe('gateways', { skip: NO_ENVOY }, () => {
  let mesh: Mesh
  let sds: SdsServer
  let external: Record<'listener-certificate' | 'service-certificate', Pair>

  const reachesTls = (app: string, ...args: Parameters<typeof https>) =>
    mesh.until(`${app} over TLS as ${args[1]}`, async () => (await https(...args)) === app)
  const responds = (status: number, ...args: Parameters<typeof http>) =>
    mesh.until(`status ${status}`, async () => (await http(...args)).status === status)

  async function meshCa() {
    type Reply = { TrustDomain: string; Roots: { RootCert: string }[] }
    const { TrustDomain, Roots } = await mesh.client.must<Reply>('GET', '/v1/connect/ca/roots')
    return { TrustDomain, root: Roots[0]!.RootCert }
  }

  before(async () => {
    external = {
      'listener-certificate': await selfSigned({ names: ['web.sds.test'] }),
      'service-certificate': await selfSigned({ names: ['api.sds.test'] }),
    }
    mesh = await startMesh()
    sds = await startSdsServer(external)
    await mesh.config(protocol(LONG_NAME, 'http'), protocol('web', 'http'), protocol('api', 'http'), {
      Kind: 'proxy-defaults',
      Name: 'global',
      Config: { envoy_extra_static_clusters_json: sds.clusterJson },
    })
    await mesh.allow('ingress-gateway', '*')
    await mesh.allow('api-gateway', '*')
    await Promise.all([mesh.service('web'), mesh.service('api'), mesh.service('db', { app: 'tcp' })])
  })
  after(async () => {
    await mesh?.stop().finally(() => sds?.stop())
  })

  describe('ingress', () => {
    let gateway: Gateway
    const write = (...Listeners: object[]) =>
      mesh.config({ Kind: 'ingress-gateway', Name: 'ingress-gateway', Listeners })
    before(async () => {
      gateway = await mesh.gateway('ingress')
    })

    test('routes TCP and HTTP, and changes hosts, headers and limits without draining', async () => {
      const [Port, tcpPort] = [await freePort(), await freePort()]
      const raw = { Port: tcpPort, Protocol: 'tcp', Services: [{ Name: 'db' }] }
      await write(raw, { Port, Protocol: 'http', Services: [{ Name: '*' }] })
      await mesh.reachesTcp(tcpPort, 'db')
      await mesh.reaches(Port, 'api', host('api.ingress.consul'))
      await mesh.reaches(Port, 'web', host(`web.ingress.dc1.consul:${Port}`))
      assert.equal((await http(Port, host('db.ingress.consul'))).status, 404)

      const changes = await listenerChanges(gateway.envoy)
      const traffic = [mesh.traffic(Port, host('web.ingress.consul')), mesh.traffic(tcpPort, { protocol: 'tcp' })]
      const api = {
        Name: 'api',
        Hosts: ['example.com', 'EXAMPLE.com', `example.com:${Port}`, '*'],
        RequestHeaders: { Set: { 'x-edge': '100%' } },
        ResponseHeaders: { Add: { 'x-served': 'edge' } },
        MaxConnections: 7,
        PassiveHealthCheck: { MaxFailures: 3 },
      }
      await write(raw, { Port, Protocol: 'http', Services: [{ Name: '*' }, api, { Name: LONG_NAME }] })
      assert.equal((await mesh.reaches(Port, 'api', host('example.com'))).headers['x-edge'], '100%')
      assert.equal((await http(Port, host('anything.test'))).headers['x-served'], 'edge')
      await gateway.envoy.until('the limit', async () =>
        /^api\..*::default_priority::max_connections::7$/m.test(await gateway.envoy.admin('/clusters')),
      )
      for (const each of traffic) {
        await each.more()
        assert.deepEqual((await each.stop()).failures, [])
      }
      assert.equal(await listenerChanges(gateway.envoy), changes)
    })

    test('serves a certificate of the built-in CA that follows the hosts', async () => {
      const Port = await freePort()
      const listener = (...Hosts: string[]) => {
        const Services = [{ Name: 'web' }, { Name: 'api', Hosts }]
        return { Port, Protocol: 'http', TLS: { Enabled: true, TLSMinVersion: 'TLSv1_3' }, Services }
      }
      const { root } = await meshCa()
      await write(listener('one.test'))
      await reachesTls('web', Port, 'web.ingress.consul', root)
      await reachesTls('api', Port, 'one.test', root)
      await assert.rejects(https(Port, 'one.test', root, { maxVersion: 'TLSv1.2' }), /protocol version/)

      const changes = await listenerChanges(gateway.envoy)
      await write(listener('two.test'))
      await reachesTls('api', Port, 'two.test', root)
      assert.equal(await listenerChanges(gateway.envoy), changes)
    })

    test("serves certificates from the user's SDS server, selected by SNI", async () => {
      const Port = await freePort()
      await write({
        Port,
        Protocol: 'http',
        TLS: { SDS: { ClusterName: 'sds', CertResource: 'listener-certificate' } },
        Services: [
          { Name: 'web', Hosts: ['web.sds.test'] },
          {
            Name: 'api',
            Hosts: ['api.sds.test', 'api.sds.test:1'],
            TLS: { SDS: { CertResource: 'service-certificate' } },
          },
        ],
      })
      await reachesTls('web', Port, 'web.sds.test', external['listener-certificate'].cert)
      await reachesTls('api', Port, 'api.sds.test', external['service-certificate'].cert)
    })
  })

  describe('API', () => {
    let gateway: Gateway
    const write = (...Listeners: object[]) => mesh.config({ Kind: 'api-gateway', Name: 'api-gateway', Listeners })
    const route = (Kind: string, Name: string, listener: string, fields: object) =>
      mesh.config({ Kind, Name, Parents: [{ Name: 'api-gateway', SectionName: listener }], ...fields })
    const certificate = async (Name: string, ...names: string[]) => {
      const { cert, key } = await selfSigned({ names })
      await mesh.config({ Kind: 'inline-certificate', Name, Certificate: cert, PrivateKey: key })
      return cert
    }
    before(async () => {
      gateway = await mesh.gateway('api', { rules: 'mesh = "read"', version: 'oldest' })
    })

    test('routes TCP and HTTP, and changes routes without draining', async () => {
      const [Port, tcpPort] = [await freePort(), await freePort()]
      await write({ Name: 'web', Port, Protocol: 'http' }, { Name: 'raw', Port: tcpPort, Protocol: 'tcp' })
      await route('tcp-route', 'db', 'raw', { Services: [{ Name: 'db' }] })
      await route('http-route', 'main', 'web', { Rules: [{ Services: [{ Name: 'web' }] }] })
      await mesh.reachesTcp(tcpPort, 'db')
      await mesh.reaches(Port, 'web')

      const changes = await listenerChanges(gateway.envoy)
      const traffic = mesh.traffic(Port)
      const Matches = [
        { Path: { Match: 'prefix', Value: '/api/' }, Method: 'GET', Headers: [{ Match: 'present', Name: 'x-team' }] },
        { Path: { Match: 'regex', Value: '/unclosed(' } },
      ]
      const Filters = { URLRewrite: { Path: '/v1/' }, Headers: [{ Set: { 'x-team': 'edge' } }] }
      await route('http-route', 'extra', 'web', { Rules: [{ Matches, Filters, Services: [{ Name: 'api' }] }] })
      const echo = await mesh.reaches(Port, 'api', { path: '/api/users?all', headers: { 'x-team': 'ops' } })
      assert.deepEqual([echo.path, echo.headers['x-team']], ['/v1/users?all', 'edge'])
      assert.equal((await http(Port, { path: '/api/users' })).echo?.name, 'web')

      await route('http-route', 'main', 'web', { Rules: [{ Services: [{ Name: 'web' }, { Name: 'api' }] }] })
      await traffic.more(3, 'api')
      await traffic.more(3, 'web')
      await mesh.deleteConfig('http-route', 'extra')
      await mesh.reaches(Port, 'web', { path: '/api/users', headers: { 'x-team': 'ops' } })
      assert.deepEqual((await traffic.stop()).failures, [])

      await mesh.deleteConfig('http-route', 'main')
      await responds(404, Port)
      assert.equal(await listenerChanges(gateway.envoy), changes)
    })

    test('each service of a split gets its own rewrite, and its share', async () => {
      const Port = await freePort()
      await write({ Name: 'split', Port, Protocol: 'http' })
      const rewrite = (Path: string) => ({ URLRewrite: { Path } })
      const Services = [
        { Name: 'web', Weight: 1, Filters: rewrite('/') },
        { Name: 'api', Weight: 1, Filters: rewrite('/own') },
        { Name: 'api', Weight: 2 },
      ]
      const Matches = [{ Path: { Match: 'prefix', Value: '/v1' } }]
      await route('http-route', 'split', 'split', { Rules: [{ Matches, Filters: rewrite('/rule'), Services }] })
      for (const name of ['web', 'api']) await mesh.reaches(Port, name, { path: '/v1/a' })
      const counts: Record<string, number> = {}
      for (let i = 0; i < 200; i++) {
        const { echo } = await http(Port, { path: '/v1/a' })
        const key = `${echo?.name} ${echo?.path}`
        counts[key] = (counts[key] ?? 0) + 1
      }
      assert.deepEqual(Object.keys(counts).sort(), ['api /own/a', 'api /rule/a', 'web /a'])
      // Five standard deviations.
      assert.ok(Math.abs(counts['api /rule/a']! - 100) <= 36, JSON.stringify(counts))
      await mesh.deleteConfig('http-route', 'split')
    })

    test('selects inline certificates by SNI, and replaces one without draining', async () => {
      const Port = await freePort()
      const [one, two] = [
        await certificate('one', 'one.test', 'both.test'),
        await certificate('two', '*.two.test', 'both.test'),
      ]
      await write({ Name: 'secure', Port, Protocol: 'http', TLS: { Certificates: [{ Name: 'one' }, { Name: 'two' }] } })
      await route('http-route', 'any', 'secure', { Rules: [{ Services: [{ Name: 'web' }] }] })
      await route('http-route', 'two', 'secure', {
        Hostnames: ['a.two.test'],
        Rules: [{ Services: [{ Name: 'api' }] }],
      })
      await reachesTls('web', Port, 'both.test', one)
      await reachesTls('api', Port, 'a.two.test', two)

      const changes = await listenerChanges(gateway.envoy)
      await reachesTls('web', Port, 'one.test', await certificate('one', 'both.test', 'one.test'))
      assert.equal(await listenerChanges(gateway.envoy), changes)
    })

    test('a missing certificate closes only a listener that has no other', async () => {
      const [plain, both, single] = [await freePort(), await freePort(), await freePort()]
      const [kept, gone] = [await certificate('kept', 'kept.test'), await certificate('gone', 'gone.test')]
      const secure = (Name: string, Port: number, ...names: string[]) => {
        return { Name, Port, Protocol: 'http', TLS: { Certificates: names.map((Name) => ({ Name })) } }
      }
      await write(
        { Name: 'plain', Port: plain, Protocol: 'http' },
        secure('both', both, 'kept', 'gone'),
        secure('single', single, 'gone'),
      )
      await route('http-route', 'all', '', { Rules: [{ Services: [{ Name: 'web' }] }] })
      await mesh.reaches(plain, 'web')
      await reachesTls('web', single, 'gone.test', gone)

      const traffic = mesh.traffic(plain)
      await mesh.deleteConfig('inline-certificate', 'gone')
      await mesh.until('a closed port', () =>
        http(single).then(
          () => false,
          ({ code }) => code === 'ECONNREFUSED',
        ),
      )
      await mesh.until('the status', async () =>
        JSON.stringify(await mesh.client.must('GET', '/v1/config/http-route/all')).includes('FailedToBind'),
      )
      await reachesTls('web', both, 'kept.test', kept)
      await traffic.more(3, 'web')
      assert.deepEqual((await traffic.stop()).failures, [])
      await mesh.deleteConfig('http-route', 'all')
    })
  })

  test('terminating: enforces intentions, originates TLS, and links and unlinks services under traffic', async (t) => {
    const pair = await mesh.ca.issue({ names: ['billing.test'] })
    const files = writeAll(join(mesh.folder, 'billing'), { ca: mesh.ca.cert, cert: pair.cert, key: pair.key })
    const billing = createServer(
      { cert: pair.cert, key: pair.key, ca: mesh.ca.cert, requestCert: true },
      (incoming, response) =>
        response.end(JSON.stringify({ name: 'billing', body: (incoming.socket as TLSSocket).servername })),
    )
    t.after(() => billing.close().closeAllConnections())
    await once(billing.listen(0, '127.0.0.1'), 'listening')
    const [v1, v2, legacy] = await Promise.all([mesh.app('v1'), mesh.app('v2'), mesh.app('legacy', 'tcp')])
    const register = (Service: object) =>
      mesh.client.must('PUT', '/v1/catalog/register', { Node: 'outside', Address: '127.0.0.1', Service })
    for (const { name, port } of [v1, v2]) await register({ ID: name, Service: 'search', Port: port })
    await register({ Service: 'legacy', Port: legacy.port })
    await register({ Service: 'forbidden', Port: legacy.port })
    await register({ Service: 'billing', Address: 'localhost', Port: (billing.address() as AddressInfo).port })

    const link = (...Services: object[]) =>
      mesh.config({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services })
    const resolve = (DefaultSubset: string) => {
      // The caller applies the filter to the gateway's registration too.
      const Subsets = { v1: { Filter: 'Service.ID != v2' }, v2: { Filter: 'Service.ID != v1' } }
      return mesh.config({ Kind: 'service-resolver', Name: 'search', DefaultSubset, Subsets })
    }
    const names = ['search', 'legacy', 'billing']
    await mesh.config(protocol('search', 'http'), protocol('billing', 'http'))
    await resolve('v1')
    for (const name of [...names, 'forbidden', 'pay']) await mesh.allow('client', name)
    const rules = [...names, 'pay'].map((name) => `service "${name}" { policy = "write" }`)
    rules.push('service "opaque" {\n policy = "write"\n intentions = "deny"\n}')
    const [gateway, client] = await Promise.all([
      mesh.gateway('terminating', { rules: rules.join('\n') }),
      mesh.service('client', { upstreams: [...names, 'forbidden'] }),
    ])
    await gateway.envoy.listening(gateway.port)
    await assert.rejects(tcp(gateway.port))
    const Destination = { Addresses: ['127.0.0.1', 'localhost'], Port: v1.port }
    await mesh.config({ ...protocol('pay', 'http'), Destination })
    await link(...['forbidden', 'opaque', 'search', 'legacy', 'pay'].map((Name) => ({ Name })))
    await mesh.reachesTcp(client.upstream('legacy'), 'legacy')
    await mesh.reaches(client.upstream('search'), 'v1')
    await client.envoy.endpoints('forbidden', 1)
    await assert.rejects(tcp(client.upstream('forbidden')))

    // This is how a transparent proxy dials a destination.
    const { TrustDomain, root } = await meshCa()
    const leaf = await mesh.client.must<Record<string, string>>('GET', '/v1/agent/connect/ca/leaf/client')
    const identity = { cert: leaf.CertPEM, key: leaf.PrivateKeyPEM, checkServerIdentity: () => undefined }
    for (const address of ['127-0-0-1', 'localhost'])
      await reachesTls(
        'v1',
        gateway.port,
        `destination.${address}.pay.default.dc1.internal.${TrustDomain}`,
        root,
        identity,
      )

    const traffic = mesh.traffic(client.upstream('search'))
    const secure = { Name: 'billing', CAFile: files.ca, CertFile: files.cert, KeyFile: files.key }
    await link({ Name: 'search' }, { ...secure, SNI: 'billing.test' })
    assert.equal((await mesh.reaches(client.upstream('billing'), 'billing')).body, 'billing.test')
    await gateway.envoy.endpoints('v2.search', 1)
    await resolve('v2')
    await traffic.more(5, 'v2')
    await mesh.deny('client', 'billing')
    await responds(403, client.upstream('billing'))
    await link({ Name: 'search' }, { ...secure, SNI: 'impostor.test' })
    await mesh.allow('client', 'billing')
    await mesh.until('the name is verified', async () => {
      await http(client.upstream('billing'))
      return (await gateway.envoy.stat(/^cluster\.billing\..*\.ssl\.fail_verify_san$/)) > 0
    })
    await assert.rejects(tcp(client.upstream('legacy')))
    await traffic.more()
    assert.deepEqual((await traffic.stop()).failures, [])
  })
})
