import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rule, tokenWith } from '../../../test/support/authorizers.ts'
import type { Method } from '../../model/rpc.ts'
import { earnsPriority } from './priority.ts'

const URGENT: [Method, object, string][] = [
  ['Health.ServiceNodes', { ServiceName: 'web' }, rule('service', 'web', 'read')],
  ['Catalog.NodeServices', { Node: 'n1' }, rule('node', 'n1', 'read')],
  ['PreparedQuery.Execute', {}, rule('service', '*', 'read')],
  ['KVS.Get', { RequireConsistent: true }, rule('session', 'n1', 'write')],
  ['Session.Renew', {}, rule('session', 'n1', 'write')],
  ['Txn.Apply', { Ops: [{ Check: {} }] }, rule('service', 'web', 'write')],
  ['Operator.ServerHealth', {}, 'operator = "read"'],
]

test('an urgent call goes before other tenants only if its token was granted that kind of work', () => {
  const other = rule('key', '*', 'write')
  for (const [method, args, granted] of URGENT) {
    const earns = (rules: string) => earnsPriority(method, args as never, tokenWith(rules))
    assert.deepEqual([earns(granted), earns(other)], [true, false], method)
  }
})
