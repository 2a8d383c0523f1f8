import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CATCH_UP_MS_MAX, LAG_MS_MAX, NODE_LOOP, Scheduler, SLICE_MS } from './scheduler.ts'

/** The real event loop with a clock that only `work` advances. Records the work of each tick. */
function setUp() {
  let now = 0
  const ticks: string[][] = [[]]
  const scheduler = new Scheduler({
    ...NODE_LOOP,
    now: () => now,
    soon: (run) =>
      NODE_LOOP.soon(() => {
        ticks.push([])
        run()
      }),
  })
  function work(name: string, ms = 1): void {
    now += ms
    ticks.at(-1)!.push(name)
  }
  function* steps(name: string, count: number) {
    for (let n = 0; n < count; n++) {
      yield
      work(name)
    }
    return name
  }
  return { scheduler, work, steps, ticks: () => ticks.filter(({ length }) => length > 0).map((tick) => tick.join('')) }
}

test('any number of tasks share one slice per tick', async () => {
  const { scheduler, steps, ticks } = setUp()
  const results = await Promise.all(Array.from({ length: 100 }, () => scheduler.run(steps('a', 2))))
  assert.equal(results.join(''), 'a'.repeat(100))
  assert.deepEqual(ticks(), Array(200 / SLICE_MS).fill('a'.repeat(SLICE_MS)))
})

test('the promise jobs that a task causes count as its time', async () => {
  const { scheduler, work, ticks } = setUp()
  async function request(): Promise<void> {
    await scheduler.turn('requests')
    for (let n = 0; n < 20; n++) await undefined
    work('a', SLICE_MS / 2)
  }
  await Promise.all(Array.from({ length: 6 }, request))
  assert.deepEqual(ticks(), ['aa', 'aa', 'aa'])
})

test('background work yields after each step, unless it has to wait for other work', async () => {
  const { scheduler, steps, ticks } = setUp()
  await scheduler.run(steps('b', 3), undefined, 'background')
  assert.deepEqual(ticks(), ['b', 'b', 'b'])
  const busy = setUp()
  await Promise.all([
    busy.scheduler.run(busy.steps('a', 8)),
    busy.scheduler.run(busy.steps('b', 8), undefined, 'background'),
  ])
  assert.deepEqual(busy.ticks(), ['aaaa', 'bbbb', 'aaaa', 'bbbb'])
})

test('tasks alternate by step, and lanes by slice', async () => {
  const { scheduler, steps, ticks } = setUp()
  await Promise.all([
    scheduler.run(steps('a', 5)),
    scheduler.run(steps('b', 5)),
    scheduler.run(steps('x', 6), undefined, 'xds'),
  ])
  assert.deepEqual(ticks(), ['abab', 'xxxx', 'abab', 'xxab'])
})

test('callers outside tasks share one slice, which the next tick renews', async () => {
  const { scheduler, work } = setUp()
  for (let tick = 0; tick < 2; tick++) {
    let count = 0
    for (; scheduler.hasTime(); count++) work('a')
    assert.equal(count, SLICE_MS)
    await new Promise((resolve) => setImmediate(resolve))
  }
})

test('a slice ends although the clock stands still', () => {
  const due: (() => void)[] = []
  const scheduler = new Scheduler({ now: () => 0, soon: (run) => void due.push(run) })
  const again = () => scheduler.defer('streams', again)
  again()
  due.shift()!()
  assert.equal(due.length, 1)
})

test('an abort or an exception ends only its own task', async () => {
  const { scheduler, steps } = setUp()
  function* failing() {
    yield
    throw new Error('bug')
  }
  const reported = Promise.withResolvers<unknown>()
  scheduler.start('streams', failing(), reported.resolve)
  const results = await Promise.allSettled([
    scheduler.run(failing()),
    scheduler.run(steps('a', 3), { aborted: true }),
    scheduler.run(steps('b', 3)),
  ])
  assert.deepEqual(
    results.map((result) => (result.status === 'fulfilled' ? result.value : (result.reason.code ?? 'bug'))),
    ['bug', 'shutting-down', 'b'],
  )
  assert.match(String(await reported.promise), /bug/)
})

test('tasks run on after one has thrown into the event loop', () => {
  const due: (() => void)[] = []
  const scheduler = new Scheduler({ now: () => 0, soon: (run) => void due.push(run) })
  let ran = false
  scheduler.defer('http', () => assert.fail('bug'))
  scheduler.defer('http', () => {
    ran = true
  })
  assert.throws(due.shift()!, /bug/)
  due.shift()!()
  assert.ok(ran)
})

test('flushes follow the tasks of their tick, with those that they cause, and otherwise wait for the end of the tick', async () => {
  const { scheduler, work, ticks } = setUp()
  const flushed = Promise.withResolvers<void>()
  scheduler.defer('http', () => {
    work('a')
    scheduler.flushSoon(() => {
      work('1')
      scheduler.flushSoon(() => flushed.resolve(work('2')))
    })
  })
  scheduler.defer('http', () => work('b'))
  await flushed.promise
  await new Promise<void>((done) => scheduler.flushSoon(() => done(work('3'))))
  assert.deepEqual(ticks(), ['ab12', '3'])
})

test('a flush that throws loses no other', () => {
  const queue: (() => void)[] = []
  const scheduler = new Scheduler({ now: () => 0, soon: (run) => queue.push(run) })
  let flushes = 0
  scheduler.defer('http', () => {
    scheduler.flushSoon(() => assert.fail('broken'))
    scheduler.flushSoon(() => flushes++)
  })
  assert.throws(queue.shift()!, /broken/)
  for (const run of queue) run()
  assert.equal(flushes, 1)
})

test('tasks that have waited through a long tick run for as long again, and their lanes take turns', async () => {
  for (const [inputMs, expected] of [
    [LAG_MS_MAX, 'aaaa'],
    [32, 'aaaabbbb'.repeat(3).concat('aaaa')],
    [1_000, 'aaaabbbb'.repeat(Math.floor(CATCH_UP_MS_MAX / SLICE_MS / 2))],
  ] as const) {
    const { scheduler, steps, work, ticks } = setUp()
    const running = [scheduler.run(steps('a', 40)), scheduler.run(steps('b', 40), undefined, 'watches')]
    work('input', inputMs)
    await Promise.all(running)
    assert.equal(ticks()[1], expected)
    assert.equal(ticks()[2]!.length, SLICE_MS)
  }
})
