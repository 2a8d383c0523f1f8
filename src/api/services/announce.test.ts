/** Which failures of the first registration `announce` waits out. test/e2e/library/healing.suite.ts has real agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERRORS } from '../../model/errors.ts'
import { ApiError, connect } from '../index.ts'
import { isOutage } from '../transport/retry.ts'

test('only a missing response, server or leader is an outage', () => {
  const codes = ['no-leader', 'no-servers', 'datacenter-unreachable', 'leadership-lost', 'not-leader'] as const
  for (const code of [...codes, 'shutting-down', 'rate-limited', 'retry-later'] as const) {
    const { status, text } = ERRORS[code]
    assert.ok(isOutage(new ApiError(status, `rpc error making call: ${text}`)), code)
  }
  for (const error of [new TypeError('fetch failed'), new ApiError(502, ''), new ApiError(500, 'EOF')])
    assert.ok(isOutage(error), error.message)
  for (const error of [
    new ApiError(500, "rpc error making call: Couldn't load metadata pair"),
    new ApiError(500, ERRORS['no-path-to-datacenter'].text),
    new ApiError(400, 'Invalid check'),
    new ApiError(403, ERRORS['permission-denied'].text),
    new RangeError('the service needs an address'),
  ])
    assert.ok(!isOutage(error), error.message)
})

for (const node of [undefined, 'n1']) {
  test(`announce ${node ? 'on a node' : 'on an agent'} warns once, and waits until its signal aborts`, async (t) => {
    const warn = t.mock.method(console, 'warn', () => {})
    const waiting = new AbortController()
    let attempts = 0
    const transport = async () => {
      if (++attempts === 3) waiting.abort('enough')
      throw new Error('connection refused')
    }
    const announced = connect({ transport }).announce({ Name: 'web', ID: 'w' }, { node, signal: waiting.signal })
    await assert.rejects(announced, (reason) => reason === 'enough')
    assert.deepEqual(
      warn.mock.calls.map((call) => /announce\("w"\) cannot start.*connection refused/.test(call.arguments[0])),
      [true],
    )
  })
}
