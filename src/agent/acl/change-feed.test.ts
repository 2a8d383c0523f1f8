/** Tests which ACL changes a server's feed reports, and when. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import { withScheduler } from '../../host/scheduler.ts'
import type { AclPolicy } from '../../model/acl/acl.ts'
import { FIRST_TOKEN_COPY } from '../../model/cluster/system-metadata.ts'
import { makeChangeFeed } from './change-feed.ts'
import { changeDigest, WATCH_WAIT_MS } from './change-protocol.ts'

const ID = '10000000-0000-0000-0000-000000000000'

function setup() {
  const store = makeStore(memoryRows())
  const timers = new Set<{ at: number; run(): void }>()
  let now = 0
  const wake = (at: number, run: () => void) => {
    const timer = { at, run }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const feed = makeChangeFeed(withScheduler({ now: () => now, wake, soon: (run) => void wake(now, run) }), store)
  return {
    store,
    feed,
    timers,
    setPolicy() {
      const policy: AclPolicy = {
        ID,
        Name: 'p',
        Description: '',
        Rules: '',
        Syntax: 0,
        Datacenters: null,
        Hash: null,
        CreateIndex: 0,
        ModifyIndex: 0,
      }
      store.apply(store.applied + 1, { type: 'ACLPolicySet', body: { Policies: [policy] } })
    },
    async advance(ms: number) {
      now += ms
      for (const timer of timers) if (timer.at <= now && timers.delete(timer)) timer.run()
      await new Promise(setImmediate)
    },
  }
}

suite('ACL change feed', () => {
  test("resets at the end of a secondary's first copy, and for no other system metadata", async () => {
    const { store, feed, advance } = setup()
    async function isResetBy(Op: 'upsert' | 'delete', Key: string) {
      const next = feed.watch((await feed.watch(0)).Index)
      const Entry = { Key, Value: 'true', CreateIndex: 0, ModifyIndex: 0 }
      store.apply(store.applied + 1, { type: 'SystemMetadata', body: { Datacenter: 'dc2', Op, Entry } })
      await advance(WATCH_WAIT_MS)
      return (await next).Reset
    }
    assert.equal(await isResetBy('upsert', FIRST_TOKEN_COPY), false)
    assert.equal(await isResetBy('upsert', 'other'), false)
    assert.equal(await isResetBy('delete', 'other'), false)
    assert.equal(await isResetBy('delete', FIRST_TOKEN_COPY), true)
  })

  test('starts with a reset, skips new rows, and reports an update by its digest', async () => {
    const { feed, setPolicy, advance } = setup()
    const { Index, Reset } = await feed.watch(0)
    assert.equal(Reset, true)
    const quiet = feed.watch(Index)
    setPolicy()
    await advance(WATCH_WAIT_MS)
    assert.deepEqual(await quiet, { Index, Reset: false, Changed: [] })
    const next = feed.watch(Index)
    setPolicy()
    await advance(0)
    assert.deepEqual(await next, { Index: Index + 1, Reset: false, Changed: [changeDigest(ID)] })
  })

  test('resets after a restore, and for a watcher that is too far behind or ahead', async () => {
    const { store, feed, setPolicy, advance } = setup()
    for (let restores = 0; restores < 2; restores++) {
      const waiting = feed.watch((await feed.watch(0)).Index)
      store.restore(store.applied + 1, () => {})
      await advance(10)
      assert.equal((await waiting).Reset, true)
    }
    const { Index } = await feed.watch(0)
    for (let batch = 0; batch < 3; batch++) {
      for (let i = 0; i < 500; i++) setPolicy()
      await advance(10)
    }
    assert.equal((await feed.watch(Index)).Reset, true)
    assert.equal((await feed.watch(Index + 1_000)).Changed?.length, 499)
    assert.equal((await feed.watch(Index + 9_999)).Reset, true)
  })

  test('pauses between batches in proportion to the number of watchers', async () => {
    const { feed, setPolicy, advance } = setup()
    setPolicy()
    const watchers = Array.from({ length: 200 }, () => feed.watch(1))
    setPolicy()
    await advance(0)
    const [first] = await Promise.all(watchers)
    let changed: number | undefined
    void feed.watch(first!.Index).then(({ Changed }) => {
      changed = Changed?.length
    })
    setPolicy()
    setPolicy()
    await advance(399)
    assert.equal(changed, undefined)
    await advance(1)
    assert.equal(changed, 2)
  })

  test('releases the timer of a watcher that has disconnected', async () => {
    const { feed, timers } = setup()
    const controller = new AbortController()
    const waiting = feed.watch(1, controller.signal)
    controller.abort()
    await assert.rejects(waiting)
    assert.equal(timers.size, 0)
  })
})

test('a batch that outgrows the history is dropped for one reset, instead of being hashed', async () => {
  const { feed, setPolicy, advance } = setup()
  setPolicy()
  const next = feed.watch(1)
  for (let i = 0; i < 1100; i++) setPolicy()
  await advance(0)
  assert.deepEqual(await next, { Index: 2, Reset: true, Changed: [] })
})
