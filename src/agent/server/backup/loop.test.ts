/** The schedule in virtual time, with writers that take over from one another. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTick } from 'node:timers/promises'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { nextBackupId } from '../../../core/backup/names.ts'
import type { Outcome } from '../../../core/backup/schedule.ts'
import type { BackupRecord } from '../../../model/cluster/backup.ts'
import { type LoopDeps, runSchedule } from './loop.ts'

const [SECOND, MINUTE, HOUR] = [1_000, 60_000, 3_600_000]
const FAILED: Outcome = { saved: undefined, stored: false, errors: ['refused'] }

function makeWorld() {
  const timers = new Set<{ at: number; run(): void }>()
  let term = new AbortController()
  const world = {
    now: 0,
    /** Added to the monotonic clock to get the wall clock. */
    offset: Date.parse('2026-01-01T00:00:00Z'),
    record: undefined as BackupRecord | undefined,
    /** The times of the attempts. */
    taken: [] as number[],
    pruned: [] as boolean[],
    /** Replaces a successful outcome. */
    outcome: undefined as (() => Promise<Outcome>) | undefined,
    stop: () => term.abort(),
    /** Replaces the writer. */
    elect(overrides: Partial<LoopDeps> = {}) {
      term.abort()
      term = new AbortController()
      const date = () => world.now + world.offset
      const wake = (at: number, run: () => void) => {
        const timer = { at, run }
        timers.add(timer)
        return () => void timers.delete(timer)
      }
      return runSchedule({
        host: { now: () => world.now, date, wake },
        log: silentLog,
        signal: term.signal,
        writer: 'server',
        intervalMs: HOUR,
        record: world.record,
        async save(record) {
          world.record = record
        },
        async take({ previousId, prune }) {
          world.taken.push(world.now)
          world.pruned.push(prune)
          const ID = nextBackupId(date(), previousId)
          const saved = { Time: date(), ID, Index: 1, Bytes: 1, DurationMs: 0, Encrypted: false, Locations: [] }
          return world.outcome?.() ?? { saved, stored: true, errors: [] }
        },
        ...overrides,
      })
    },
    async advance(ms: number) {
      const end = world.now + ms
      for (;;) {
        await nextTick()
        const [next] = [...timers].sort((a, b) => a.at - b.at)
        if (next === undefined || next.at > end) break
        timers.delete(next)
        world.now = next.at
        next.run()
      }
      world.now = end
    },
  }
  return world
}

test('elections cause neither a gap nor an extra backup', async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const [world, random] = [makeWorld(), seededRandom(seed)]
    while (world.now < 12 * HOUR) {
      void world.elect({ writer: `s${random.int(3)}` })
      await world.advance(random.int(random.int(2) === 0 ? MINUTE : 90 * MINUTE))
    }
    const hours = Array.from({ length: Math.floor(world.now / HOUR) + 1 }, (_, i) => i * HOUR)
    assert.deepEqual(world.taken, hours, `seed ${seed}`)
  }
})

test('an outage is followed by one backup, and only the first backup of a cluster deletes nothing', async () => {
  const world = makeWorld()
  void world.elect()
  await world.advance(MINUTE)
  world.stop()
  await world.advance(5 * HOUR)
  void world.elect()
  await world.advance(HOUR)
  assert.deepEqual(world.taken, [0, 5 * HOUR + MINUTE, 6 * HOUR + MINUTE])
  assert.deepEqual(world.pruned, [false, true, true])
})

test('a new interval counts from the last backup', async () => {
  const world = makeWorld()
  void world.elect()
  await world.advance(5 * MINUTE)
  void world.elect({ intervalMs: 20 * MINUTE })
  await world.advance(20 * MINUTE)
  assert.deepEqual(world.taken, [0, 20 * MINUTE])
})

test('a backup that is asked for at once starts the interval anew', async () => {
  const world = makeWorld()
  void world.elect()
  await world.advance(5 * MINUTE)
  void world.elect({ immediate: true })
  await world.advance(HOUR)
  assert.deepEqual(world.taken, [0, 5 * MINUTE, 65 * MINUTE])
})

test('failures are retried with backoff, across writers, which give up after their limit', async () => {
  const world = makeWorld()
  world.outcome = async () => FAILED
  const first = world.elect({ failuresMax: 3 })
  await world.advance(MINUTE)
  await first
  assert.deepEqual(world.taken, [0, 10 * SECOND, 30 * SECOND])
  void world.elect()
  await world.advance(HOUR)
  assert.equal(world.taken[3], 70 * SECOND)
  assert.equal(world.taken.at(-1)! - world.taken.at(-2)!, 10 * MINUTE)
  world.outcome = undefined
  await world.advance(10 * MINUTE)
  assert.deepEqual([world.record!.Failures, world.record!.RetryAt], [0, 0])
})

test('an attempt that stored a file is not repeated early, even with errors', async () => {
  const world = makeWorld()
  world.outcome = async () => ({ ...FAILED, stored: true })
  void world.elect()
  await world.advance(HOUR)
  assert.deepEqual([world.taken, world.record!.Failures], [[0, HOUR], 2])
})

test('a backup that a crash interrupts is repeated after a pause, not after an interval', async () => {
  const world = makeWorld()
  world.outcome = () => new Promise(() => {})
  for (let i = 0; i < 15; i++) {
    void world.elect()
    await world.advance(SECOND)
  }
  assert.deepEqual(world.taken, [0, 10 * SECOND])
})

test('a jump of the clock costs at most one extra backup, and delays none', async () => {
  for (const jump of [-1_000 * HOUR, -30 * SECOND, 1_000 * HOUR]) {
    const world = makeWorld()
    void world.elect()
    await world.advance(10 * MINUTE)
    world.offset += jump
    await world.advance(3 * HOUR - 10 * MINUTE)
    assert.equal(world.taken.length, 4, `${jump}`)
    assert.ok(world.taken.every((at, i) => at - (world.taken[i - 1] ?? 0) <= HOUR))
  }
})

test('backups continue while the record cannot be written', async () => {
  for (const save of [() => Promise.reject(new Error('disk full')), () => new Promise<void>(() => {})]) {
    const world = makeWorld()
    void world.elect({ save })
    await world.advance(2 * HOUR + MINUTE)
    assert.equal(world.taken.length, 3)
  }
})
