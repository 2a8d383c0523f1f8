/** Tests which transfers a `TransferBudget` sheds, and when. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TransferBudget } from './transfer-budget.ts'

const MB = 1 << 20

/** A budget of 8 MB, with ticks that the test triggers. */
function setUp(graceMs: number) {
  let timer: (() => void) | undefined
  const shed: string[] = []
  const budget = new TransferBudget({
    bytesMax: () => 8 * MB,
    graceMs,
    after(_, run) {
      timer = run
      return () => {
        timer = undefined
      }
    },
    onShed() {},
  })
  function start(client: string, name: string, bytes: number, isSheddable = true) {
    const transfer = {
      client,
      moved: 0,
      movedBytes: () => transfer.moved,
      shed() {
        if (!isSheddable) return false
        shed.push(name)
        budget.hold(transfer, 0)
        return true
      },
    }
    budget.hold(transfer, budget.counted(bytes))
    return transfer
  }
  function tick(count: number, each = () => {}): void {
    for (let i = 0; i < count; i++) {
      each()
      const run = timer
      timer = undefined
      run?.()
    }
  }
  return { budget, shed, start, tick, hasTimer: () => timer !== undefined }
}

test('without a grace period, the client that holds the most loses its oldest transfers at once', () => {
  const { budget, shed, start } = setUp(0)
  start('honest', 'honest', 2 * MB)
  for (let n = 0; n < 9; n++) {
    start('greedy', `${n}`, MB)
    assert.ok(budget.bytes <= 8 * MB)
  }
  assert.deepEqual(shed, ['0', '1', '2', '3'])
})

test('a client within its share keeps its transfer, also if nothing else can be shed', () => {
  const { shed, start, tick } = setUp(0)
  for (let n = 0; n < 10; n++) start('greedy', `${n}`, MB, false)
  start('honest', 'honest', 2 * MB)
  tick(1)
  start('greedy', 'more', MB)
  tick(1)
  assert.deepEqual(shed, ['more'])
})

test('one message may be larger than the budget', () => {
  const { budget, shed, start, tick, hasTimer } = setUp(0)
  const large = start('a', 'large', 100 * MB)
  tick(100)
  assert.deepEqual(shed, [])
  budget.hold(large, 0)
  assert.equal(hasTimer(), false)
})

test('with a grace period, only stalled transfers are shed, and a trickle is no progress', () => {
  const { shed, start, tick } = setUp(1000)
  const [reading, trickling] = [start('a', 'reading', 5 * MB), start('a', 'trickling', 5 * MB)]
  const move = () => {
    reading.moved += 100_000
    trickling.moved += 100
  }
  tick(7, move)
  assert.deepEqual(shed, [])
  tick(100, move)
  assert.deepEqual(shed, ['trickling'])
  // It has earned a longer pause than a new transfer of the same client.
  tick(50)
  start('a', 'unread', 5 * MB)
  tick(10)
  assert.deepEqual(shed, ['trickling', 'unread'])
})
