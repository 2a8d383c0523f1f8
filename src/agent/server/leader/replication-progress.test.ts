/** When a lag of replication counts as a failure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReplicationProgress } from './replication-progress.ts'

test('reports a repeated failure and a round that hangs, until a success or another leader', () => {
  let nowMs = 0
  const progress = new ReplicationProgress({ now: () => nowMs, date: () => nowMs })
  const reported = () => progress.failures().map((each) => `${each.Data}: ${each.Error}`)
  progress.began('config entries')
  progress.failed('intentions', new Error('first'))
  assert.deepEqual(reported(), [])
  progress.failed('intentions', new Error('second'))
  nowMs = 60_001
  assert.deepEqual(reported(), ['config entries: applying the changes has taken over a minute', 'intentions: second'])
  progress.succeeded('config entries')
  assert.deepEqual(progress.failures(), [{ Data: 'intentions', Error: 'second', Since: '1970-01-01T00:00:00.000Z' }])
  progress.stop()
  assert.deepEqual(reported(), [])
})
