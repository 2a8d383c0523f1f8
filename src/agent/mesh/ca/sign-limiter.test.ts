import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeSignLimiter, RATE_LIMITED } from './sign-limiter.ts'

test('the rate limit rejects what would wait too long, and a higher one applies at once', async () => {
  const limiter = makeSignLimiter({ now: () => now, wake: () => assert.fail('nothing waits') })
  const sign = (perSecondMax: number) => limiter.run({ perSecondMax, concurrentMax: 0 }, async () => 'signed')
  let now = 0
  assert.equal(await sign(0.01), 'signed')
  now += 1000
  await assert.rejects(sign(0.01), { message: RATE_LIMITED })
  assert.equal(await sign(50), 'signed')
})
