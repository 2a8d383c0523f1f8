import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serverOf } from '../../wire/raft/log.ts'
import { lastLostIndex } from './restore-index.ts'

const SAVED_AT = 1_795_000_000_000
const HOUR = 3_600_000
const on = (ID: string) => ({ servers: [serverOf({ ID, Address: '10.0.0.1:8300', Suffrage: 0 })] })
const saved = { id: `2-500-${SAVED_AT}`, index: 500, configuration: on('a') }
const fresh = { index: 20, configuration: on('b') }

test('a restore into the cluster that saved the snapshot skips no index', () => {
  assert.equal(lastLostIndex(saved, { index: 800, configuration: on('a') }, SAVED_AT + HOUR), 500)
})

test('other servers skip indexes, and so do emptied ones with the same IDs', () => {
  for (const current of [fresh, { ...fresh, index: 800 }, { ...fresh, configuration: on('a') }]) {
    assert.equal(lastLostIndex(saved, current, SAVED_AT), 1_000_500)
  }
})

test('an older snapshot skips more, up to a limit', () => {
  assert.equal(lastLostIndex(saved, fresh, SAVED_AT - HOUR), 1_000_500)
  assert.equal(lastLostIndex(saved, fresh, SAVED_AT + HOUR), 37_000_500)
  assert.equal(lastLostIndex(saved, fresh, SAVED_AT + 1_000_000 * HOUR), 1_000_000_500)
})

test('a second recovery from an old snapshot skips what the first has written since', () => {
  const perSecond = (hours: number, snapshot = saved) => {
    const at = SAVED_AT + hours * HOUR
    return (lastLostIndex(snapshot, fresh, at + 60_000) - lastLostIndex(snapshot, fresh, at)) / 60
  }
  assert.equal(perSecond(13), 10_000)
  assert.ok(perSecond(24) > 500)
  assert.ok(perSecond(30) > 400)
  assert.ok(perSecond(7 * 24) > 70)
  assert.ok(perSecond(30 * 24) > 17)
  assert.ok(perSecond(0, { ...saved, id: 'other' }) > 0)
})
