import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Admission, HANDSHAKES } from './admission.ts'
import { withScheduler } from './scheduler.ts'

function setup(count: number) {
  const tasks: (() => void)[] = []
  const timers = new Set<{ at: number; run(): void }>()
  let now = 0
  const wake = (at: number, run: () => void) => {
    const timer = { at, run }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const host = withScheduler({ now: () => now, wake, soon: (run: () => void) => void tasks.push(run) })
  const admission = new Admission(host, { slots: 2, leaseMs: 100 })
  const started: number[] = []
  const leave = Array.from({ length: count }, (_, i) => admission.enter(() => started.push(i)))
  function startedAt(time: number): number[] {
    now = time
    for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.run()
    while (tasks.length > 0) tasks.shift()!()
    return started.splice(0)
  }
  return { leave, startedAt, timers }
}

suite('admission', () => {
  test('a freed slot goes to the next that still waits', () => {
    const { leave, startedAt } = setup(5)
    assert.deepEqual(startedAt(0), [0, 1])
    leave[2]!()
    leave[0]!()
    leave[0]!()
    assert.deepEqual(startedAt(1), [3])
  })

  test('holders that stall lose their slots, and free none later', () => {
    const { leave, startedAt } = setup(5)
    assert.deepEqual([startedAt(0), startedAt(99), startedAt(100)], [[0, 1], [], [2, 3]])
    leave[0]!()
    assert.deepEqual(startedAt(101), [])
  })

  test('a handshake keeps its place although others have given up, and its address has a second one', () => {
    const tasks: (() => void)[] = []
    let now = 0
    const host = withScheduler({ now: () => now, soon: (run: () => void) => void tasks.push(run) })
    const admission = new Admission(host, { ...HANDSHAKES, slots: 1, leaseMs: 1e9 })
    admission.tryEnter()
    const claim = { source: 'a', refuse: () => new Error('refused') }
    const enter = () => admission.enter(assert.fail, claim)
    const [, ...impatient] = Array.from({ length: 5 }, enter)
    now = 10_000
    for (const leave of impatient) leave()
    assert.ok(admission.isCongested(claim))
    enter()
    now = 60_000
    enter()
    while (tasks.length > 0) tasks.shift()!()
    assert.equal(admission.waiting, 3)
  })

  test('work starts while other work is overdue', () => {
    let now = 0
    const tasks: (() => void)[] = []
    const host = withScheduler({ now: () => now, soon: (run: () => void) => void tasks.push(run) })
    const admission = new Admission(host, { slots: Number.POSITIVE_INFINITY, waitMsMax: 100 })
    const flood = { refuse: () => new Error('refused') }
    for (let n = 0; n < 1000; n++)
      admission.enter(
        () => now++,
        flood,
        () => now++,
      )
    now = 100
    let startedAt = Number.POSITIVE_INFINITY
    admission.enter(() => (startedAt = now), { source: 'modest' })
    while (tasks.length > 0) tasks.shift()!()
    assert.ok(startedAt < 110, `it started at ${startedAt}`)
  })

  test('beyond the weight that may wait, the oldest work is refused', () => {
    const tasks: (() => void)[] = []
    const host = withScheduler({ now: () => 0, soon: (run: () => void) => void tasks.push(run) })
    const admission = new Admission(host, { slots: 0, waitingWeightMax: 10 })
    const refused: number[] = []
    for (const weight of [1, 2, 3, 4, 5])
      admission.enter(assert.fail, { weight, refuse: () => new Error('refused') }, () => refused.push(weight))
    while (tasks.length > 0) tasks.shift()!()
    assert.deepEqual([refused, admission.waiting], [[1, 2, 3], 2])
  })

  test('no timer remains when nobody waits', () => {
    const { leave, startedAt, timers } = setup(3)
    startedAt(0)
    leave[2]!()
    assert.equal(timers.size, 0)
  })
})
