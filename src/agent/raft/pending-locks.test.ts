import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_OP } from '../../core/store/catalog/overwrite.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { putSession } from '../../core/store/kv/session.ts'
import { makeStore } from '../../core/store/store.ts'
import { sampleCheck, sampleEntry, sampleNode, sampleService, sampleSession } from '../../core/store/testing/samples.ts'
import type { Command } from '../../model/command.ts'
import type { TxnOp } from '../../model/txn.ts'
import { trackPendingLocks } from './pending-locks.ts'

const id = (digit: string) => '00000000-0000-0000-0000-000000000000'.replaceAll('0', digit)
const HOLDER = sampleSession(id('a'), 'n', { NodeChecks: ['c'], LockDelay: 15e9 })
const NODE = { Datacenter: 'dc1', Node: 'n', Address: '10.0.0.1', ID: id('1') }
const check = (Status: string, CheckID = 'c') => sampleCheck('n', CheckID, { ServiceID: 'web', Status })
const txn = (op: Partial<TxnOp>): Command => ({ type: 'Txn', body: { Ops: [{ ...NO_OP, ...op }] } })
const lock = (Session: string): Command => ({
  type: 'KVS',
  body: { Op: 'lock', DirEnt: sampleEntry('k', { Session }) },
})
const CONTENDERS = [lock(id('b')), txn({ KV: { Verb: 'lock', DirEnt: sampleEntry('k', { Session: id('b') }) } })]

/** A leader on which the holder's lock is pending. */
function leader() {
  const rows = memoryRows()
  rows.write((write) => {
    write.put('nodes', sampleNode('n', { ID: NODE.ID }))
    write.put('services', sampleService('n', 'web'))
    write.put('checks', check('passing'))
    putSession(write, HOLDER)
  })
  const store = makeStore(rows)
  const log: (() => void)[] = []
  const pending = trackPendingLocks(store, {
    propose: (command) => new Promise((done) => log.push(() => done(store.apply(store.applied + 2, command)))),
  })
  void pending.propose(lock(HOLDER.ID))
  const waits = () => CONTENDERS.map((each) => pending.conflict(each) !== undefined)
  return { store, propose: pending.propose, waits, applyNext: async () => log.shift()!() }
}

const ENDS: Record<string, Command> = {
  destroy: { type: 'Session', body: { Op: 'destroy', Session: { ...HOLDER, ID: id('A') } } },
  'critical check': { type: 'Register', body: { ...NODE, Check: check('critical') } },
  'check without a status': { type: 'Register', body: { ...NODE, Checks: [check('')] } },
  'renamed node': { type: 'Register', body: { ...NODE, Node: 'other' } },
  'deregistered node': { type: 'Deregister', body: { Node: 'N' } },
  'deregistered service': { type: 'Deregister', body: { Node: 'n', ServiceID: 'web' } },
  'deregistered check': { type: 'Deregister', body: { Node: 'n', CheckID: 'c' } },
  'session in a transaction': txn({ Session: { Verb: 'delete', Session: HOLDER } }),
  'check in a transaction': txn({ Check: { Verb: 'set', Check: check('critical') } }),
  'service in a transaction': txn({ Service: { Verb: 'delete', ...sampleService('n', 'web') } }),
  'node in a transaction': txn({ Node: { Verb: 'delete', Node: sampleNode('n') } }),
}

for (const [name, command] of Object.entries(ENDS)) {
  test(`a lock waits for the pending end of its holder: ${name}`, async () => {
    const { store, propose, waits, applyNext } = leader()
    assert.deepEqual(waits(), [false, false])
    void propose(command)
    assert.deepEqual(waits(), [true, true])
    await applyNext()
    assert.deepEqual(waits(), [true, true])
    await applyNext()
    assert.deepEqual([store.count('sessions'), waits()], [0, [false, false]])
  })
}

test('a lock does not wait for writes that leave its holder alone', async () => {
  const { propose, waits, applyNext } = leader()
  await applyNext()
  void propose({ type: 'Register', body: { ...NODE, Checks: [check('warning'), check('critical', 'other')] } })
  void propose({ type: 'Deregister', body: { Node: 'n', ServiceID: 'db' } })
  void propose({ type: 'Session', body: { Op: 'destroy', Session: sampleSession(id('c'), 'n') } })
  assert.deepEqual(waits(), [false, false])
})
