/** Tests which requests a `RequestBudget` makes wait, and which it sheds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { manualTransfers } from './transfers.testing.ts'

const KB = 1 << 10
const MB = 1 << 20
const READ_BYTES = 64 * KB

/** A budget of 8 MB. */
function setUp() {
  const { transfers, tick, hasTimer } = manualTransfers('HTTP', { requestBytes: 8 * MB, responseBytes: 0 })
  const budget = transfers.requests
  const shed: string[] = []
  function start(client: string, name: string, size: number, firstBytes = READ_BYTES) {
    const request = {
      client,
      bytes: 0,
      waits: false,
      isSheddable: true,
      isComplete: () => request.bytes === size,
      movedBytes: () => request.bytes,
      resume() {
        request.waits = false
      },
      shed() {
        if (!request.isSheddable) return false
        shed.push(name)
        budget.hold(request, 0)
        return true
      },
      read(bytes = READ_BYTES) {
        request.bytes = Math.min(size, request.bytes + bytes)
        if (request.isComplete()) budget.hold(request, request.bytes)
        else request.waits = !budget.receive(request, request.bytes, Math.min(READ_BYTES, size - request.bytes))
      },
    }
    request.read(firstBytes)
    return request
  }
  return { budget, shed, start, tick, hasTimer }
}

test('requests of any size, read in any order, all complete within the budget, and none is shed', async () => {
  const sizes = fc.array(fc.tuple(fc.nat(3), fc.integer({ min: 1, max: 2 * MB })), { minLength: 20, maxLength: 40 })
  await fc.assert(
    fc.property(sizes, fc.array(fc.nat(100), { minLength: 1 }), (requests, order) => {
      const { budget, shed, start, hasTimer } = setUp()
      const open = new Set(requests.map(([client, size]) => start(`${client % 2}`, '', size)))
      for (let step = 0; open.size > 0; step++) {
        const ready = [...open].filter(({ waits }) => !waits)
        assert.ok(ready.length > 0, 'all requests wait')
        const request = ready[(step + order[step % order.length]!) % ready.length]!
        if (!request.isComplete()) request.read()
        else if (open.delete(request)) budget.hold(request, 0)
        assert.ok(budget.bytes <= 10 * MB)
      }
      assert.deepEqual([shed, budget.bytes, hasTimer()], [[], 0, false])
    }),
    { numRuns: 30 },
  )
})

test('a stalled request stays until another one waits, and waiting is no stall', () => {
  const { shed, start, tick } = setUp()
  start('a', 'stalled', 5 * MB, 4 * MB)
  const slow = start('a', 'slow', 100 * MB)
  tick(100, () => slow.read(2 * KB))
  assert.deepEqual(shed, [])
  const last = start('a', 'last', MB)
  assert.equal(last.waits, true)
  tick(1)
  assert.deepEqual([shed, last.waits], [['stalled'], false])
})

test("a client's stalled turn ends, and does not hold up another client", () => {
  const { shed, start, tick } = setUp()
  const greedy = Array.from({ length: 5 }, (_, n) => start('greedy', `${n}`, 2 * MB, MB))
  greedy.push(start('greedy', 'waiting', MB))
  assert.deepEqual([greedy.at(-1)!.waits, start('honest', 'honest', MB).waits], [true, false])
  tick(29)
  assert.equal(shed.length, 0)
  tick(1)
  assert.ok(shed.includes('4') && !shed.includes('waiting'))
  assert.equal(greedy.at(-1)!.waits, false)
})

test('a write that hangs keeps its memory, but not its turn', () => {
  const { shed, start, tick } = setUp()
  const writes = [start('a', 'first', 4 * MB, 4 * MB), start('a', 'second', MB)]
  writes[1]!.read(MB)
  for (const write of writes) write.isSheddable = false
  const last = start('a', 'last', MB)
  assert.equal(last.waits, true)
  tick(31)
  assert.deepEqual([shed, last.waits], [[], false])
})

test('what arrives unasked beyond the budget is shed at once, from the client that holds the most', () => {
  const { budget, shed, start } = setUp()
  start('honest', 'honest', 2 * MB, MB)
  for (let n = 0; n < 20; n++) {
    start('greedy', 'greedy', 2 * MB, MB)
    assert.ok(budget.bytes <= 8 * MB)
  }
  assert.deepEqual(new Set(shed), new Set(['greedy']))
})

test('once waiting requests fill the budget, the oldest are shed, and the others are read together', () => {
  const { shed, start } = setUp()
  const hung = start('a', 'hung', 4 * MB, 4 * MB)
  const modest = [start('b', 'modest', 2 * READ_BYTES), start('b', 'modest', 2 * READ_BYTES)]
  const flood: (typeof hung)[] = []
  const arrive = () => flood.push(start('a', String(flood.length), 2 * READ_BYTES))
  while (flood.length < 58) arrive()
  hung.shed()
  while (shed.length === 1) arrive()
  const kept = flood.filter((_, n) => !shed.includes(String(n)))
  assert.equal(kept.at(-1), flood.at(-1))
  assert.ok(kept.filter(({ waits }) => !waits).length >= 16, 'they are read one at a time')
  assert.ok(modest.every(({ waits }) => !waits) && !shed.includes('modest'))
})

test('one request may be larger than the budget', () => {
  const { shed, start, tick } = setUp()
  const large = start('a', 'large', 100 * MB)
  large.read(5 * MB)
  large.read()
  start('a', 'other', MB)
  tick(100, () => large.read(MB))
  assert.deepEqual([shed, large.isComplete()], [[], true])
})

test('many stalled requests do not take one turn each before a later one of the same client is read', () => {
  const { start, tick } = setUp()
  for (let n = 0; n < 100; n++) start('a', 'stalled', MB)
  const later = start('a', 'later', 4 * READ_BYTES)
  tick(100, () => later.waits || later.read())
  assert.ok(later.isComplete())
})
