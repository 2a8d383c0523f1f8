/** Mesh traffic from the cluster `west` to the services that `east` exports, through real Envoys. */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { makeTestCa, type Pair, type TestCa } from '../../support/certificates.ts'
import {
  type DatacenterOptions,
  type Envoy,
  freePort,
  type Gateway,
  http,
  type Mesh,
  type Service,
  startMesh,
  tcp,
} from '../../support/envoy.ts'

export interface PeeredKinds {
  /** Exports services, and accepts the peering. */
  east: DatacenterOptions
  west: DatacenterOptions
}

const XFCC = 'x-forwarded-client-cert'
const EXPORTS = ['api', 'db', 'alias', 'legacy', 'rpc', 'inline']
const PEERING_READ = 'peering = "read"'

/** With Consul's agents, the failures while a test waits for a route would otherwise eject the peer's gateway for 30 s. */
const NO_EJECTION = { passive_health_check: { enforcing_consecutive_5xx: 0 } }

const imported = (DestinationName: string, Mode: string) => ({
  DestinationName,
  DestinationPeer: 'east',
  MeshGateway: { Mode },
  Config: NO_EJECTION,
})
const intentions = (Name: string, ...Sources: object[]) => ({ Kind: 'service-intentions', Name, Sources })
const fromWest = (Name: string, Action = 'allow') => ({ Name, Peer: 'west', Action })
const exportsOf = (names: string[]) => ({
  Kind: 'exported-services',
  Name: 'default',
  Services: names.map((Name) => ({ Name, Consumers: [{ Peer: 'west' }] })),
})

/** Like `Promise.all`, but rejects only after all have ended. */
async function settled(promises: Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(promises)) if (result.status === 'rejected') throw result.reason
}

async function trustDomainOf(mesh: Mesh): Promise<string> {
  return (await mesh.client.must<{ TrustDomain: string }>('GET', '/v1/connect/ca/roots')).TrustDomain
}

async function serials(envoy: Envoy): Promise<string[]> {
  const { certificates } = JSON.parse(await envoy.admin('/certs')) as {
    certificates: { cert_chain: { serial_number: string }[] }[]
  }
  return certificates.flatMap(({ cert_chain }) => cert_chain.map(({ serial_number }) => serial_number))
}

/** Sends text to a gateway over TLS. @returns the reply; "" if the connection is refused at any step */
function send(port: number, servername: string, { cert, key }: Pair, request: string): Promise<string> {
  return new Promise((done) => {
    let reply = ''
    const socket = connect({ host: '127.0.0.1', port, servername, cert, key, rejectUnauthorized: false }, () =>
      socket.write(request),
    )
    socket.on('data', (data) => {
      reply += data
      if (reply.includes('\n')) socket.destroy()
    })
    socket.on('error', () => {}).on('close', () => done(reply.split(/\r?\n/)[0]!))
  })
}

export function peeredMeshTests(kinds: PeeredKinds): void {
  const isOurs = ({ clientKind = 'ours' }: DatacenterOptions) => clientKind === 'ours'
  let east: Mesh
  let west: Mesh
  let eastGateway: Gateway
  let westGateway: Gateway
  let api: Service
  let db: Service
  let web: Service
  let batch: Service
  /** The root to which `west` rotates. */
  let westCa: TestCa

  const status = async (service: Service, path = '/', headers = {}) =>
    (await http(service.upstream('api'), { path, headers })).status

  before(async () => {
    await settled([
      startMesh(kinds.east).then((mesh) => (east = mesh)),
      startMesh(kinds.west).then((mesh) => (west = mesh)),
    ])
    const throughGateways = { Kind: 'mesh', Peering: { PeerThroughMeshGateways: true } }
    await east.config(
      throughGateways,
      ...['api', 'admin'].map((Name) => ({ Kind: 'service-defaults', Name, Protocol: 'http' })),
      { Kind: 'service-defaults', Name: 'rpc', Protocol: 'http2' },
      { Kind: 'service-resolver', Name: 'alias', Redirect: { Service: 'db' } },
      exportsOf(EXPORTS),
      intentions('api', fromWest('web'), { Name: 'batch', Action: 'allow' }),
      intentions('db', fromWest('web'), { Name: 'batch', Action: 'allow' }),
    )
    await west.config(throughGateways)
    const upstreams = [
      { ...imported('api', 'remote'), ...(isOurs(kinds.west) && { Config: {} }) },
      imported('db', 'local'),
      imported('alias', 'remote'),
      imported('legacy', 'remote'),
      imported('rpc', 'local'),
      imported('inline', 'remote'),
    ]
    ;[eastGateway, westGateway, api, db, web, batch] = await Promise.all([
      east.gateway('mesh', { rules: PEERING_READ }),
      west.gateway('mesh', { rules: PEERING_READ }),
      east.service('api', { envoyArgs: ['--drain-strategy', 'immediate'] }),
      east.service('db', { app: 'tcp', version: 'oldest' }),
      west.register('web', { upstreams: [...upstreams, 'backend'] }).then(startSidecar),
      west
        .register('batch', { agent: west.servers[0], upstreams: [imported('api', 'local'), imported('db', 'remote')] })
        .then(startSidecar),
    ])
    await Promise.all([
      eastGateway.envoy.endpoints(/^server\.dc1\.peering\./, east.servers.length),
      westGateway.envoy.listening(westGateway.port),
    ])
    const { PeeringToken } = await east.servers[0]!.must<{ PeeringToken: string }>('POST', '/v1/peering/token', {
      PeerName: 'west',
    })
    await west.servers[0]!.must('POST', '/v1/peering/establish', { PeerName: 'east', PeeringToken })

    /** Does not wait for the upstreams' listeners, which Consul opens only after the peering. */
    async function startSidecar(registered: Omit<Service, 'envoy'>): Promise<Service> {
      return {
        ...registered,
        envoy: await west.envoy({
          agent: registered.agent,
          token: registered.token,
          args: [`-sidecar-for=${registered.id}`],
        }),
      }
    }
  })
  after(() => settled([west?.stop(), east?.stop()]))

  test('HTTP and TCP reach the peer, in the modes remote and local', async () => {
    const { headers } = await west.reaches(web.upstream('api'), 'api')
    const [eastDomain, westDomain] = await Promise.all([trustDomainOf(east), trustDomainOf(west)])
    const uris = Array.from(String(headers[XFCC]).matchAll(/;URI=([^,;]+)/g), ([, uri]) => uri)
    assert.deepEqual(uris, [
      `spiffe://${westDomain}/ns/default/dc/dc1/svc/web`,
      `spiffe://${eastDomain}/gateway/mesh/dc/dc1`,
    ])
    await west.reachesTcp(web.upstream('db'), 'db')
    // Consul's gateways serve only exports that have instances of their own.
    if (isOurs(kinds.east)) await west.reachesTcp(web.upstream('alias'), 'db')
    assert.ok(
      (await westGateway.envoy.stat(/^cluster\.db\.default\.default\.west\.external\..*\.upstream_cx_total$/)) > 0,
    )
  })

  if (isOurs(kinds.west))
    test("failed requests do not eject the peer's only gateway", async (t) => {
      api.app.onRequest = ({ path }) => (path === '/broken' ? 500 : 200)
      t.after(() => delete api.app.onRequest)
      for (let i = 0; i < 8; i++) assert.equal(await status(web, '/broken'), 500)
      const detected = /^cluster\.api\..*\.ejections_detected_consecutive_5xx$/
      await web.envoy.until('the outlier', async () => (await web.envoy.stat(detected)) > 0)
      assert.equal(await web.envoy.stat(/^cluster\.api\..*\.ejections_enforced_total$/), 0)
      assert.equal(await status(web, '/'), 200)
    })

  test("the servers' stream enters through the acceptor's gateway, and the dialer's gateway leads there", async () => {
    const servername = `server.dc1.peering.${await trustDomainOf(east)}`
    const active = new RegExp(`^cluster\\.${servername}\\.upstream_cx_active$`)
    await eastGateway.envoy.until('the stream', async () => (await eastGateway.envoy.stat(active)) > 0)
    // The stream itself bypasses the dialer's gateway if that had no route yet.
    await westGateway.envoy.until('a route to the servers of east', async () => {
      const socket = connect({ host: '127.0.0.1', port: westGateway.port, servername, rejectUnauthorized: false })
      try {
        await once(socket, 'secureConnect')
        return socket.getPeerX509Certificate()?.checkHost(servername) === servername
      } finally {
        socket.destroy()
      }
    })
  })

  test("a peer's service does not get the intentions of the local service with its name", async () => {
    await west.until('the denial of batch', async () => (await status(batch)) === 403)
    const claim = `URI=spiffe://${await trustDomainOf(west)}/ns/default/dc/dc1/svc/web`
    assert.equal(await status(batch, '/', { [XFCC]: `By=spiffe://gateway;${claim}` }), 403)
    await west.until('the refusal of batch', async () => {
      assert.equal(await tcp(batch.upstream('db')).catch(() => 'refused'), 'refused')
      return (await db.envoy.stat(/^connect_authz\.rbac\.denied$/)) > 0
    })
  })

  test("the exporter's routes and the permissions of a peer's service apply", async () => {
    await east.service('admin')
    const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/reports' } }]
    await east.config(
      {
        Kind: 'service-router',
        Name: 'api',
        Routes: [{ Match: { HTTP: { PathPrefix: '/admin' } }, Destination: { Service: 'admin' } }],
      },
      intentions('admin', fromWest('*'), fromWest('batch', 'deny')),
      intentions('api', fromWest('web'), { Name: 'batch', Peer: 'west', Permissions }),
    )
    await west.reaches(web.upstream('api'), 'admin', { path: '/admin' })
    await west.reaches(batch.upstream('api'), 'api', { path: '/reports' })
    assert.deepEqual([await status(batch, '/other'), await status(batch, '/admin')], [403, 403])
  })

  test('a peer reaches services behind a terminating gateway', async () => {
    const protocols = { legacy: 'tcp', rpc: 'http2' } as const
    for (const [Service, protocol] of Object.entries(protocols)) {
      const { port: Port } = await east.app(Service, protocol)
      await east.client.must('PUT', '/v1/catalog/register', {
        Node: 'outside',
        Address: '127.0.0.1',
        Service: { Service, Port },
      })
      await east.config(intentions(Service, fromWest('web')))
    }
    const Services = Object.keys(protocols).map((Name) => ({ Name }))
    await east.config({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services })
    await east.gateway('terminating', {
      rules: Services.map(({ Name }) => `service "${Name}" { policy = "write" }`).join('\n'),
    })
    const { headers } = await west.reaches(web.upstream('rpc'), 'rpc')
    assert.match(String(headers[XFCC]), /^By=[^,]+;URI=[^,;]+\/svc\/web,By=[^,]+;URI=[^,;]+\/gateway\/mesh\/dc\/dc1$/)
    // Consul's terminating gateways do not know the SNI of a peer's TCP connections.
    if (isOurs(kinds.east)) await west.reachesTcp(web.upstream('legacy'), 'legacy')
  })

  test('a resolver fails over to the peer, and back', async () => {
    const Failover = { '*': { Targets: [{ Service: 'db', Peer: 'east' }] } }
    await west.config(
      { Kind: 'service-resolver', Name: 'backend', Failover },
      intentions('backend', { Name: 'web', Action: 'allow' }),
    )
    await west.reachesTcp(web.upstream('backend'), 'db')
    const local = await west.service('backend', { app: 'tcp' })
    await west.reachesTcp(web.upstream('backend'), 'backend')
    await local.setHealth('critical')
    await west.reachesTcp(web.upstream('backend'), 'db')
  })

  test('ingress and API gateways follow a redirect to the peer', async () => {
    const [ingressPort, apiPort] = [await freePort(), await freePort()]
    await east.config(intentions('api', ...['web', 'ingress-gateway', 'api-gateway'].map((name) => fromWest(name))))
    await west.config(
      { Kind: 'service-defaults', Name: 'east-api', Protocol: 'http' },
      { Kind: 'service-resolver', Name: 'east-api', Redirect: { Service: 'api', Peer: 'east' } },
      {
        Kind: 'ingress-gateway',
        Name: 'ingress-gateway',
        Listeners: [{ Port: ingressPort, Protocol: 'http', Services: [{ Name: 'east-api', Hosts: ['api.example'] }] }],
      },
    )
    await west.gateway('ingress')
    await west.reaches(ingressPort, 'api', { headers: { host: 'api.example' } })
    if (!isOurs(kinds.west)) return
    await west.config(
      { Kind: 'api-gateway', Name: 'api-gateway', Listeners: [{ Name: 'http', Port: apiPort, Protocol: 'http' }] },
      {
        Kind: 'http-route',
        Name: 'east',
        Parents: [{ Kind: 'api-gateway', Name: 'api-gateway' }],
        Rules: [{ Services: [{ Name: 'east-api' }] }],
      },
    )
    await west.gateway('api', { rules: 'mesh = "read"' })
    await west.reaches(apiPort, 'api')
  })

  test('both CAs rotate without a failed request', async () => {
    const traffic = [west.traffic(web.upstream('api')), west.traffic(web.upstream('db'), { protocol: 'tcp' })]
    const more = () => Promise.all(traffic.map((each) => each.more()))
    await more()
    const gatewaySerials = await serials(eastGateway.envoy)
    westCa = await makeTestCa('West')
    const eastKey = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({
      type: 'sec1',
      format: 'pem',
    })
    const rotations = [
      { mesh: west, Config: { PrivateKey: westCa.key, RootCert: westCa.cert }, own: [web], others: [eastGateway, db] },
      { mesh: east, Config: { PrivateKey: eastKey }, own: [api, db], others: [web] },
    ]
    for (const { mesh, Config, own, others } of rotations) {
      const old = (await Promise.all(own.map(({ envoy }) => serials(envoy)))).flat()
      await mesh.client.must('PUT', '/v1/connect/ca/configuration', { Provider: 'consul', Config })
      for (const { id, token, envoy } of own) {
        await mesh.until(`the new certificate of ${id}`, async () => {
          // Renewals are spread over 30 s, unless someone asks for the certificate.
          await mesh.client.must('GET', `/v1/agent/connect/ca/leaf/${id}`, undefined, token)
          return (await serials(envoy)).some((serial) => !old.includes(serial))
        })
      }
      const { Roots } = await mesh.client.must<{ Roots: { Active: boolean; RootCert: string }[] }>(
        'GET',
        '/v1/connect/ca/roots',
      )
      const lastLine = Roots.find(({ Active }) => Active)!
        .RootCert.trim()
        .split('\n')
        .at(-3)!
      for (const { envoy } of others)
        await envoy.until("the peer's new root", async () => (await envoy.admin('/config_dump')).includes(lastLine))
      await more()
    }
    if (process.env.PROCONSUL_LONG_TESTS) {
      const isRenewed = async () =>
        (await serials(eastGateway.envoy)).some((serial) => !gatewaySerials.includes(serial))
      await east.until("the gateway's new certificate", isRenewed)
      await more()
    }
    for (const each of traffic) assert.deepEqual((await each.stop()).failures, [])
  })

  if (isOurs(kinds.east)) {
    test("a peer's CA cannot add another identity to a certificate, and reaches only exports", async () => {
      const [eastDomain, westDomain] = await Promise.all([trustDomainOf(east), trustDomainOf(west)])
      const id = (domain: string, service: string) => `spiffe://${domain}/ns/default/dc/dc1/svc/${service}`
      const [local, other, allowed] = [id(eastDomain, 'batch'), id(westDomain, 'other'), id(westDomain, 'web')]
      await east.config(intentions('api', fromWest('web'), { Name: 'batch', Action: 'allow' }))
      const { port } = eastGateway
      const exported = (service: string) => `${service}.default.default.west.external.${eastDomain}`
      const request = 'GET / HTTP/1.1\r\nHost: api\r\n\r\n'
      const passes = async (pair: Pair) => [
        (await send(port, exported('db'), pair, 'hello\n')) === 'db:hello',
        (await send(port, exported('api'), pair, request)) === 'HTTP/1.1 200 OK',
      ]
      const genuine = await westCa.issue({ uris: [allowed] })
      await east.until('a certificate of the new root to pass', async () => (await passes(genuine)).every(Boolean))
      const forgeries = [
        { uris: [local] },
        { uris: [other, local] },
        { uris: [other], names: [local] },
        { uris: [`${other};URI=${local}`] },
        { uris: [`spiffe://${westDomain}/gateway/mesh/dc/dc1`] },
      ]
      for (const names of forgeries)
        assert.deepEqual(await passes(await westCa.issue(names)), [false, false], JSON.stringify(names))
      for (const sni of [
        `db.default.dc1.internal.${eastDomain}`,
        exported('admin'),
        `exported~api.default.dc1.internal.${eastDomain}`,
      ])
        assert.equal(await send(port, sni, genuine, request), '', sni)
    })

    test('a service that speaks HTTP only by its registration is reached, under its intentions', async () => {
      const [eastDomain, westDomain] = await Promise.all([trustDomainOf(east), trustDomainOf(west)])
      const id = (domain: string, service: string) => `spiffe://${domain}/ns/default/dc/dc1/svc/${service}`
      await east.config(intentions('inline', fromWest('web'), { Name: 'batch', Action: 'allow' }))
      await east.service('inline', { proxy: { Config: { protocol: 'http' } } })
      const claim = { [XFCC]: `URI=${id(eastDomain, 'batch')}` }
      const { headers } = await west.reaches(web.upstream('inline'), 'inline', { headers: claim })
      assert.deepEqual(String(headers[XFCC]).match(/URI=[^,;]+/g), [`URI=${id(westDomain, 'web')}`])
      const sni = `inline.default.default.west.external.${eastDomain}`
      const reply = async (...uris: string[]) =>
        send(eastGateway.port, sni, await westCa.issue({ uris }), 'GET / HTTP/1.1\r\nHost: inline\r\n\r\n')
      assert.equal(await reply(id(westDomain, 'web')), 'HTTP/1.1 200 OK')
      assert.equal(await reply(id(westDomain, 'batch')), 'HTTP/1.1 403 Forbidden')
      assert.notEqual(await reply(id(westDomain, 'web'), id(eastDomain, 'batch')), 'HTTP/1.1 200 OK')
      assert.equal(await reply(id(eastDomain, 'batch')), '')
    })

    test('the authorize endpoint tells a peer from the local service', async () => {
      const [eastDomain, westDomain] = await Promise.all([trustDomainOf(east), trustDomainOf(west)])
      const authorized = async (Target: string, domain: string, service: string) => {
        const body = { Target, ClientCertURI: `spiffe://${domain}/ns/default/dc/dc1/svc/${service}` }
        return (await east.client.must<{ Authorized: boolean }>('POST', '/v1/agent/connect/authorize', body)).Authorized
      }
      const sources = [
        [westDomain, 'web'],
        [westDomain, 'batch'],
        [eastDomain, 'web'],
        [eastDomain, 'batch'],
      ] as const
      const results = await Promise.all(sources.map(([domain, service]) => authorized('db', domain, service)))
      assert.deepEqual(results, [true, false, false, true])
      await east.config(intentions('internal', fromWest('web')))
      assert.equal(await authorized('internal', westDomain, 'web'), false)
    })

    test('peers are identified although the application does not get the header', async () => {
      await east.config({
        Kind: 'mesh',
        Peering: { PeerThroughMeshGateways: true },
        HTTP: { SanitizeXForwardedClientCert: true },
      })
      await west.until('a request without the header', async () => {
        const { echo } = await http(web.upstream('api'))
        return echo !== undefined && echo.headers[XFCC] === undefined
      })
    })
  }

  if (isOurs(kinds.east) && isOurs(kinds.west))
    test('restarted agents keep the traffic', async () => {
      const traffic = [west.traffic(web.upstream('api')), west.traffic(web.upstream('db'), { protocol: 'tcp' })]
      const proxies = [web, westGateway, eastGateway, api, db]
      const updates = () =>
        Promise.all(proxies.map(({ envoy }) => envoy.stat(/^listener_manager\.listener_(modified|removed)$/)))
      const before = await updates()
      await Promise.all([west.client.restart(), east.client.restart()])
      const marker = {
        Kind: 'proxy-defaults',
        Name: 'global',
        Config: { local_connect_timeout_ms: 4321, connect_timeout_ms: 4321 },
      }
      await Promise.all([west.config(marker), east.config(marker)])
      for (const { envoy } of proxies)
        await envoy.until('configuration from the restarted agent', async () =>
          (await envoy.admin('/config_dump')).includes('"4.321s"'),
        )
      for (const each of traffic) await each.more()
      for (const each of traffic) assert.deepEqual((await each.stop()).failures, [])
      assert.deepEqual(await updates(), before)
    })

  test('a withdrawn export is unreachable, and the others stay', async () => {
    await east.config(exportsOf(['api']))
    await eastGateway.envoy.until('the removal of the route', async () => {
      const listeners = await eastGateway.envoy.dump<{ active_state?: object }>('dynamic_listeners')
      return !JSON.stringify(listeners.map(({ active_state }) => active_state)).includes(
        'db.default.default.west.external',
      )
    })
    await west.until('the refusal', async () => (await tcp(web.upstream('db')).catch(() => 'refused')) === 'refused')
    await west.reaches(web.upstream('api'), 'api')
  })
}
