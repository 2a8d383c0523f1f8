/** The longer scenarios of comparing replicas: elections and outages, and the schedule over an hour of virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RebuiltReplica } from '../../../src/model/cluster/replicas.ts'
import { Datacenter, runIn } from '../../sim/agents/datacenter.ts'
import type { Machine } from '../../sim/agents/machine.ts'
import { SimProcess } from '../../sim/agents/process.ts'
import {
  allVote,
  compare,
  diverge,
  elect,
  KEEP_SERVERS,
  latest,
  valueAt,
  verdicts,
} from '../../sim/replicas/comparison.ts'
import { rewriteLog } from '../../support/diverge.ts'

const MINUTE_MS = 60_000

test('a leader that differs is found, is remembered through an election and an outage, and is rebuilt under load', () =>
  runIn(new Datacenter(3, { ofServers: KEEP_SERVERS }), async (dc) => {
    const [s1, s2] = dc.servers as [Machine, Machine]
    assert.deepEqual(await latest(dc), { Index: 0, Time: '', Majority: true, Servers: [] })
    await diverge(dc, s2)
    await elect(dc, s2)
    const [found, shared] = await Promise.all([compare(dc), compare(dc)])
    assert.deepEqual([verdicts(found), found.Majority, shared.Index], [['same', 'kvs', 'same'], true, found.Index])
    assert.match(dc.errors.join('\n'), /s2 .*differs.*replicas rebuild s2.*server=s2 tables=kvs/)

    await elect(dc, s1)
    assert.deepEqual(verdicts(await latest(dc)), ['same', 'kvs', 'same'])
    s2.crash()
    assert.deepEqual(verdicts(await compare(dc)), ['same', 'kvs', 'same'])
    await s2.start()
    await allVote(dc)
    await elect(dc, s2)

    let isRebuilt = false
    const rebuilding = dc.json<RebuiltReplica>('PUT /v1/operator/replicas/rebuild?server=s2').finally(() => {
      isRebuilt = true
    })
    s2.disk.writeMs = 20
    for (let n = 0; !isRebuilt; n++) assert.equal(await dc.send(`PUT /v1/kv/load/${n}`), '200 true')
    const { From, Comparison } = await rebuilding
    assert.deepEqual([From, verdicts(Comparison)], ['s1', ['same', 'same', 'same']])
    assert.deepEqual(await latest(dc), Comparison)
    s2.crash()
    await s2.start()
    await allVote(dc)
    assert.deepEqual([await valueAt(dc, s2), verdicts(await compare(dc))], ['200 right value', verdicts(Comparison)])
  }))

test('replicas are compared hourly whoever leads, and every minute while they differ', () => {
  const dc = new Datacenter(3, { ofServers: KEEP_SERVERS })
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
