import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Caller } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { idleGate } from './gate.testing.ts'
import { reloadableLimit } from './rate-limit.ts'

const DUMMY = {} as never
const LIMITED = { code: 'rate-limited' }

suite('RPC rate limit', () => {
  let at = 0
  const host = { now: () => at }
  const inner: Caller = {
    call: () => Promise.resolve(DUMMY),
    peek: () => DUMMY,
  }

  function limited(rpcRate: number, rpcMaxBurst: number) {
    let notifyReload: (fresh: RuntimeConfig) => void = () => {}
    const limit = reloadableLimit({ rpcRate, rpcMaxBurst }, host, (listener) => {
      notifyReload = listener
    })
    const caller = idleGate(inner, host.now).forOwnCalls(limit)
    return {
      call: () => caller.call('KVS.Get', DUMMY),
      peek: () => caller.peek('KVS.Get', DUMMY),
      reload: (rate: number, burst: number) => notifyReload({ rpcRate: rate, rpcMaxBurst: burst } as RuntimeConfig),
    }
  }

  test('is off by default, and passes peeks through', async () => {
    const { call, peek } = limited(Number.POSITIVE_INFINITY, 1)
    await Promise.all([call(), call(), call()])
    assert.equal(peek(), DUMMY)
  })

  test('rejects calls over the limit until the bucket refills', async () => {
    const { call, peek } = limited(1, 2)
    await Promise.all([call(), call()])
    await assert.rejects(call(), LIMITED)
    // The peek misses, so that only the following call is counted.
    assert.equal(peek(), undefined)
    at += 1000
    await call()
    await assert.rejects(call(), LIMITED)
  })

  test('passes the context of a call on unchanged', async () => {
    const echo: Caller = { ...inner, call: async (_method, _args, context) => context as never }
    const limit = reloadableLimit({ rpcRate: 1, rpcMaxBurst: 1 }, host, () => {})
    const context = {}
    assert.equal(await idleGate(echo, host.now).forOwnCalls(limit).call('KVS.Get', DUMMY, context), context)
  })

  test('is changed by a reload', async () => {
    const { call, peek, reload } = limited(0, 1)
    await call()
    await assert.rejects(call(), LIMITED)
    reload(0, 2)
    await Promise.all([call(), call()])
    await assert.rejects(call(), LIMITED)
    reload(Number.POSITIVE_INFINITY, 1)
    await call()
    assert.equal(peek(), DUMMY)
  })
})
