/**
 * The cases of node-probes.test.ts. Each runs in a namespace with loopback only, where no other address has a route.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { connect } from '../../../src/api/index.ts'
import { AllowedNetworks } from '../../../src/base/net/allowed-networks.ts'
import { runProbe } from '../../../src/host/probes/probes.ts'
import { isolatedMachine } from '../../support/icmp.ts'
import { MANAGEMENT, secured } from '../../support/secured.ts'

const ALLOWED = ['127.0.0.1/32', '::1/128', '192.0.2.0/24', '2001:db8::/32']
const REMEDY = /net\.ipv4\.ping_group_range.*CAP_NET_RAW/
const networks = new AllowedNetworks(ALLOWED)
const ping = (address: string, timeout = 60_000, signal = new AbortController().signal) =>
  runProbe({ kind: 'icmp', address, timeout, networks }, signal)

async function probes(): Promise<void> {
  const descriptors = () => readdirSync('/proc/self/fd').length
  await ping('localhost')
  const before = descriptors()
  const live = ['127.0.0.1', '::1', '0:0::0001', '::ffff:127.0.0.1', 'localhost']
  for (const result of await Promise.all([...live, ...live].map((address) => ping(address))))
    assert.ok(result.status === 'passing' && result.rttMs! > 0, JSON.stringify(result))
  for (const address of ['192.0.2.1', '2001:db8::1', 'x'.repeat(256)]) {
    const { status, refused, output } = await ping(address)
    assert.deepEqual([status, refused], ['critical', undefined], output)
  }
  // A cancellation at any early step.
  for (let steps = 0; steps < 30; steps++) {
    const early = new AbortController()
    const result = ping('127.0.0.1', 60_000, early.signal)
    for (let step = 0; step < steps; step++) await undefined
    early.abort()
    assert.equal((await result).output, 'abandoned')
  }
  const { refused, unable, output } = await ping('127.0.0.2')
  assert.deepEqual([refused, unable], [true, undefined])
  assert.match(output, /127\.0\.0\.2 is not in .*allowed_networks/)

  // A raw socket still receives its own request.
  isolatedMachine.ignoreEchoes(true)
  const cancelled = new AbortController()
  const unanswered = ping('127.0.0.1', 600_000, cancelled.signal)
  assert.deepEqual(await ping('127.0.0.1', 100), { status: 'critical', output: 'ping 127.0.0.1: i/o timeout' })
  // It also receives the replies to others.
  isolatedMachine.ignoreEchoes(false)
  assert.equal((await ping('127.0.0.1')).status, 'passing')
  await ping('::1')
  cancelled.abort()
  assert.equal((await unanswered).output, 'abandoned')
  assert.equal(descriptors(), before)
}

async function withoutPermission(): Promise<void> {
  for (const address of ['127.0.0.1', '::1', '192.0.2.1', '127.0.0.2', 'x'.repeat(256)]) {
    const { unable, output } = await ping(address)
    assert.ok(unable, address)
    assert.match(output, REMEDY)
  }
  isolatedMachine.permitPingSockets()
  await probes()
}

async function server(): Promise<void> {
  const cluster = secured()
  try {
    const external_checks = { allowed_networks: ALLOWED, node_probe_interval: '1s', node_reconnect_timeout: '1h' }
    const settings = { proconsul: { external_checks, agentless: { pause_max: '1s' } } }
    const { agent, ports, must } = await cluster.start({ kind: 'ours', name: 's1', server: true, settings })
    const { catalog, health, kv, operator } = connect({ address: `http://127.0.0.1:${ports.http}`, token: MANAGEMENT })
    await cluster.until('a leader', async () => (await catalog.node('s1')).value !== null)
    const Coord = { Vec: [0.05, 0, 0, 0, 0, 0, 0, 0], Error: 0.1, Adjustment: 0, Height: 0 }
    await must('PUT', '/v1/coordinate/update', { Node: 's1', Coord })
    const NodeMeta = { 'external-node': 'true', 'external-probe': 'true' }
    await catalog.register({ Node: 'live', Address: '127.0.0.1', NodeMeta })
    await catalog.register({ Node: 'dead', Address: '192.0.2.1', NodeMeta })
    const checks = async (node: string) =>
      (await health.node(node)).value.map(({ CheckID, Status }) => `${CheckID} ${Status}`).join()

    await agent.printed(/no checker can ping a node with external-probe.*ping_group_range/)
    await cluster.until('the cause', async () =>
      REMEDY.test((await catalog.monitors({ node: 'dead' })).Monitors[0]!.Problem),
    )
    assert.deepEqual([await checks('live'), await checks('dead')], ['', ''])
    const pingProblem = async () => (await operator.agentless()).Checkers[0]!.PingProblem
    assert.match(await pingProblem(), REMEDY)
    await cluster.until('the gauge', async () => {
      const { Gauges } = await must<{ Gauges: { Name: string; Value: number }[] }>('GET', '/v1/agent/metrics')
      return Gauges.find(({ Name }) => Name.endsWith('agentless.checkers_unable_to_ping'))?.Value === 1
    })

    isolatedMachine.permitPingSockets()
    await cluster.until('the repair', async () => (await pingProblem()) === '')
    await cluster.until('a success', async () => (await checks('live')) === 'externalNodeHealth passing')
    await cluster.until('a failure', async () => (await checks('dead')) === 'externalNodeHealth critical')
    await cluster.until(
      'a coordinate',
      async () => (await must<unknown[]>('GET', '/v1/coordinate/node/live')).length === 1,
    )
    const key = 'consul-esm/probes/dead'
    assert.notEqual((await kv.get(key)).value, null)
    // Go's encoding of 2020-01-01T00:00:00Z.
    await kv.put(key, Buffer.from('010000000ed59dd80000000000ffff', 'hex'))
    await cluster.until('the removal', async () => (await catalog.node('dead')).value === null)
    assert.equal((await kv.get(key)).value, null)
  } finally {
    await cluster.stop()
  }
}

await { raw: probes, ping: withoutPermission, server }[process.argv[2]!]!()
