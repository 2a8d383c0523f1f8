import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reconnectMs, reconnectTags } from './reconnect.ts'

test('the rc_tm tag overrides the default reconnect timeout', () => {
  assert.deepEqual(reconnectTags(900_000), { rc_tm: '15m0s' })
  assert.deepEqual(reconnectTags(0), {})
  assert.equal(reconnectMs({ rc_tm: '15m0s' }, 5), 900_000)
  assert.equal(reconnectMs({}, 5), 5)
  for (const text of ['0s', 'soon']) assert.equal(reconnectMs({ rc_tm: text }, 5), 5)
})
