import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { drain } from '../../../base/slices.ts'
import { eachInSteps } from '../../../core/xds/steps.ts'
import { SLICE_MS, withScheduler } from '../../../host/scheduler.ts'
import { type Cell, Graph, type Source, STEPS_PER_TASK } from './graph.ts'

function setUp(tickMs = 0) {
  const pending: (() => void)[] = []
  const errors: unknown[] = []
  let now = 0
  const graph = new Graph(withScheduler({ now: () => (now += tickMs), soon: (run) => pending.push(run) }), (e) =>
    errors.push(e),
  )
  const running = new Map<string, (value: number) => void>()
  const source = (key: string, initial?: () => number | undefined): Source<number> => ({
    key,
    start(publish) {
      assert.ok(!running.has(key), `${key} started twice`)
      running.set(key, publish)
      const value = initial?.()
      if (value !== undefined) publish(value)
      return () => running.delete(key)
    },
  })
  const tick = () => pending.shift()?.()
  const settle = () => {
    while (pending.length > 0) tick()
  }
  const set = (key: string, value: number) => {
    running.get(key)!(value)
    settle()
  }
  return { graph, source, running, errors, tick, settle, set }
}

test('an observer gets nothing until all its sources have published, and they start together', () => {
  const { graph, source, running, settle, set } = setUp()
  const seen: number[][] = []
  graph.observe(
    () => drain(eachInSteps(['a', 'b'], (key) => graph.get(source(key)))),
    (value) => seen.push(value),
  )
  settle()
  assert.deepEqual([...running.keys()], ['a', 'b'])
  set('b', 2)
  assert.deepEqual(seen, [])
  set('a', 1)
  assert.deepEqual(seen, [[1, 2]])
})

test('a shared computation runs once per change, and an unchanged result stops there', () => {
  const { graph, source, running, settle, set } = setUp()
  const runs = { shared: 0, observers: 0 }
  const parity = (): Cell<number> => ({
    key: 'parity',
    compute() {
      runs.shared++
      return graph.get(source('n', () => 1)) % 2
    },
  })
  const observe = () => [runs.observers++, graph.get(parity())]
  const stops = [1, 2, 3].map(() => graph.observe(observe, () => {}))
  settle()
  set('n', 3)
  assert.deepEqual(runs, { shared: 2, observers: 3 })
  set('n', 4)
  assert.deepEqual(runs, { shared: 3, observers: 6 })
  for (const stop of stops) stop()
  assert.deepEqual([graph.size, running.size], [0, 0])
})

test('sources survive a pending run, and stop after a complete one that does not read them', () => {
  const { graph, source, running, settle, set } = setUp()
  const read = (key: string) => graph.get(source(key, () => (key === 'new' ? undefined : 0)))
  graph.observe(
    () => (read('switch') === 0 ? read('old') : read('new')) + read('last'),
    () => {},
  )
  settle()
  set('switch', 1)
  assert.deepEqual([...running.keys()], ['switch', 'old', 'last', 'new'])
  set('new', 1)
  assert.deepEqual([...running.keys()], ['switch', 'last', 'new'])
})

test('an observer that throws is reported, does not affect others, and recovers', () => {
  const { graph, source, errors, settle, set } = setUp()
  const seen: string[] = []
  const n = source('n', () => 0)
  graph.observe(
    () => (graph.get(n) === 0 ? assert.fail('zero') : 'recovered'),
    (value) => seen.push(value),
  )
  graph.observe(
    () => `other ${graph.get(n)}`,
    (value) => seen.push(value),
  )
  settle()
  set('n', 1)
  assert.deepEqual(seen, ['other 0', 'recovered', 'other 1'])
  assert.equal(errors.length, 1)
})

test('observers are updated in time slices', () => {
  const { graph, tick, settle } = setUp(1)
  let updated = 0
  for (let i = 0; i < 200; i++) {
    graph.observe(
      () => i,
      () => updated++,
    )
  }
  tick()
  assert.equal(updated, SLICE_MS * STEPS_PER_TASK)
  settle()
  assert.equal(updated, 200)
})

/** An observer of the sum of many cells, each of which adds the source `base` to a source of its own. */
function observeSum(count: number) {
  const world = setUp(SLICE_MS)
  const { graph, source } = world
  const state = { runs: 0, sums: [] as number[] }
  const term = (n: number): Cell<number> => ({
    key: `term ${n}`,
    compute() {
      state.runs++
      return graph.get(source('base', () => 1)) + graph.get(source(`${n}`, () => 0))
    },
  })
  const stop = graph.observeInSteps(
    () => eachInSteps(Array(count).keys(), (n) => graph.get(term(n))),
    (terms) => state.sums.push(terms.reduce((a, b) => a + b)),
  )
  return { ...world, state, stop }
}

test('one observer starts, updates and stops its cells in steps', () => {
  const { graph, running, tick, settle, state, stop } = observeSum(1000)
  tick()
  assert.equal(state.runs, STEPS_PER_TASK)
  settle()
  running.get('base')!(2)
  tick()
  assert.ok(state.runs - 1000 <= STEPS_PER_TASK)
  settle()
  assert.deepEqual(state, { runs: 2000, sums: [1000, 2000] })
  stop()
  assert.ok(running.size > 500)
  settle()
  assert.deepEqual([graph.size, running.size], [0, 0])
})

test('what is published during a suspended run takes effect after it', () => {
  const { running, tick, settle, state } = observeSum(100)
  tick()
  running.get('base')!(2)
  settle()
  assert.deepEqual(state.sums, [100, 200])
})

test('an observer that is stopped while it is suspended gets nothing, and leaks nothing', () => {
  const { graph, running, tick, settle, state, stop } = observeSum(100)
  tick()
  stop()
  settle()
  assert.deepEqual([state.sums, graph.size, running.size], [[], 0, 0])
})

test('random graphs with changing dependencies agree with direct evaluation, and leak nothing', async () => {
  const SOURCES = 4
  const small = fc.nat(50)
  const action = fc.tuple(fc.constantFrom('set', 'set', 'observe', 'stop', 'tick'), small, small)
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(small, small, small), { maxLength: 8 }),
      fc.array(action, { size: 'medium' }),
      (rules, actions) => {
        const { graph, source, running, errors, tick, settle } = setUp(2)
        const values: (number | undefined)[] = []
        const evaluate = (at: number, read: (at: number) => number) => {
          const [condition, left, right] = rules[at - SOURCES]!.map((each) => each % at)
          return (read(condition!) % 2 === 0 ? read(left!) + 1 : read(right!) * 2) % 5
        }
        const direct = (at: number): number => (at < SOURCES ? values[at]! : evaluate(at, direct))
        const read = (at: number): number =>
          graph.get(
            at < SOURCES ? source(`${at}`, () => values[at]) : { key: `${at}`, compute: () => evaluate(at, read) },
          )
        const set = (at: number, value: number) => {
          values[at] = value
          running.get(`${at}`)?.(value)
        }
        const observers: { at: number; last?: number; stop(): void }[] = []
        for (const [kind, a, b] of actions) {
          if (kind === 'set') set(a % SOURCES, b)
          else if (kind === 'tick') tick()
          else if (kind === 'stop') observers.splice(a % (observers.length + 1), 1)[0]?.stop()
          else {
            const at = a % (SOURCES + rules.length)
            const observer: (typeof observers)[number] = {
              at,
              stop: graph.observe(
                () => read(at),
                (value) => {
                  observer.last = value
                },
              ),
            }
            observers.push(observer)
          }
        }
        for (let at = 0; at < SOURCES; at++) if (values[at] === undefined) set(at, at)
        settle()
        for (const { at, last } of observers) assert.equal(last, direct(at))
        for (const { stop } of observers) stop()
        assert.deepEqual([graph.size, running.size, errors], [0, 0, []])
      },
    ),
    { seed: 1, numRuns: 500 },
  )
})
