/** From disk to a state that stands: what a server finds when it starts, the newest snapshot and the log behind it. */
import type { Log } from '../../base/log.ts'
import type { Instrument } from '../../base/metrics.ts'
import type { Index, Instant } from '../../base/units.ts'
import type { SnapshotMeta } from '../../core/raft/messages.ts'
import type { Saved } from '../../core/raft/raft.ts'
import type { Store } from '../../core/store/store.ts'
import { REPLACE_DATA_DIR } from '../../host/disk/error.ts'
import type { Disk, LogDisk, SnapshotDisk } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import { readState } from '../../wire/archive/snapshot.ts'
import { decodeMeta } from '../../wire/archive/snapshot-meta.ts'
import { ChunkAssembler } from '../../wire/raft/chunking.ts'
import { type LocalServer, withoutLost } from './lost-log.ts'

export interface OpenedState {
  store: Store
  saved: Saved
  logDisk: LogDisk
  snapshots: SnapshotDisk
  kept: KeptSnapshots
  /** Holds the pieces of commands that were incomplete when the snapshot was taken. */
  chunks: ChunkAssembler
}

/** The last indexes of the newest snapshot and of the one before it; 0 for none. */
export interface KeptSnapshots {
  newest: Index
  before: Index
}

/** Told what it takes to read a snapshot back. */
export interface RestoreMeter {
  now(): Instant
  restored: Instrument
}

export interface OpenOptions {
  meter?: RestoreMeter
  /** An operator wants the server to go on with what its disk still has. */
  accepted?: boolean
  self: LocalServer
}

/** @param store empty */
export async function openState(
  store: Store,
  disk: Pick<Disk, 'openLog' | 'openSnapshots'>,
  log: Log,
  { meter, accepted = false, self }: OpenOptions,
): Promise<OpenedState> {
  const chunks = new ChunkAssembler()
  const snapshots = await disk.openSnapshots()
  const found = await snapshots.open()
  const snapshot = found && metaOf(found)
  const kept = { newest: snapshot?.index ?? 0, before: 0 }
  const openedLog = await disk.openLog()
  // With the entry that the snapshot ends with, if it is still there: its term tells whether the log goes with the snapshot.
  const loaded = await openedLog.load(Math.max(1, kept.newest))
  const { hardState, entries, last } = await withoutLost({ disk: openedLog, loaded, snapshot, accepted, self, log })
  const saved = { hardState, snapshot, entries }
  const logDisk = reachingBack(openedLog, last, kept)
  if (isGap(saved, last)) {
    if (!isGivenUp(saved, last)) throw new ConsulError('refused', gapText(saved))
    saved.entries = []
    await logDisk.write({ truncateFrom: kept.newest + 1, entries: [], hardState: null, compactTo: null })
  }
  if (found !== null) {
    const began = meter?.now() ?? 0
    await restoreState(found, store, chunks, log)
    meter?.restored.add(meter.now() - began)
  }
  return { store, saved, logDisk, snapshots, kept, chunks }
}

/**
 * What was acknowledged lies in the gap: a server that went on without it would serve a past that never was.
 * @param last where the log ended, also when no entry is left of it
 */
function isGap({ snapshot, entries }: Saved, last: Index): boolean {
  const next = (snapshot?.index ?? 0) + 1
  const first = entries[0]?.index
  return first === undefined ? last >= next : first > next
}

/** A crash came after a leader's snapshot had taken the place of ours, and before the log had followed. */
function isGivenUp({ hardState: { floor }, snapshot, entries }: Saved, last: Index): boolean {
  if (floor === null || snapshot === null) return false
  return last <= floor.index && (entries.at(-1)?.term ?? 0) <= floor.term
}

function gapText({ snapshot, entries }: Saved): string {
  const first = entries[0]?.index
  const state =
    snapshot === null ? 'no snapshot can be used' : `the newest usable snapshot ends with entry ${snapshot.index}`
  const log = first === undefined ? 'the raft log is empty' : `the raft log begins with entry ${first}`
  return `the data directory is incomplete: ${state}, and ${log}. ${REPLACE_DATA_DIR}`
}

/** The log, kept back to the snapshot before the newest: should the newest turn out broken, nothing is missing. */
function reachingBack(disk: LogDisk, last: Index, kept: KeptSnapshots): LogDisk {
  return {
    ...disk,
    write(change) {
      const { truncateFrom, entries, compactTo } = change
      if (truncateFrom !== null) last = Math.min(last, truncateFrom - 1)
      last = entries.at(-1)?.index ?? last
      // A snapshot from beyond the log's end replaces all of it.
      if (compactTo === null || compactTo > last) return disk.write(change)
      return disk.write({ ...change, compactTo: Math.min(compactTo, kept.before) })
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
  const { pending } = await readState(found.state, replacement.txn)
  for (const { term, data, ...note } of pending) chunks.add(term, note, data)
  replacement.commit(index)
  log.info('restored from snapshot', { id, index })
}
