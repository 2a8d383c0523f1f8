import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_TOKEN } from '../../model/acl/empty-token.ts'
import { NO_SERVICE } from '../../model/catalog/catalog.ts'
import { CONFIG_ENTRIES, GATEWAY_VIRTUAL_IPS, INTENTION_FORMAT } from '../../model/cluster/system-metadata.ts'
import type { Command, Result } from '../../model/command.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import { NO_INTENTION } from '../../model/mesh/intention.ts'
import { releaseReads, type TxnKVOp, type TxnOp } from '../../model/txn.ts'
import { applyCommand } from './apply.ts'
import { NO_OP } from './catalog/overwrite.ts'
import { memoryRows } from './engine/memory.ts'
import type { Change, ReadTxn, Rows, TableName, WriteTxn } from './engine/rows.ts'
import { serviceKey, TABLES } from './engine/tables.ts'
import { ROW_WRITE } from './engine/write-costs.ts'
import { lockDelays } from './kv/lock-delays.ts'
import { putSession } from './kv/session.ts'
import { putConfigEntry } from './mesh/config-entry.ts'
import { raiseReadIndexes, readIndex } from './read-indexes.ts'
import { type Commit, makeStore, UNITS_AT_ONCE_MAX } from './store.ts'
import { setSystemMetadata } from './system-metadata.ts'
import { sampleCheck, sampleEntry, sampleNode, sampleService, sampleSession } from './testing/samples.ts'
import { startInSlices } from './testing/sliced.ts'

const ID = '11111111-1111-1111-1111-111111111111'
const TICKS_MIN = 4
const MANY = (TICKS_MIN * UNITS_AT_ONCE_MAX) / ROW_WRITE
const NODE = { Datacenter: 'dc1', Node: 'n', Address: '10.0.0.1' }

const transaction = (...ops: Partial<TxnOp>[]): Command => ({
  type: 'Txn',
  body: { Ops: ops.map((op) => ({ ...NO_OP, ...op })), awaited: true },
})
const kv = (Verb: TxnKVOp['Verb'], key: string, fields?: Partial<DirEntry>) => ({
  KV: { Verb, DirEnt: sampleEntry(key, fields) },
})
const DELETE_NODE: Partial<TxnOp> = { Node: { Verb: 'delete', Node: sampleNode('n') } }
const FAILING = sampleCheck('n', 'c', { Status: 'critical' })

const contents = (txn: ReadTxn) => (Object.keys(TABLES) as TableName[]).map((table) => [...txn.prefix(table, '')])
const locked = (txn: ReadTxn) => [...txn.by('kvs-by-session', '')].length

function rowsWith(fill: (txn: WriteTxn) => void): Rows {
  const rows = memoryRows()
  rows.write((txn) => {
    txn.put('nodes', sampleNode('n', { ID }))
    txn.put('checks', sampleCheck('n', 'c'))
    fill(txn)
  })
  return rows
}

const lockedRows = (Behavior: 'release' | 'delete') =>
  rowsWith((txn) => {
    putSession(txn, sampleSession(ID, 'n', { Behavior, NodeChecks: ['c'], LockDelay: 1e9 }))
    for (let i = 0; i < MANY; i++) txn.put('kvs', sampleEntry(`k${i}`, { Session: ID, LockIndex: 1, ModifyIndex: 1 }))
  })

/** With the rows that its deferred reads return. */
function resolved(result: Result): unknown {
  if (result.kind !== 'txn') return result
  const reads = result.parts?.map((part) => ('entries' in part ? [...part.entries.heads(part.key)] : part))
  releaseReads(result.parts)
  return [result.response, reads]
}

/** Applies the command, and checks that it takes several ticks, is atomic, and ends as it does in one step. */
function applySliced(rows: Rows, plain: Rows, command: Command, index = 10): Commit {
  const store = makeStore(rows)
  const sizes = () => store.read((txn) => [locked(txn), ...contents(txn).map(({ length }) => length)])
  const before = sizes()
  const slices = startInSlices(store, index, command)
  let [step, ticks] = [slices.next(), 0]
  for (; step.done !== true; step = slices.next(), ticks++) assert.deepEqual(sizes(), before)
  assert.ok(ticks >= TICKS_MIN, `${ticks} ticks`)

  const changes: Change[] = []
  const expected = plain.write((txn) => {
    const result = applyCommand(txn, index, command)
    raiseReadIndexes(txn, index, changes)
    return result
  }, changes)
  assert.deepEqual(resolved(step.value.result), resolved(expected))
  if (step.value.changes.length > 0) assert.deepEqual(rows.read(contents), plain.read(contents))
  return step.value
}

const INVALIDATIONS: Record<string, Command> = {
  destroyed: { type: 'Session', body: { Datacenter: 'dc1', Op: 'destroy', Session: sampleSession(ID, 'n') } },
  'on a deregistered node': { type: 'Deregister', body: { Datacenter: 'dc1', Node: 'n' } },
  'on a renamed node': { type: 'Register', body: { ...NODE, ID, Node: 'other' } },
  'with a failing check': { type: 'Register', body: { ...NODE, ID, Check: FAILING } },
  'with a check that a transaction fails': transaction({ Check: { Verb: 'set', Check: FAILING } }),
  'whose keys a transaction also reads and writes': transaction(
    kv('get-tree', 'k10'),
    kv('check-session', 'k1', { Session: ID }),
    DELETE_NODE,
    kv('get-tree', 'k10'),
    kv('set', 'k1', { Flags: 7n }),
    kv('check-session', 'k1'),
  ),
}

for (const [name, command] of Object.entries(INVALIDATIONS)) {
  for (const behavior of ['release', 'delete'] as const) {
    test(`the many locks of a session ${name} (${behavior}) end in slices`, () => {
      const rows = lockedRows(behavior)
      const { changes } = applySliced(rows, lockedRows(behavior), command)
      assert.equal(rows.read(locked), 0)
      assert.equal(rows.read((txn) => lockDelays(changes, txn)).length, MANY)
    })
  }
}

const times = <T>(make: (n: number) => T) => Array.from({ length: MANY }, (_, n) => make(n))
const INDEXES = { CreateIndex: 1, ModifyIndex: 1 }

/** Commands that delete all of a table's many rows. */
const CASCADES: Record<string, [TableName, (txn: WriteTxn) => void, Command]> = {
  'the tokens of an auth method': [
    'acl-tokens',
    (txn) => {
      const unset = { DisplayName: '', Description: '', MaxTokenTTL: 0, TokenLocality: '', Config: null }
      txn.put('acl-auth-methods', { Name: 'm', Type: 'jwt', ...unset, ...INDEXES })
      for (const id of times(String))
        txn.put('acl-tokens', { ...EMPTY_TOKEN, AccessorID: id, SecretID: id, AuthMethod: 'm', Local: true })
    },
    { type: 'ACLAuthMethodDelete', body: { AuthMethodNames: ['m'] } },
  ],
  tombstones: [
    'tombstones',
    (txn) => times((n) => txn.put('tombstones', { Key: `k${n}`, Index: 1 })),
    { type: 'Tombstone', body: { Datacenter: 'dc1', Op: 'reap', ReapIndex: 1 } },
  ],
  'legacy intentions': [
    'intentions',
    (txn) => times((n) => txn.put('intentions', { ...NO_INTENTION, ID: `${n}`, SourceName: `s${n}` })),
    { type: 'Intention', body: { Op: 'delete-all', Intention: null } },
  ],
}

for (const [name, [table, fill, command]] of Object.entries(CASCADES)) {
  test(`${name} are deleted in slices`, () => {
    const rows = rowsWith(fill)
    applySliced(rows, rowsWith(fill), command)
    assert.equal(rows.count(table), 0)
  })
}

test('one intention of a destination that has many is changed in slices', () => {
  const Sources = times((n) => ({ Name: `s${n}`, Action: 'allow' }))
  const fill = (txn: WriteTxn) => {
    setSystemMetadata(txn, 1, INTENTION_FORMAT, CONFIG_ENTRIES)
    putConfigEntry(txn, 1, completeEntry({ Kind: 'service-intentions', Name: 'db', Sources }))
  }
  const Mutation = { ID: '', Destination: { Name: 'db' }, Source: { Name: 's0' }, Value: null }
  const rows = rowsWith(fill)
  applySliced(rows, rowsWith(fill), { type: 'Intention', body: { Op: 'delete', Intention: null, Mutation } })
  assert.equal(rows.count('intentions'), MANY - 1)
})

const FAILURES: Record<string, Command> = {
  'a registration': { type: 'Register', body: { ...NODE, Checks: [FAILING, sampleCheck('other', 'c')] } },
  'a transaction that invalidates a session': transaction(DELETE_NODE, {
    Session: { Verb: 'delete', Session: sampleSession(ID, 'n') },
  }),
  'a transaction that also deletes a tree': transaction(
    DELETE_NODE,
    kv('delete-tree', 'k'),
    kv('set', 'k1'),
    kv('check-not-exists', 'k1'),
  ),
}

for (const [name, command] of Object.entries(FAILURES)) {
  test(`${name} that fails after many writes is rolled back in slices`, () => {
    const rows = lockedRows('release')
    const before = rows.read(contents)
    assert.deepEqual(applySliced(rows, lockedRows('release'), command).changes, [])
    assert.deepEqual(rows.read(contents), before)
    assert.equal(rows.read(locked), MANY)
  })
}

test('a node with many services and sessions is deregistered in slices', () => {
  const crowded = () =>
    rowsWith((txn) => {
      for (let i = 0; i < MANY / 4; i++) {
        txn.put('services', sampleService('n', `s${i}`))
        txn.put('checks', sampleCheck('n', `s${i}`, { ServiceID: `s${i}`, ServiceName: `s${i}` }))
        putSession(txn, sampleSession(`${ID.slice(0, -4)}${1000 + i}`, 'n', { NodeChecks: ['c'] }))
      }
    })
  const rows = crowded()
  applySliced(rows, crowded(), { type: 'Deregister', body: { Datacenter: 'dc1', Node: 'n' } })
  for (const table of ['services', 'checks', 'sessions', 'session-checks'] as const) assert.equal(rows.count(table), 0)
})

test('an instance of a terminating gateway with many services is registered in slices', () => {
  const withGateway = () =>
    rowsWith((txn) => {
      const Services = Array.from({ length: MANY }, (_, n) => ({ Name: `s${n}` }))
      const Entry = completeEntry({ Kind: 'terminating-gateway', Name: 'gw', Services })
      applyCommand(txn, 2, { type: 'ConfigEntry', body: { Op: 'upsert', Entry } })
      txn.put('system-metadata', { Key: GATEWAY_VIRTUAL_IPS, Value: 'true', CreateIndex: 1, ModifyIndex: 1 })
    })
  const [rows, plain] = [withGateway(), withGateway()]
  const stored = () => rows.read((txn) => txn.get('services', serviceKey('n', 'gw'))!.Service)
  const TaggedAddresses = { lan: { Address: '10.0.0.1', Port: 1 } }
  const Service = { ...NO_SERVICE, Kind: 'terminating-gateway' as const, ID: 'gw', Service: 'gw', TaggedAddresses }
  applySliced(rows, plain, { type: 'Register', body: { ...NODE, ID, Service } })
  const tags = Object.keys(stored().TaggedAddresses!)
  assert.deepEqual([tags.length, tags[0], tags[1]], [MANY + 1, 'lan', 'consul-virtual:s0'])

  applySliced(rows, plain, transaction({ Service: { Verb: 'set', Node: 'n', Service } }), 11)
  applySliced(rows, plain, transaction({ Service: { Verb: 'set', Node: 'n', Service: stored() } }), 12)
  assert.equal(stored().ModifyIndex, 10)
  const moved = { ...Service, TaggedAddresses: { lan: { Address: '10.0.0.2', Port: 1 } } }
  applySliced(rows, plain, { type: 'Register', body: { ...NODE, ID, Service: moved } }, 13)
  assert.equal(stored().ModifyIndex, 13)
})

test('a transaction of 128 operations takes one tick', () => {
  const ops = Array.from({ length: 128 }, (_, n) => ({
    Check: { Verb: 'set' as const, Check: sampleCheck('n', `c${n}`) },
  }))
  assert.ok('result' in makeStore(lockedRows('release')).start(10, transaction(...ops)))
})

test('1,000 checks move from a node with 100 services to one of them', () => {
  const store = makeStore(
    rowsWith((txn) => {
      for (let i = 0; i < 100; i++) txn.put('services', sampleService('n', `s${i}`))
    }),
  )
  const register = (index: number, ServiceID: string) => {
    const Checks = Array.from({ length: 1000 }, (_, n) => sampleCheck('n', `c${n}`, { ServiceID }))
    return store.apply(index, { type: 'Register', body: { ...NODE, ID, Checks } })
  }
  register(10, '')
  const { result, changes } = register(11, 's0')
  assert.deepEqual(result, { kind: 'done' })
  assert.equal(
    store.read((txn) => readIndex(txn, 'service', 's99')),
    11,
  )
  assert.ok(changes.length < 2000, `${changes.length} changes`)
})
