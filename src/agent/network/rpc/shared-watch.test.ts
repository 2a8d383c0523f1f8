import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { Results } from '../../../core/live/results.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { CallOptions, Pool } from './pool.ts'
import { withSharedCalls } from './shared-calls.ts'

const SECOND = 1e9
const MANY = 50

function setUp() {
  const clock = { now: 0 }
  const timers = new Set<{ at: number; run(): void }>()
  const host = withScheduler({
    now: () => clock.now,
    soon: (run: () => void) => void setImmediate(run),
    wake(at: number, run: () => void) {
      const timer = { at, run }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
  })
  const rpcs: (PromiseWithResolvers<unknown> & { args: QueryOptions; options: CallOptions })[] = []
  const call = (_: string, __: string, args: QueryOptions, options: CallOptions) => {
    rpcs.push({ ...Promise.withResolvers(), args, options })
    return rpcs.at(-1)!.promise
  }
  const config = { defaultQueryTime: 300 * SECOND, maxQueryTime: 600 * SECOND }
  const pool = withSharedCalls({ call } as Pick<Pool, 'call'>, { host, config, results: new Results() })
  const watch = (args: QueryOptions = {}, options?: CallOptions, address = 'a') =>
    pool.call(address, 'Catalog.ListServices', { MinQueryIndex: 5, ...args }, options)
  const watchMany = () => Array.from({ length: MANY }, () => watch())
  function advanceTo(at: number): void {
    clock.now = at
    for (const timer of timers) if (timer.at <= at && timers.delete(timer)) timer.run()
  }
  return { rpcs, timers, watch, watchMany, advanceTo }
}

test('identical queries share one RPC, and those that joined it get a result that was read after they arrived', async () => {
  const { rpcs, timers, watchMany } = setUp()
  const [first, ...others] = watchMany()
  rpcs[0]!.resolve({ Index: 6 })
  assert.equal((await first!).Index, 6)
  await tick()
  assert.equal(rpcs[1]!.args.MinQueryIndex, 0)
  rpcs[1]!.resolve({ Index: 7 })
  assert.deepEqual([...new Set((await Promise.all(others)).map(({ Index }) => Index))], [7])
  assert.deepEqual([rpcs.length, timers.size], [2, 0])
})

test("the further read for Consul's caches carries their index, and hardly waits", async () => {
  const { rpcs, watch } = setUp()
  const [first, second] = [watch({ NoLowerIndex: true }), watch({ NoLowerIndex: true })]
  rpcs[0]!.resolve({ Index: 9 })
  await first
  assert.deepEqual(rpcs[1]!.args, { MinQueryIndex: 5, MaxQueryTime: SECOND / 1000, NoLowerIndex: true })
  rpcs[1]!.resolve({ Index: 9 })
  assert.equal((await second).Index, 9)
})

test('queries with another token, index, mode or server are not shared', () => {
  const { rpcs, watch } = setUp()
  for (const args of [{}, { Token: 't' }, { MinQueryIndex: 4 }, { AllowStale: true }]) void watch(args)
  void watch({}, {}, 'b')
  assert.equal(rpcs.length, 5)
})

test('each query waits for its own time', async () => {
  const { rpcs, timers, watch, advanceTo } = setUp()
  const [first, shorter, longer] = [10, 4, 30].map((seconds) => watch({ MaxQueryTime: seconds * SECOND }))
  advanceTo(4_000)
  await tick()
  assert.equal(rpcs[1]!.args.MinQueryIndex, 0)
  rpcs[1]!.resolve({ Index: 5 })
  await shorter
  advanceTo(10_000)
  rpcs[0]!.resolve({ Index: 5 })
  await first
  assert.deepEqual(rpcs[2]!.args, { MinQueryIndex: 5, MaxQueryTime: 20 * SECOND })
  rpcs[2]!.resolve({ Index: 6 })
  assert.equal((await longer!).Index, 6)
  assert.deepEqual([rpcs.length, timers.size], [3, 0])
})

test('a reply that comes early without a higher index ends all waits', async () => {
  const { rpcs, watchMany } = setUp()
  const all = Promise.all(watchMany())
  rpcs[0]!.resolve({ Index: 5 })
  while (rpcs.length < 2) await tick()
  rpcs[1]!.resolve({ Index: 5 })
  assert.equal((await all).length, MANY)
})

test('an error reaches all, and the next query gets a new RPC', async () => {
  const { rpcs, watch, watchMany } = setUp()
  const all = Promise.allSettled(watchMany())
  rpcs[0]!.reject(new Error('lost'))
  assert.deepEqual([...new Set((await all).map(({ status }) => status))], ['rejected'])
  void watch()
  assert.equal(rpcs.length, 2)
})

test('the RPC outlives the caller that sent it, and is canceled with the last', async () => {
  const { rpcs, timers, watch } = setUp()
  const callers = [new AbortController(), new AbortController()]
  const canceled = callers.map(({ signal }) => assert.rejects(watch({}, { signal }), /canceled/))
  callers[0]!.abort()
  assert.equal(rpcs[0]!.options.signal!.aborted, false)
  callers[1]!.abort()
  assert.equal(rpcs[0]!.options.signal!.aborted, true)
  rpcs[0]!.reject(new Error('canceled'))
  await Promise.all([...canceled, tick()])
  assert.deepEqual([rpcs.length, timers.size], [1, 0])
})
