/** Catch-up throttling: `Pace` in isolation, then in a busy leader. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { PAUSE_MS_MAX, Pace } from './pace.ts'
import { INFLIGHT_APPENDS_MAX } from './progress.ts'
import { command, Script } from './script.suite.ts'
import { bytes } from './simulation.suite.ts'

const BURST = 4
const ENTRIES = 64
/** Followers closer than this are not throttled. */
const FAR_BEHIND = 2 * BURST * ENTRIES

/**
 * Simulates a follower that takes `msPerAppend` per append, behind a leader that appends `ownPerMs` entries per
 * millisecond.
 */
function race(behind: number, msPerAppend: number, ownPerMs: number): { tookMs: number; restedMs: number } {
  const pace = new Pace(BURST)
  let now = 0
  let next = 1
  let pausedMs = 0
  const last = () => behind + Math.floor(now * ownPerMs)
  while (last() - next >= FAR_BEHIND) {
    if (!pace.allows(now, last())) {
      assert(pace.dueAt > now, 'blocked without a pause')
      pausedMs += pace.dueAt - now
      now = pace.dueAt
      continue
    }
    let appends = 0
    while (appends < BURST) {
      pace.sending(now, next, last())
      next += ENTRIES
      appends++
    }
    now += appends * msPerAppend
    pace.drained(now, next - 1, last())
    assert(now < 10_000_000, 'it never catches up')
  }
  return { tookMs: now, restedMs: pausedMs }
}

suite('catch-up throttling', () => {
  test('pauses half of the time while the leader is appending', () => {
    const { tookMs, restedMs: pausedMs } = race(100_000, 2, 5)
    assert(pausedMs > tookMs * 0.4 && pausedMs <= tookMs * 0.5, `paused ${pausedMs} of ${tookMs} ms`)
  })

  test('does not pause while the leader is idle', () => {
    assert.equal(race(100_000, 2, 0).restedMs, 0)
  })

  test('limits the pause however slow the follower is', () => {
    const { tookMs, restedMs: pausedMs } = race(10_000, 200, 0.01)
    assert(pausedMs > 0 && pausedMs <= (tookMs / (BURST * 200)) * PAUSE_MS_MAX)
  })

  test('at most triples the time that a follower needs to catch up', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1000, max: 50_000 }),
        fc.double({ min: 0.1, max: 50, noNaN: true }),
        // The leader's write rate as a fraction of the follower's throughput.
        fc.double({ min: 0, max: 0.9, noNaN: true }),
        (behind, msPerAppend, share) => {
          const own = (ENTRIES / msPerAppend) * share
          const unthrottledMs = behind / (ENTRIES / msPerAppend - own)
          const { tookMs } = race(behind, msPerAppend, own)
          assert(tookMs <= 3 * unthrottledMs + 4 * PAUSE_MS_MAX, `${tookMs} ms instead of ${unthrottledMs}`)
        },
      ),
      { seed: 3 },
    )
  })

  test('a leader throttles only the follower that is far behind', () => {
    const old = Array.from({ length: 300 }, (_, n) => command(n + 2, 1))
    const script = new Script({ entries: old, options: { appendEntriesMax: 1 } }).lead()
    const { term } = script.status
    let tickets = 0
    const write = () => script.step({ kind: 'propose', ticket: ++tickets, data: bytes('x') })
    for (const sent of script.sentTo('s2')) script.accept(sent)
    const probe = script.sentTo('s3').find(({ body }) => body.type === 'append')
    script.step({
      kind: 'reply',
      id: probe!.id,
      body: { type: 'append', term, lastIndex: 1, success: false, noRetryBackoff: true },
    })
    script.accept(script.sentTo('s3')[0]!)
    const burst = script.sentTo('s3')
    assert.equal(burst.length, INFLIGHT_APPENDS_MAX)
    script.now += 20
    write()
    assert.equal(script.sentTo('s2').length, 1, 'an up-to-date follower gets new entries at once')
    for (const sent of burst) script.accept(sent)
    write()
    assert.deepEqual(script.sentTo('s3'), [], 'replication to s3 is paused')
    script.wait(19)
    assert.deepEqual(script.sentTo('s3'), [])
    script.wait(1)
    const second = script.sentTo('s3')
    assert.equal(second.length, INFLIGHT_APPENDS_MAX)
    assert(second[0]!.body.type === 'append' && burst[0]!.body.type === 'append')
    assert.equal(second[0]!.body.prevIndex, burst[0]!.body.prevIndex + INFLIGHT_APPENDS_MAX)
    // The leader appended nothing meanwhile, so the next append need not wait for the burst to finish.
    script.accept(second[0]!)
    assert.equal(script.sentTo('s3').length, 1)
  })
})
