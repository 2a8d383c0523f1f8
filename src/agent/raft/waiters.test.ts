import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Entry } from '../../core/raft/messages.ts'
import { Waiters } from './waiters.ts'

const entry = (index: number, term: number): Entry => ({
  index,
  term,
  type: 'command',
  data: new Uint8Array(),
  extensions: null,
})

function setUp() {
  const waiters = new Waiters()
  const outcomes: string[] = []
  const addWaiter = (name: string) =>
    waiters.add({
      resolve: ({ index }) => outcomes.push(`${name}: ${index}`),
      reject: (error) => outcomes.push(`${name}: ${error.message}`),
    })
  return { waiters, outcomes, addWaiter }
}

suite('Raft waiters', () => {
  test('are resolved once their proposal is applied', () => {
    const { waiters, outcomes, addWaiter } = setUp()
    waiters.accepted(addWaiter('a'), 5, 2)
    waiters.applied(entry(4, 2), undefined)
    assert.deepEqual(outcomes, [])
    waiters.applied(entry(5, 2), undefined)
    waiters.applied(entry(5, 2), undefined)
    assert.deepEqual(outcomes, ['a: 5'])
  })

  test('are rejected if another entry takes their index or a snapshot covers it', () => {
    const { waiters, outcomes, addWaiter } = setUp()
    waiters.accepted(addWaiter('a'), 5, 2)
    waiters.accepted(addWaiter('b'), 6, 2)
    waiters.accepted(addWaiter('c'), 7, 2)
    waiters.applied(entry(5, 3), undefined)
    waiters.replaced(6)
    waiters.applied(entry(7, 2), undefined)
    assert.deepEqual(outcomes, [
      'a: leadership lost while committing log',
      'b: leadership lost while committing log',
      'c: 7',
    ])
  })

  test('are settled only once', () => {
    const { waiters, outcomes, addWaiter } = setUp()
    const ticket = addWaiter('a')
    waiters.accepted(ticket, 5, 2)
    waiters.refused(ticket, 'disk', undefined, 'no space left')
    waiters.applied(entry(5, 2), undefined)
    waiters.stop()
    assert.equal(outcomes.length, 1)
    assert.match(outcomes[0]!, /no space left$/)
  })
})
