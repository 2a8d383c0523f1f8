/** The KV history in the log and in snapshots: what other servers make of its bytes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { anEntry } from '../../../test/support/cluster.ts'
import { makeHistoryCluster, TEXT } from '../../../test/support/kv-history.ts'
import { seededRandom } from '../../base/random.ts'
import type { Slices } from '../../base/slices.ts'
import type { Entry } from '../../core/raft/messages.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { History } from '../../core/store/kv-history/history.ts'
import { makeStore, type Store } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import { DEV_RETENTION } from '../../model/kv/history.ts'
import { NO_TXN_OP } from '../../model/txn.ts'
import { historyBlocks, loadHistoryBlock } from '../../wire/archive/kv-history.ts'
import { encodeState, StateReader } from '../../wire/archive/snapshot.ts'
import { MsgpackError, Reader } from '../../wire/msgpack/msgpack.ts'
import { ChunkAssembler, chunksOf } from '../../wire/raft/chunking.ts'
import { decodeCommand, encodeCommand } from '../../wire/raft/command.ts'
import { encodeRestore } from '../../wire/raft/restore.ts'
import { txnRequest } from '../../wire/structs/txn.ts'
import { exportState, importState } from '../server/workers/state-copy.ts'
import { applyEntry, startEntry } from './apply.ts'
import { throughStages } from './stages.ts'
import { addStamps } from './stamps.ts'

function save(store: Store, chunks = new ChunkAssembler()): Buffer {
  const { applied, rows } = store.snapshot()
  const bytes = Buffer.concat([...encodeState(rows, applied, chunks.pending())])
  rows.release()
  return bytes
}

function load(bytes: Buffer, store = makeStore(memoryRows()), index?: number) {
  const replacement = store.replace()
  const reader = new StateReader(replacement.txn)
  for (let at = 0; at < bytes.length; at += 5000) reader.push(bytes.subarray(at, at + 5000))
  const { lastIndex, pending, unknown } = reader.finish()
  assert.deepEqual(unknown, [])
  replacement.commit(index ?? lastIndex)
  const chunks = new ChunkAssembler()
  chunks.restore(pending)
  return { store, chunks }
}

const entriesOf = (store: Store) => store.read((txn) => [...txn.prefix('kvs', '')])

/** A deleted tree with a later key, and the command that restores it. */
function deletedTree(keys: number) {
  const cluster = makeHistoryCluster()
  cluster.retain('')
  for (let n = 0; n < keys; n++) cluster.put(`t/${n}`, 'v'.repeat(n % 700), BigInt(n % 3))
  const good = cluster.remove('delete-tree', 't/') - 1
  cluster.put('t/later', 'v')
  return { ...cluster, good, command: cluster.plan('t/', good).command }
}

test('a restore is a transaction with the same result for a server that knows no restores', () => {
  const { store, apply, command } = deletedTree(1500)
  const other = load(save(store)).store
  const data = encodeCommand(command)
  assert.equal(data[0], 8)
  other.apply(store.applied + 1, { type: 'Txn', body: txnRequest.read(new Reader(data, 1)) })
  apply(decodeCommand(data) as Command)
  assert.equal(store.count('kvs'), 1500)
  assert.deepEqual(entriesOf(store), entriesOf(other))
})

test('a snapshot taken while a chunked restore is applied can complete it', () => {
  const { store, command } = deletedTree(1500)
  const entries = chunksOf(encodeRestore(command), 1n).map(
    (chunk, at): Entry => ({ type: 'command', index: store.applied + 1 + at, term: 1, ...chunk }),
  )
  const last = entries.pop()!
  const chunks = new ChunkAssembler()
  for (const entry of entries) applyEntry(store, chunks, entry)
  const slices = startEntry(store, chunks, last) as Slices<unknown>
  for (let tick = 0; tick < 8; tick++) assert.equal(slices.next().done, false)
  const other = load(save(store, chunks))
  while (slices.next().done !== true);
  applyEntry(other.store, other.chunks, last)
  assert.equal(other.store.count('kvs'), 1500)
  assert.ok(save(store, chunks).equals(save(other.store, other.chunks)))
})

test('snapshots and the copies of worker threads have the same history', async () => {
  const { store, call, retain } = deletedTree(200)
  retain('t/1', { Versions: 2 })
  call('KVS.Purge', { Key: 't/2', Recurse: true })
  const copy = await importState(exportState({ store, chunks: new ChunkAssembler() }))
  for (const other of [copy.store, load(save(store)).store]) assert.ok(save(other).equals(save(store)))
})

test('the indexes and times between a snapshot and its restore are gone', () => {
  const { store, put, retain, at, atTime, clock } = makeHistoryCluster()
  const withoutHistory = save(store)
  retain('')
  const saved = put('a', 'saved')
  const snapshot = save(store)
  clock.now = 2000
  const lost = put('a', 'lost')
  load(snapshot, store, 100)
  clock.now = 3000
  put('b', 'later')
  assert.deepEqual(
    [saved, lost, 100].map((index) => at('a', index)),
    [['a=saved'], { OldestIndex: 100 }, ['a=saved']],
  )
  assert.deepEqual(
    [1000, 2000, 3000].map((time) => atTime('a', time)),
    [['a=saved'], { OldestIndex: 100 }, ['a=saved']],
  )

  load(withoutHistory, store, 200)
  retain('')
  assert.deepEqual(at('', lost, true), { OldestIndex: 200 })
})

test('only a cluster with retention stamps its commands, from the proposal of the first rule on', async () => {
  const { store, clock } = makeHistoryCluster()
  const proposed: Command[] = []
  const append = async (command: Command) => ({ index: proposed.push(command), result: { kind: 'done' as const } })
  const propose = throughStages([addStamps({ host: { date: () => clock.now }, store, dev: false })], append)
  const put: Command = { type: 'KVS', body: { Op: 'set', DirEnt: anEntry({ Key: 'a' }) } }
  await propose(put, 'ann')
  const body = { Op: 'rules' as const, Rules: [], RulesIndex: 0, LoadedIndex: 0, Key: '', Recurse: false }
  await Promise.all([propose({ type: 'KVHistory', body }), propose(put, 'ann')])
  const [plain, , stamped] = proposed.map(encodeCommand)
  assert.deepEqual(plain, encodeCommand(put))
  assert.deepEqual(stamped!.subarray(0, plain!.length), plain)
  assert.deepEqual((decodeCommand(stamped!) as Command).stamp, { time: clock.now, accessor: 'ann' })
})

test('dev mode turns retention on without a command of its own, and only once', async () => {
  const { store, call, clock, versions } = makeHistoryCluster()
  const append = async (command: Command) =>
    store.apply(store.applied + 1, decodeCommand(encodeCommand(command)) as Command)
  const propose = throughStages([addStamps({ host: { date: () => clock.now }, store, dev: true })], append)
  const put = (value: string) =>
    propose({ type: 'KVS', body: { Op: 'set', DirEnt: anEntry({ Key: 'a', Value: TEXT(value) }) } }, 'ann')
  for (const value of ['1', '2']) await put(value)
  assert.deepEqual([store.applied, versions('a')], [2, ['2 by ann', '1 by ann']])
  call('KVS.RetentionApply', { Op: 'delete', Rule: DEV_RETENTION })
  await put('3')
  assert.deepEqual(versions('a'), ['3'])
})

test('the command that turns retention on in dev mode can be a bulk deletion', () => {
  const DirEnt = anEntry({ Key: 't/' })
  const commands: Command[] = [
    { type: 'KVS', body: { Op: 'delete-tree', DirEnt } },
    { type: 'Txn', body: { Ops: [{ ...NO_TXN_OP, KV: { Verb: 'delete-tree', DirEnt } }] } },
  ]
  for (const command of commands) {
    const { put, apply, stamp, versions } = makeHistoryCluster()
    // As after the restore of a snapshot without retention.
    for (let n = 0; n < 5000; n++) put(`t/${n}`, 'v')
    apply({ ...command, stamp: { ...stamp(), devRetention: 0 } })
    assert.deepEqual(versions('t/1'), ['deleted by ann', 'v'])
  }
})

test('damaged blocks and restores are refused or applied, and crash nothing', () => {
  const random = seededRandom(1)
  const damaged = (bytes: Uint8Array) => {
    const copy = bytes.slice(0, random.float() < 0.2 ? random.int(bytes.length) : undefined)
    copy[random.int(copy.length)] = random.int(256)
    return copy
  }
  const refusing = (run: () => void) => {
    try {
      run()
    } catch (error) {
      if (!(error instanceof MsgpackError)) throw error
    }
  }
  const { store, command, apply } = deletedTree(12)
  const blocks = store.read((txn) => [...historyBlocks(txn.history(), store.applied)])
  const data = encodeCommand(command)
  for (let round = 0; round < 400; round++) {
    const history = new History()
    refusing(() => {
      for (const [at, block] of blocks.entries()) loadHistoryBlock(history, at === round % 2 ? damaged(block) : block)
      history.compact(100)
      assert.ok([...historyBlocks(history, 0)].length < 10)
    })
    refusing(() => {
      const decoded = decodeCommand(damaged(data))
      if (decoded.type === 'KVRestore') apply(decoded)
    })
  }
})
