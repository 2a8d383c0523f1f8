/** Tests which server an agent watches for ACL changes, and the fallback when a watch fails. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import type { AclChanges } from '../../../model/acl/methods.ts'
import type { Method } from '../../../model/rpc.ts'
import { responseError } from '../../network/rpc/pool.ts'
import { type ChangeWatcherDeps, watchAclChanges } from './acl-watcher.ts'
import { PLAIN_ROUTING } from './router.testing.ts'

test('skips Consul, falls back silently from an older Proconsul, and starts over after a lost call', async () => {
  const servers = ['consul', 'older', 'current'].map((name) => ({ name, address: name, proconsul: name !== 'consul' }))
  const calls: string[] = []
  const logged: unknown[] = []
  const reports: AclChanges[] = []
  let pending: PromiseWithResolvers<AclChanges> = Promise.withResolvers()
  let now = 0
  let timer = () => {}
  const deps = {
    datacenter: 'dc1',
    area: 'lan',
    router: { of: () => servers, contact: PLAIN_ROUTING.contact },
    pools: { onMember() {} },
    log: makeLog(
      'test',
      (record) => logged.push(record),
      () => 'info',
    ),
    host: {
      now: () => now,
      wake(_at: number, run: () => void) {
        timer = run
        return () => {}
      },
    },
    pool: {
      async call(address: string, method: Method, { After }: { After: number }) {
        calls.push(`${address} ${After}`)
        if (address === 'older') throw responseError(address, method, `rpc: can't find method ${method}`)
        pending = Promise.withResolvers()
        return pending.promise
      },
    },
  }
  const settle = () => new Promise(setImmediate)
  const stop = watchAclChanges(deps as unknown as ChangeWatcherDeps, (changes) => reports.push(changes))
  await settle()
  pending.resolve({ Index: 7, Reset: true, Changed: [] })
  await settle()
  pending.resolve({ Index: 7, Reset: false, Changed: [] })
  await settle()
  pending.reject(new Error('EOF'))
  await settle()
  now += 2_000
  timer()
  await settle()
  stop()
  assert.deepEqual(calls, ['older 0', 'current 0', 'current 7', 'current 7', 'current 0'])
  assert.deepEqual(reports, [{ Index: 7, Reset: true, Changed: [] }])
  assert.deepEqual(logged, [])
})
