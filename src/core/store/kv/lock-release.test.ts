import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from '../../../model/command.ts'
import type { TxnOp } from '../../../model/txn.ts'
import { applyCommand } from '../apply.ts'
import { memoryRows } from '../engine/memory.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { makeStore } from '../store.ts'
import { sampleCheck, sampleEntry, sampleNode, sampleSession } from '../testing/samples.ts'
import { LOCKS_AT_ONCE_MAX } from './lock-release.ts'
import { lockDelays, putSession } from './session.ts'

const ID = '11111111-1111-1111-1111-111111111111'
const LOCKS = 4 * LOCKS_AT_ONCE_MAX
const NODE = { Datacenter: 'dc1', Node: 'n', Address: '10.0.0.1' }

function transaction(op: Partial<TxnOp>): Command {
  const none = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }
  return { type: 'Txn', body: { Ops: [{ ...none, ...op }] } }
}

const COMMANDS: Record<string, Command> = {
  destroyed: { type: 'Session', body: { Datacenter: 'dc1', Op: 'destroy', Session: sampleSession(ID, 'n') } },
  'on a deregistered node': { type: 'Deregister', body: { Datacenter: 'dc1', Node: 'n' } },
  'on a node that a transaction deletes': transaction({ Node: { Verb: 'delete', Node: sampleNode('n') } }),
  'with a check that a transaction fails': transaction({
    Check: { Verb: 'set', Check: sampleCheck('n', 'c', { Status: 'critical' }) },
  }),
  'with a failing check': { type: 'Register', body: { ...NODE, Check: sampleCheck('n', 'c', { Status: 'critical' }) } },
}

function lockedRows(Behavior: 'release' | 'delete') {
  const rows = memoryRows()
  rows.write((txn) => {
    txn.put('nodes', sampleNode('n'))
    txn.put('checks', sampleCheck('n', 'c'))
    putSession(txn, sampleSession(ID, 'n', { Behavior, NodeChecks: ['c'], LockDelay: 1e9 }))
    for (let i = 0; i < LOCKS; i++) txn.put('kvs', sampleEntry(`k${i}`, { Session: ID, LockIndex: 1, ModifyIndex: 1 }))
  })
  return rows
}

const TABLES = ['kvs', 'tombstones', 'index', 'sessions', 'session-checks', 'nodes', 'checks'] as const
const contents = (txn: ReadTxn) => TABLES.map((table) => [...txn.prefix(table, '')])
const locked = (txn: ReadTxn) => [...txn.by('kvs-by-session', '')].length

for (const [name, command] of Object.entries(COMMANDS)) {
  for (const behavior of ['release', 'delete'] as const) {
    test(`the many locks of a session ${name} (${behavior}) end in slices, atomically, and as in one step`, () => {
      const store = makeStore(lockedRows(behavior))
      const slices = store.applyInSlices(10, command)!
      let [step, count] = [slices.next(), 0]
      for (; step.done !== true; step = slices.next(), count++) assert.equal(store.read(locked), LOCKS)
      assert.ok(count >= LOCKS / LOCKS_AT_ONCE_MAX)
      assert.equal(store.read(locked), 0)
      assert.equal(lockDelays(step.value.changes).length, LOCKS)

      const expected = lockedRows(behavior)
      expected.write((txn) => applyCommand(txn, 10, command))
      assert.deepEqual(store.read(contents), expected.read(contents))
    })
  }
}

test('a command that fails releases no lock', () => {
  const store = makeStore(lockedRows('release'))
  const Checks = [sampleCheck('n', 'c', { Status: 'critical' }), sampleCheck('other', 'c')]
  assert.equal(store.apply(10, { type: 'Register', body: { ...NODE, Checks } }).result.kind, 'failed')
  assert.equal(store.read(locked), LOCKS)
})
