/** test/sim/abandoned-writes.test.ts has the writes that arrive by HTTP. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { AbandonedWrites, withWriteClient } from './abandoned-writes.ts'

test('a write waits for one whose callerLeft is aborted', async () => {
  const writes = new AbandonedWrites({ now: () => 0, wake: () => () => {} }, 'dc1')
  const put = (callerLeft: AbortSignal, send: () => Promise<unknown>) =>
    writes.run('KVS.Apply', { Op: 'set', DirEnt: { Key: 'a' } } as never, withWriteClient({ callerLeft }).client!, send)
  const order: string[] = []
  await Promise.all([
    put(AbortSignal.abort(), () => tick().then(() => order.push('abandoned'))),
    put(new AbortController().signal, async () => order.push('later')),
  ])
  assert.deepEqual(order, ['abandoned', 'later'])
})
