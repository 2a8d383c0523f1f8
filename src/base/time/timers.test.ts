import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { clearTimeout, setTimeout, timeoutSignal } from './timers.ts'

const DAY_MS = 86_400_000
const NATIVE_MS_MAX = 2 ** 31 - 1

test('a long timer fires on time, unless it is cleared or refreshed on the way', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const fired: string[] = []
  const set = (name: string, ms = 2 * NATIVE_MS_MAX + DAY_MS) => setTimeout(() => fired.push(name), ms)
  const [cleared, refreshed] = [set('cleared'), set('refreshed'), set('long'), set('never', Number.POSITIVE_INFINITY)]
  const signal = timeoutSignal(2 * NATIVE_MS_MAX + DAY_MS)
  t.mock.timers.tick(NATIVE_MS_MAX)
  clearTimeout(cleared)
  refreshed.refresh()
  t.mock.timers.tick(NATIVE_MS_MAX)
  t.mock.timers.tick(DAY_MS - 1)
  assert.deepEqual([fired.length, signal.aborted], [0, false])
  t.mock.timers.tick(1)
  assert.deepEqual([fired.join(), signal.reason.name], ['long', 'TimeoutError'])
  t.mock.timers.tick(NATIVE_MS_MAX - DAY_MS)
  t.mock.timers.tick(DAY_MS)
  assert.deepEqual(fired, ['long', 'refreshed'])
})

test('a delay that is negative, fractional or not a number is short, without a warning', async (t) => {
  const warn = t.mock.method(process, 'emitWarning')
  const keepAlive = setTimeout(() => {}, Number.POSITIVE_INFINITY)
  for (const ms of [-1, Number.NEGATIVE_INFINITY, 0, 1e-6, 1.5, Number.NaN])
    await Promise.all([once(timeoutSignal(ms), 'abort'), new Promise<void>((done) => setTimeout(done, ms))])
  clearTimeout(keepAlive)
  assert.equal(warn.mock.callCount(), 0)
})
