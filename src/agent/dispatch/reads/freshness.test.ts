/** Tests where a server sends a read. test/sim/cold-start.test.ts uses whole servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { QueryOptions } from '../../../model/query.ts'
import type { Method } from '../../../model/rpc.ts'
import { readRoute } from './freshness.ts'

const SERVERS = [
  { isCaughtUp: () => true },
  { isCaughtUp: () => false, hasServedState: () => undefined },
  { isCaughtUp: () => false, hasServedState: () => false },
  { isCaughtUp: () => false, hasServedState: () => true, hasWaitedInVain: () => true },
]

const routes = (method: Method, args: QueryOptions) => SERVERS.map((server) => readRoute(method, args, server))

test('a restarted server serves a stale read only from a state, and after a read has waited for a leader', () => {
  assert.deepEqual(routes('KVS.Get', { AllowStale: true }), ['local', 'leader', 'leader-or-local', 'local'])
})

test('a state of unknown age serves no read that bounds the age, and none on which replication rests', () => {
  const onlyIfCaughtUp = ['local', 'leader', 'leader', 'leader']
  assert.deepEqual(routes('KVS.Get', { AllowStale: true, MaxStaleDuration: 1e9 }), onlyIfCaughtUp)
  assert.deepEqual(routes('ACL.TokenList', { AllowStale: true }), onlyIfCaughtUp)
})

test('any other read goes to the leader', () => {
  assert.deepEqual(routes('KVS.Get', {}), ['leader', 'leader', 'leader', 'leader'])
})
