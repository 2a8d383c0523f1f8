import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../random.ts'
import { FairQueue, type Flow } from './fair-queue.ts'

function queueOf(...flows: [items: string, flow: Flow][]) {
  const queue = new FairQueue<string>()
  for (const [items, flow] of flows) for (const item of items) queue.push(0, item, flow)
  return queue
}

const drain = (queue: FairQueue<string>) => Array.from({ length: queue.size }, () => queue.take()).join('')

test('tenants take turns, however many sources each has', () => {
  const queue = queueOf(
    ['ab', { tenant: 'x', source: '1' }],
    ['cd', { tenant: 'x', source: '2' }],
    ['EFG', { tenant: 'y' }],
  )
  assert.equal(drain(queue), 'aEcFbGd')
})

test('within a tenant, urgent items go first, but leave turns to the others', () => {
  assert.equal(drain(queueOf(['ab', {}], ['ABCDEFGHI', { isUrgent: true }])), 'ABCDaEFGHbI')
})

test('urgency takes no turn from another tenant, and priority does', () => {
  const other: [string, Flow] = ['abc', { tenant: 'other' }]
  assert.equal(drain(queueOf(other, ['ABCDEF', { isUrgent: true }])), 'aAbBcCDEF')
  assert.equal(drain(queueOf(other, ['ABCDEF', { tenant: 'x', isUrgent: true, hasPriority: true }])), 'ABCDaEFbc')
})

test('light items get as much weight as heavy ones, whether of another tenant, source or class', () => {
  const heavy = { weight: 4 }
  assert.equal(drain(queueOf(['ABC', heavy], ['abcdefgh', { tenant: 'x' }])), 'AabcdBefghC')
  assert.equal(drain(queueOf(['ABC', heavy], ['abcdefgh', { source: 'x' }])), 'AabcdBefghC')
  assert.equal(drain(queueOf(['ABC', { weight: 16, hasPriority: true }], ['abcdefgh', {}])), 'AabcdBefghC')
})

test('the newest go first while callers give up, and only for their tenant', () => {
  const [x, y] = [{ tenant: 'x' }, { tenant: 'y' }]
  const queue = queueOf(['a', x], ['A', y])
  for (let n = 0; n < 3; n++) queue.onGivenUp(100, x)
  queue.push(100, 'b', x)
  assert.equal(queue.isCongested(100, x), false)
  queue.onGivenUp(200, x)
  queue.push(200, 'c', x)
  queue.push(200, 'B', y)
  assert.deepEqual(
    [x, y, { ...x, source: 'idle' }].map((flow) => queue.isCongested(200, flow)),
    [true, false, false],
  )
  queue.push(1200, 'd', x)
  assert.equal(drain(queue), 'cAaBbd')
})

test('each item comes out once, unless it is deleted', () => {
  const random = seededRandom(1)
  const queue = new FairQueue<number>()
  const expected = new Set<number>()
  for (let n = 0; n < 20_000; n++) {
    const action = random.int(n % 2000 < 1000 ? 6 : 12)
    if (action < 4) {
      const isUrgent = random.int(4) === 0
      const identity = { tenant: `${random.int(3)}`, hasPriority: isUrgent && random.int(2) === 0 }
      queue.push(n, n, { ...identity, source: `${random.int(3)}`, isUrgent, weight: 1 + random.int(3) })
      expected.add(n)
    } else if (action === 4) {
      const item = n - random.int(50)
      queue.onGivenUp(n, { tenant: `${random.int(3)}` })
      queue.delete(item)
      expected.delete(item)
    } else if (expected.size > 0) assert.ok(expected.delete(queue.take()!))
    else assert.equal(queue.take(), undefined)
    assert.equal(queue.size, expected.size)
  }
})
