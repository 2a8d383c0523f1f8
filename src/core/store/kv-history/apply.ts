/**
 * Connects the KV history to the log. Changes are recorded from a command's changed rows, so that no way of changing a
 * key is missed. The commands that can touch any number of keys run in time slices.
 */

import { assert } from '../../../base/assert.ts'
import { pushAll } from '../../../base/data/lists.ts'
import { drain, rowUnits, SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Command, Result, Stamp } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import {
  DEV_RETENTION,
  type KVHistoryCommand,
  type KVRestoreCommand,
  RETENTION_RULES_MAX,
  type RestoreOp,
} from '../../../model/kv/history.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import type { Change, Freeze, ReadTxn, WriteTxn } from '../engine/rows.ts'
import { kvKey } from '../engine/tables.ts'
import { kvCas, kvDeleteCas } from '../kv/kv.ts'
import type { History } from './history.ts'
import { advanceTime } from './retention.ts'

/** The row of `read-indexes` with the last purge or change of the rules, which alter reads without changing a key. */
export const HISTORY_INDEX_KEY = 'kv-history'

/** Records dropped per compaction command: about a millisecond. */
const COMPACTION_STEP = 2048
/** A restore of more keys is published as one range, because every commit listener scans the changes. */
const LISTED_CHANGES_MAX = 1024
/** What a write costs more than a read of the same row. */
const WRITE_UNITS = 2
/** The largest time that a record can hold. */
const TIME_MAX = 2 ** 48 - 2 ** 16

/** A command that is applied over several ticks, during which readers see `before`. */
export interface SlicedCommand {
  index: Index
  history: History
  before: ReadTxn
  /** The rows as written so far. */
  current: ReadTxn
  /** Runs one write transaction, and returns its changes. */
  write(run: (txn: WriteTxn) => void): Change[]
  undo: Freeze['undo']
}

export interface Applied {
  result: Result
  changes: Change[]
}

/** Whether the time to apply the command does not depend on its size alone. */
export function needsSlices(history: History, { type, body, stamp }: Command): boolean {
  if (type === 'KVRestore' || type === 'KVHistory') return true
  // Also without retention, since a later operation may fail, and rolling a deletion back visits each key.
  if (type === 'Txn') return (body.Ops ?? []).some(({ KV }) => KV?.Verb === 'delete-tree')
  // In dev mode, the command's own stamp may turn retention on.
  return type === 'KVS' && body.Op === 'delete-tree' && (history.isOn || stamp?.devRetention !== undefined)
}

/**
 * Call before a command with a stamp reads or writes the history.
 * @param lastChange the index of the last change of any key
 */
export function applyStamp(history: History, lastChange: Index, index: Index, stamp: Stamp): void {
  const time = Math.min(stamp.time, TIME_MAX)
  if (history.retention !== undefined) advanceTime(history.retention, time)
  else if (stamp.devRetention !== undefined)
    drain(history.setRules([DEV_RETENTION], index, Math.max(lastChange, stamp.devRetention), time))
}

/** Records the changes of a command that has succeeded and did not need slices, in key order. */
export function recordChanges(history: History, index: Index, stamp: Stamp | undefined, changes: Change[]): void {
  let only: Change | undefined
  for (const change of changes) {
    if (change.table !== 'kvs') continue
    assert(change.range === undefined, 'a bulk deletion must be recorded in slices')
    if (only !== undefined) {
      const net = netChanges(changes)
      for (const key of [...net.keys()].sort()) recordChange(history, index, stamp, key, net.get(key)!)
      return
    }
    only = change
  }
  if (only !== undefined) recordChange(history, index, stamp, only.key, only)
}

type NetChange = Pick<Change, 'before' | 'after'>

/** A transaction may change a key several times, but makes one version of it. */
function netChanges(changes: readonly Change[]): Map<string, NetChange> {
  const net = new Map<string, NetChange>()
  for (const change of changes) {
    if (change.table !== 'kvs' || change.range !== undefined) continue
    net.set(change.key, { before: (net.get(change.key) ?? change).before, after: change.after })
  }
  return net
}

function recordChange(history: History, index: Index, stamp: Stamp | undefined, key: string, change: NetChange): void {
  const before = change.before as DirEntry | undefined
  const after = change.after as DirEntry | undefined
  if (before?.ModifyIndex !== after?.ModifyIndex) history.record(key, index, stamp, before)
}

/** Like `recordChanges`, for changes that include bulk deletions. */
export function* recordInSlices(
  { index, history, before, current }: SlicedCommand,
  stamp: Stamp | undefined,
  changes: readonly Change[],
): Slices<void> {
  const slice = new SliceCounter()
  const listed = [...netChanges(changes).keys()].sort()
  const ranges = changes.filter(({ table, range }) => table === 'kvs' && range !== undefined).map(({ key }) => key)
  let next = 0
  function* recordListed(upTo: string | undefined): Slices<void> {
    for (; next < listed.length && (upTo === undefined || listed[next]! <= upTo); next++) {
      const key = listed[next]!
      const entry = before.get('kvs', key)
      recordChange(history, index, stamp, key, { before: entry, after: current.get('kvs', key) })
      if (slice.full(WRITE_UNITS + rowUnits(entry?.Value?.length))) yield
    }
  }
  for (const prefix of new Set(ranges.sort())) {
    if (ranges.some((wider) => wider !== prefix && prefix.startsWith(wider))) continue
    for (const entry of before.prefix('kvs', prefix)) {
      const key = kvKey(entry.Key)
      if (next < listed.length) yield* recordListed(key)
      if (listed[next - 1] !== key) history.record(key, index, stamp, entry)
      if (slice.full(WRITE_UNITS + rowUnits(entry.Value?.length))) yield
    }
  }
  yield* recordListed(undefined)
}

export function* applyHistoryCommand(
  { index, history, before, write }: SlicedCommand,
  body: KVHistoryCommand,
  stamp: Stamp | undefined,
): Slices<Applied> {
  const changed = (result: Result): Applied => ({
    result,
    changes: write((txn) => txn.put('read-indexes', { Key: HISTORY_INDEX_KEY, Value: index })),
  })
  if (body.Op === 'compact') {
    history.compact(COMPACTION_STEP)
    return { result: { kind: 'done' }, changes: [] }
  }
  if (body.Op === 'purge') {
    return changed({ kind: 'number', value: yield* history.purge(kvKey(body.Key), body.Recurse, index) })
  }
  const rules = body.Rules ?? []
  if (body.Op !== 'rules' || rules.length > RETENTION_RULES_MAX || rules.some(({ Versions }) => Versions < 0)) {
    return { result: { kind: 'failed', message: `Invalid KV history operation '${body.Op}'` }, changes: [] }
  }
  const rulesIndex = body.RulesIndex || index
  if (rulesIndex <= (history.retention?.rulesIndex ?? 0)) return { result: { kind: 'bool', value: false }, changes: [] }
  const since = Math.max(before.tableIndex('kvs'), body.LoadedIndex)
  yield* history.setRules(rules, rulesIndex, since, Math.min(stamp?.time ?? 0, TIME_MAX))
  return changed({ kind: 'bool', value: true })
}

/**
 * Applies a restore as Consul applies the transaction that it is encoded as: all of it, or nothing if a key's index
 * differs. The result says which.
 */
export function* applyRestore(
  command: SlicedCommand,
  body: KVRestoreCommand,
  stamp: Stamp | undefined,
): Slices<Applied> {
  const { index, history, before, current, write } = command
  try {
    for (const ops of batchesOf(body)) {
      if (!ops.every((op) => isExpected(before, op))) return { result: { kind: 'bool', value: false }, changes: [] }
      if (body.Count > LISTED_CHANGES_MAX || body.Runs.length > 1) yield
    }
  } catch (error) {
    if (!(error instanceof ConsulError)) throw error
    return { result: { kind: 'failed', message: error.message }, changes: [] }
  }
  const changes: Change[] = []
  /** Of a large restore, the last change of each table but `kvs`. */
  const lastChanges = new Map<string, Change>()
  for (const ops of batchesOf(body)) {
    const written = write((txn) => {
      for (const { Verb, DirEnt } of ops) {
        const { Key, Value, Flags, LockIndex, ModifyIndex } = DirEnt
        const entry = { LockIndex, Key, Flags, Value, Session: '', CreateIndex: 0, ModifyIndex }
        if (Verb === 'cas') kvCas(txn, index, entry)
        else kvDeleteCas(txn, index, entry)
      }
    })
    if (history.isOn) recordChanges(history, index, stamp, written)
    for (const change of written) {
      if (body.Count <= LISTED_CHANGES_MAX) changes.push(change)
      else if (change.table === 'index') lastChanges.set(change.key, change)
      else if (change.table === 'tombstones') lastChanges.set('', change)
      else if (change.table !== 'kvs') changes.push(change)
    }
    if (body.Count > LISTED_CHANGES_MAX || body.Runs.length > 1) yield
  }
  if (body.Count > LISTED_CHANGES_MAX) {
    const prefix = kvKey(body.Prefix)
    const range = {
      has: (key: string) =>
        key.startsWith(prefix) && before.get('kvs', key)?.ModifyIndex !== current.get('kvs', key)?.ModifyIndex,
      hasUnder: (other: string) => prefix.startsWith(other) || other.startsWith(prefix),
      restore: (): never => {
        throw new Error('a restore is never rolled back')
      },
    }
    changes.push({ table: 'kvs', key: prefix, range })
    pushAll(changes, lastChanges.values())
  }
  return { result: { kind: 'bool', value: true }, changes }
}

function isExpected(txn: ReadTxn, { Verb, DirEnt }: RestoreOp): boolean {
  const existing = txn.get('kvs', kvKey(DirEnt.Key))
  if (existing === undefined) return Verb === 'delete-cas' || DirEnt.ModifyIndex === 0
  return existing.ModifyIndex === DirEnt.ModifyIndex
}

/** The operations, one slice at a time. */
function* batchesOf({ Runs }: KVRestoreCommand): Generator<RestoreOp[]> {
  const slice = new SliceCounter()
  let batch: RestoreOp[] = []
  for (const run of Runs) {
    for (const op of run.ops()) {
      batch.push(op)
      if (!slice.full(WRITE_UNITS + rowUnits(op.DirEnt.Value?.length))) continue
      yield batch
      batch = []
    }
  }
  yield batch
}
