import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { BodyBudget, type Holder } from './body-budget.ts'

const MIB = 1 << 20

function makeHolder(client = 'a'): Holder & { notified: number } {
  return {
    client,
    notified: 0,
    onBudgetFreed() {
      this.notified += 1
    },
  }
}

suite('BodyBudget', () => {
  test('small bodies and the oldest large body are never paused', () => {
    const budget = new BodyBudget(4 * MIB)
    const [small, first, second] = [makeHolder(), makeHolder(), makeHolder()]
    budget.hold(small, MIB)
    budget.hold(first, 2 * MIB)
    budget.hold(second, 3 * MIB)
    assert.deepEqual([budget.mayGrow(small), budget.mayGrow(first), budget.mayGrow(second)], [true, true, false])
    budget.release(first)
    assert.equal(second.notified, 1)
    assert.equal(budget.mayGrow(second), true)
  })

  test('a body that is declared large waits from its start, but not for another client', () => {
    const budget = new BodyBudget(4 * MIB)
    const [stalled, same, other] = [makeHolder('a'), makeHolder('a'), makeHolder('b')]
    budget.hold(stalled, 5 * MIB)
    for (const holder of [same, other]) budget.hold(holder, 100, 2 * MIB)
    assert.deepEqual([budget.mayGrow(same), budget.mayGrow(other)], [false, true])
  })

  test('one large body can always grow, and releasing all frees the whole budget', () => {
    const steps = fc.array(fc.tuple(fc.nat({ max: 4 }), fc.nat({ max: 3 * MIB }), fc.boolean()), { maxLength: 40 })
    fc.assert(
      fc.property(steps, (sequence) => {
        const budget = new BodyBudget(4 * MIB)
        const holders = Array.from({ length: 5 }, () => makeHolder())
        const bytes = [0, 0, 0, 0, 0]
        for (const [at, more, releases] of sequence) {
          const holder = holders[at]!
          if (releases) {
            budget.release(holder)
            bytes[at] = 0
          } else if (budget.mayGrow(holder)) {
            bytes[at]! += more
            budget.hold(holder, bytes[at]!)
          }
          const large = holders.filter((_, i) => bytes[i]! > MIB)
          assert.ok(large.length === 0 || large.some((each) => budget.mayGrow(each)))
          const total = bytes.reduce((sum, each) => sum + (each > MIB ? each : 0), 0)
          if (total < 4 * MIB) assert.ok(holders.every((each) => budget.mayGrow(each)))
          else assert.equal(large.filter((each) => budget.mayGrow(each)).length, 1)
        }
        for (const holder of holders) budget.release(holder)
        budget.hold(holders[0]!, 3 * MIB)
        budget.hold(holders[1]!, 3 * MIB)
        assert.deepEqual([budget.mayGrow(holders[0]!), budget.mayGrow(holders[1]!)], [true, false])
      }),
    )
  })
})
