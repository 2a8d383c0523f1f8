/**
 * WAN federation through mesh gateways, with relays in Envoy's place. The servers advertise a WAN address on which
 * nothing listens, so the gateways are their only path.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { connect } from 'node:tls'
import type { Agent } from '../../../src/index.ts'
import { makeTestCa, type Pair, type TestCa, writeAll } from '../../support/certificates.ts'
import { startTestAgent } from '../../support/checked-agent.ts'
import { K8S, k8sPod, kubeconfig, startK8s } from '../../support/cloud/k8s.ts'
import { type SniRelay, startSniRelay } from '../../support/sni-relay.ts'
import { makeUntil } from '../../support/until.ts'

suite('two datacenters federated through mesh gateways', { timeout: 120_000 }, () => {
  const logs: string[] = []
  const until = makeUntil(60_000, () => logs.slice(-40).join('\n'))
  const serverPorts = new Map<string, number>()
  const agents: Agent[] = []
  let folder: string
  let ca: TestCa
  let gateway1: SniRelay
  let gateway2: SniRelay
  let isGateway2Broken = false
  let dc1: Agent
  let dc2: Agent

  const get = async <T>(agent: Agent, path: string) => (await fetch(agent.http + path)).json() as Promise<T>
  const put = (agent: Agent, path: string, body = '') => fetch(agent.http + path, { method: 'PUT', body })
  const logged = (text: string) => until(text, async () => logs.some((line) => line.includes(text)))

  async function start(datacenter: string, settings: object): Promise<Agent> {
    const pair = await ca.issue({ names: [`server.${datacenter}.consul`, `s.server.${datacenter}.consul`] })
    const files = writeAll(join(folder, datacenter), { ca: ca.cert, cert: pair.cert, key: pair.key })
    const agent = await startTestAgent({
      config: {
        node_name: 's',
        datacenter,
        primary_datacenter: 'dc1',
        advertise_addr_wan: '127.0.0.2',
        connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
        tls: { internal_rpc: { ca_file: files.ca, cert_file: files.cert, key_file: files.key } },
        // No server may be declared failed on a busy machine.
        gossip_wan: { probe_interval: '200ms', probe_timeout: '100ms', suspicion_mult: 500 },
        ...settings,
      },
      log: (record) => void logs.push(JSON.stringify(record)),
    })
    agents.push(agent)
    serverPorts.set(datacenter, Number((await agent.call('Status.Leader', {})).split(':')[1]))
    return agent
  }

  async function register(agent: Agent, { port }: SniRelay): Promise<void> {
    const Service = { Kind: 'mesh-gateway', Service: 'gateway', Port: port, Meta: { 'consul-wan-federation': '1' } }
    const response = await put(
      agent,
      '/v1/catalog/register',
      JSON.stringify({ Node: 'g', Address: '127.0.0.1', Service }),
    )
    assert.equal(response.status, 200)
  }

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-gateways-'))
    ca = await makeTestCa()
    gateway1 = await startSniRelay((name) => (name.endsWith('.dc1.consul') ? serverPorts.get('dc1') : gateway2.port))
    gateway2 = await startSniRelay((name) => {
      if (isGateway2Broken) return undefined
      return name.endsWith('.dc2.consul') ? serverPorts.get('dc2') : gateway1.port
    })
    dc1 = await start('dc1', {})
    dc2 = await start('dc2', { primary_gateways: [`127.0.0.1:${gateway1.port}`], primary_gateways_interval: '100ms' })
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.stop()))
    await Promise.all([gateway1?.stop(), gateway2?.stop()])
    rmSync(folder, { recursive: true, force: true })
  })

  test('a secondary without a gateway joins and calls the primary through primary_gateways', async () => {
    await until('dc2 writes in dc1', async () => (await put(dc2, '/v1/kv/a?dc=dc1', '1')).ok)
    assert.equal(await get(dc1, '/v1/kv/a?raw'), 1)
    assert.ok(gateway1.seen.includes('server.dc1.consul consul/wan-gossip/stream'))
    assert.ok(gateway1.seen.includes('s.server.dc1.consul consul/rpc-multi'))
    assert.deepEqual(gateway2.seen, [])
  })

  test('the primary has no path to the secondary until it has a gateway of its own', async () => {
    await until('dc1 knows dc2', async () => (await get<string[]>(dc1, '/v1/catalog/datacenters')).includes('dc2'))
    assert.equal((await put(dc1, '/v1/kv/b?dc=dc2', '2')).status, 500)
    await logged('no mesh gateway with the metadata consul-wan-federation=1 leads to datacenter dc2')
    await register(dc1, gateway1)
    await until('dc1 writes in dc2', async () => (await put(dc1, '/v1/kv/b?dc=dc2', '2')).ok)
    assert.equal(await get(dc2, '/v1/kv/b?raw'), 2)
  })

  test('gossip packets pass in both directions', async () => {
    // A server learns the coordinate of another only from the packet that acknowledges its ping.
    for (const agent of [dc1, dc2]) {
      await until(`${agent.datacenter} has measured the other`, async () => {
        const areas = await get<{ Coordinates: unknown[] }[]>(agent, '/v1/coordinate/datacenters')
        return areas.flatMap(({ Coordinates }) => Coordinates).length === 2
      })
    }
    assert.ok(gateway1.seen.includes('s.server.dc1.consul consul/wan-gossip/packet'))
    assert.ok(gateway2.seen.includes('s.server.dc2.consul consul/wan-gossip/packet'))
  })

  test('a secondary prefers its own gateway, and bypasses it when it fails', async () => {
    const save = async () => {
      const response = await fetch(`${dc2.http}/v1/snapshot?dc=dc1`)
      return response.ok && (await response.arrayBuffer()).byteLength > 0
    }
    await register(dc2, gateway2)
    await until('a snapshot passes the local gateway', async () => {
      return (await save()) && gateway2.seen.includes('s.server.dc1.consul consul/rpc-snapshot')
    })
    isGateway2Broken = true
    assert.ok(await save())
  })

  test('a join by address is refused', async () => {
    const response = await put(dc2, `/v1/agent/join/127.0.0.1:${gateway1.port}?wan=1`)
    assert.equal(await response.text(), 'WAN join is disabled when wan federation via mesh gateways is enabled')
  })

  async function gossipAs({ cert, key }: Pair, protocol: string, bytes: number[]): Promise<void> {
    const target = { host: '127.0.0.1', port: gateway1.port, servername: 's.server.dc1.consul' }
    const socket = connect({ ...target, ca: ca.cert, cert, key, ALPNProtocols: [`consul/wan-gossip/${protocol}`] })
    await once(socket, 'secureConnect')
    socket.on('error', () => {}).write(Uint8Array.from(bytes))
    await new Promise((closed) => socket.resume().on('close', closed))
  }

  for (const protocol of ['packet', 'stream']) {
    test(`a client agent's certificate is rejected for a gossip ${protocol}`, async () => {
      logs.length = 0
      await gossipAs(await ca.issue({ names: ['client.dc1.consul'] }), protocol, [0])
      await logged('rejected WAN gossip: not a server certificate')
    })
  }

  test('an oversized packet closes its connection', async () => {
    await gossipAs(await ca.issue({ names: ['server.dc3.consul'] }), 'packet', [1, 0, 0, 0])
    await logged('rejected WAN gossip: packet size 16777216')
  })

  test('primary_gateways are looked up until one appears', async (t) => {
    const pods: object[] = []
    const mock = await startK8s({ default: pods })
    t.after(mock.stop)
    const path = join(folder, 'kubeconfig')
    writeFileSync(path, JSON.stringify(kubeconfig(mock.cluster, { token: K8S.token })))
    const primary_gateways = [`provider=k8s kubeconfig=${path}`]
    const dc3 = await start('dc3', { primary_gateways, primary_gateways_interval: '100ms' })
    await logged('Discovered servers')
    pods.push(k8sPod('127.0.0.1', { port: String(gateway1.port) }))
    await until('dc3 writes in dc1', async () => (await put(dc3, '/v1/kv/c?dc=dc1', '3')).ok)
  })
})
