/** The status that a leader shows of a peering. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACTIVE, FAILING } from '../../model/peering/peering.ts'
import { LinkStatus } from './link-status.ts'

function summary(status: LinkStatus) {
  const { State, StreamStatus } = status.view()
  return [State, StreamStatus.FailingSince?.Seconds, StreamStatus.LastError]
}

test('a failure keeps its first time and its latest reason until a stream is back', () => {
  const status = new LinkStatus()
  assert.deepEqual(summary(status), [undefined, undefined, undefined])
  assert.deepEqual(
    [status.fail(5_000, 'lost'), status.fail(6_000, 'refused'), status.fail(7_000, 'refused')],
    [true, true, false],
  )
  assert.deepEqual(summary(status), [FAILING, 5, 'refused'])
  status.connect()
  assert.deepEqual(summary(status), [ACTIVE, undefined, undefined])
})

test('a rejection shows until the resource is accepted or withdrawn', () => {
  const status = new LinkStatus()
  status.connect()
  status.onOutcome('import', 'db', 'too large')
  status.onOutcome('export', 'web-sidecar-proxy', 'invalid')
  assert.equal(status.onOutcome('export', 'db', undefined), false)
  status.setServices(['db'], ['web'])
  assert.deepEqual(summary(status), [ACTIVE, undefined, 'failed to export "web-sidecar-proxy": invalid'])
  status.setServices(['db'], [])
  assert.equal(summary(status)[2], 'failed to import "db": too large')
  assert.equal(status.onOutcome('import', 'db', undefined), true)
  assert.equal(summary(status)[2], undefined)
})
