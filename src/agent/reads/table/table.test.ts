import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { PolicyName } from '../../../core/live/entry-policies.ts'
import type { Removal } from '../../../core/live/results.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { AclToken } from '../../../model/acl/acl.ts'
import { type GrantedEntry, ResultTable } from './table.ts'

function setUp() {
  const timers = new Set<object>()
  const wake = (_: number, run: () => void) => {
    timers.add(run)
    return () => void timers.delete(run)
  }
  const host = withScheduler({ now: () => 0, soon: queueMicrotask, wake, metrics: NO_METRICS, log: silentLog })
  const table = new ResultTable(host)
  const removals: string[] = []
  const entryOf = (policy: PolicyName, more: Partial<GrantedEntry> = {}): GrantedEntry => {
    const close = (removal: Removal) => void removals.push(`${policy} ${removal}`)
    return { key: 'k', policy, rules: undefined, close, ...more }
  }
  return { table, timers, removals, entryOf }
}

const tokenWith = (all: boolean) => ({ token: {} as AclToken, authorizer: { allowed: () => all, all, rules: {} } })

test('an entry ends with the rules under which it was read, unless the new ones allow all of it', () => {
  const { table, removals, entryOf } = setUp()
  const entries = [entryOf('cache'), entryOf('answer', { isReadableBy: ({ all }: Authorizer) => all })]
  const remain = (token: Parameters<typeof table.authorize>[1]) => entries.map((each) => table.authorize(each, token))
  for (const entry of entries) table.put(entry, 0)
  const first = tokenWith(false)
  assert.deepEqual([...remain(first), ...remain(first)], [true, true, true, true])
  assert.deepEqual(remain(tokenWith(true)), [false, true])
  assert.deepEqual(remain(tokenWith(false)), [false, false])
  assert.deepEqual(removals, ['cache revoked', 'answer revoked'])
})

test('while a token cannot be resolved, its last rules apply', () => {
  const { table, entryOf } = setUp()
  const [entry, token] = [entryOf('cache'), tokenWith(true)]
  table.put(entry, 0)
  table.authorize(entry, token)
  assert.equal(table.authorize(entry, { ...tokenWith(false), token: undefined }), true)
  assert.equal(table.authorize(entry, token), true)
  assert.equal(table.authorize(entry, tokenWith(false)), false)
})

test('an agent that stops ends its live entries first, and keeps the last known answers for their file', () => {
  const { table, timers, removals, entryOf } = setUp()
  for (const policy of ['cache', 'watch', 'view', 'answer'] as const) table.put(entryOf(policy), 0)
  table.rejectRequests()
  assert.deepEqual(removals, ['cache dropped', 'watch dropped', 'view dropped'])
  assert.deepEqual([table.put(entryOf('view'), 0), table.put(entryOf('new-answer'), 0)], [false, true])
  table.stop()
  assert.deepEqual([table.size('answer'), table.size('new-answer'), timers.size], [0, 0, 0])
})
