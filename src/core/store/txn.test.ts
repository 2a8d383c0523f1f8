import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { REPEATED_BYTES_MAX } from '../../base/limits/table.ts'
import { drain } from '../../base/slices.ts'
import {
  releaseReads,
  type TxnCatalogVerb,
  type TxnKVVerb,
  type TxnOp,
  type TxnOutcome,
  type TxnResponse,
} from '../../model/txn.ts'
import { allowAll } from '../acl/authorizer.ts'
import { ResultCollector } from '../methods/txn/results.ts'
import { memoryRows } from './engine/memory.ts'
import { TABLE_NAMES } from './engine/tables.ts'
import { PackedEntries } from './kv/packed-entries.ts'
import { makeStore, type Store } from './store.ts'
import { sampleCheck, sampleEntry, sampleNode, sampleService, sampleSession } from './testing/samples.ts'
import { readTxn } from './txn.ts'

const SESSION = '5e0ff3d2-0000-1111-2222-333344445555'
const NONE: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }
const bytes = (text: string) => new TextEncoder().encode(text)

const kv = (Verb: string, key: string, overrides: Parameters<typeof sampleEntry>[1] = {}): TxnOp => ({
  ...NONE,
  KV: { Verb: Verb as TxnKVVerb, DirEnt: sampleEntry(key, overrides) },
})
const node = (Verb: string, name: string, overrides: Parameters<typeof sampleNode>[1] = {}): TxnOp => ({
  ...NONE,
  Node: { Verb: Verb as TxnCatalogVerb, Node: sampleNode(name, { ModifyIndex: 0, ...overrides }) },
})
const service = (Verb: string, on: string, name: string, ModifyIndex = 0): TxnOp => ({
  ...NONE,
  Service: { Verb: Verb as TxnCatalogVerb, Node: on, Service: { ...sampleService(on, name).Service, ModifyIndex } },
})
const check = (Verb: string, on: string, id: string, overrides: Parameters<typeof sampleCheck>[2] = {}): TxnOp => ({
  ...NONE,
  Check: { Verb: Verb as TxnCatalogVerb, Check: sampleCheck(on, id, { ModifyIndex: 0, ...overrides }) },
})

function emptyStore(): Store {
  const store = makeStore(memoryRows())
  store.advance(9)
  return store
}

function run(store: Store, ...Ops: TxnOp[]): TxnResponse {
  const { result } = store.apply(store.applied + 1, { type: 'Txn', body: { Ops, awaited: true } })
  assert.ok(result.kind === 'txn')
  return performReads(result)
}

function performReads({ response, parts }: TxnOutcome): TxnResponse {
  if (parts === undefined) return response
  const collector = new ResultCollector(allowAll, REPEATED_BYTES_MAX)
  drain(collector.run(parts, 'collect'))
  releaseReads(parts)
  return { Results: collector.results, Errors: null }
}

/** Returns the errors as "operation index: message". */
function errorsOf({ Results, Errors }: TxnResponse): string[] {
  assert.equal(Results, null)
  return Errors!.map(({ OpIndex, What }) => `${OpIndex}: ${What}`)
}

function dump(store: Store): Record<string, unknown[]> {
  return store.read((txn) => Object.fromEntries(TABLE_NAMES.map((table) => [table, [...txn.prefix(table, '')]])))
}

suite('transactions', () => {
  test('operations see the effects of earlier ones and share one index', () => {
    const { Results, Errors } = run(
      emptyStore(),
      kv('set', 'a', { Value: bytes('1'), Flags: 3n }),
      kv('get', 'a'),
      kv('get-tree', ''),
      kv('check-not-exists', 'b'),
      node('set', 'n'),
      service('set', 'n', 'web'),
      check('set', 'n', 'c', { ServiceID: 'web' }),
      check('get', 'N', 'C'),
    )
    assert.equal(Errors, null)
    const [set, get, tree, registered, web, checked, fetched] = Results!
    assert.equal(Results!.length, 7)
    assert.deepEqual([set!.KV!.Value, get!.KV!.Value, tree!.KV!.Value], [null, bytes('1'), bytes('1')])
    assert.deepEqual([set!.KV!.CreateIndex, registered!.Node!.ModifyIndex, web!.Service!.CreateIndex], [10, 10, 10])
    assert.equal(checked!.Check!.ServiceName, 'web')
    assert.deepEqual(fetched!.Check, checked!.Check)
  })

  test('a failing operation rolls back all, and every failure is reported', () => {
    const store = emptyStore()
    run(store, kv('set', 'kept', { Value: bytes('old') }), node('set', 'n'))
    const before = dump(store)
    const found = run(
      store,
      kv('set', 'kept', { Value: bytes('new') }),
      kv('get', 'none'),
      node('delete', 'n'),
      service('set', 'n', 'web'),
      kv('check-index', 'kept', { ModifyIndex: 7 }),
      { ...NONE },
    )
    assert.deepEqual(errorsOf(found), [
      `1: key "none" doesn't exist`,
      '3: Missing node registration',
      '4: failed index check for key "kept", current modify index 11 != 7',
      '5: no operation specified',
    ])
    assert.deepEqual(dump(store), before)
    assert.equal(store.applied, 11)
  })

  test('KV verbs check indexes, sessions and locks', () => {
    const store = emptyStore()
    store.apply(10, {
      type: 'Register',
      body: { Node: 'n', Address: '10.0.0.1' },
    })
    store.apply(11, { type: 'Session', body: { Op: 'create', Session: sampleSession(SESSION, 'n') } })
    assert.deepEqual(run(store, kv('cas', 'a'), kv('lock', 'l', { Session: SESSION })).Errors, null)
    assert.deepEqual(
      errorsOf(
        run(
          store,
          kv('cas', 'a'),
          kv('delete-cas', 'a', { ModifyIndex: 1 }),
          kv('lock', 'l', { Session: '5e0ff3d2-0000-1111-2222-333344445556' }),
          kv('unlock', 'l', { Session: '5e0ff3d2-0000-1111-2222-333344445556' }),
          kv('unlock', 'l'),
          kv('check-session', 'l', { Session: 'other' }),
          kv('check-session', 'none'),
          kv('check-index', 'none'),
          kv('check-not-exists', 'l'),
          kv('frob "x"', 'l'),
        ),
      ),
      [
        '0: failed to set key "a", index is stale',
        '1: failed to delete key "a", index is stale',
        '2: invalid session "5e0ff3d2-0000-1111-2222-333344445556"',
        `3: failed to unlock key "l", lock isn't held, or is held by another session`,
        '4: missing session',
        `5: failed session check for key "l", current session "${SESSION}" != "other"`,
        `6: failed to check session, key "none" doesn't exist`,
        `7: failed to check index, key "none" doesn't exist`,
        '8: key "l" exists',
        '9: unknown KV verb "frob \\"x\\""',
      ],
    )
    const index = store.read((txn) => txn.get('kvs', 'a')!.ModifyIndex)
    const done = run(store, kv('delete-cas', 'a', { ModifyIndex: index }), kv('unlock', 'l', { Session: SESSION }))
    assert.deepEqual(
      done.Results!.map(({ KV }) => [KV!.Key, KV!.Session, KV!.LockIndex]),
      [['l', '', 1]],
    )
  })

  test('cas ignores an invalid check, set rejects it', () => {
    const store = emptyStore()
    const done = run(store, check('cas', 'none', 'c'), kv('set', 'a'))
    assert.equal(done.Errors, null)
    assert.deepEqual(
      done.Results?.map(({ KV }) => KV?.Key),
      ['a'],
    )
    assert.deepEqual(errorsOf(run(store, check('set', 'none', 'c'))), ['0: Missing node registration'])
  })

  test('catalog cas verbs require the current ModifyIndex', () => {
    const store = emptyStore()
    run(store, node('cas', 'n'), service('cas', 'n', 'web'), check('cas', 'n', 'c'))
    const stale = [
      ...[node('cas', 'n'), node('cas', 'n', { ModifyIndex: 3 }), node('cas', 'x', { ModifyIndex: 3 })],
      ...[node('delete-cas', 'n', { ModifyIndex: 3 }), node('delete-cas', 'x')],
      ...[service('cas', 'n', 'web'), service('delete-cas', 'n', 'web', 3), service('delete-cas', 'n', 'x')],
      ...[check('cas', 'n', 'c'), check('delete-cas', 'n', 'c', { ModifyIndex: 3 }), check('delete-cas', 'n', 'x')],
    ]
    for (const op of stale) assert.match(errorsOf(run(store, op))[0]!, /^0: failed to (set|delete) .*, index is stale$/)
    const right = { ModifyIndex: 10 }
    const changed = run(
      store,
      check('cas', 'n', 'c', { ...right, Status: 'warning' }),
      service('delete-cas', 'n', 'web', 10),
      node('cas', 'n', { ...right, Address: '10.0.0.2' }),
    )
    assert.equal(changed.Errors, null)
    assert.equal(run(store, node('delete-cas', 'n', { ModifyIndex: store.applied })).Errors, null)
    assert.deepEqual(errorsOf(run(store, node('get', 'n'), service('get', 'n', 'web'), check('get', 'n', 'c'))), [
      `0: node "n" doesn't exist`,
      `1: service "web" on node "n" doesn't exist`,
      `2: check "c" on node "n" doesn't exist`,
    ])
  })

  test('a read-only transaction rejects writes', () => {
    const store = emptyStore()
    run(store, kv('set', 'a', { Value: bytes('1') }))
    const found = performReads(
      store.read((txn) => readTxn(txn, [kv('get', 'a'), kv('check-index', 'a', { ModifyIndex: 10 })])),
    )
    assert.deepEqual(
      found.Results!.map(({ KV }) => KV!.Value),
      [bytes('1'), null],
    )
    const refused = store.read((txn) => readTxn(txn, [kv('set', 'a'), kv('delete', 'a'), kv('get', 'b')])).response
    assert.deepEqual(errorsOf(refused), [
      '0: cannot insert in read-only transaction',
      '1: cannot insert in read-only transaction',
      `2: key "b" doesn't exist`,
    ])
  })
})

suite('the cost of applying', () => {
  test('reads copy no value and pin nothing where nobody waits for them', (t) => {
    const store = emptyStore()
    run(store, kv('set', 'a', { Value: bytes('1') }))
    const spies = (['get', 'under', 'heads', 'pin'] as const).map((name) =>
      t.mock.method(PackedEntries.prototype, name),
    )
    const reads = ['get', 'get-or-empty', 'get-tree', 'check-index'].map((verb) => kv(verb, 'a', { ModifyIndex: 10 }))
    const { result } = store.apply(11, { type: 'Txn', body: { Ops: [node('set', 'n'), ...reads] } })
    assert.ok(result.kind === 'txn' && result.response.Errors === null && result.parts === undefined)
    for (const { mock } of spies) assert.equal(mock.callCount(), 0)
  })

  test('a deferred read sees the state at its operation, whatever is written later', () => {
    const store = emptyStore()
    const set = (key: string, value: string) => kv('set', key, { Value: bytes(value) })
    const tree = kv('get-tree', 'a')
    run(store, set('a', '0'))
    const Ops = [tree, set('a', '1'), set('ab', '2'), tree, kv('delete-tree', 'a'), tree, set('a', '3'), kv('get', 'a')]
    const { result } = store.apply(11, { type: 'Txn', body: { Ops, awaited: true } })
    run(store, set('a', '4'), set('ac', '5'))
    assert.ok(result.kind === 'txn')
    const values = performReads(result).Results!.map(({ KV }) => `${KV!.Key}=${Buffer.from(KV!.Value ?? [])}`)
    assert.deepEqual(values, ['a=0', 'a=', 'ab=', 'a=1', 'ab=2', 'a=', 'a=3'])
  })

  test('many node checks visit the services of their node once', (t) => {
    const store = emptyStore()
    run(store, node('set', 'n'), service('set', 'n', 'web'))
    const Checks = ['a', 'b', 'c'].map((id) => sampleCheck('n', id))
    const prefix = store.read((txn) => t.mock.method(txn, 'prefix'))
    store.apply(11, { type: 'Register', body: { Node: 'n', Address: '', SkipNodeUpdate: true, Checks } })
    run(store, ...Checks.map(({ CheckID }) => check('delete', 'n', CheckID)))
    assert.equal(prefix.mock.calls.filter((call) => call.arguments[0] === 'services').length, 2)
    assert.equal(
      store.read((txn) => txn.tableIndex('service.web')),
      12,
    )
  })
})

const keys = fc.constantFrom('a', 'a/b', 'b', '')
const anyOp: fc.Arbitrary<TxnOp> = fc.oneof(
  fc
    .tuple(
      fc.constantFrom('set', 'cas', 'delete', 'delete-cas', 'delete-tree', 'get', 'get-tree', 'check-index', 'lock'),
      keys,
      fc.nat(14),
    )
    .map(([verb, key, ModifyIndex]) =>
      kv(verb, key, { ModifyIndex, Value: bytes(`${ModifyIndex}`), Session: SESSION }),
    ),
  fc
    .tuple(fc.constantFrom('set', 'cas', 'delete', 'get', 'delete-cas'), fc.constantFrom('n', 'm'), fc.nat(14))
    .map(([verb, name, ModifyIndex]) => node(verb, name, { ModifyIndex })),
  fc
    .tuple(fc.constantFrom('set', 'cas', 'delete', 'get'), fc.constantFrom('n', 'm'), fc.constantFrom('web', 'db'))
    .map(([verb, on, name]) => service(verb, on, name)),
  fc
    .tuple(fc.constantFrom('set', 'delete', 'get'), fc.constantFrom('n', 'm'), fc.constantFrom('passing', 'critical'))
    .map(([verb, on, Status]) => check(verb, on, 'c', { Status })),
)

test('any transaction is atomic', async () => {
  let rejected = 0
  await fc.assert(
    fc.property(fc.array(fc.array(anyOp, { maxLength: 5 }), { maxLength: 6 }), (transactions) => {
      const store = emptyStore()
      const commits: number[] = []
      store.onCommit(({ changes }) => commits.push(changes.length))
      for (const Ops of transactions) {
        const before = dump(store)
        const response = run(store, ...Ops)
        assert.ok((response.Results === null) !== (response.Errors === null))
        if (response.Errors === null) continue
        rejected += 1
        assert.deepEqual(dump(store), before)
        assert.equal(commits.at(-1), 0)
      }
    }),
    { numRuns: 150, seed: 1 },
  )
  assert.ok(rejected > 50, `only ${rejected} were refused`)
})

test('a single-write transaction has the same effect as the plain command, including indexes', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.constantFrom('set', 'delete', 'delete-tree', 'cas'), keys, fc.nat(14)), { maxLength: 8 }),
      (writes) => {
        const plain = emptyStore()
        const within = emptyStore()
        for (const [Op, key, ModifyIndex] of writes) {
          const overrides = { ModifyIndex, Value: bytes(`${ModifyIndex % 3}`) }
          plain.apply(plain.applied + 1, {
            type: 'KVS',
            body: { Op: Op as 'set', DirEnt: sampleEntry(key, overrides) },
          })
          run(within, kv(Op, key, overrides))
        }
        assert.deepEqual(dump(within), dump(plain))
      },
    ),
    { numRuns: 100, seed: 2 },
  )
})
