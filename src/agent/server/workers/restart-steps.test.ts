/** A restart with a read worker that hangs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drainWorker, prepareWorker } from './restart-steps.ts'

test('a hung worker is named as the obstacle, and the drain ends it', async (t) => {
  const never = () => new Promise<never>(() => {})
  const worker = { prepare: never, drain: never, terminate: t.mock.fn() }
  const host = {
    now: () => 0,
    wake(_: number, run: () => void) {
      const timer = setImmediate(run)
      return () => clearImmediate(timer)
    },
  }
  assert.equal(await prepareWorker(host, worker), 'a read worker does not respond')
  await drainWorker(host, worker)
  assert.equal(worker.terminate.mock.callCount(), 1)
})
