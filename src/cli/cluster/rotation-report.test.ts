/** The exit code of a rotation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RotationProgress } from '../../model/cluster/enrollment.ts'
import { reportEnd } from './rotation-report.ts'

const END: RotationProgress = {
  Version: 4,
  Step: 'idle',
  Agents: 2,
  LaggingCount: 0,
  Lagging: [],
  Unenrolled: 0,
  Removed: [],
}

test('a rotation that was forced past an agent exits with 2', () => {
  const io = { out() {}, err() {}, env: {} } as never
  assert.equal(reportEnd(io, 'gossip', END, undefined), 0)
  assert.equal(reportEnd(io, 'gossip', END, { ...END, LaggingCount: 1, Lagging: [{ Node: 'a', Reason: '' }] }), 2)
})
