/**
 * Loads a server's state at startup from the newest snapshot and the log after it.
 *
 * Together they must cover every index up to the end of the log. A server that started with a gap would apply later
 * entries to a state that lacks earlier ones, and so diverge without noticing. It refuses to start instead (`hasGap`).
 */

import type { Log } from '../../base/logging/log.ts'
import type { Instrument } from '../../base/metrics/metrics.ts'
import type { Index, Instant, WallMs } from '../../base/text/units.ts'
import type { LogEnd, SnapshotMeta } from '../../core/raft/messages.ts'
import type { PersistedState } from '../../core/raft/raft.ts'
import type { Store } from '../../core/store/store.ts'
import { REPLACE_DATA_DIR } from '../../host/disk/error.ts'
import type { Disk, LogDisk, SnapshotDisk } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import { decodeSeedMeta, type SeedMeta } from '../../wire/archive/seed-meta.ts'
import { readState } from '../../wire/archive/snapshot.ts'
import { decodeMeta, timeOfSnapshotId } from '../../wire/archive/snapshot-meta.ts'
import { ChunkAssembler } from '../../wire/raft/chunking.ts'
import { type LocalServer, recoverLostEntries } from './lost-log.ts'

export interface OpenedState {
  store: Store
  saved: PersistedState
  /** The last entry that this server had applied before it stopped, if that is known. */
  appliedBefore?: LogEnd | undefined
  /** When the loaded snapshot was taken, if its ID tells. */
  snapshotTakenAt?: WallMs | undefined
  /** Set if the newest snapshot is a seed, which is not loaded (seed.ts). */
  seed?: SeedMeta | undefined
  logDisk: LogDisk
  snapshots: SnapshotDisk
  retained: RetainedSnapshots
  /** Holds the chunks of commands that were incomplete when the snapshot was taken. */
  chunks: ChunkAssembler
}

/** The last indexes of the newest and the previous snapshot; 0 for none. */
export interface RetainedSnapshots {
  newest: Index
  previous: Index
}

/** Records how long a snapshot restore takes. */
export interface RestoreMeter {
  now(): Instant
  restored: Instrument
}

export interface OpenOptions {
  meter?: RestoreMeter
  /** An operator has accepted the loss of log entries, by writing peers.json. */
  accepted?: boolean
  self: LocalServer
}

/** @param store must be empty */
export async function openState(
  store: Store,
  disk: Pick<Disk, 'openLog' | 'openSnapshots'>,
  log: Log,
  { meter, accepted = false, self }: OpenOptions,
): Promise<OpenedState> {
  const chunks = new ChunkAssembler()
  const snapshots = await disk.openSnapshots()
  const newest = await snapshots.open()
  const seed = newest === null ? undefined : decodeSeedMeta(newest.meta)
  const found = seed === undefined ? newest : null
  const snapshot = found && metaOf(found)
  const retained = { newest: snapshot?.index ?? 0, previous: 0 }
  const openedLog = await disk.openLog()
  // Include the snapshot's last entry, whose term shows whether the log matches the snapshot.
  const loaded = await openedLog.load(Math.max(1, retained.newest))
  const { hardState, entries, last } = await recoverLostEntries({
    disk: openedLog,
    loaded,
    snapshot,
    accepted,
    self,
    log,
  })
  const saved = { hardState, snapshot, entries }
  const logDisk = retainingFallbackEntries(openedLog, last, retained)
  if (hasGap(saved, last)) {
    if (!isDiscardedLog(saved, last)) throw new ConsulError('refused', gapMessage(saved))
    saved.entries = []
    await logDisk.write({ truncateFrom: retained.newest + 1, entries: [], hardState: null, compactTo: null })
  }
  if (found !== null) {
    const startedAt = meter?.now() ?? 0
    await restoreState(found, store, chunks, log)
    meter?.restored.add(meter.now() - startedAt)
  }
  const snapshotTakenAt = found === null ? undefined : timeOfSnapshotId(decodeMeta(found.meta).id)
  return { store, saved, appliedBefore: loaded.applied, seed, snapshotTakenAt, logDisk, snapshots, retained, chunks }
}

/**
 * Whether entries are missing between the snapshot and the log. Starting without them would lose acknowledged writes.
 * @param last the log's last index, even if all entries are compacted
 */
function hasGap({ snapshot, entries }: PersistedState, last: Index): boolean {
  const next = (snapshot?.index ?? 0) + 1
  const first = entries[0]?.index
  return first === undefined ? last >= next : first > next
}

/**
 * Whether we crashed after a leader's snapshot replaced our diverged state, but before the old log was dropped. That
 * snapshot may end before the old log begins, which looks like a gap. The vote floor records where the diverged log
 * ended (`rejectDiverged` in core/raft/follower.ts), so a log that does not pass it is that log, and may be dropped.
 */
function isDiscardedLog({ hardState: { floor }, snapshot, entries }: PersistedState, last: Index): boolean {
  if (floor === null || snapshot === null) return false
  return last <= floor.index && (entries.at(-1)?.term ?? 0) <= floor.term
}

function gapMessage({ snapshot, entries }: PersistedState): string {
  const first = entries[0]?.index
  const state =
    snapshot === null ? 'no snapshot can be used' : `the newest usable snapshot ends with entry ${snapshot.index}`
  const log = first === undefined ? 'the raft log is empty' : `the raft log begins with entry ${first}`
  return `the data directory is incomplete: ${state}, and ${log}. ${REPLACE_DATA_DIR}`
}

/**
 * Limits compaction on disk to the previous snapshot. If the newest snapshot turns out to be corrupt, the previous one
 * is usable only with all the entries that follow it.
 */
function retainingFallbackEntries(disk: LogDisk, last: Index, retained: RetainedSnapshots): LogDisk {
  return {
    ...disk,
    write(change) {
      const { truncateFrom, entries, compactTo } = change
      if (truncateFrom !== null) last = Math.min(last, truncateFrom - 1)
      last = entries.at(-1)?.index ?? last
      // A snapshot beyond the end of the log replaces the whole log.
      if (compactTo === null || compactTo > last) return disk.write(change)
      return disk.write({ ...change, compactTo: Math.min(compactTo, retained.previous) })
    },
  }
}

function metaOf(found: { meta: Uint8Array }): SnapshotMeta {
  const { id: _id, size: _size, ...meta } = decodeMeta(found.meta)
  return meta
}

async function restoreState(
  found: { meta: Uint8Array; state: AsyncIterable<Uint8Array> },
  store: Store,
  chunks: ChunkAssembler,
  log: Log,
): Promise<void> {
  const { id, index } = decodeMeta(found.meta)
  const replacement = store.replace()
  const { pending } = await readState(found.state, replacement.txn, index)
  for (const { term, data, ...info } of pending) chunks.add(term, info, data)
  replacement.commit(index)
  log.named('raft').info('restored from snapshot', { id, index })
}
