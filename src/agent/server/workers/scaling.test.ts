import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type Bounds,
  GROW_AFTER_MS,
  type Load,
  Scaling,
  SHRINK_AFTER_MS,
  WASTED_AFTER_MS,
  workersInMemory,
} from './scaling.ts'

const STEP_MS = 250

/**
 * Runs the policy with workers that start at once.
 * @returns a function that applies a load, and gives the final count
 */
function simulate(bounds: Bounds) {
  const scaling = new Scaling()
  let now = 0
  let count = 0
  /** @param reads cores that the reads need; they go to the workers if there are any */
  return (ms: number, reads: number, other = 0, idleCores = 8) => {
    for (const end = now + ms; now < end; now += STEP_MS) {
      const served = Math.min(reads, Math.max(1, count))
      const load: Load = {
        mainBusy: Math.min(1, other + (count === 0 ? reads : 0)),
        workersBusy: Array(count).fill(served / count),
        reads: served,
        idleCores,
      }
      count = scaling.step(now, load, bounds)
    }
    return count
  }
}

test('a short burst starts no worker, and a sustained one starts as many as it needs', () => {
  const run = simulate({ min: 0, max: 8 })
  assert.equal(run(GROW_AFTER_MS, 3), 0)
  assert.equal(run(STEP_MS, 0), 0)
  assert.equal(run(GROW_AFTER_MS + STEP_MS, 3), 2)
  assert.equal(run(60_000, 3), 5)
  assert.equal(run(60_000, 100), 8)
})

test('a main thread that is busy with writes or RPCs starts none', () => {
  assert.equal(simulate({ min: 0, max: 8 })(60_000, 0.05, 1), 0)
})

test('no worker starts while no core is idle, and none stops for that', () => {
  const run = simulate({ min: 0, max: 8 })
  assert.equal(run(60_000, 3, 0, 0.3), 0)
  assert.equal(run(GROW_AFTER_MS + STEP_MS, 3, 0, 1), 2)
  assert.equal(run(60_000, 3, 0, 0), 2)
})

test('workers outlast a pause, and stop after the load', () => {
  const run = simulate({ min: 0, max: 4 })
  assert.equal(run(10_000, 4), 4)
  assert.equal(run(SHRINK_AFTER_MS - 1000, 0), 4)
  assert.equal(run(STEP_MS, 4), 4)
  assert.equal(run(3 * SHRINK_AFTER_MS, 0.5), 2)
  assert.equal(run(SHRINK_AFTER_MS + 1000, 0), 0)
})

test('workers that only slow writes down stop early', () => {
  const scaling = new Scaling()
  const step = (now: number, reads: number, workersBusy: number[]) =>
    scaling.step(now, { mainBusy: 1, workersBusy, reads, idleCores: 1 }, { min: 0, max: 2 })
  assert.deepEqual(
    [step(0, 1, []), step(1000, 1, []), step(2000, 0.1, [0.5, 0.5]), step(9000, 0, [0, 0])],
    [0, 2, 2, 2],
  )
  assert.deepEqual([step(9000 + WASTED_AFTER_MS, 0, [0.4, 0.4]), step(9250 + WASTED_AFTER_MS, 0, [0.4, 0.4])], [2, 0])
})

test('the bounds apply at once', () => {
  const bounds = { min: 3, max: 4 }
  const run = simulate(bounds)
  assert.equal(run(STEP_MS, 0), 3)
  assert.equal(run(2 * SHRINK_AFTER_MS, 0), 3)
  bounds.max = 0
  assert.equal(run(STEP_MS, 10), 0)
})

test('workers that could not start are not wanted after the load', () => {
  const scaling = new Scaling()
  const step = (now: number, reads: number) =>
    scaling.step(now, { mainBusy: reads, workersBusy: [], reads, idleCores: 1 }, { min: 0, max: 4 })
  assert.deepEqual([step(0, 1), step(1000, 1), step(9000, 1), step(10_000, 0), step(40_000, 0)], [0, 2, 2, 2, 0])
})

test('a small container gets no worker, and a growing state displaces them', () => {
  const MB = 1 << 20
  assert.equal(workersInMemory(150 * MB, 15 * MB).planned, 0)
  assert.deepEqual(workersInMemory(3000 * MB, 252 * MB), { planned: 5, fitting: 9 })
  assert.deepEqual(workersInMemory(3000 * MB, 1500 * MB), { planned: 0, fitting: 0 })
})
