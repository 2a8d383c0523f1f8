/** When the watchdog acts, in virtual time. test/e2e/cli/lock-job.test.ts runs its process. */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { KILL_GRACE_MS } from './terminate.ts'
import { lastHeartbeat, SILENCE_MS_MAX } from './watchdog.ts'

test('a job is killed within the default lock delay', () => {
  assert.ok(SILENCE_MS_MAX + KILL_GRACE_MS < 15_000)
})

test('the end of the input yields the last complete line', async () => {
  const input = new PassThrough()
  const last = lastHeartbeat(input)
  for (const text of ['one\ntw', 'o\n', 'thr']) input.write(text)
  input.end()
  assert.equal(await last, 'two')
})

test('silence counts from the last heartbeat, and one that waited during a pause counts too', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const input = new PassThrough()
  let last: string | undefined
  void lastHeartbeat(input).then((line) => {
    last = line
  })
  for (const silenceMs of [SILENCE_MS_MAX - 1, SILENCE_MS_MAX, SILENCE_MS_MAX - 1]) {
    t.mock.timers.tick(silenceMs)
    input.write('beat\n')
    await tick()
  }
  assert.equal(last, undefined)
  t.mock.timers.tick(SILENCE_MS_MAX)
  t.mock.timers.tick(1)
  await tick()
  assert.equal(last, 'beat')
})
