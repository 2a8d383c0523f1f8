/** Tests which instances of an old result remain, given what gossip knows of their nodes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SERF_HEALTH } from '../../model/catalog/health.ts'
import { check, instance } from '../../sim/peering/commands.ts'
import { HEALTH_ROWS } from './survivors.ts'

test('a node has had an agent only if it has the gossip check', () => {
  const row = instance('n1', 'web')
  const withGossip = { ...row, Checks: [...row.Checks, check('n1', SERF_HEALTH, 'critical')] }
  assert.deepEqual([withGossip, row, { ...row, Checks: [] }].map(HEALTH_ROWS.hadAgent), [true, false, false])
})
