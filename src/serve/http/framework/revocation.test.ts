import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { type Authorizer, allowAll } from '../../../core/acl/authorizer.ts'
import { requirePermission } from '../../../core/acl/denied.ts'
import type { Exchange } from './exchange.ts'
import { whileAuthorized } from './revocation.ts'
import { openAgentStream } from './stream.ts'

const DENY_ALL: Authorizer = { allowed: () => false, all: false }

/** An exchange whose token takes until `finish` to be resolved again after `change`. */
function setup() {
  let authorizer = Promise.resolve(allowAll)
  let revoke = () => {}
  const onRevoke = (run: () => void) => {
    revoke = run
    return () => {}
  }
  const exchange = {
    params: new URLSearchParams({ token: 'secret' }),
    request: { header: () => undefined, onAbort: () => {} },
    backend: { self: { nodeName: 'n' }, resolveToken: async () => ({ authorizer: await authorizer, onRevoke }) },
  } as unknown as Exchange
  async function change() {
    await setImmediate()
    const next = Promise.withResolvers<Authorizer>()
    authorizer = next.promise
    revoke()
    return (result: Authorizer) => setImmediate().then(() => next.resolve(result))
  }
  return { exchange, change }
}

suite('while a changed token is being resolved', () => {
  for (const [outcome, after] of [
    ['sent if the permission remains', allowAll],
    ['dropped if the permission is gone', DENY_ALL],
  ] as const) {
    test(`a stream's data is held back, and ${outcome}`, async () => {
      const { exchange, change } = setup()
      const stream = openAgentStream(exchange, 10)
      const first = stream.body[Symbol.asyncIterator]().next()
      const finish = await change()
      stream.push('line')
      await finish(after)
      assert.equal((await first).done, after === DENY_ALL)
    })

    test(`a blocking query's result is held back, and ${outcome}`, async () => {
      const { exchange, change } = setup()
      const result = Promise.withResolvers<string>()
      const check = (authorizer: Authorizer) => requirePermission(authorizer, 'agent', 'read', 'n')
      const response = whileAuthorized(exchange, check, () => result.promise).catch(() => 'denied')
      const finish = await change()
      result.resolve('result')
      await finish(after)
      assert.equal(await response, after === DENY_ALL ? 'denied' : 'result')
    })
  }
})
