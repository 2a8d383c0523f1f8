import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aRequest, makeTestHttpApi } from '../../../../../test/support/http-api.ts'
import { allowAll } from '../../../../core/acl/authorizer.ts'
import { ConsulError } from '../../../../model/errors.ts'
import type { Backend } from '../../../backend.ts'
import { makeHttpHandler } from '../../index.ts'

/** Follows one read that always fails, on a clock that advances only in `advance`. */
async function followFailing(url: string, error: () => Error) {
  const { backend: base } = makeTestHttpApi()
  const attempts: number[] = []
  const levels: string[] = []
  const waiting = new Set<() => void>()
  let now = 0
  let tokenChanged = () => {}
  const fail = () => {
    attempts.push(now / 1000)
    throw error()
  }
  const backend = {
    ...base,
    now: () => now,
    call: async () => fail(),
    peek: () => undefined,
    // Simulates a local change every second.
    self: { ...base.self, nextChange: () => new Promise((done) => waiting.add(() => done(true))) },
    resolveToken: async () => ({
      authorizer: allowAll,
      onRevoke(run: () => void) {
        tokenChanged = run
        return () => {}
      },
    }),
  } as unknown as Backend
  base.log.tap('debug', ({ message, level }) => message === 'Request error' && levels.push(level))
  const settle = () => new Promise(setImmediate)
  await makeHttpHandler(backend)(aRequest('GET', `/v1/follow?url=${url}`))
  await settle()
  async function advance(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) {
      await settle()
      now += 1000
      const woken = [...waiting]
      waiting.clear()
      for (const wake of woken) wake()
      await settle()
    }
  }
  return { attempts, levels, advance, changeToken: () => tokenChanged() }
}

suite('failing reads of /v1/follow', () => {
  const denied = () => new ConsulError('permission-denied')

  for (const [kind, url] of [
    ['blocking', '/v1/kv/a'],
    ['polled', '/v1/status/leader'],
  ] as const) {
    test(`a denied ${kind} read backs off to 30 s, and only the first denial is logged as an error`, async () => {
      const { attempts, levels, advance } = await followFailing(url, denied)
      await advance(100)
      assert.deepEqual(attempts, [0, 1, 3, 7, 15, 31, 61, 91])
      assert.deepEqual(levels, ['error', ...Array(7).fill('debug')])
    })

    test(`in an outage a ${kind} read backs off to 4 s`, async () => {
      const { attempts, advance } = await followFailing(url, () => new ConsulError('no-leader'))
      await advance(20)
      assert.deepEqual(attempts, [0, 1, 3, 7, 11, 15, 19])
    })
  }

  test('a different error is logged again and restarts the backoff', async () => {
    let error = denied
    const { attempts, levels, advance } = await followFailing('/v1/kv/a', () => error())
    await advance(3)
    error = () => new ConsulError('acl-not-found')
    await advance(7)
    assert.deepEqual(attempts, [0, 1, 3, 7, 8, 10])
    assert.deepEqual(levels, ['error', 'debug', 'debug', 'error', 'debug', 'debug'])
  })

  test('a change of the token ends the backoff', async () => {
    const { attempts, advance, changeToken } = await followFailing('/v1/kv/a', denied)
    await advance(35)
    changeToken()
    await advance(1)
    assert.deepEqual(attempts, [0, 1, 3, 7, 15, 31, 36])
  })
})
