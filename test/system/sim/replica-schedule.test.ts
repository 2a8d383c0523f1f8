/** The leader compares the replicas by itself, in an hour of virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, runIn } from '../../sim/agents/datacenter.ts'
import { SimProcess } from '../../sim/agents/process.ts'
import { diverge, elect, latest, verdicts } from '../../sim/replicas/comparison.ts'
import { rewriteLog } from '../../support/diverge.ts'

const MINUTE_MS = 60_000

test('replicas are compared hourly whoever leads, and every minute while they differ', () => {
  const dc = new Datacenter(3, { ofServers: { autopilot: { cleanup_dead_servers: false } } })
  const script = async () => {
    const [s1, s2, s3] = dc.servers
    await dc.sleep(11 * MINUTE_MS)
    const first = await latest(dc)
    assert.deepEqual(verdicts(first), ['same', 'same', 'same'])
    await diverge(dc, s3!)
    await dc.sleep(30 * MINUTE_MS)
    await elect(dc, (await dc.leader()) === s1 ? s2! : s1!)
    await dc.sleep(25 * MINUTE_MS)
    assert.deepEqual(await latest(dc), first)
    await dc.sleep(5 * MINUTE_MS)
    assert.deepEqual(verdicts(await latest(dc)), ['same', 'same', 'kvs'])

    // A repair of which the leader learns nothing.
    await s3!.stop()
    await rewriteLog(s3!.disk.mount(new SimProcess(dc.world)), 'wrong value', 'right value')
    await s3!.start()
    await dc.sleep(2 * MINUTE_MS)
    assert.deepEqual(verdicts(await latest(dc)), ['same', 'same', 'same'])
  }
  return runIn(dc, script, 90 * MINUTE_MS)
})
