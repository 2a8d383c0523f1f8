import assert from 'node:assert/strict'
import { test } from 'node:test'
import { awaitGroupSignal } from './interrupt.ts'

for (const [childSignal, waits] of [
  ['SIGINT', true],
  ['SIGTERM', true],
  ['SIGKILL', false],
  [null, false],
] as const)
  test(`after a child's end by ${childSignal ?? 'its exit'}, a later interrupt ${waits ? 'counts' : 'is not awaited'}`, async () => {
    const shutdown = new AbortController()
    // Timers never run before the microtasks, nor a longer one before a shorter one.
    setTimeout(() => shutdown.abort())
    await awaitGroupSignal(childSignal, shutdown.signal)
    assert.equal(shutdown.signal.aborted, waits)
  })
