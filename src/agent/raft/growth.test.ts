import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import { NO_TXN_OP } from '../../model/txn.ts'
import { PRESSURES } from '../telemetry/memory.ts'
import { isAllowed } from './growth.ts'

const entry = (Key: string, bytes: number) => ({
  Key,
  Value: new Uint8Array(bytes),
  Flags: 0n,
  Session: '',
  LockIndex: 0,
  CreateIndex: 0,
  ModifyIndex: 0,
})
const kv = (Op: string, key: string, bytes = 0) => ({ type: 'KVS', body: { Op, DirEnt: entry(key, bytes) } })
const txn = (...ops: [verb: string, key: string][]) => ({
  type: 'Txn',
  body: {
    Ops: ops.map(([Verb, key]) => ({
      KV: { Verb, DirEnt: entry(key, 1) },
      Intention: null,
      Node: null,
      Service: null,
      Check: null,
      Session: null,
    })),
  },
})
const intentionTxn = (Op: string) => ({ type: 'Txn', body: { Ops: [{ ...NO_TXN_OP, Intention: { Op } }] } })
const register = (Node: string, more = {}) => ({ type: 'Register', body: { Node, Address: '127.0.0.1', ...more } })
const SERF = { CheckID: 'serfHealth', Status: 'critical' }
const policies = (ID: string) => ({ type: 'ACLPolicySet', body: { Policies: [{ ID, Name: ID }] } })

const store = makeStore(memoryRows())
store.restore(1, (rows) => {
  rows.put('kvs', entry('known', 100))
  rows.put('nodes', { Node: 'n1', ID: '' } as never)
  rows.put('checks', {
    Node: 'n1',
    CheckID: 'c1',
    Name: 'c1',
    ServiceID: '',
    ServiceName: '',
    Status: 'passing',
    Definition: {},
    ServiceTags: null,
  } as never)
  rows.put('acl-policies', { ID: 'p1', Name: 'p1' } as never)
})

/** Each command, and the highest pressure at which it is allowed. */
const CASES = {
  'a new key': [kv('set', 'new'), 'high'],
  'a much larger value': [kv('set', 'known', 1000), 'high'],
  'a value of about the same size': [kv('cas', 'known', 110), 'full'],
  'releasing a lock': [kv('unlock', 'known'), 'full'],
  'deleting a tree': [kv('delete-tree', ''), 'critical'],
  'a transaction with a new key': [txn(['delete', 'known'], ['set', 'new']), 'high'],
  'a transaction that reads and updates': [txn(['get', 'new'], ['set', 'known']), 'full'],
  'a transaction with a new intention': [intentionTxn('create'), 'high'],
  'a transaction that deletes an intention': [intentionTxn('delete'), 'critical'],
  'a new node': [register('n2'), 'high'],
  'a new service': [register('n1', { Service: { ID: 'web' } }), 'high'],
  'a new check': [register('n1', { Checks: [{ CheckID: 'c1' }, { CheckID: 'c2' }] }), 'high'],
  'a change of health': [register('N1', { Check: { CheckID: 'c1', Status: 'critical' } }), 'full'],
  "the leader's first serfHealth of a node": [register('n1', { Check: SERF, SkipNodeUpdate: true }), 'critical'],
  "the leader's serfHealth of a new node": [register('n2', { Check: SERF, SkipNodeUpdate: true }), 'high'],
  "a caller's serfHealth": [register('n1', { Checks: [SERF], SkipNodeUpdate: true }), 'high'],
  'serfHealth with a new service': [
    register('n1', { Check: SERF, Service: { ID: 'consul' }, SkipNodeUpdate: true }),
    'high',
  ],
  'a new policy': [policies('p2'), 'high'],
  'a changed policy': [policies('p1'), 'full'],
  'a new session': [{ type: 'Session', body: { Op: 'create' } }, 'high'],
  'signing a certificate': [{ type: 'ConnectCALeaf', body: {} }, 'critical'],
} as const

for (const [name, [command, highest]] of Object.entries(CASES)) {
  test(`${name} is allowed up to ${highest} memory pressure`, () => {
    const allowed = PRESSURES.filter((level) => store.read((rows) => isAllowed(rows, command as Command, level)))
    assert.deepEqual(allowed, PRESSURES.slice(0, PRESSURES.indexOf(highest) + 1))
  })
}
