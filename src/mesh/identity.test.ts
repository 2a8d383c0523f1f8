import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Consul } from '../api/index.ts'
import { watchIdentity } from './identity.ts'

test('the first certificate is requested with a backoff, until the timeout', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  const attempts: number[] = []
  const connect = {
    async leaf() {
      attempts.push(Date.now())
      throw new Error('Connect must be enabled in order to use this endpoint')
    },
    agentRoots: async () => ({}),
  }
  const identity = watchIdentity({ connect } as unknown as Consul, 'web', new AbortController().signal, () => {})
  const failed = assert.rejects(identity, /Connect must be enabled/)
  while (Date.now() < 35_000) {
    await new Promise(setImmediate)
    t.mock.timers.tick(250)
  }
  await failed
  assert.deepEqual(attempts.slice(0, 7), [0, 250, 750, 1750, 3750, 7750, 11_750])
})
