/** Tests the subscriptions to the events of the gossip pools. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { poolEvents } from './pool-events.ts'

test('every subscriber learns of a readmission', () => {
  const events = poolEvents({ server: false, nodeName: 'a' }, 'a.dc1', silentLog)
  const notified: string[] = []
  for (const name of ['anti-entropy', 'enrollment']) events.subscriptions.onReadmitted(() => notified.push(name))
  events.readmitted()
  assert.deepEqual(notified, ['anti-entropy', 'enrollment'])
})
