import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerCondition } from '../../model/cluster/status.ts'
import { type ProblemInputs, problemOf } from './server-problem.ts'

function kindOf(condition: Partial<ServerCondition>, rest: Partial<ProblemInputs> = {}) {
  const stats = { LastContact: '1ms', LastIndex: 1, LastTerm: 1, Condition: condition as ServerCondition }
  const shared = { disk: false, cpu: false }
  return problemOf({ isAlive: true, stats, isHealthy: true, isOutOfContact: false, shared, ...rest })?.Kind
}

test('names the cause rather than its effects', () => {
  assert.equal(kindOf({}), undefined)
  assert.equal(kindOf({ DiskMs: 4_000, Degraded: 'lag' }, { isHealthy: false, isOutOfContact: true }), 'disk')
  assert.equal(kindOf({ CpuMs: 800, Degraded: 'lag' }), 'cpu')
  assert.equal(kindOf({ Degraded: 'link' }), 'link')
  assert.equal(kindOf({ Degraded: 'lag', AgeMs: 4_000 }), 'lag')
  assert.equal(kindOf({}, { stats: undefined }), 'link')
  assert.equal(kindOf({}, { stats: new Error('this server is stalled') }), 'lag')
})

test('a delay that most servers have is no problem, unless a disk hangs', () => {
  const shared = { disk: true, cpu: true }
  assert.equal(kindOf({ DiskMs: 1_000, CpuMs: 500 }, { shared }), undefined)
  assert.equal(kindOf({ DiskMs: 6_000 }, { shared }), 'disk')
})
