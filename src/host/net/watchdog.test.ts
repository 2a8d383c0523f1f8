import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TimerQueue } from '../../base/time/timer-queue.ts'
import { Paths, PathTiming } from './paths.ts'
import { Watchdog, type Watched } from './watchdog.ts'

function setUp(path = new PathTiming()) {
  const timers = new TimerQueue<{ run(): void }>()
  const events: string[] = []
  const state = { now: 0, awaited: undefined as ReturnType<Watched['awaits']> }
  const host = {
    now: () => state.now,
    wake(at: number, run: () => void) {
      const timer = { run }
      timers.add(at, timer)
      return () => {
        timer.run = () => {}
      }
    },
  }
  const note = (event: string) => () => void events.push(`${event} ${Math.round(state.now)}`)
  const watchdog = new Watchdog(host, path, {
    awaits: () => state.awaited,
    probe: note('probe'),
    onSuspect: note('suspect'),
    onSilent: note('silent'),
  })
  function runUntil(until: number): string[] {
    for (let at = timers.next(); at !== undefined && at <= until; at = timers.next()) {
      state.now = Math.max(state.now, at)
      timers.takeDue(at)!.run()
    }
    state.now = until
    return events.splice(0)
  }
  function request(awaited: 'response' | 'event'): void {
    state.awaited = awaited
    watchdog.onRequest()
  }
  return { state, watchdog, runUntil, request }
}

test('a connection that owes a response is probed, suspected and closed', () => {
  const { request, runUntil } = setUp()
  request('response')
  assert.deepEqual(runUntil(60_000), ['probe 300', 'suspect 750', 'silent 3500'])
})

test('one that only waits for events is first probed after 4.8 s, and an unused one never', () => {
  const { request, runUntil, watchdog, state } = setUp()
  watchdog.onHeard()
  request('event')
  assert.deepEqual(runUntil(4_801), ['probe 4800'])
  watchdog.onHeard()
  state.awaited = undefined
  assert.deepEqual(runUntil(60_000), [])
})

test('a slow call is not suspect while its connection answers the probes', () => {
  const { request, runUntil, watchdog } = setUp()
  request('response')
  for (let at = 301; at < 20_000; at += 301) {
    assert.deepEqual(runUntil(at), [`probe ${at - 1}`])
    watchdog.onHeard()
  }
})

test('a notice postpones the suspicion, and does not shorten a timeout that has grown', () => {
  const path = new PathTiming()
  path.onTimeout()
  const { request, runUntil, watchdog } = setUp(path)
  request('response')
  watchdog.onNotice(2_500)
  assert.deepEqual(runUntil(60_000), ['probe 2800', 'suspect 3250', 'silent 8000'])
})

test('a pause of this process does not count as silence', () => {
  const { request, runUntil, state } = setUp()
  request('response')
  runUntil(1_000)
  state.now = 30_000
  assert.deepEqual(runUntil(30_050), [])
  assert.deepEqual(runUntil(31_000), ['silent 30100'])
})

test('timeouts double until the peer responds, up to 10 s', () => {
  const path = new PathTiming()
  const timeouts = [1, 2, 3].map(() => {
    const { request, runUntil } = setUp(path)
    request('response')
    return runUntil(60_000).at(-1)
  })
  assert.deepEqual(timeouts, ['silent 3500', 'silent 7000', 'silent 10000'])
  path.onResponse(0, 1)
  assert.equal(path.timeoutMs(0), 3_500)
})

test('the connections to one peer share their stalls, but not their timeouts', () => {
  const paths = new Paths()
  paths.to('a:1', 'rpc').onResponse(0, 2_000)
  paths.to('b:1', 'rpc').onTimeout()
  const timeouts = ['a:1', 'b:1'].map((address) => paths.to(address, 'grpc').timeoutMs(0))
  assert.deepEqual(timeouts, [8_000, 3_500])
})

test('stalls extend the timeout for a while, and a long round trip does not', () => {
  const [lossy, distant] = [new PathTiming(), new PathTiming()]
  for (let now = 0; now < 10_000; now += 1_000) {
    lossy.onResponse(now, 2)
    lossy.onResponse(now, 600)
    distant.onResponse(now, 300)
  }
  assert.equal(lossy.timeoutMs(10_000), 10_000)
  assert.equal(lossy.timeoutMs(60_000), 3_500)
  assert.equal(distant.timeoutMs(10_000), 3_500)
})
