import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import type { Conn } from '../../../host/host.ts'
import { PROBE_MS } from '../../../host/net/paths.ts'
import { nodeHost } from '../../../host/node.ts'
import { makePeers } from './peers.ts'

test('a dial ends just after its connection is given up, and the next one waits longer', async (t) => {
  const timers = new Set<{ at: number; run(): void }>()
  let now = 0
  const deadlines: number[] = []
  const peers = makePeers({
    scheduler: nodeHost(silentLog).scheduler,
    now: () => now,
    wake(at, run) {
      const timer = { at, run }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
    dial(_to, timeoutMs = Number.POSITIVE_INFINITY) {
      deadlines.push(now + timeoutMs)
      return new Promise<Conn>(() => {})
    },
  })
  t.after(() => peers.stop())

  for (const patienceMs of [3_500, 7_000, 10_000]) {
    const startedAt = now
    const dialing = peers.at({ address: '127.0.0.1:8300' })
    for (const timer of timers) {
      timers.delete(timer)
      now = timer.at
      timer.run()
    }
    await assert.rejects(dialing, /i\/o timeout/)
    assert.equal(now - startedAt, patienceMs)
    assert.equal(deadlines.at(-1), now + PROBE_MS)
  }
})
