/** How the soak test judges writes, errors and memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEDGER_PREFIX, Ledger } from './acknowledged-writes.ts'
import { ErrorLog, OUTAGE_ERRORS } from './errors.ts'
import { sustainedGrowth } from './growth.ts'

test('an acknowledged write must be stored, and a failed one may be', async () => {
  const ledger = new Ledger()
  await ledger.write(async () => {})
  await assert.rejects(ledger.write(() => Promise.reject(new Error('timeout'))))
  await ledger.write(async () => {})
  const stored = (...values: number[]) => values.map((n) => ({ Key: `${LEDGER_PREFIX}${n}`, Value: btoa(String(n)) }))
  assert.deepEqual(ledger.missingFrom(stored(0, 2)), [])
  assert.deepEqual(ledger.missingFrom(stored(0, 1, 2)), [])
  assert.deepEqual(ledger.missingFrom(stored(0, 1)), [`${LEDGER_PREFIX}2: acknowledged 2, found no key`])
  assert.equal(ledger.missingFrom([...stored(0), { Key: `${LEDGER_PREFIX}2`, Value: btoa('1') }]).length, 1)
})

test('an error is tolerated only if a disruption or an election explains its time and kind', () => {
  let now = 0
  const errors = new ErrorLog(() => now)
  errors.add('before', 'connection refused')
  now = 1000
  const end = errors.tolerate(OUTAGE_ERRORS)
  errors.add('during', 'connection refused')
  errors.add('other kind', 'ACL not found')
  end(0)
  now = 60_000
  errors.add('begun during', 'connection refused', 1000)
  errors.add('after', 'No cluster leader')
  now = 120_000
  errors.add('election', 'No cluster leader')
  errors.logged('server', '[INFO]  agent.server.raft: entering candidate state', 'stdout')
  errors.logged('log', '[ERROR] agent: failed to reconcile', 'stdout')
  errors.logged('stderr', 'Warning: something', 'stderr')
  const sources = errors.judge(true).map((line) => /Z ([^:]+):/.exec(line)![1])
  assert.deepEqual(sources, ['before', 'other kind', 'after', 'log', 'stderr'])
})

test('a count of repeated errors is judged by the interval that it ends', () => {
  let now = 0
  const errors = new ErrorLog(() => now)
  const line = '[ERROR] agent.client: RPC failed to server: error="the server has failed"'
  errors.tolerate(OUTAGE_ERRORS)(5000)
  now = 10_000
  errors.logged('count', `${line} omitted=15`, 'stdout')
  errors.logged('single', line, 'stdout')
  now = 20_000
  errors.logged('later count', `${line} omitted=15`, 'stdout')
  const sources = errors.judge(true).map((each) => /Z ([^:]+):/.exec(each)![1])
  assert.deepEqual(sources, ['single', 'later count'])
})

test('steady growth counts, while a warm-up, a spike and a sawtooth do not', () => {
  assert.equal(sustainedGrowth([10, 20, 30, 40, 50, 60, 70, 80, 90]), 40)
  assert.equal(sustainedGrowth([10, 20, 30, 40, 40, 40, 40, 40, 40]), 0)
  assert.equal(sustainedGrowth([40, 40, 40, 40, 40, 40, 40, 40, 90]), 0)
  assert.equal(sustainedGrowth([40, 60, 40, 60, 40, 60, 40, 60, 40]), 0)
})
