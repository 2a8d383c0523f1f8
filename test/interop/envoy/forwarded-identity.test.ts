/** An application learns its caller from `x-forwarded-client-cert`, and no caller can put another identity there. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { makeTestCa, type Pair, type TestCa } from '../../support/certificates.ts'
import { type Echo, freePort, type Mesh, NO_ENVOY, type Service, startMesh } from '../../support/envoy.ts'

const XFCC = 'x-forwarded-client-cert'
/** One sidecar of each Envoy version, and a service behind a terminating gateway. */
const TARGETS = ['newest', 'oldest', 'outside'] as const

const urisOf = ({ headers }: Echo) => Array.from(String(headers[XFCC]).matchAll(/URI=([^,;]+)/g), ([, uri]) => uri)

suite('the identity that a proxy forwards', { skip: NO_ENVOY, timeout: 400_000 }, () => {
  let mesh: Mesh
  let peer: Mesh | undefined
  let ca: TestCa
  let web: Service
  let domain: string
  const ports = {} as Record<(typeof TARGETS)[number], number>

  const id = (service: string) => `spiffe://${domain}/ns/default/dc/dc1/svc/${service}`
  const forgeries = () => [
    `URI=${id('admin')}`,
    `By=x;URI=${id('admin')},By=x;URI=spiffe://${domain}/gateway/mesh/dc/dc1`,
    [`URI=${id('admin')}`, `URI=${id('root')}`],
    `By=x;URI=${id('admin')};Subject="`,
    '',
  ]

  /** Calls a proxy without a sidecar, as a native application does. */
  function call(port: number, service: string, { cert, key }: Pair, header?: string | string[]): Promise<Echo> {
    const servername = `${service}.default.dc1.internal.${domain}`
    const headers = header === undefined ? {} : { [XFCC]: header }
    const options = { host: '127.0.0.1', port, servername, cert, key, headers, rejectUnauthorized: false, agent: false }
    return new Promise((done, fail) => {
      request(options, (response) => done(json(response) as Promise<Echo>))
        .on('error', fail)
        .end()
    })
  }

  async function assertOnlyVerified(): Promise<void> {
    const pair = await ca.issue({ uris: [id('web')], names: [`x;URI=${id('admin')}`] })
    for (const target of TARGETS) {
      for (const header of [undefined, ...forgeries()]) {
        const echo = await call(ports[target], target, pair, header)
        assert.deepEqual(urisOf(echo), [id('web')], `${target}: ${header}`)
        const [, by, hash, cert] = /^By=([^;]+);Hash=(\w+);Cert="([^"]+)";/.exec(String(echo.headers[XFCC]))!
        const { fingerprint256 } = new X509Certificate(decodeURIComponent(cert!))
        assert.equal(fingerprint256, new X509Certificate(pair.cert).fingerprint256)
        assert.deepEqual([by, hash], [id(target), fingerprint256.replaceAll(':', '').toLowerCase()])
      }
      const headers = { [XFCC]: `URI=${id('admin')}` }
      assert.deepEqual(urisOf(await mesh.reaches(web.upstream(target), target, { headers })), [id('web')])
    }
  }

  before(async () => {
    ca = await makeTestCa('Mesh')
    const ca_config = { private_key: ca.key, root_cert: ca.cert }
    const settings = { default_intention_policy: 'allow' }
    mesh = await startMesh({ settings, serverSettings: { connect: { ca_config } } })
    domain = (await mesh.client.must<{ TrustDomain: string }>('GET', '/v1/connect/ca/roots')).TrustDomain
    const Service = { Service: 'outside', Port: (await mesh.app('outside')).port }
    await mesh.client.must('PUT', '/v1/catalog/register', { Node: 'outside', Address: '127.0.0.1', Service })
    await mesh.config(
      { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } },
      { Kind: 'terminating-gateway', Name: 'terminating-gateway', Services: [{ Name: 'outside' }] },
    )
    ports.newest = (await mesh.service('newest')).port
    ports.oldest = (await mesh.service('oldest', { version: 'oldest' })).port
    ports.outside = (await mesh.gateway('terminating', { rules: 'service "outside" { policy = "write" }' })).port
    web = await mesh.service('web', { upstreams: [...TARGETS] })
    for (const target of TARGETS) await mesh.reaches(web.upstream(target), target)
  })
  after(() => Promise.all([mesh?.stop(), peer?.stop()]))

  test('is only that of the caller', assertOnlyVerified)

  test('is that of an ingress or API gateway, whatever its client claims', async () => {
    const [ingressPort, apiPort] = [await freePort(), await freePort()]
    const Services = [{ Name: 'newest', Hosts: ['newest.test'] }]
    await mesh.config(
      {
        Kind: 'ingress-gateway',
        Name: 'ingress-gateway',
        Listeners: [{ Port: ingressPort, Protocol: 'http', Services }],
      },
      { Kind: 'api-gateway', Name: 'api-gateway', Listeners: [{ Name: 'http', Port: apiPort, Protocol: 'http' }] },
      {
        Kind: 'http-route',
        Name: 'all',
        Parents: [{ Kind: 'api-gateway', Name: 'api-gateway' }],
        Rules: [{ Services: [{ Name: 'newest' }] }],
      },
    )
    const headers = { host: 'newest.test', [XFCC]: `URI=${id('admin')}` }
    for (const [kind, port] of [
      ['ingress', ingressPort],
      ['api', apiPort],
    ] as const) {
      await mesh.gateway(kind, { rules: 'mesh = "read"' })
      assert.deepEqual(urisOf(await mesh.reaches(port, 'newest', { headers })), [id(`${kind}-gateway`)])
    }
  })

  test('is unverified with proconsul_forward_client_cert = true, and absent with false', async () => {
    const pair = await ca.issue({ uris: [id('web')] })
    for (const [name, proconsul_forward_client_cert, uris] of [
      ['whole', true, [id('admin'), id('web')]],
      ['none', false, []],
    ] as const) {
      const { port } = await mesh.service(name, { proxy: { Config: { proconsul_forward_client_cert } } })
      assert.deepEqual(urisOf(await call(port, name, pair, `URI=${id('admin')}`)), uris)
    }
  })

  test("of an exported service includes a peer's caller only if a mesh gateway has named it", async () => {
    peer = await startMesh()
    const { PeeringToken } = await mesh.servers[0]!.must<{ PeeringToken: string }>('POST', '/v1/peering/token', {
      PeerName: 'west',
    })
    await peer.servers[0]!.must('POST', '/v1/peering/establish', { PeerName: 'east', PeeringToken })
    const Services = TARGETS.map((Name) => ({ Name, Consumers: [{ Peer: 'west' }] }))
    await mesh.config({ Kind: 'exported-services', Name: 'default', Services })
    await mesh.gateway('mesh', { rules: 'peering = "read"' })
    const Config = { passive_health_check: { enforcing_consecutive_5xx: 0 } }
    const upstreams = TARGETS.map((DestinationName) => ({ DestinationName, DestinationPeer: 'east', Config }))
    const remote = await peer.service('web', { upstreams })
    const { TrustDomain } = await peer.client.must<{ TrustDomain: string }>('GET', '/v1/connect/ca/roots')
    const expected = [`spiffe://${TrustDomain}/ns/default/dc/dc1/svc/web`, `spiffe://${domain}/gateway/mesh/dc/dc1`]
    for (const target of TARGETS) {
      const headers = { [XFCC]: `URI=${id('admin')}` }
      assert.deepEqual(urisOf(await peer.reaches(remote.upstream(target), target, { headers })), expected)
    }
    await assertOnlyVerified()
  })
})
