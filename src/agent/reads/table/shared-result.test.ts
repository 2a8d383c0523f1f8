import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { POLICIES } from '../../../core/live/policies.ts'
import { NODE_LOOP, SLICE_MS, withScheduler } from '../../../host/scheduler.ts'
import { Watch } from '../../dispatch/live/watch.ts'
import { SharedResult } from './shared-result.ts'

class Counter extends SharedResult<number> {
  readonly watch = new Watch(this.host, POLICIES.stream, { read: () => new Promise(() => {}), onReply() {} })

  increment(): void {
    this.publish(this.index + 1, this.index + 1, false)
  }
}

test('the requests of many results that change at once share the time slice of each tick', async () => {
  let now = 0
  const host = withScheduler({
    ...NODE_LOOP,
    now: () => now,
    soon: (run: () => void) => void setImmediate(run),
    wake: () => () => {},
  })
  const results = Array.from({ length: 100 }, (_, at) => new Counter(host, String(at)))
  let woken = 0
  for (const result of results) {
    void result.wait(0, null, undefined).then(() => {
      woken += 1
      now += 1
    })
  }
  for (const result of results) result.increment()
  while (woken < results.length) {
    const before = woken
    await tick()
    assert.ok(woken - before <= SLICE_MS, `${woken - before} requests in one tick`)
  }
})
