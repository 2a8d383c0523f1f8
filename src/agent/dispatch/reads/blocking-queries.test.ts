import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { kvMethods } from '../../../core/methods/kv/kv.ts'
import { type FoundOf, type Read, sliced } from '../../../core/methods/table.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { kvListSlices } from '../../../core/store/kv/kv.ts'
import { makeStore, type Store } from '../../../core/store/store.ts'
import { kvKeys, kvList, sampleEntry } from '../../../core/store/testing/samples.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import { UNRESTRICTED } from '../../acl/resolved-token.ts'
import { BlockingQueries } from './blocking-queries.ts'
import type { Wait } from './waiting-read.ts'

const KEYS = 20_000
const LIST = kvMethods['KVS.List']
const all = { Key: 'k/' }

/**
 * A fake host whose clock advances by `stepMs` (at least a time slice by default) on every read, and whose event loop
 * ticks are run by the test.
 */
function makeLoop(stepMs = 5) {
  let now = 0
  const queue: (() => void)[] = []
  const timers = new Map<number, () => void>()
  return {
    host: withScheduler({
      now: () => (now += stepMs),
      soon: (run: () => void) => void queue.push(run),
      wake(at: number, run: () => void) {
        timers.set(at, run)
        return () => void timers.delete(at)
      },
    }),
    timers,
    /** Runs ticks until `done` settles, calling `between` before each. @returns the value and the number of ticks */
    async until<T>(done: Promise<T>, between: (tick: number) => void = () => {}): Promise<{ value: T; turns: number }> {
      let turns = 0
      let settled = false
      const value = done.finally(() => {
        settled = true
      })
      value.catch(() => {})
      for (;;) {
        // Drain the microtask queue before the next tick.
        for (let i = 0; i < 10; i++) await undefined
        if (settled) return { value: await value, turns }
        if (queue.length === 0) throw new Error('still blocked')
        between(turns++)
        queue.shift()!()
      }
    },
  }
}

/** Runs a blocking query with a token that is never revoked. */
async function blockingRead<M extends Method>(
  reads: BlockingQueries,
  definition: Read<M>,
  args: Args<M>,
  wait: Wait,
): Promise<FoundOf<M>> {
  return (await reads.blockingRead(definition, args, UNRESTRICTED, wait)) as FoundOf<M>
}

function set(store: Store, key: string, flags = 0n): void {
  store.apply(store.applied + 1, { type: 'KVS', body: { Op: 'set', DirEnt: sampleEntry(key, { Flags: flags }) } })
}

function fill(keys = KEYS): { store: Store; snapshots: () => number } {
  const store = makeStore(memoryRows())
  for (let i = 0; i < keys; i++) set(store, `k/${i}`)
  let alive = 0
  const counted: Store = Object.assign(Object.create(store) as Store, {
    snapshot() {
      const { applied, rows } = store.snapshot()
      const release = rows.release.bind(rows)
      rows.release = () => {
        alive -= 1
        release()
      }
      alive += 1
      return { applied, rows }
    },
  })
  return { store: counted, snapshots: () => alive }
}

const listed = (store: Store) => store.read((txn) => kvList(txn, 'k/'))

suite('a large read', () => {
  test('cannot be peeked, unlike a small one', () => {
    const { store } = fill()
    const reads = new BlockingQueries(makeLoop().host, store)
    assert.equal(reads.peek(LIST, all, allowAll), undefined)
    assert.equal(reads.peek(LIST, { Key: 'k/777' }, allowAll)?.Entries?.length, 11)
  })

  test('spans many ticks and reads the snapshot taken in the first', async () => {
    const { store, snapshots } = fill()
    const turns = makeLoop()
    const reads = new BlockingQueries(turns.host, store)
    const before = listed(store)
    const found = await turns.until(reads.read(LIST, all, allowAll), (tick) => {
      if (tick === 0) return
      assert.equal(snapshots(), 1)
      set(store, `k/0-${tick}`)
      set(store, `k/9999`, BigInt(tick))
    })
    assert.ok(found.turns >= 10, `${found.turns} turns`)
    assert.deepEqual(found.value, before)
    assert.notDeepEqual(listed(store), before)
    assert.equal(snapshots(), 0)
    const keys = await turns.until(reads.read(kvMethods['KVS.ListKeys'], { Prefix: 'k/', Seperator: '' }, allowAll))
    assert.deepEqual(
      keys.value,
      store.read((txn) => kvKeys(txn, 'k/', '')),
    )
    assert.ok(keys.turns >= 10)
  })

  for (const moment of ['during', 'after'] as const) {
    test(`blocks on a row that only its last slice reads, and which changes ${moment} the read`, async () => {
      const { store } = fill()
      const turns = makeLoop()
      const definition = sliced<'KVS.List'>(function* (txn) {
        yield* kvListSlices(txn, 'k/')
        const Index = txn.tableIndex('nodes')
        return { Index, Entries: Index === 0 ? null : [] }
      })
      const register = () => store.apply(store.applied + 1, { type: 'Register', body: { Node: 'n', Address: '::1' } })
      const wait = { minIndex: 1, until: 1e9 }
      const found = blockingRead(new BlockingQueries(turns.host, store), definition, all, wait)
      if (moment === 'after') {
        await assert.rejects(turns.until(found), /still blocked/)
        register()
      }
      const { value } = await turns.until(found, (tick) => moment === 'during' && tick === 2 && register())
      assert.equal(value.Index, store.applied)
    })
  }

  test('is not current while it runs again, and reports the age of the state that it has read', async () => {
    const { store } = fill()
    const turns = makeLoop()
    let age = 0
    const wait: Wait = { minIndex: store.applied, until: 1e9 }
    const found = blockingRead(new BlockingQueries(turns.host, store, undefined, () => age), LIST, all, wait)
    await assert.rejects(turns.until(found), /still blocked/)
    assert.equal(wait.read!.isCurrent, true)
    age = 9e9
    set(store, 'k/1', 1n)
    await turns.until(found, (tick) => {
      assert.equal(wait.read!.isCurrent, false)
      if (tick === 2) age = 0
    })
    assert.equal(wait.read!.resultAge, 9e9)
  })

  test('stops at the next tick when aborted, and releases its snapshot', async () => {
    const { store, snapshots } = fill()
    const turns = makeLoop()
    const reads = new BlockingQueries(turns.host, store)
    const abort = new AbortController()
    let last = 0
    const found = turns.until(reads.read(LIST, all, allowAll, { signal: abort.signal }), (tick) => {
      last = tick
      if (tick === 3) abort.abort()
    })
    await assert.rejects(found, { code: 'shutting-down' })
    assert.deepEqual([last, snapshots()], [3, 0])
  })

  test('as a blocking query, does not miss a write between its slices', async () => {
    const { store, snapshots } = fill()
    const turns = makeLoop()
    const reads = new BlockingQueries(turns.host, store)
    const index = listed(store).Index
    const { value } = await turns.until(
      blockingRead(reads, LIST, all, { minIndex: index, until: 1e9 }),
      (tick) => void (tick === 5 && set(store, 'k/0', 7n)),
    )
    assert.deepEqual(value, listed(store))
    assert.equal(value.Entries![0]!.Flags, 7n)
    assert.deepEqual([snapshots(), turns.timers.size], [0, 0])
  })

  test('as a blocking query, returns on a change or timeout and fails on stop', async () => {
    const { store, snapshots } = fill()
    const turns = makeLoop()
    const reads = new BlockingQueries(turns.host, store)
    const index = listed(store).Index
    const wait = (until: number) => blockingRead(reads, LIST, all, { minIndex: index, until })

    const late = wait(1e6)
    await assert.rejects(turns.until(late), /still blocked/)
    assert.equal(snapshots(), 0)
    turns.timers.get(1e6)!()
    assert.deepEqual((await turns.until(late)).value, listed(store))

    const woken = wait(1e6)
    await assert.rejects(turns.until(woken), /still blocked/)
    set(store, 'k/0', 1n)
    assert.equal((await turns.until(woken)).value.Index, index + 1)

    const freed = blockingRead(reads, LIST, all, { minIndex: 1e9, until: 1e6 })
    await assert.rejects(turns.until(freed), /still blocked/)
    reads.stop()
    await assert.rejects(freed, { code: 'shutting-down' })
    assert.deepEqual([snapshots(), turns.timers.size], [0, 0])
  })
})

suite('blocking queries on one key', () => {
  const GET: Read<'KVS.Get'> = kvMethods['KVS.Get']
  const args = { Key: 'k/0' }
  const MANY = 10

  function waiting() {
    const { store } = fill(1)
    const turns = makeLoop()
    const reads = new BlockingQueries(turns.host, store)
    const { Index: index } = reads.peek(GET, args, allowAll)!
    const signal = new AbortController()
    const wait = (until = 1e9, beyond = index, abort?: AbortSignal) =>
      blockingRead(reads, GET, args, {
        minIndex: beyond,
        until,
        ...(abort && { signal: abort }),
      })
    return { store, turns, index, signal, wait }
  }

  test('are woken in time slices and leave no timers behind', async () => {
    const { store, turns, index, wait } = waiting()
    let returned = 0
    const all = Promise.all(Array.from({ length: MANY }, (_, i) => wait(1e9 + i).finally(() => returned++)))
    assert.equal(turns.timers.size, MANY)
    set(store, 'k/0', 1n)
    const after: number[] = []
    const { value } = await turns.until(all, () => after.push(returned))
    assert.deepEqual(
      value.map(({ Index }) => Index),
      Array(MANY).fill(index + 1),
    )
    // The clock advances by a slice on every read, so each tick serves one query.
    assert.deepEqual(
      after,
      Array.from({ length: MANY - 1 }, (_, i) => i + 1),
    )
    assert.equal(turns.timers.size, 0)
  })

  test('share one run among identical queries only', async () => {
    const { store } = fill(3)
    const turns = makeLoop(0)
    let runs = 0
    const counted: Store = Object.assign(Object.create(store) as Store, {
      trace: ((query) => {
        runs += 1
        return store.trace(query)
      }) satisfies Store['trace'],
    })
    const reads = new BlockingQueries(turns.host, counted)
    const { applied } = store
    const query = (asked: QueryOptions & { Key: string }) =>
      blockingRead(reads, GET, asked, { minIndex: applied, until: 1e9 })
    const asked = ['k/0', 'k/0', 'k/0', 'k/1', 'k/1'].map((Key, i) => query({ Key, MinQueryIndex: i + 1 }))
    const stale = query({ Key: 'k/1', AllowStale: true })
    runs = 0
    store.batch(() => {
      set(store, 'k/0', 7n)
      set(store, 'k/1', 8n)
    })
    const found = await Promise.all([...asked, stale])
    assert.deepEqual(
      found.map(({ Entries }) => Entries![0]!.Flags),
      [7n, 7n, 7n, 8n, 8n, 8n],
    )
    assert.equal(runs, 3)

    const later = query({ Key: 'k/0' })
    assert.equal((await later).Entries![0]!.Flags, 7n)
    assert.equal(runs, 4)
  })

  test('keep blocking after a change below their index, and return on the next', async () => {
    const { store, turns, index, wait } = waiting()
    const patient = wait(1e9, index + 1)
    set(store, 'k/0', 1n)
    await assert.rejects(turns.until(patient), /still blocked/)
    set(store, 'k/0', 2n)
    assert.equal((await turns.until(patient)).value.Entries![0]!.Flags, 2n)
  })

  test('can be aborted or time out between being woken and rerun', async () => {
    const { store, turns, index, signal, wait } = waiting()
    const first = wait()
    const left = assert.rejects(wait(1e9 + 1, index, signal.signal), { code: 'shutting-down' })
    const late = wait(1e9 + 2)
    set(store, 'k/0', 1n)
    await first
    signal.abort()
    turns.timers.get(1e9 + 2)!()
    assert.equal((await late).Entries![0]!.Flags, 1n)
    await left
    assert.equal(turns.timers.size, 0)
  })

  test('return after a restore, even to a lower index', async () => {
    const { store, turns, wait } = waiting()
    const found = wait(1e9, 1_000)
    store.restore(1, () => {})
    assert.equal((await turns.until(found)).value.Entries, null)
    assert.equal(turns.timers.size, 0)
  })
})

suite('identical large reads', () => {
  const MANY = 50

  function counting() {
    const { store, snapshots } = fill(5_000)
    const turns = makeLoop(1)
    const counts = { runs: 0 }
    const definition = sliced<'KVS.List'>(function* (txn, args, authorizer) {
      const found = yield* LIST.slices!(txn, args, authorizer)
      counts.runs += 1
      return found
    })
    const reads = new BlockingQueries(turns.host, store)
    let deadline = 1e9
    const watch = (minIndex: number, signal?: AbortSignal) =>
      blockingRead(reads, definition, { ...all, MinQueryIndex: minIndex }, { minIndex, until: ++deadline, signal })
    const read = (signal?: AbortSignal) => reads.read(definition, { ...all }, allowAll, { signal })
    return { store, snapshots, turns, counts, reads, definition, watch, read }
  }

  test('run once per change, however many block, also when they come back one by one', async () => {
    const { store, turns, counts, watch } = counting()
    for (let change = 1; change <= 3; change++) {
      const watchers = []
      for (let i = 0; i < MANY; i++) {
        watchers.push(watch(store.applied))
        await assert.rejects(turns.until(watchers[0]!), /still blocked/)
      }
      set(store, 'k/0', BigInt(change))
      const { value } = await turns.until(Promise.all(watchers))
      assert.deepEqual(new Set(value.map(({ Entries }) => Entries![0]!.Flags)), new Set([BigInt(change)]))
      assert.equal(counts.runs, 1 + change)
    }
  })

  test('share a run without blocking, but never one that began before a write that they must see', async () => {
    const { store, snapshots, turns, counts, read } = counting()
    const early = Array.from({ length: MANY }, () => read())
    let late: ReturnType<typeof read>[] = []
    const first = await turns.until(Promise.all(early), (tick) => {
      if (tick !== 1) return
      set(store, 'k/0', 9n)
      late = Array.from({ length: MANY }, () => read())
    })
    const second = await turns.until(Promise.all(late))
    assert.deepEqual(new Set(first.value.map(({ Entries }) => Entries![0]!.Flags)), new Set([0n]))
    assert.deepEqual(new Set(second.value.map(({ Entries }) => Entries![0]!.Flags)), new Set([9n]))
    assert.deepEqual([counts.runs, snapshots()], [2, 0])
  })

  test('go on when the one that started the run is canceled', async () => {
    const { store, turns, counts, read } = counting()
    const abort = new AbortController()
    const canceled = assert.rejects(read(abort.signal), { code: 'shutting-down' })
    const { value } = await turns.until(read(), (tick) => tick === 1 && abort.abort())
    await canceled
    assert.deepEqual([value, counts.runs], [listed(store), 1])
  })

  test('are not shared between different permissions', async () => {
    const { turns, reads, definition } = counting()
    const allowing = (digit: string) => ({
      all: false,
      rules: {},
      allowed: (_: string, __: string, key: string) => key.endsWith(digit) || key === 'k/',
    })
    const both = ['1', '2'].map((digit) => reads.read(definition, all, allowing(digit)))
    const { value } = await turns.until(Promise.all(both))
    assert.deepEqual(
      value.map(({ Entries }) => [...new Set(Entries!.map(({ Key }) => Key.at(-1)))]),
      [['1'], ['2']],
    )
  })

  test('do not share an error, which names the token', async () => {
    const { turns, reads } = counting()
    const rules = {}
    const definition = sliced<'KVS.List'>(function* (txn, _, authorizer) {
      yield* kvListSlices(txn, 'k/')
      throw new Error(authorizer.accessor)
    })
    const errors = ['a', 'b'].map((accessor) =>
      reads.read(definition, all, { ...allowAll, rules, accessor }).catch(({ message }: Error) => message),
    )
    assert.deepEqual((await turns.until(Promise.all(errors))).value, ['a', 'b'])
  })
})
