/**
 * WAN federation through real mesh gateways, with Consul and Proconsul in either role. The servers advertise a WAN
 * address on which nothing listens, so the gateways are their only path.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type Gateway, type Mesh, type MeshAgent, NO_ENVOY, startMesh } from '../../support/envoy.ts'
import { type Kind, MANAGEMENT, missing } from '../../support/secured.ts'

const PAIRS: [primary: Kind, secondary: Kind][] = [
  ['ours', 'ours'],
  ['1.16.4', 'ours'],
  ['ours', '1.16.4'],
]

const FEDERATED = {
  connect: { enable_mesh_gateway_wan_federation: true },
  advertise_addr_wan: '127.0.0.2',
  retry_interval_wan: '500ms',
  // The primary cannot reach the secondary until its gateway runs, and must not declare it failed meanwhile.
  gossip_wan: { probe_interval: '500ms', probe_timeout: '400ms', suspicion_mult: 400 },
}

const ALIVE = 1

for (const [primaryKind, secondaryKind] of PAIRS) {
  const skip = NO_ENVOY || missing(primaryKind, secondaryKind)
  suite(`a primary of ${primaryKind} and a secondary of ${secondaryKind}, federated through mesh gateways`, {
    skip,
    timeout: 400_000,
  }, () => {
    let mesh: Mesh
    let gateway1: Gateway
    let gateway2: Gateway
    let directions: [from: MeshAgent, to: MeshAgent][]

    before(async () => {
      mesh = await startMesh({ serverKind: primaryKind, clientKind: primaryKind, serverSettings: FEDERATED })
      gateway1 = await mesh.gateway('mesh', { args: ['-expose-servers'] })
      await gateway1.envoy.listening(gateway1.port)
      const dc2 = await mesh.addDatacenter('dc2', {
        serverKind: secondaryKind,
        clientKind: secondaryKind,
        joinWan: false,
        serverSettings: { ...FEDERATED, primary_gateways: [`127.0.0.1:${gateway1.port}`] },
      })
      gateway2 = await mesh.gateway('mesh', { agent: dc2.client, args: ['-expose-servers'] })
      await gateway1.envoy.endpoints('server.dc2', 1)
      await gateway2.envoy.endpoints('server.dc1', 1)
      await gateway2.envoy.listening(gateway2.port)
      directions = [
        [mesh.client, dc2.client],
        [dc2.client, mesh.client],
      ]
    })
    after(() => mesh?.stop())

    const answers = (from: MeshAgent, to: MeshAgent) =>
      mesh.until(`${to.datacenter} to answer ${from.datacenter}`, async () => {
        return (await from.request('GET', `/v1/catalog/nodes?dc=${to.datacenter}`)).status === 200
      })

    test('RPCs and snapshots pass in both directions', async () => {
      for (const [from, to] of directions) {
        await answers(from, to)
        await from.must('PUT', `/v1/kv/from?dc=${to.datacenter}`, JSON.stringify(from.name))
        assert.equal(await to.must('GET', '/v1/kv/from?raw'), from.name)
        const snapshot = await fetch(`http://127.0.0.1:${from.ports.http}/v1/snapshot?dc=${to.datacenter}`, {
          headers: { 'X-Consul-Token': MANAGEMENT },
        })
        const gzip = new DecompressionStream('gzip')
        assert.equal(snapshot.status, 200, snapshot.ok ? '' : `from ${from.name}: ${await snapshot.text()}`)
        assert.match(await new Response(snapshot.body!.pipeThrough(gzip)).text(), /SHA256SUMS/)
      }
    })

    test('the servers probe each other by packets', async () => {
      for (const [server] of [mesh.servers, mesh.dc2.servers]) {
        // A server learns the coordinate of another only from the packet that acknowledges its ping.
        await mesh.until(`${server!.name} to have both coordinates`, async () => {
          const areas = await server!.must<{ Coordinates: unknown[] | null }[]>('GET', '/v1/coordinate/datacenters')
          return areas.flatMap(({ Coordinates }) => Coordinates ?? []).length === 2
        })
        const members = await server!.must<{ Status: number }[]>('GET', '/v1/agent/members?wan=1')
        assert.deepEqual(
          members.map(({ Status }) => Status),
          [ALIVE, ALIVE],
        )
      }
    })

    test('health streams pass in both directions', async () => {
      for (const [from, to] of directions) {
        await mesh.until(`a stream from ${to.datacenter}`, async () => {
          const path = `/v1/health/service/consul?dc=${to.datacenter}&index=1&wait=100ms`
          const { headers, body } = await from.request('GET', path)
          return headers['x-consul-query-backend'] === 'streaming' && JSON.parse(body).length === 1
        })
      }
    })

    test('services reach each other through the same gateways', async () => {
      await mesh.allow('web', 'api')
      const upstream = { DestinationName: 'api', Datacenter: 'dc1', MeshGateway: { Mode: 'local' } }
      const [web] = await Promise.all([
        mesh.service('web', { agent: mesh.dc2.client, upstreams: [upstream] }),
        mesh.service('api'),
      ])
      await mesh.reaches(web.upstream('api'), 'api')
      assert.ok((await gateway2.envoy.stat(/^cluster\.dc1\.internal\..*\.upstream_cx_total$/)) > 0)
    })

    test('a restarted secondary server rejoins', async () => {
      await mesh.dc2.servers[0]!.restart()
      for (const [from, to] of directions) await answers(from, to)
    })
  })
}
