/**
 * Applies KV commands and implements KV reads with their indexes. See docs/internals/fsm-and-snapshots.md. Source:
 * Consul's agent/consul/state/kvs.go and graveyard.go.
 */

import { sameBytes } from '../../../base/bytes/same-bytes.ts'
import { rowUnits, SliceCounter, type Slices } from '../../../base/slices.ts'
import { byteKey } from '../../../base/text/text.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Result } from '../../../model/command.ts'
import type { DirEntry, IndexedDirEntries, IndexedKeyList, KVSRequest } from '../../../model/kv/kv.ts'
import type { Found } from '../../../model/query.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { setTableIndex } from '../engine/table-indexes.ts'
import { kvKey, sessionKey } from '../engine/tables.ts'
import { watchNearestPrefix } from '../engine/watch.ts'
import { LOOKUP, ROW_WRITE } from '../engine/write-costs.ts'
import { raiseReadIndex, readIndex } from '../read-indexes.ts'

const DONE: Result = { kind: 'done' }
const TRUE: Result = { kind: 'bool', value: true }
const FALSE: Result = { kind: 'bool', value: false }

export function applyKVS(txn: WriteTxn, index: Index, body: KVSRequest): Result {
  const entry = body.DirEnt
  switch (body.Op) {
    case 'set':
      kvSet(txn, index, entry)
      return DONE
    case 'cas':
      return kvCas(txn, index, entry) ? TRUE : FALSE
    case 'delete':
      kvDelete(txn, index, entry.Key)
      return DONE
    case 'delete-cas':
      return kvDeleteCas(txn, index, entry) ? TRUE : FALSE
    case 'delete-tree':
      kvDeleteTree(txn, index, entry.Key)
      return DONE
    case 'lock':
      return kvLock(txn, index, entry)
    case 'unlock':
      return kvUnlock(txn, index, entry)
    default:
      // Other servers may have written the log. An unknown operation fails the command, as it does in Consul.
      return { kind: 'failed', message: `Invalid KVS operation '${String(body.Op)}'` }
  }
}

/**
 * Sets the value and flags. Keeps the session, and takes the lock index from the request (0 for a plain set).
 * @returns the entry as it is stored
 */
export function kvSet(txn: WriteTxn, index: Index, entry: DirEntry): DirEntry {
  const existing = txn.get('kvs', kvKey(entry.Key))
  return store(txn, index, existing, entry, entry.LockIndex, existing === undefined ? '' : existing.Session)
}

/**
 * Sets the entry if its ModifyIndex matches; 0 means that the key must not exist.
 * @returns whether it was set
 */
export function kvCas(txn: WriteTxn, index: Index, entry: DirEntry): boolean {
  const existing = txn.get('kvs', kvKey(entry.Key))
  if ((existing === undefined ? 0 : existing.ModifyIndex) !== entry.ModifyIndex) return false
  store(txn, index, existing, entry, entry.LockIndex, existing === undefined ? '' : existing.Session)
  return true
}

export function kvDelete(txn: WriteTxn, index: Index, key: string): void {
  if (txn.get('kvs', kvKey(key)) !== undefined) deleteExisting(txn, index, key)
}

function deleteExisting(txn: WriteTxn, index: Index, key: string): void {
  addTombstone(txn, index, key)
  txn.delete('kvs', kvKey(key))
  setTableIndex(txn, 'kvs', index)
}

/** @returns whether the key is now absent; true for a missing key regardless of the index */
export function kvDeleteCas(txn: WriteTxn, index: Index, entry: DirEntry): boolean {
  const existing = txn.get('kvs', kvKey(entry.Key))
  if (existing === undefined) return true
  if (existing.ModifyIndex !== entry.ModifyIndex) return false
  deleteExisting(txn, index, entry.Key)
  return true
}

/** Leaves one tombstone for the whole prefix. As in Consul, the empty prefix leaves none. */
export function kvDeleteTree(txn: WriteTxn, index: Index, prefix: string): void {
  const keyPrefix = kvKey(prefix)
  if (txn.prefix('kvs', keyPrefix)[Symbol.iterator]().next().done === true) return
  txn.deleteUnder('kvs', keyPrefix)
  if (prefix === '') raiseReadIndex(txn, index, 'all keys', '')
  else addTombstone(txn, index, prefix)
  setTableIndex(txn, 'kvs', index)
}

export function kvLock(txn: WriteTxn, index: Index, entry: DirEntry): Result {
  const message = lockSessionError(txn, entry.Session)
  if (message !== undefined) return { kind: 'failed', message }
  const existing = txn.get('kvs', kvKey(entry.Key))
  if (existing === undefined) {
    store(txn, index, existing, entry, 1, entry.Session)
    return TRUE
  }
  if (existing.Session === entry.Session) {
    store(txn, index, existing, entry, existing.LockIndex, entry.Session)
    return TRUE
  }
  if (existing.Session !== '') return FALSE
  store(txn, index, existing, entry, existing.LockIndex + 1, entry.Session)
  return TRUE
}

/** Why a session cannot lock any key. */
export function lockSessionError(txn: ReadTxn, id: string): string | undefined {
  if (id === '') return 'missing session'
  return txn.get('sessions', sessionKey(id)) === undefined ? `invalid session ${JSON.stringify(id)}` : undefined
}

export function kvUnlock(txn: WriteTxn, index: Index, entry: DirEntry): Result {
  if (entry.Session === '') return { kind: 'failed', message: 'missing session' }
  const existing = txn.get('kvs', kvKey(entry.Key))
  if (existing === undefined || existing.Session !== entry.Session) return FALSE
  store(txn, index, existing, entry, existing.LockIndex, '')
  return TRUE
}

/** Releases the lock of an entry whose session was destroyed. The entry keeps its expiry. */
export function kvRelease(txn: WriteTxn, index: Index, existing: DirEntry): void {
  store(txn, index, existing, existing, existing.LockIndex, '')
}

/**
 * Writes the entry unless it is unchanged, in which case no index advances either. The expiry is replaced but is no
 * change, so that the indexes are those of a server without expiry (core/methods/kv/expiry.ts).
 */
function store(
  txn: WriteTxn,
  index: Index,
  existing: DirEntry | undefined,
  entry: DirEntry,
  lockIndex: Index,
  session: string,
): DirEntry {
  const isUnchanged =
    existing !== undefined &&
    existing.LockIndex === lockIndex &&
    existing.Session === session &&
    existing.Flags === entry.Flags &&
    bytesEqual(existing.Value, entry.Value)
  if (isUnchanged && existing.Deadline === entry.Deadline) return existing
  const row: DirEntry = {
    LockIndex: lockIndex,
    Key: existing === undefined ? entry.Key : existing.Key,
    Flags: entry.Flags,
    Value: entry.Value,
    Session: session,
    CreateIndex: existing === undefined ? index : existing.CreateIndex,
    ModifyIndex: isUnchanged ? existing.ModifyIndex : index,
  }
  if (entry.Deadline !== undefined) {
    row.ExpiresAt = entry.ExpiresAt
    row.Deadline = entry.Deadline
  }
  txn.put('kvs', row)
  if (!isUnchanged) setTableIndex(txn, 'kvs', index)
  return row
}

function addTombstone(txn: WriteTxn, index: Index, key: string): void {
  txn.put('tombstones', { Key: key, Index: index })
  setTableIndex(txn, 'tombstones', index)
}

/** As in Consul, null equals empty: overwriting one with the other is not a change. */
export function bytesEqual(a: Uint8Array | null, b: Uint8Array | null): boolean {
  if (a === null || b === null) return (a === null ? 0 : a.length) === (b === null ? 0 : b.length)
  return sameBytes(a, b)
}

/** Deletes tombstones up to and including an index. No table index changes. */
export function* reapTombstones(txn: WriteTxn, upTo: Index): Slices<Result> {
  for (const tombstone of txn.prefix('tombstones', '')) {
    if (tombstone.Index <= upTo) txn.delete('tombstones', kvKey(tombstone.Key))
    if (txn.slice.full(tombstone.Index <= upTo ? ROW_WRITE : LOOKUP)) yield
  }
  return { kind: 'done' }
}

/** The index of the last KV write or deletion, returned by reads that find nothing. */
export function kvTableIndex(txn: ReadTxn): Index {
  return Math.max(txn.tableIndex('kvs'), txn.tableIndex('tombstones'))
}

export function kvGet(txn: ReadTxn, key: string): Found<IndexedDirEntries> {
  const entry = txn.get('kvs', kvKey(key))
  if (entry === undefined) return { Index: kvTableIndex(txn), Entries: null }
  return { Index: entry.ModifyIndex, Entries: [entry] }
}

/** Entries that are not `visible` are omitted but still count towards the index. */
export function* kvListSlices(
  txn: ReadTxn,
  prefix: string,
  visible?: (key: string) => boolean,
): Slices<Found<IndexedDirEntries>> {
  const entries: DirEntry[] = []
  const slice = new SliceCounter()
  let highestIndex = 0
  for (const entry of txn.prefix('kvs', kvKey(prefix))) {
    if (slice.full(rowUnits(entry.Value === null ? 0 : entry.Value.length))) yield
    if (entry.ModifyIndex > highestIndex) highestIndex = entry.ModifyIndex
    if (visible === undefined || visible(entry.Key)) entries.push(entry)
  }
  return { Index: yield* listIndex(txn, prefix, highestIndex), Entries: entries.length === 0 ? null : entries }
}

/**
 * Lists the keys under a prefix. With a separator, keys are truncated after its first occurrence past the prefix and
 * deduplicated. Collapsed keys and keys that are not `visible` still count towards the index.
 */
export function* kvKeysSlices(
  txn: ReadTxn,
  prefix: string,
  separator: string,
  visible?: (key: string) => boolean,
): Slices<Found<IndexedKeyList>> {
  const keys: string[] = []
  const slice = new SliceCounter()
  const keyPrefix = kvKey(prefix)
  let highestIndex = 0
  let branch: string | undefined
  /** Number of entries seen in the current branch, that is, under the last key truncated at the separator. */
  let seen = 0
  /**
   * The response's index. Once it is known, the rest of a branch can be skipped. Null if only a full scan can determine
   * it.
   */
  let index: Index | null | undefined
  // Only for the watch set.
  txn.prefix('kvs', keyPrefix)
  const entries = txn.entries()
  let rows = entries.withoutValues(keyPrefix)[Symbol.iterator]()
  for (let step = rows.next(); step.done !== true; step = rows.next()) {
    const entry = step.value
    if (slice.full()) yield
    if (entry.ModifyIndex > highestIndex) highestIndex = entry.ModifyIndex
    if (branch !== undefined && entry.Key.startsWith(branch)) {
      seen += 1
      if (seen < SEEK_THRESHOLD || index === null) continue
      index ??=
        prefix === '' ? kvTableIndex(txn) : (txn.highestUnder(keyPrefix, yield* withTombstones(txn, prefix, 0)) ?? null)
      if (index !== null) rows = entries.withoutValues(keyPrefix, kvKey(branch))[Symbol.iterator]()
      continue
    }
    if (visible !== undefined && !visible(entry.Key)) continue
    const at = separator === '' ? -1 : entry.Key.indexOf(separator, prefix.length)
    if (at < 0) {
      keys.push(entry.Key)
      continue
    }
    branch = entry.Key.slice(0, at + separator.length)
    seen = 0
    keys.push(branch)
  }
  return { Index: index ?? (yield* listIndex(txn, prefix, highestIndex)), Keys: keys.length === 0 ? null : keys }
}

/** Number of entries in a branch after which it pays to seek past the rest. */
const SEEK_THRESHOLD = 16

/** Below this number of tombstones, a scan is faster than a search of the latest ones. */
const SEARCH_THRESHOLD = 64

/** The maximum of `known` and the indexes of the tombstones under the prefix. */
function* withTombstones(txn: ReadTxn, prefix: string, known: Index): Slices<Index> {
  const keyPrefix = byteKey(prefix)
  const slice = new SliceCounter()
  let highestIndex = known
  let seen = 0
  for (const tombstone of txn.prefix('tombstones', keyPrefix)) {
    if (tombstone.Index > highestIndex) highestIndex = tombstone.Index
    const found = ++seen === SEARCH_THRESHOLD ? txn.highestUnder(keyPrefix, highestIndex, 'tombstones') : undefined
    if (found !== undefined) return found
    if (slice.full()) yield
  }
  return highestIndex
}

/** The index of the last write or known deletion below the prefix; 0 if there is neither. */
export function* lastChangeUnder(txn: ReadTxn, prefix: string): Slices<Index> {
  const { Index, Keys } = yield* kvKeysSlices(txn, prefix, '/')
  return Keys?.length ? Index : yield* withTombstones(txn, prefix, 0)
}

function* listIndex(txn: ReadTxn, prefix: string, highest: Index): Slices<Index> {
  if (prefix === '') return kvTableIndex(txn)
  const highestIndex = yield* withTombstones(txn, prefix, highest)
  // A remaining entry is newer than any deletion of a tree around it.
  if (highest > 0) return highestIndex
  if (highestIndex > 0) return Math.max(highestIndex, enclosingDeletionIndex(txn, kvKey(prefix)))
  watchNearestPrefix(txn, kvKey(prefix))
  return kvTableIndex(txn)
}

/** Up to this length of a prefix, each shorter prefix is looked up. */
const ENCLOSED_PREFIX_MAX = 1024

/** The last deletion of a tree that contains the prefix. Its only tombstone is outside the prefix. */
function enclosingDeletionIndex(txn: ReadTxn, keyPrefix: string): Index {
  if (keyPrefix.length > ENCLOSED_PREFIX_MAX) return kvTableIndex(txn)
  let index = readIndex(txn, 'all keys', '')
  for (let length = 1; length < keyPrefix.length; length++) {
    index = Math.max(index, txn.get('tombstones', keyPrefix.slice(0, length))?.Index ?? 0)
  }
  return index
}

const HEX_PAIRS = /^(?:[0-9a-fA-F]{2})*$/

/**
 * Returns Consul's error message for a malformed session ID, or undefined if it is well formed. Source: go-memdb's
 * UUIDFieldIndex, on which the session tables are keyed.
 */
export function sessionIdError(id: string): string | undefined {
  if (id.length !== 36) return 'index error: UUID must be 36 characters'
  const hyphens = id.split('-').length - 1
  if (hyphens > 4) return `index error: UUID should have maximum of 4 "-"; got ${hyphens}`
  const digits = id.replaceAll('-', '')
  if (digits.length % 2 !== 0) return 'index error: Input (without hyphens) must be even length'
  if (HEX_PAIRS.test(digits)) return undefined
  const bad = digits.search(/[^0-9a-fA-F]/)
  return `index error: Invalid UUID: encoding/hex: invalid byte: ${describeByte(digits.charCodeAt(bad))}`
}

/** Formats a byte like Go's `%#U`. */
function describeByte(code: number): string {
  const hex = code.toString(16).toUpperCase().padStart(4, '0')
  return code >= 0x20 && code !== 0x7f ? `U+${hex} '${String.fromCharCode(code)}'` : `U+${hex}`
}
