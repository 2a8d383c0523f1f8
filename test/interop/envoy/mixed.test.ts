/** Every kind of proxy in datacenters whose servers and client agents are of different programs. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { freePort, http, type Mesh, NO_ENVOY, type Service, startMesh } from '../../support/envoy.ts'
import { type Kind, missing } from '../../support/secured.ts'

const KINDS: { serverKind: Kind; clientKind: Kind }[] = [
  { serverKind: 'ours', clientKind: '1.16.4' },
  { serverKind: '1.16.4', clientKind: 'ours' },
]

for (const kinds of KINDS) {
  const skip = missing('1.16.4') || NO_ENVOY
  suite(`client agents of ${kinds.clientKind} with servers of ${kinds.serverKind}`, { skip, timeout: 600_000 }, () => {
    let mesh: Mesh
    let web: Service

    before(async () => {
      mesh = await startMesh({ ...kinds, secondary: true })
      await mesh.config({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
      for (const source of ['web', 'ingress-gateway', 'api-gateway']) await mesh.allow(source, '*')
      const far = { DestinationName: 'api', Datacenter: 'dc2', MeshGateway: { Mode: 'local' }, key: 'far' }
      ;[web] = await Promise.all([mesh.service('web', { upstreams: ['api', 'legacy', far] }), mesh.service('api')])
    })
    after(() => mesh?.stop())

    test('a sidecar follows routers, intentions and health', async () => {
      await mesh.reaches(web.upstream('api'), 'api')
      const admin = await mesh.service('admin')
      const Routes = [{ Match: { HTTP: { PathPrefix: '/admin' } }, Destination: { Service: 'admin' } }]
      await mesh.config({ Kind: 'service-router', Name: 'api', Routes })
      await mesh.reaches(web.upstream('api'), 'admin', { path: '/admin' })
      await mesh.deny('web', 'admin')
      await mesh.until('the denial', async () => (await http(web.upstream('api'), { path: '/admin' })).status === 403)
      await admin.setHealth('critical')
      await web.envoy.endpoints('admin', 0)
    })

    test('a terminating gateway leads to a service outside the mesh', async () => {
      const { port: Port } = await mesh.app('legacy')
      const Service = { Service: 'legacy', Port }
      await mesh.client.must('PUT', '/v1/catalog/register', { Node: 'outside', Address: '127.0.0.1', Service })
      const Services = [{ Name: 'legacy' }, { Name: 'external' }]
      await mesh.config({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services })
      const rules = Services.map(({ Name }) => `service "${Name}" { policy = "write" }`).join('\n')
      await mesh.gateway('terminating', { rules })
      await mesh.reaches(web.upstream('legacy'), 'legacy')
    })

    test('a transparent proxy gets the services and destinations that intentions allow', async () => {
      const Destination = { Addresses: ['192.0.2.7'], Port: 443 }
      await mesh.config({ Kind: 'service-defaults', Name: 'external', Protocol: 'tcp', Destination })
      const OutboundListenerPort = await freePort()
      const proxy = { Mode: 'transparent', TransparentProxy: { OutboundListenerPort } }
      const { envoy } = await mesh.service('open', { proxy })
      const matches = async (address: string) =>
        JSON.stringify(await envoy.dump('dynamic_listeners')).includes(`"${address}"`)
      type Instance = { ServiceTaggedAddresses: Record<string, { Address: string }> }
      const [instance] = await mesh.client.must<Instance[]>('GET', '/v1/catalog/connect/api')
      const virtualIp = instance!.ServiceTaggedAddresses['consul-virtual']!.Address
      await envoy.listening(OutboundListenerPort)
      assert.deepEqual([await matches(virtualIp), await matches('192.0.2.7')], [false, false])

      for (const destination of ['api', 'external']) await mesh.allow('open', destination)
      await envoy.endpoints('api', 1)
      await envoy.endpoints(/^destination\..*external/, 1)
      await envoy.until('both filter chains', async () => (await matches(virtualIp)) && matches('192.0.2.7'))
      await mesh.deny('open', 'api')
      await envoy.until('the removal', async () => !(await matches(virtualIp)))
    })

    test('an ingress gateway routes by host', async () => {
      const Port = await freePort()
      const Listeners = [{ Port, Protocol: 'http', Services: [{ Name: 'api' }] }]
      await mesh.config({ Kind: 'ingress-gateway', Name: 'ingress-gateway', Listeners })
      await mesh.gateway('ingress')
      await mesh.reaches(Port, 'api', { headers: { host: 'api.ingress.consul' } })
    })

    test("an API gateway serves the routes that the leader's controller has bound", async () => {
      const Port = await freePort()
      const gateway = { Kind: 'api-gateway', Name: 'api-gateway' }
      await mesh.config(
        { ...gateway, Listeners: [{ Name: 'http', Port, Protocol: 'http' }] },
        { Kind: 'http-route', Name: 'all', Parents: [gateway], Rules: [{ Services: [{ Name: 'api' }] }] },
      )
      await mesh.gateway('api', { rules: 'mesh = "read"' })
      await mesh.reaches(Port, 'api')
      if (kinds.serverKind !== 'ours') return

      // Consul's agent gets what its own leader never stores: bindings beside a missing certificate, and a weight of 0.
      const TLS = { Certificates: [{ Name: 'missing' }] }
      const secure = { Name: 'secure', Port: await freePort(), Protocol: 'http', TLS }
      const Services = [
        { Name: 'web', Weight: 1 },
        { Name: 'api', Weight: 0 },
      ]
      await mesh.config(
        { ...gateway, Listeners: [{ Name: 'http', Port, Protocol: 'http' }, secure] },
        { Kind: 'http-route', Name: 'all', Parents: [gateway], Rules: [{ Services }] },
      )
      await mesh.reaches(Port, 'web')
      for (let i = 0; i < 20; i++) assert.equal((await http(Port)).echo?.name, 'web')
      await assert.rejects(http(secure.Port), { code: 'ECONNREFUSED' })
    })

    test('mesh gateways lead to the other datacenter', async () => {
      const agent = mesh.dc2.client
      const [near, far] = await Promise.all([
        mesh.gateway('mesh'),
        mesh.gateway('mesh', { agent }),
        mesh.service('api', { id: 'far', agent }),
      ])
      await mesh.reaches(web.upstream('far'), 'far')
      assert.ok((await near.envoy.stat(/^tcp\.mesh_gateway_remote\..*downstream_cx_total$/)) > 0)
      assert.ok((await far.envoy.stat(/^tcp\.mesh_gateway_local\..*downstream_cx_total$/)) > 0)
    })

    test('no agent called anything that the servers lack', () => {
      for (const { agent, name } of [mesh.client, mesh.dc2.client]) {
        assert.doesNotMatch(agent.output(), /.*(can't find (method|service)|Unimplemented|not implemented).*/, name)
      }
    })

    if (kinds.clientKind === 'ours') return
    test('replacing the client agent under traffic loses no request', async () => {
      const TCP = `127.0.0.1:${(await mesh.app('checked')).port}`
      const listening = { Name: 'listening', ServiceID: 'api-sidecar-proxy', TCP, Interval: '1000h' }
      await mesh.client.must('PUT', '/v1/agent/check/register', { ...listening, Status: 'passing' })
      const traffic = mesh.traffic(web.upstream('api'))
      await traffic.more()
      await mesh.client.migrate()
      // Only Proconsul sends certificates as secrets.
      await web.envoy.until(
        'its new configuration',
        async () => (await web.envoy.dump('dynamic_active_secrets')).length > 0,
      )
      await traffic.more(50)
      assert.deepEqual((await traffic.stop()).failures, [])
    })
  })
}
