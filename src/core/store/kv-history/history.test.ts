/** The KV history through its RPC methods. test/sim/kv-history.test.ts compares it with a model under faults. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { anEntry, aRegistration, aSession } from '../../../../test/support/cluster.ts'
import { ALL_KEYS, makeHistoryCluster, TEXT } from '../../../../test/support/kv-history.ts'
import { drain } from '../../../base/slices.ts'
import { NO_HISTORY_COMMAND } from '../../../model/kv/history.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { makeAuthorizer, Permissions } from '../../acl/permissions.ts'
import { parseRules } from '../../acl/rules.ts'
import { treeHistoryMethods } from '../../methods/kv/history.ts'
import type { Read } from '../../methods/table.ts'
import { startInSlices } from '../testing/sliced.ts'

const tokenWith = (rules: string): Authorizer => makeAuthorizer(new Permissions(parseRules(rules)), 'deny', 'limited')
const DENIED = { code: 'permission-denied' }

suite('versions', () => {
  test('a value from before the rule is a version without a time, and can be read at its index', () => {
    const { put, retain, versions, at, store } = makeHistoryCluster()
    const first = put('a', 'old')
    const last = put('b', 'other')
    assert.deepEqual(versions('a'), ['old'])
    retain('')
    put('a', 'new')
    assert.deepEqual(versions('a'), ['new by ann', 'old'])
    assert.deepEqual(at('a', first), ['a=old'])
    assert.deepEqual(at('', last, true), ['a=old', 'b=other'])
    assert.deepEqual(at('', first, true), { OldestIndex: last })
    assert.throws(() => at('a', store.applied + 1), { code: 'future-index' })
  })

  test('times never go back, and a time selects the versions up to it', () => {
    const { put, retain, atTime, call, clock } = makeHistoryCluster()
    retain('')
    for (const time of [5000, 3000, 7000]) {
      clock.now = time
      put('a', String(time))
    }
    const { Versions } = call('KVS.History', { Key: 'a', Before: 0, Limit: 0 })
    assert.deepEqual(
      Versions!.map(({ Time }) => Time),
      [7000, 5000, 5000],
    )
    assert.deepEqual(
      [4999, 5000, 6999, 7000].map((time) => atTime('a', time)),
      [[], ['a=3000'], ['a=3000'], ['a=7000']],
    )
  })

  test('changes by a leader without history have no time, and no time reads into them', () => {
    const { put, retain, apply, at, atTime, versions, clock } = makeHistoryCluster()
    retain('')
    clock.now = 2000
    put('a', 'timed')
    const { index } = apply({ type: 'KVS', body: { Op: 'set', DirEnt: anEntry({ Key: 'a', Value: TEXT('untimed') }) } })
    assert.deepEqual(atTime('a', 9000), { OldestIndex: 0 })
    clock.now = 4000
    put('b', 'later')
    assert.deepEqual(versions('a'), ['untimed', 'timed by ann'])
    assert.deepEqual(at('a', index), ['a=untimed'])
    assert.deepEqual(
      [2000, 3999, 4000].map((time) => atTime('a', time)),
      [['a=timed'], { OldestIndex: 0 }, ['a=untimed']],
    )
  })

  test('pages by index', () => {
    const { put, retain, call } = makeHistoryCluster()
    retain('')
    const indexes = ['1', '2', '3', '4'].map((value) => put('a', value))
    const { Versions } = call('KVS.History', { Key: 'a', Before: indexes[3]!, Limit: 2 })
    assert.deepEqual(
      Versions!.map(({ ModifyIndex }) => ModifyIndex),
      [indexes[2], indexes[1]],
    )
  })

  test('values of every size come back, and cost at most 100 bytes more', () => {
    for (const size of [0, 1, 100, 448, 449, 520, 1000, 4096, 65_532, 70_000]) {
      const { put, retain, call, store } = makeHistoryCluster()
      retain('')
      const values = Array.from({ length: 14 }, (_, n) => Buffer.alloc(size, `${n} of a long value, `).toString())
      for (const [n, value] of values.entries()) put('a', value, BigInt(n % 2))
      const { Versions } = call('KVS.History', { Key: 'a', Before: 0, Limit: 0 })
      assert.deepEqual(Versions!.map(({ Value }) => Buffer.from(Value ?? []).toString()).reverse(), values)
      const { usedBytes } = store.read((txn) => txn.history().versions.records)
      // Large values have up to five pieces, and half of these have flags.
      assert.ok(usedBytes - 13 * size <= 14 * (size > 448 ? 120 : 100), `${usedBytes} bytes for values of ${size}`)
    }
  })
})

suite('retention', () => {
  test('a tree is gone as soon as one of its keys is', () => {
    const { put, retain, at } = makeHistoryCluster()
    retain('app/')
    retain('app/hot/', { Versions: 2 })
    const start = put('app/cold', '1')
    const hot = ['1', '2', '3'].map((value) => put('app/hot/k', value))
    assert.deepEqual(at('app/', start, true), { OldestIndex: hot[1] })
    assert.deepEqual(at('app/', hot[1]!, true), ['app/cold=1', 'app/hot/k=2'])
    assert.deepEqual(at('app/c', start, true), ['app/cold=1'])
    // The prefix also covers keys without a rule.
    assert.ok('OldestIndex' in at('ap', hot[2]!, true))
  })

  test('an excluded prefix has no history, and none is pretended once it is included again', () => {
    const { put, retain, at, versions, call } = makeHistoryCluster()
    retain('')
    const start = put('public', '1')
    put('secret/k', '1')
    put('secret/k', '2')
    retain('secret/', { Versions: 1 })
    assert.deepEqual(versions('secret/k'), ['2'])
    const last = put('secret/k', '3')
    assert.ok('OldestIndex' in at('', last, true))
    call('KVS.RetentionApply', { Op: 'delete', Rule: { ...ALL_KEYS, Prefix: 'secret/' } })
    assert.deepEqual(at('', start, true), { OldestIndex: last })
    assert.deepEqual(at('p', start, true), ['public=1'])
  })

  test('writes keep a rule within its size, and compaction works off a lowered one in steps', () => {
    const { put, retain, apply, call, store } = makeHistoryCluster()
    const usage = () => call('KVS.RetentionList', {}).Rules![0]!
    retain('', { Bytes: 500_000 })
    for (let n = 0; n < 8000; n++) put(`k${n}`, 'v')
    assert.ok(usage().UsedBytes <= 500_000 && usage().UsedBytes > 499_000)
    retain('', { Bytes: 1000 })
    const steps: number[] = []
    while (store.history.isCompactionDue(0)) {
      const before = usage().UsedVersions
      apply({ type: 'KVHistory', body: NO_HISTORY_COMMAND })
      steps.push(before - usage().UsedVersions)
    }
    assert.deepEqual([steps.length, Math.max(...steps)], [3, 2048])
    assert.ok(usage().UsedBytes <= 1000)
  })

  test('age counts from when a version was replaced', () => {
    const { put, retain, versions, clock, store } = makeHistoryCluster()
    retain('', { AgeMs: 1000 })
    put('a', 'long-lived')
    clock.now += 60_000
    put('a', 'mistake')
    assert.deepEqual(versions('a'), ['mistake by ann', 'long-lived by ann'])
    assert.deepEqual(
      [999, 1000].map((ms) => store.history.isCompactionDue(clock.now + ms)),
      [false, true],
    )
  })

  test('repeated rules start the history of a server that missed them, and never replace newer ones', () => {
    const { put, apply, at, retain, call, clock } = makeHistoryCluster()
    const before = put('a', '1')
    const last = put('a', '2')
    const body = { ...NO_HISTORY_COMMAND, Op: 'rules' as const, Rules: [ALL_KEYS], RulesIndex: 1 }
    apply({ type: 'KVHistory', body, stamp: { time: clock.now, accessor: '' } })
    assert.deepEqual(at('', before, true), { OldestIndex: last })
    retain('', { Versions: 7 })
    apply({ type: 'KVHistory', body })
    assert.equal(call('KVS.RetentionList', {}).Rules![0]!.Versions, 7)
  })

  test('invalid rules and too many are refused', () => {
    const { retain } = makeHistoryCluster()
    for (const limits of [{ Bytes: 0 }, { Versions: -1 }, { AgeMs: 2 ** 60 }])
      assert.throws(() => retain('', limits), /Invalid/)
    assert.throws(() => retain('x'.repeat(1025)), /longer than/)
    for (let n = 0; n < 256; n++) retain(`${n}/`)
    assert.throws(() => retain('more/'), /At most 256/)
  })
})

suite('purge', () => {
  test('leaves only the current version, and no read pretends that there was no other', () => {
    const { put, remove, retain, at, versions, call } = makeHistoryCluster()
    retain('')
    const leaked = put('s/a', 'secret')
    put('s/b', 'secret')
    put('s/a', 'rotated')
    const deleted = remove('delete', 's/b')
    assert.equal(call('KVS.Purge', { Key: 's/', Recurse: true }), 2)
    assert.deepEqual([versions('s/a'), versions('s/b')], [['rotated by ann'], ['deleted by ann']])
    assert.deepEqual(at('s/', leaked, true), { OldestIndex: deleted })
    assert.deepEqual(at('s/', deleted, true), ['s/a=rotated'])
    put('s/b', 'new')
    assert.deepEqual(at('s/b', leaked), { OldestIndex: deleted })
  })
})

suite('restore', () => {
  test('sets values and flags, removes later keys, and can be undone', () => {
    const { put, remove, retain, restore, at, store } = makeHistoryCluster()
    retain('')
    put('t/same', '1')
    put('t/flags', '1', 7n)
    const good = put('t/gone', '1')
    remove('delete', 't/gone')
    put('t/flags', '1')
    put('t/new', '1')
    const { Index, Changes } = restore('t/', good)
    assert.deepEqual(Changes, [
      { Key: 't/flags', Action: 'update' },
      { Key: 't/gone', Action: 'create' },
      { Key: 't/new', Action: 'delete' },
    ])
    assert.equal(
      store.read((txn) => txn.get('kvs', 't/flags')!.Flags),
      7n,
    )
    assert.deepEqual(at('t/', Index, true), at('t/', good, true))
    assert.deepEqual(at('t/', restore('t/', Index - 1).Index, true), ['t/flags=1', 't/new=1', 't/same=1'])
  })

  test('refuses to change a locked key', () => {
    const { put, retain, restore, call } = makeHistoryCluster()
    retain('')
    const good = put('t/a', '1')
    call('Catalog.Register', aRegistration({ Node: 'n', Address: '10.0.0.1' }))
    const Session = call('Session.Apply', { Op: 'create', Session: aSession({ Node: 'n' }) })
    call('KVS.Apply', { Op: 'lock', DirEnt: anEntry({ Key: 't/lock', Session }) })
    assert.match(restore('t/', good).Conflict, /"t\/lock" is locked/)
  })

  test('needs write permission on every key that it changes, and reveals no other', () => {
    const { put, retain, restore } = makeHistoryCluster()
    const token = tokenWith(`key_prefix "t/" { policy = "write" }
      key "t/read-only" { policy = "read" }
      key "t/hidden" { policy = "deny" }`)
    retain('')
    for (const key of ['t/read-only', 't/hidden', 't/mine']) put(key, '1')
    const good = put('t/mine', '2')
    put('t/mine', '3')
    assert.equal(restore('t/', good, token).Updated, 1)
    const before = put('t/read-only', '2')
    assert.throws(() => restore('t/', good, token), { ...DENIED, message: /t\/read-only/ })
    put('t/hidden', '2')
    assert.throws(
      () => restore('t/', before, token),
      ({ code, message }: { code: string; message: string }) => code === DENIED.code && !message.includes('hidden'),
    )
  })
})

suite('deleted keys', () => {
  test('are listed newest first, unless they exist again, are purged or are hidden from the token', () => {
    const { put, remove, retain, call } = makeHistoryCluster()
    const deleted = (Limit = 0, token?: Authorizer) =>
      call('KVS.Deleted', { Key: 't/', Limit }, token).Versions?.map(({ Key }) => Key)
    for (const key of ['t/unrecorded', 't/a', 't/b', 't/c/1', 't/c/2', 't/again', 't/purged', 'u']) put(key, 'v')
    remove('delete', 't/unrecorded')
    retain('')
    assert.equal(deleted(), undefined)
    for (const key of ['t/b', 't/again', 't/purged', 'u']) remove('delete', key)
    remove('delete-tree', 't/c/')
    const last = remove('delete', 't/a')
    put('t/again', 'v')
    call('KVS.Purge', { Key: 't/purged', Recurse: false })
    assert.deepEqual(deleted(), ['t/a', 't/c/1', 't/c/2', 't/b'])
    assert.deepEqual(deleted(2), ['t/a', 't/c/1'])
    assert.deepEqual(deleted(1, tokenWith('key "t/b" { policy = "read" }')), ['t/b'])
    const { ModifyIndex, Deleted, AccessorID } = call('KVS.Deleted', { Key: '', Limit: 1 }).Versions![0]!
    assert.deepEqual([ModifyIndex, Deleted, AccessorID], [last, true, 'ann'])
  })

  test('need key:list where listing does', () => {
    const { run } = treeHistoryMethods(true)['KVS.Deleted'] as Read<'KVS.Deleted'>
    const reader = tokenWith('key_prefix "" { policy = "read" }')
    assert.throws(() => makeHistoryCluster().store.read((txn) => run(txn, { Key: '', Limit: 0 }, reader)), DENIED)
  })
})

suite('permissions', () => {
  test('a tree shows only readable keys, and the others do not limit it', () => {
    const { put, retain, call } = makeHistoryCluster()
    const token = tokenWith('key "t/mine" { policy = "read" }')
    retain('', { Versions: 2 })
    put('t/hidden', '0')
    const At = put('t/mine', '1')
    for (const value of ['1', '2', '3']) put('t/hidden', value)
    const args = { Key: 't/', At, ByTime: false, Recurse: true, KeysOnly: true, Separator: '' }
    assert.deepEqual(call('KVS.GetAt', args, token).Keys, ['t/mine'])
    assert.throws(() => call('KVS.GetAt', { ...args, Key: 't/hidden', Recurse: false }, token), DENIED)
    assert.throws(() => call('KVS.Purge', { Key: 't/mine', Recurse: false }, token), DENIED)
  })

  test('a tree needs key:list where listing does', () => {
    const { store } = makeHistoryCluster()
    const { run } = treeHistoryMethods(true)['KVS.GetAt'] as Read<'KVS.GetAt'>
    const args = { Key: '', At: 0, ByTime: false, Recurse: true, KeysOnly: false, Separator: '' }
    assert.throws(() => store.read((txn) => run(txn, args, tokenWith('key_prefix "" { policy = "read" }'))), DENIED)
  })
})

suite('large commands', () => {
  const KEYS = 3000

  test('a tree delete and its restore run in slices, and readers and watchers see each at once', () => {
    const { put, retain, plan, store, stamp } = makeHistoryCluster()
    retain('')
    for (let n = 0; n < KEYS; n++) put(`t/${n}`, 'v')
    const good = store.applied
    const count = () => store.read((txn) => [...txn.prefix('kvs', 't/')].length)
    const deletion = () => ({ type: 'KVS', body: { Op: 'delete-tree', DirEnt: anEntry({ Key: 't/' }) } }) as const
    for (const [command, before, after] of [
      [deletion, KEYS, 0],
      [() => plan('t/', good).command, 0, KEYS],
    ] as const) {
      const woken: string[] = []
      for (const key of ['t/7', 't/other']) {
        store.watch(store.trace((txn) => txn.get('kvs', key)).watchSet, () => woken.push(key))
      }
      const applied = store.applied
      const slices = startInSlices(store, applied + 1, { ...command(), stamp: stamp() })
      let ticks = 0
      for (; slices.next().done !== true; ticks++) {
        const snapshot = store.snapshot()
        assert.deepEqual(
          [count(), snapshot.applied, snapshot.rows.history().applied, woken],
          [before, applied, applied, []],
        )
        snapshot.rows.release()
      }
      assert.ok(ticks >= 8, `${ticks} slices`)
      assert.deepEqual([count(), woken], [after, ['t/7']])
    }
  })

  test('a restore writes nothing if a key has changed since it was planned', () => {
    const { put, remove, retain, plan, store } = makeHistoryCluster()
    retain('')
    for (let n = 0; n < KEYS; n++) put(`t/${n}`, 'v')
    const { command } = plan('t/', remove('delete-tree', 't/') - 1)
    put('t/999', 'newer')
    assert.deepEqual(drain(startInSlices(store, store.applied + 1, command)).result, { kind: 'bool', value: false })
    assert.equal(store.count('kvs'), 1)
  })
})

test('a restore with too many changes to list names its deletions', () => {
  const { put, remove, retain, plan } = makeHistoryCluster()
  retain('')
  let before = 0
  for (let n = 0; n < 1005; n++) before = put(`a/${n}`, 'old')
  remove('delete-tree', 'a/')
  put('z', 'new')
  const { Changes, Created } = plan('', before).reply
  assert.deepEqual([Created, Changes!.length, Changes!.at(-1)], [1005, 1000, { Key: 'z', Action: 'delete' }])
})
