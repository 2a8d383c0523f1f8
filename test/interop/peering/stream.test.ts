/**
 * The peering stream between real processes, through what happens to clusters in production. `east` has three servers
 * of Proconsul and accepts; `west` has one and dials. How fast they recover is tested in virtual time
 * (src/core/peering).
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Peering } from '../../../src/api/endpoints/peering.ts'
import { RESOURCE_URLS } from '../../../src/model/peering/peer-stream.ts'
import { GRPC } from '../../../src/wire/grpc/frames.ts'
import { type ScriptedDialer, type ScriptedStream, scriptedDialer } from '../../support/peer-dialer.ts'
import { type PeerCluster, peeringLab } from '../../support/peering.ts'
import { MANAGEMENT, PATIENT_GOSSIP } from '../../support/secured.ts'
import { registerBulk, untilBulkImported } from './bulk.ts'

const settings = {
  ...PATIENT_GOSSIP,
  telemetry: { prometheus_retention_time: '1h', disable_hostname: true },
}

suite('a peering between Proconsul clusters', { timeout: 600_000 }, () => {
  const lab = peeringLab()
  const instances: string[] = []
  let east: PeerCluster
  let west: PeerCluster

  before(async () => {
    ;[east, west] = await Promise.all([
      lab.cluster('east', { servers: ['ours', 'ours', 'ours'], settings }),
      lab.cluster('west', { settings }),
    ])
    await lab.peer(east, west)
    await Promise.all([east.export(west, ['*']), west.export(east, ['*'])])
  })
  after(() => lab.stop())

  async function assertReplicates(): Promise<void> {
    instances.push(`web-${instances.length}`)
    await Promise.all([east, west].map((cluster) => cluster.register('web', instances.at(-1)!)))
    await lab.untilImported(east, west, 'web', instances)
    await lab.untilImported(west, east, 'web', instances)
  }

  const remove = (at: PeerCluster, name: string) => at.must('DELETE', `/v1/peering/${name}`)

  const untilGauge = (at: PeerCluster, name: string, value: number | undefined) =>
    lab.until(`${at.name} reports ${name} ${value}`, async () => {
      const { body } = await (await at.leader()).request('GET', '/v1/agent/metrics?format=prometheus')
      return (
        new RegExp(`^consul_peering_${name}\\{.*peer_name="(?:east|west)".*\\} (\\S+)$`, 'm').exec(body)?.[1] ===
        value?.toString()
      )
    })

  test('shows its status and gauges on both sides', async () => {
    await assertReplicates()
    for (const [at, peer] of [
      [east, west],
      [west, east],
    ] as const) {
      await lab.until(`${at.name} shows a complete status`, async () => {
        const { State, StreamStatus } = (await at.peering(peer))!
        const { ImportedServices, ExportedServices, LastHeartbeat, LastReceive, LastSend, ...rest } = StreamStatus!
        assert.deepEqual([State, ImportedServices, ExportedServices, rest], ['ACTIVE', ['web'], ['web'], {}])
        return [LastHeartbeat, LastReceive, LastSend].every((time) => Date.parse(time!) > 0)
      })
      await untilGauge(at, 'healthy', 1)
      await untilGauge(at, 'exported_services', 1)
    }
  })

  test('refuses bad dialers, and replaces the stream of a good one', async (t) => {
    const { PeeringToken } = await east.must<{ PeeringToken: string }>('POST', '/v1/peering/token', {
      PeerName: 'north',
    })
    const leader = await east.leader()
    const dial = (port = leader.ports.grpcTls): ScriptedDialer => {
      const dialer = scriptedDialer(PeeringToken, port)
      t.after(dialer.close)
      return dialer
    }
    const dialer = dial()
    const secret = await dialer.exchange()
    for (const follower of east.servers.filter((server) => server !== leader)) {
      assert.deepEqual(await dial(follower.ports.grpcTls).stream(secret).ended, {
        status: GRPC.failedPrecondition,
        message: 'cannot establish a peering stream on a follower node',
        leader: `127.0.0.1:${leader.ports.grpcTls}`,
      })
    }
    assert.equal((await dialer.stream(dialer.token.EstablishmentSecret).ended).status, GRPC.permissionDenied)
    assert.match((await dialer.stream('x'.repeat(5_000)).ended).message, /longer than the 4096 allowed/)
    const skipsOpen = dialer.stream()
    skipsOpen.send({ type: 'terminated' })
    assert.equal((await skipsOpen.ended).status, GRPC.invalidArgument)

    /** Retries while the previous stream counts as live. */
    async function open(): Promise<ScriptedStream> {
      let stream!: ScriptedStream
      await lab.until('a stream is accepted', () => {
        stream = dialer.stream(secret)
        return stream.received(({ type }) => type === 'request').then(() => true)
      })
      return stream
    }
    const [first, second] = [await open(), await open()]
    assert.match((await first.ended).message, /replaced by a newer one/)
    second.send({
      type: 'request',
      PeerID: '',
      ResponseNonce: '',
      ResourceURL: RESOURCE_URLS['trust-bundle'],
      Error: null,
    })
    await second.received((message) => message.type === 'response' && message.ResourceID === 'roots')
    second.http2.write(Buffer.from([0, 0x7f, 0, 0, 0]))
    assert.equal((await second.ended).status, GRPC.resourceExhausted)
    await lab.untilState(east, { ...west, name: 'north' }, 'FAILING', /longer than the 8388608 allowed/)

    const flood = await open()
    flood.http2.write(Buffer.from('00000000022a00'.repeat(200_000), 'hex'))
    assert.match((await flood.ended).message, /too many control messages/)
    assert.equal(await east.leader(), leader)
    await remove(east, 'north')
  })

  test('leaves a frozen leader for its successor', async () => {
    const frozen = await east.leader()
    // Requests go to the first server.
    east.servers.push(...east.servers.splice(east.servers.indexOf(frozen), 1))
    frozen.agent.child.kill('SIGSTOP')
    try {
      await lab.until('another server leads', async () => {
        const address = await east.must<string>('GET', '/v1/status/leader')
        return address !== '' && !address.endsWith(`:${frozen.ports.server}`)
      })
      await assertReplicates()
    } finally {
      frozen.agent.child.kill('SIGCONT')
    }
    await assertReplicates()
  })

  test('shows a frozen peer as failing, to blocking queries too, and keeps its imports', async () => {
    const activeAt = Date.now()
    await assertReplicates()
    const { child } = west.servers[0]!.agent
    child.kill('SIGSTOP')
    try {
      let [index, peering]: [unknown, Peering?] = [0]
      while (peering?.State !== 'FAILING') {
        const { headers, body } = await east.request('GET', `/v1/peering/west?index=${index}&wait=60s`)
        assert.ok(Number(headers['x-consul-index']) > Number(index), 'the blocking query timed out')
        ;[index, peering] = [headers['x-consul-index'], JSON.parse(body)]
      }
      assert.match(peering.StreamStatus!.LastError!, /^heartbeat timeout/)
      assert.ok(Date.parse(peering.StreamStatus!.FailingSince!) >= activeAt)
      await lab.untilImported(east, west, 'web', instances)
      await untilGauge(east, 'healthy', 0)
    } finally {
      child.kill('SIGCONT')
    }
    await assertReplicates()
    await untilGauge(east, 'healthy', 1)
  })

  test('continues after a restore on either side, and after it is established again', async () => {
    for (const [cluster, peer] of [
      [east, west],
      [west, east],
    ] as const) {
      const url = `http://127.0.0.1:${cluster.front.ports.http}/v1/snapshot`
      const headers = { 'X-Consul-Token': MANAGEMENT }
      const body = await (await fetch(url, { headers })).arrayBuffer()
      await cluster.register('undone', 'undone-1')
      await lab.untilImported(peer, cluster, 'undone', ['undone-1'])
      assert.equal((await fetch(url, { method: 'PUT', headers, body })).status, 200)
      await lab.untilImported(peer, cluster, 'undone', [])
      await assertReplicates()
    }
    await lab.peer(east, west)
    await assertReplicates()
  })

  test('carries more than its windows hold in both directions at once', async () => {
    await Promise.all([east.export(west, ['web']), west.export(east, ['web'])])
    await Promise.all([east, west].map(registerBulk))
    await Promise.all([east.export(west, ['*']), west.export(east, ['*'])])
    await untilBulkImported(lab, east, west)
    await untilBulkImported(lab, west, east)
  })

  test('tells a dialer that was away during the deletion, and ends for both once it is back and deletes', async () => {
    await west.servers[0]!.agent.kill()
    await remove(east, 'west')
    await lab.until('east has removed the peering', async () => (await east.peering(west)) === undefined)
    await untilGauge(east, 'healthy', undefined)
    await west.restart(west.servers[0]!)
    await lab.untilState(west, east, 'FAILING', /the peer no longer knows this peering/)
    await lab.untilImported(west, east, 'web', instances)

    await lab.peer(east, west)
    await assertReplicates()
    await remove(west, 'east')
    await lab.untilState(east, west, 'TERMINATED')
    await lab.untilImported(east, west, 'web', [])
  })
})
