/**
 * Reads of the KV history. The state at a point is the current one with every later change undone, so a read is exact
 * if all those changes are still recorded. Otherwise it returns no data, but the oldest point that can be read.
 */
import { rowUnits, SliceCounter, type Slices } from '../../../base/slices.ts'
import { textFromByteKey } from '../../../base/text/text.ts'
import type { Index } from '../../../base/text/units.ts'
import { ConsulError, ERRORS } from '../../../model/errors.ts'
import type { HistoryGone, HistoryPoint, KeyVersion, RetentionStatus } from '../../../model/kv/history.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { kvKey } from '../engine/tables.ts'
import { HISTORY_INDEX_KEY } from './apply.ts'
import { type HistoryView, unrecorded } from './history.ts'
import { NONE, type Origin, type PastValue } from './packed-records.ts'
import { type Gap, gapAt, type Horizon, horizonOf, isReached, later, type Rule, ruleFor } from './retention.ts'
import type { VersionView } from './version-log.ts'

export type Visible = ((key: string) => boolean) | undefined

const ABSENT: PastValue = { Value: null, Flags: 0n, LockIndex: 0, Session: '', CreateIndex: 0 }
const REASONS = {
  unrecorded: 'no history is retained for this key, or for some keys under this prefix',
  dropped: 'the history does not reach back to this point',
  gap: 'the history has a gap at this point, because a snapshot was restored or a server without history was the leader',
}

/** The index of the last purge or change of the rules. Adds it to the watch set. */
export function historyIndex(txn: ReadTxn): Index {
  return txn.get('read-indexes', HISTORY_INDEX_KEY)?.Value ?? 0
}

/** The versions of a key below the index `before`, newest first. */
export function* keyVersions(txn: ReadTxn, Key: string, before: Index, limit: number): Slices<KeyVersion[]> {
  const { versions } = txn.history()
  const { records } = versions
  const slice = new SliceCounter()
  const found: KeyVersion[] = []
  const current = txn.get('kvs', kvKey(Key))
  /** The record that holds the value of the next version; `NONE` for the current one. */
  let holder = NONE
  const add = (origin: Origin) => {
    if (origin.index === 0 || origin.index >= before) return
    found.push(versionOf(Key, origin, holder === NONE ? current : records.before(holder)))
  }
  let address = versions.newest(kvKey(Key))
  if (address === NONE) add(unrecorded(current))
  while (address !== NONE && found.length < limit) {
    if (!records.isPurge(address)) {
      add(records.change(address))
      holder = address
    }
    const older = versions.older(address)
    if (older === NONE && found.length < limit) add(records.previous(address))
    if (slice.full(rowUnits(records.valueBytes(address)))) yield
    address = older
  }
  return found
}

/** The latest deletions of keys with the prefix whose last value is retained: newest first, and then by key. */
export function* deletedKeys(txn: ReadTxn, Prefix: string, limit: number, visible: Visible): Slices<KeyVersion[]> {
  const { versions } = txn.history()
  const { records } = versions
  const slice = new SliceCounter()
  // Watch the whole prefix.
  txn.prefix('kvs', kvKey(Prefix))
  let found: { Key: string; address: number }[] = []
  const prune = () => {
    found = found.sort((a, b) => records.index(b.address) - records.index(a.address)).slice(0, limit)
  }
  for (const [key, address] of versions.under(kvKey(Prefix))) {
    if (slice.full()) yield
    if (address === NONE || records.isPurge(address) || txn.get('kvs', key) !== undefined) continue
    const Key = textFromByteKey(key)
    if (visible !== undefined && !visible(Key)) continue
    if (found.push({ Key, address }) >= 2 * limit) prune()
  }
  prune()
  return found.map(({ Key, address }) => versionOf(Key, records.change(address), undefined))
}

export function versionOf(
  Key: string,
  { index, time, timed, accessor, identity }: Origin,
  value: PastValue | undefined,
): KeyVersion {
  const { LockIndex, Flags, Value, Session, CreateIndex } = value ?? ABSENT
  const [Deleted, Time] = [value === undefined, timed ? time : 0]
  return {
    LockIndex,
    Key,
    Flags,
    Value,
    Session,
    CreateIndex,
    ModifyIndex: index,
    Deleted,
    Time,
    AccessorID: accessor,
    ...(identity !== undefined && { Identity: identity }),
  }
}

/** A key that has changed since a point. */
export interface ChangedKey {
  Key: string
  /** Undefined if it was absent. */
  past: DirEntry | undefined
}

/**
 * Calls `visit` for each key that has changed since the point, in order. It may be called even if the point turns out
 * to be gone.
 * @param visible keys that it rejects are not visited, and do not limit how far back the others can be read
 * @param skipped rules whose keys count as outside the tree
 * @throws ConsulError future-index for an index that this server has not applied
 */
export function* changedSince(
  txn: ReadTxn,
  Key: string,
  isTree: boolean,
  point: HistoryPoint,
  visible: Visible,
  visit: (changed: ChangedKey) => void,
  skipped: readonly Rule[] = [],
): Slices<HistoryGone | null> {
  const history = txn.history()
  const { versions, applied, retention } = history
  const key = kvKey(Key)
  if (point.Index !== undefined && point.Index > applied) {
    throw new ConsulError('future-index', `Invalid at: ${ERRORS['future-index'].text}, the latest is ${applied}`)
  }
  const rules = retention?.rules ?? []
  const horizon =
    retention && horizonOf({ ...retention, rules: rules.filter((rule) => !skipped.includes(rule)) }, key, isTree)
  let oldest = horizon
  let isExact = horizon !== undefined && isReached(horizon, point)
  const slice = new SliceCounter()
  for (const [each, newest] of isTree ? versions.under(key) : [[key, versions.newest(key)] as const]) {
    if (slice.full()) yield
    if (isTree && newest === NONE) continue
    if (skipped.length > 0 && skipped.includes(ruleFor(rules, each)!)) continue
    // Walk back to the oldest change after the point, and on to the change that made the version at the point.
    let undone = NONE
    let made: Origin | undefined
    for (let address = newest; address !== NONE && made === undefined;) {
      const isPurge = versions.records.isPurge(address)
      const change = versions.records.change(address)
      if (!isPurge && isReached(change, point)) made = change
      else {
        if (!isPurge) undone = address
        const older = versions.older(address)
        if (older === NONE) made = versions.records.previous(address)
        address = older
      }
      if (slice.full(rowUnits(undone === NONE ? 0 : versions.records.valueBytes(undone)))) yield
    }
    made ??= unrecorded(txn.get('kvs', each))
    const isKnown = made.time > 0 || (made.index > 0 && point.Index !== undefined)
    if (undone === NONE && isTree && (!isKnown || isReached(made, point))) continue
    const name = textFromByteKey(each)
    if (visible !== undefined && !visible(name)) continue
    if (isKnown && !isTree) {
      // A single key needs no horizon: its version is known to have lasted from that change to the next.
      isExact = isReached(made, point)
      oldest = { index: made.index, time: made.time || (horizon?.time ?? 0) }
      if (made.time === 0 && horizon !== undefined) isExact ||= isReached(horizon, point)
    } else if (made.time > 0 && !isReached(made, point)) {
      isExact = false
      oldest &&= later(oldest, made)
    }
    if (isExact && undone !== NONE) visit({ Key: name, past: pastEntry(versions, undone, name, made.index) })
  }
  return isExact ? goneInGap(history, point) : gone(history, oldest)
}

function pastEntry(versions: VersionView, address: number, Key: string, ModifyIndex: Index): DirEntry | undefined {
  const past = versions.records.before(address)
  if (past === undefined) return undefined
  const { LockIndex, Flags, Value, Session, CreateIndex } = past
  return { LockIndex, Key, Flags, Value, Session, CreateIndex, ModifyIndex }
}

/** @param oldest undefined if only the present is known */
export function gone({ applied, retention }: HistoryView, oldest: Horizon | undefined): HistoryGone {
  if (oldest === undefined) return { Reason: REASONS.unrecorded, OldestIndex: applied, OldestTime: 0 }
  // The time of a change without a stamp lies in a gap.
  const gap = gapAt(retention?.gaps ?? [], { Time: oldest.time })
  return { Reason: REASONS.dropped, OldestIndex: oldest.index, OldestTime: gap?.untilTime ?? oldest.time }
}

function goneInGap({ retention }: HistoryView, point: HistoryPoint): HistoryGone | null {
  const gap = gapAt(retention?.gaps ?? [], point)
  return gap === undefined ? null : goneUntil(gap)
}

/** A gap of only times has no index: `OldestIndex` is then 0. */
export function goneUntil(gap: Gap): HistoryGone {
  return { Reason: REASONS.gap, OldestIndex: gap.beforeIndex, OldestTime: gap.untilTime }
}

/** A key or a tree as it was at the point. */
export function* entriesAt(
  txn: ReadTxn,
  Key: string,
  isTree: boolean,
  point: HistoryPoint,
  visible: Visible,
): Slices<{ entries: DirEntry[]; gone: HistoryGone | null }> {
  const current = isTree ? txn.prefix('kvs', kvKey(Key)) : [txn.get('kvs', kvKey(Key))]
  const changed: ChangedKey[] = []
  const gone = yield* changedSince(txn, Key, isTree, point, visible, (each) => changed.push(each))
  const entries: DirEntry[] = []
  if (gone !== null) return { entries, gone }
  const slice = new SliceCounter()
  let next = 0
  function* addPastUpTo(key: string | undefined): Slices<void> {
    for (; next < changed.length && (key === undefined || kvKey(changed[next]!.Key) <= key); next++) {
      const { past } = changed[next]!
      if (past !== undefined) entries.push(past)
      if (slice.full()) yield
    }
  }
  for (const entry of current) {
    if (entry === undefined) continue
    if (next < changed.length) yield* addPastUpTo(kvKey(entry.Key))
    if (changed[next - 1]?.Key !== entry.Key && (visible === undefined || visible(entry.Key))) entries.push(entry)
    if (slice.full(rowUnits(entry.Value?.length))) yield
  }
  yield* addPastUpTo(undefined)
  return { entries, gone }
}

export function retentionStatus({ retention }: HistoryView): RetentionStatus[] {
  return (retention?.rules ?? []).map(({ limits, records, bytes, horizon }) => ({
    ...limits,
    UsedVersions: records,
    UsedBytes: bytes,
    OldestIndex: horizon.index,
    OldestTime: horizon.time,
  }))
}
