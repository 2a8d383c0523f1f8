import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import type { Caller, Method } from '../../../model/rpc.ts'
import { staticToken, UNRESTRICTED } from '../../acl/resolved-token.ts'
import type { RequestLimits, RuntimeConfig } from '../../config/runtime.ts'
import { idleGate } from './gate.testing.ts'
import { requestLimiter } from './request-limits.ts'

const DUMMY = {} as never

suite('server request limits', () => {
  const inner: Caller = { call: () => Promise.resolve(DUMMY), peek: () => DUMMY }
  const quiet = makeLog(
    'x',
    () => {},
    () => 'error',
  )

  function server(limits: Partial<RequestLimits>, leads = true) {
    let at = 0
    let notifyReload: (fresh: RuntimeConfig) => void = () => {}
    const initial: RequestLimits = { mode: 'enforcing', readRate: Infinity, writeRate: Infinity, ...limits }
    const limiter = requestLimiter({
      host: { now: () => at, metrics: NO_METRICS },
      limits: initial,
      onReload: (listener) => {
        notifyReload = listener
      },
      leads: () => leads,
      resolveToken: (accessor) => (accessor === 'modest' ? staticToken({ ...allowAll, accessor }) : UNRESTRICTED),
      log: quiet,
    })
    const caller = idleGate(inner, () => at, { limiter })
    return {
      /** Makes `count` calls and returns how many were allowed. */
      async countAllowed(method: Method, count: number, Token = '') {
        const results = await Promise.allSettled(
          Array.from({ length: count }, () => caller.call(method, { Token } as never)),
        )
        return results.filter(({ status }) => status === 'fulfilled').length
      },
      call: (method: Method) => caller.call(method, DUMMY),
      peek: () => caller.peek('KVS.Get', DUMMY),
      advance(ms: number) {
        at += ms
      },
      reload: (requestLimits: RequestLimits) => notifyReload({ requestLimits } as RuntimeConfig),
    }
  }

  test('serve a token within its share while others exceed the rate, and keep the total', async () => {
    const { countAllowed, advance } = server({ readRate: 10 })
    assert.equal(await countAllowed('KVS.Get', 200), 100)
    let [flood, modest] = [0, 0]
    for (let tick = 0; tick < 100; tick++) {
      advance(250)
      for (let n = 0; n < 20; n++) flood += await countAllowed('KVS.Get', 1, `invented-${tick}-${n}`)
      modest += await countAllowed('KVS.Get', 1, 'modest')
    }
    // The rate gives 250, and the last request is still owed.
    assert.deepEqual([modest, flood + modest], [100, 251])
  })

  test('allow a burst of ten seconds, then the configured rate', async () => {
    const { countAllowed, advance } = server({ readRate: 2 })
    assert.equal(await countAllowed('KVS.Get', 30), 20)
    advance(1000)
    assert.equal(await countAllowed('Catalog.ListNodes', 30), 2)
    assert.equal(await countAllowed('KVS.Apply', 30), 30)
    assert.equal(await countAllowed('Status.Leader', 30), 30)
  })

  test('logins and certificates count as writes, and a cloned token as a read, as in Consul', async () => {
    const { countAllowed } = server({ writeRate: 0 })
    const logins = ['ACL.Login', 'ACL.Logout', 'ACL.OIDCCallback'] as const
    const ofCa = [
      'AutoEncrypt.Sign',
      'ConnectCA.Sign',
      'ConnectCA.SignIntermediate',
      'ConnectCA.ConfigurationSet',
    ] as const
    for (const method of [...logins, ...ofCa]) assert.equal(await countAllowed(method, 1), 0, method)
    assert.equal(await countAllowed('ACL.TokenClone', 1), 1)
    assert.equal(await server({ readRate: 0 }).countAllowed('ACL.TokenClone', 1), 0)
  })

  test('the error says whether to retry on another server', async () => {
    const limits = { readRate: 0, writeRate: 0 }
    await assert.rejects(server(limits).call('KVS.Apply'), { code: 'retry-later' })
    await assert.rejects(server(limits).call('KVS.Get'), { code: 'retry-elsewhere' })
    await assert.rejects(server(limits, false).call('Session.Renew'), { code: 'retry-elsewhere' })
  })

  test('permissive mode rejects nothing, and a reload changes mode and rates', async () => {
    const { countAllowed, reload, peek } = server({ mode: 'permissive', writeRate: 0 })
    assert.equal(await countAllowed('KVS.Apply', 5), 5)
    reload({ mode: 'enforcing', readRate: Infinity, writeRate: 0 })
    assert.equal(await countAllowed('KVS.Apply', 5), 0)
    assert.equal(peek(), undefined)
    reload({ mode: 'disabled', readRate: 0, writeRate: 0 })
    assert.equal(await countAllowed('KVS.Apply', 5), 5)
    assert.equal(peek(), DUMMY)
  })
})
