/** Which clients a restart waits for. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListenerDrain } from './drain.ts'

for (const [bytesPerSecond, isAwaited] of [
  [0, false],
  [1, false],
  [10_000, false],
  [50_000, true],
] as const) {
  test(`after 30 s, a transfer of ${bytesPerSecond} bytes a second is ${isAwaited ? 'awaited' : 'closed'}`, () => {
    let seconds = 0
    const connections = new Set<object>()
    connections.add({ clientProgress: () => seconds * bytesPerSecond, drain() {}, destroy: () => connections.clear() })
    const drain = new ListenerDrain({ connections } as never, { now: () => seconds * 1000, wake: () => () => {} })
    for (; seconds < 100; seconds++) assert.equal(drain.prepare() !== undefined, isAwaited || seconds <= 30)
    void drain.drain()
    assert.equal(connections.size, Number(isAwaited))
  })
}
