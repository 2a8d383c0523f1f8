/** The peering stream with Consul 1.16.4 opposite, in both roles. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type PeerCluster, peeringLab } from '../../support/peering.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { registerBulk, untilBulkImported } from './bulk.ts'

for (const role of ['accepts', 'dials']) {
  suite(`Proconsul ${role} a stream with Consul`, { skip: NO_CONSUL_1_16, timeout: 600_000 }, () => {
    const lab = peeringLab()
    let ours: PeerCluster
    let theirs: PeerCluster
    const peer = () => (role === 'accepts' ? lab.peer(ours, theirs) : lab.peer(theirs, ours))

    before(async () => {
      ;[ours, theirs] = await Promise.all([lab.cluster('ours'), lab.cluster('theirs', { servers: ['1.16.4'] })])
    })
    after(() => lab.stop())

    test('300 services of 4 KB cross in both directions at once', async () => {
      await Promise.all([ours, theirs].map(registerBulk))
      await Promise.all([ours.export(theirs, ['*']), theirs.export(ours, ['*'])])
      await peer()
      await untilBulkImported(lab, ours, theirs)
      await untilBulkImported(lab, theirs, ours)
    })

    test('heartbeats keep an idle stream open, and a frozen Consul is noticed', async () => {
      const beats = new Set<unknown>()
      await lab.until("two of Consul's heartbeats arrive", async () => {
        return beats.add((await ours.peering(theirs))?.StreamStatus?.LastHeartbeat ?? 'none').add('none').size > 2
      })
      assert.doesNotMatch(ours.servers[0]!.agent.output(), /peering is failing/)
      assert.ok((await theirs.peering(ours))?.StreamStatus?.LastHeartbeat)
      const { child } = theirs.servers[0]!.agent
      child.kill('SIGSTOP')
      await lab.untilState(ours, theirs, 'FAILING').finally(() => child.kill('SIGCONT'))
      await ours.register('web', 'web-1')
      await lab.untilImported(theirs, ours, 'web', ['web-1'])
    })

    test('a deletion reaches Consul', async () => {
      await ours.must('DELETE', '/v1/peering/theirs')
      await lab.untilImported(theirs, ours, 'web', [])
      await lab.until(
        'Consul has terminated the peering',
        async () => (await theirs.peering(ours))?.State === 'TERMINATED',
      )
      await theirs.must('DELETE', '/v1/peering/ours')
      await lab.until(
        'it is gone on both sides',
        async () => !(await theirs.peering(ours)) && !(await ours.peering(theirs)),
      )
    })

    test("Consul's deletion terminates the peering, or shows at a dialer that was away", async () => {
      await peer()
      if (role === 'dials') await ours.servers[0]!.agent.kill()
      await theirs.must('DELETE', '/v1/peering/ours')
      if (role === 'accepts') return void (await lab.untilState(ours, theirs, 'TERMINATED'))
      await lab.until('Consul has removed the peering', async () => (await theirs.peering(ours)) === undefined)
      await ours.restart(ours.servers[0]!)
      await lab.untilState(ours, theirs, 'FAILING', /the peer no longer knows this peering/)
    })
  })
}
