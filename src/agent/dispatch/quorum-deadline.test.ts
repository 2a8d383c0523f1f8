import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { QuorumDeadline } from './quorum-deadline.ts'

/** @returns the longest time between two checks in 20 s, with a server that always has a leader */
function longestGapMs(isConsistent: boolean): number {
  let [now, checkedAt, gapMs] = [0, 0, 0]
  let timer = { at: 0, run() {} }
  const deadline = new QuorumDeadline({
    host: {
      now: () => now,
      wake(at, run) {
        timer = { at, run }
        return () => {}
      },
    },
    holdMs: 7_000,
    datacenter: 'dc1',
    needsLeader: true,
    servers: () => [{} as ServerInfo],
    monitor: {
      evidence: () => ({ quorumAt: checkedAt, respondedAt: checkedAt }),
      async check() {
        gapMs = Math.max(gapMs, now - checkedAt)
        checkedAt = now
        return undefined
      },
    },
  })
  void deadline.run(isConsistent, {}, () => new Promise(() => {}))
  while (now < 20_000) {
    now = timer.at
    timer.run()
  }
  return gapMs
}

test('only a consistent read, as of a lock, keeps the evidence of a leader within a second', () => {
  assert.equal(longestGapMs(true), 1_000)
  assert.ok(longestGapMs(false) > 4_500)
})
