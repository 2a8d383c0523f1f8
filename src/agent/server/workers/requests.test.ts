import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HttpRequest, HttpResponse } from '../../../host/host.ts'
import { ReadMeter } from './requests.ts'

function setUp() {
  const clock = { now: 0 }
  const meter = new ReadMeter(() => clock.now)
  /** @returns the function that finishes the read */
  function start(url: string) {
    const { promise, resolve } = Promise.withResolvers<HttpResponse>()
    const response = meter.http(() => promise, { url } as HttpRequest)
    return async () => {
      resolve({ status: 200, headers: [] })
      await response
    }
  }
  function takeAt(now: number): number {
    clock.now = now
    return Math.round(meter.take().readMs)
  }
  return { clock, start, takeAt }
}

test('reads that continue in later ticks count until they end, and together only once', async () => {
  const { clock, start, takeAt } = setUp()
  const reads = [start('/v1/health/state/any?filter=a'), start('/v1/kv/a?recurse')]
  assert.equal(takeAt(250), 250)
  clock.now = 300
  await reads[0]!()
  clock.now = 350
  await reads[1]!()
  assert.equal(takeAt(500), 100)
  assert.equal(takeAt(750), 0)
})

test('waiting for a change or for a quorum does not count', () => {
  const { start, takeAt } = setUp()
  for (const query of ['index=7', 'stale&index=7&wait=1m', 'consistent']) start(`/v1/kv/a?${query}`)
  assert.equal(takeAt(250), 0)
})
