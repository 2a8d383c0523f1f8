import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { TimerQueue } from './timer-queue.ts'

test('a timer queue returns items by time, and in insertion order for equal times', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(9)), fc.nat(9), (times, now) => {
      const queue = new TimerQueue<readonly [at: number, added: number]>()
      const all = times.map((at, added) => [at, added] as const)
      for (const each of all) queue.add(each[0], each)
      const sorted = all.toSorted(([a], [b]) => a - b)
      assert.equal(queue.next(), sorted[0]?.[0])
      for (const due of sorted.filter(([at]) => at <= now)) assert.deepEqual(queue.takeDue(now), due)
      assert.equal(queue.takeDue(now), undefined)
      assert.equal(queue.next(), sorted.find(([at]) => at > now)?.[0])
    }),
  )
})
