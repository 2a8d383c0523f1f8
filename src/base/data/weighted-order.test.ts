import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { type Random, seededRandom } from '../random.ts'
import { type WeightedItems, WeightedOrder, weighItems } from './weighted-order.ts'

const indexed = (weights: number[]) => weighItems([...weights.keys()], weights)

function drawAll(items: WeightedItems<number>, random: Random): number[] {
  const order = new WeightedOrder(items, random)
  const drawn: number[] = []
  for (let next = order.next(); next !== undefined; next = order.next()) drawn.push(next)
  return drawn
}

test('draws as a linear scan of the remaining weights does, and leaves its source reusable', async () => {
  const weight = fc.oneof(fc.nat(3), fc.nat(65_535))
  await fc.assert(
    fc.property(fc.array(weight, { maxLength: 70, size: 'max' }), fc.nat(), (weights, seed) => {
      const left = weights.some(Boolean) ? [...weights] : weights.map(() => 1)
      const random = seededRandom(seed)
      const expected: number[] = []
      while (left.some(Boolean)) {
        let point = Math.floor(random.float() * left.reduce((sum, each) => sum + each))
        let at = 0
        while (point >= left[at]!) point -= left[at++]!
        expected.push(at)
        left[at] = 0
      }
      const items = indexed(weights)
      assert.deepEqual(drawAll(items, seededRandom(seed)), expected)
      assert.deepEqual(drawAll(items, seededRandom(seed)), expected)
    }),
  )
})

test('each order has the probability of sampling without replacement', () => {
  const [items, random, rounds] = [indexed([1, 3, 6]), seededRandom(1), 20_000]
  const orders = Array.from({ length: rounds }, () => drawAll(items, random).join(''))
  const expected = { '012': 0.1 / 3, '021': 0.2 / 3, 102: 0.3 / 7, 120: 1.8 / 7, 201: 0.15, 210: 0.45 }
  for (const [order, probability] of Object.entries(expected)) {
    const share = orders.filter((each) => each === order).length / rounds
    assert.ok(Math.abs(share - probability) < 0.015, `${order}: ${share}`)
  }
})

test('reaches the last item when the total exceeds 32 bits', () => {
  const items = indexed(Array.from({ length: 100_000 }, () => 65_535))
  assert.equal(new WeightedOrder(items, { ...seededRandom(1), float: () => 1 - 2 ** -53 }).next(), 99_999)
})
