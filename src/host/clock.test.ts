import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Clock } from './clock.ts'

function machine() {
  const state = { monotonic: 1000, suspendedMs: 0, stepMs: 0, bootReads: 0 }
  const timers = new Set<{ at: number; run(): void }>()
  const newClock = () =>
    new Clock({
      monotonic: () => state.monotonic,
      wall: () => Math.floor(1e12 + state.monotonic + state.suspendedMs + state.stepMs),
      boot() {
        state.bootReads++
        return 10 * Math.floor((77_777 + state.monotonic + state.suspendedMs) / 10)
      },
      after(ms, run) {
        const timer = { at: state.monotonic + ms, run }
        timers.add(timer)
        return () => void timers.delete(timer)
      },
    })
  function run(ms: number): void {
    state.monotonic += ms
    for (const timer of [...timers]) if (timer.at <= state.monotonic && timers.delete(timer)) timer.run()
  }
  return { state, newClock, run }
}

test('a suspend counts in full, whatever happens to the wall clock meanwhile', () => {
  for (const stepMs of [0, 3_600_000, -3_600_000]) {
    for (let suspendedMs = 60_000; suspendedMs < 60_010; suspendedMs++) {
      const { state, newClock, run } = machine()
      const { now } = newClock()
      const before = now()
      Object.assign(state, { suspendedMs, stepMs })
      run(1)
      const errorMs = now() - before - 1 - suspendedMs
      assert.ok(errorMs >= 0 && errorMs <= 20, `${errorMs} ms`)
    }
  }
})

test('a step of the wall clock moves nothing, and only a step has the boot clock read', () => {
  const { state, newClock, run } = machine()
  const { now } = newClock()
  for (let i = 1; i <= 1000; i++) {
    if (i % 100 === 0) state.stepMs += i % 200 === 0 ? -5000 : 3_600_000
    run(7.3)
    assert.equal(now(), state.monotonic)
  }
  assert.equal(state.bootReads, 1 + 10)
})

test('a step of the wall clock is reported, and a suspend is none', () => {
  const { state, newClock, run } = machine()
  const { now, wallSteps } = newClock()
  const [start, steps] = [now(), [] as number[]]
  wallSteps.onStep((ms) => steps.push(Math.round(ms / 1000)))
  for (const change of [{ suspendedMs: 60_000 }, { stepMs: 3_600_000 }, { stepMs: 600_000 }]) {
    Object.assign(state, change)
    run(1)
    now()
    run(1)
  }
  assert.deepEqual([steps, Math.round(wallSteps.gainedSince(start) / 1000)], [[3600, -3000], 600])
})

test('timers count a suspend, and the overdue ones run in order', () => {
  const { state, newClock, run } = machine()
  const { now, wake } = newClock()
  const fired: string[] = []
  const set = (name: string, ms: number) => wake(now() + ms, () => fired.push(name))
  set('later', 70_000)
  set('second', 50_000)
  set('first', 10_000)
  const cancel = set('cancelled', 20_000)
  state.suspendedMs = 60_000
  run(1)
  now()
  cancel()
  run(1)
  assert.deepEqual(fired, ['first', 'second'])
  run(10_000)
  assert.deepEqual(fired, ['first', 'second', 'later'])
})

test('threads agree, also one that starts after a suspend', () => {
  const { state, newClock, run } = machine()
  const [main, early] = [newClock(), newClock()]
  early.join(main.memory)
  state.suspendedMs = 5003
  run(1)
  assert.ok(early.now() > 6000)
  run(4)
  const late = newClock()
  late.join(main.memory)
  assert.deepEqual([early.now(), late.now()], [main.now(), main.now()])
})
