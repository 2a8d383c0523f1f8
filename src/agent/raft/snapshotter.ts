/**
 * Takes periodic snapshots, to keep the log short and restarts fast (Raft paper, section 7).
 *
 * A snapshot must hold exactly the effects of the entries up to its index, and must be durable before those entries are
 * dropped. `takeSnapshot` keeps both rules.
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { LogSize } from '../../core/raft/log.ts'
import { retentionBound } from '../../core/raft/retained-log.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host, LogDisk, SnapshotDisk } from '../../host/host.ts'
import { encodeState } from '../../wire/archive/snapshot.ts'
import { encodeMeta, snapshotId } from '../../wire/archive/snapshot-meta.ts'
import type { ChunkAssembler } from '../../wire/raft/chunking.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { type SnapshotMeters, snapshotMeters } from '../telemetry/raft-meters.ts'
import type { EntryMarks } from './entry-marks.ts'
import { type InstallDeps, yieldingBetween } from './install.ts'
import type { RetainedSnapshots } from './open-state.ts'
import { RecentLog } from './recent-log.ts'
import type { Replica } from './replica.ts'

/** A snapshot is due after this much log however few the entries, because a restart loads them into memory. */
const LOG_BYTES_MAX = 64 << 20
/** Upper limit on the interval between threshold checks. Consul's `raft_snapshot_interval` is normally longer. */
const CHECK_INTERVAL_MS_MAX = 5_000
/** The maximum interval between checks while the disk is full, when writes are rejected until a snapshot succeeds. */
const DISK_FULL_CHECK_INTERVAL_MS_MAX = 1_000
/** A failed snapshot is retried after this long, or sooner once new entries may have made the state smaller. */
const RETRY_MS = 30_000
/** Pause for this many times a snapshot's duration, so that a large, busy state is not snapshotted continuously. */
const PAUSE_FACTOR = 2
/**
 * A due snapshot waits up to this many checks for a chunked command to complete. Consul discards the chunks of a
 * snapshot that it installs when the next one arrives, and would miss the command.
 */
const DEFERRALS_MAX = 3

/** Consul refuses shorter intervals, and takes 0 for the default. */
const CHECK_INTERVAL_MS_MIN = 5

export type SnapshotSettings = Pick<RuntimeConfig, 'raftSnapshotInterval' | 'raftSnapshotThreshold'> &
  Partial<Pick<RuntimeConfig, 'raftTrailingLogs'>>

/** The size of the log, and the limits that let a restart load it into memory. */
interface LogMemory {
  size(): LogSize
  /** Beyond it, a snapshot is taken at once. */
  bytesMax(): number
  /** For the entries that are not recent (recent-log.ts). Beyond it, the next check drops some. */
  oldBytesMax(): number
}

export interface SnapshotterDeps extends Pick<InstallDeps, 'isExact'> {
  /** Updated in place on reload. */
  config: SnapshotSettings
  host: Host
  store: Store
  replica: Replica
  logDisk: Pick<LogDisk, 'withReserve' | 'freeBytes'>
  snapshots: SnapshotDisk
  retained: RetainedSnapshots
  chunks: ChunkAssembler
  marks?: EntryMarks
  logMemory?: LogMemory
  log: Log
}

/** @returns a stop function, which resolves when any snapshot in progress has finished */
export function startSnapshotter(deps: SnapshotterDeps): () => Promise<void> {
  const { config, host, store, replica, logDisk, log, logMemory } = deps
  const meters = snapshotMeters(host.metrics)
  let running: Promise<void> = Promise.resolve()
  let cancel: Cancel = () => {}
  let stopped = false
  let pauseMs = 0
  let deferrals = 0
  let failed: { entries: number; retryAt: number } | undefined
  let isRunning = false
  let isCheckEarly = false

  const isLogTooLarge = () => logMemory !== undefined && logMemory.size().bytes > logMemory.bytesMax()
  const recent = new RecentLog(() => logMemory?.size() ?? { bytes: 0, droppedBytes: 0 })
  const hasOldExcess = () => logMemory !== undefined && logMemory.size().bytes > recent.bytes + logMemory.oldBytesMax()

  /** How many entries the log may keep. They fill only half of each limit, so that it is not reached again at once. */
  function trailingLogs(): number | undefined {
    const { raftTrailingLogs } = config
    if (logMemory === undefined || raftTrailingLogs === undefined) return raftTrailingLogs
    const bytesMax = Math.min(logMemory.bytesMax() / 2, recent.bytes + logMemory.oldBytesMax() / 2)
    return Math.min(raftTrailingLogs, logMemory.size().entriesWithin(bytesMax))
  }

  function due(): boolean {
    const { entries, bytes } = replica.sinceSnapshot()
    if (failed?.entries === entries && host.now() < failed.retryAt) return false
    if (failed !== undefined || replica.isDiskFull() || isLogTooLarge() || hasSkipped(deps)) return entries > 0
    const isLogLong = entries >= config.raftSnapshotThreshold || bytes >= LOG_BYTES_MAX
    if (!isLogLong && !(entries > 0 && hasOldExcess())) return false
    deferrals = deps.chunks.pending().length > 0 && deferrals < DEFERRALS_MAX ? deferrals + 1 : 0
    return deferrals === 0
  }

  function snapshot(): Promise<void> {
    const isFull = replica.isDiskFull()
    const take = () => takeSnapshot({ ...deps, meters, trailingLogs: isFull ? () => 0 : trailingLogs }, isFull)
    return isFull && logDisk.withReserve !== undefined ? logDisk.withReserve(take) : take()
  }

  function schedule(): void {
    if (stopped) return
    const interval = Math.min(
      Math.max(config.raftSnapshotInterval || CHECK_INTERVAL_MS_MAX, CHECK_INTERVAL_MS_MIN),
      replica.isDiskFull() ? DISK_FULL_CHECK_INTERVAL_MS_MAX : CHECK_INTERVAL_MS_MAX,
    )
    const wait = Math.max(interval * (1 + host.random.float()), pauseMs)
    cancel = host.wake(host.now() + wait, check)
  }

  function check(): void {
    isCheckEarly = false
    pauseMs = 0
    recent.sample(host.now())
    if (replica.isDiskFull()) replica.limitRetention(0)
    // A snapshot is needed only if the last one does not cover the excess.
    if (hasOldExcess()) replica.compact(trailingLogs() ?? Number.POSITIVE_INFINITY)
    if (!due()) return schedule()
    const startedAt = host.now()
    const { entries } = replica.sinceSnapshot()
    failed = undefined
    isRunning = true
    running = snapshot()
      .catch((error: unknown) => {
        failed = { entries, retryAt: host.now() + RETRY_MS }
        log.error('failed to take snapshot', { error: messageOf(error) })
      })
      .then(() => {
        isRunning = false
        pauseMs = (host.now() - startedAt) * PAUSE_FACTOR
        schedule()
        checkEarly()
      })
  }

  /** Large writes can fill the memory between two periodic checks. */
  function checkEarly(): void {
    if (stopped || isRunning || isCheckEarly || failed !== undefined || !isLogTooLarge()) return
    isCheckEarly = true
    cancel()
    cancel = host.wake(host.now(), check)
  }

  schedule()
  const unsubscribe = store.onCommit(checkEarly)
  return () => {
    stopped = true
    unsubscribe()
    cancel()
    return running
  }
}

/**
 * Whether the log on disk has a skipped entry that no snapshot covers. An earlier release would apply that entry,
 * because it ignores the marks.
 */
function hasSkipped({ marks, retained }: SnapshotterDeps): boolean {
  return marks?.all().some(({ index, state }) => state === 'skipped' && index > retained.newest) ?? false
}

interface TakeSnapshotDeps extends SnapshotterDeps {
  meters: SnapshotMeters
  /** Entries to keep for lagging followers. Called once the snapshot is saved. */
  trailingLogs(): number | undefined
}

/**
 * Takes and saves a snapshot. On a full disk it retains only what a restart needs: no trailing entries, and no fallback
 * snapshot.
 */
async function takeSnapshot(deps: TakeSnapshotDeps, isFull: boolean): Promise<void> {
  const { host, meters, store, replica, snapshots, retained, chunks, log } = deps
  const startedAt = host.now()
  // The index, the pending chunks and the rows are captured with no `await` between them, so no entry is applied in
  // between. Otherwise a server that loads the snapshot would apply an entry twice or miss one.
  const meta = replica.snapshotMeta()
  const id = snapshotId(meta, host.date())
  const pending = chunks.pending()
  const { rows } = store.snapshot()
  const isExact = deps.isExact?.()
  const viewTakenAt = host.now()
  meters.captured.add(viewTakenAt - startedAt)
  log.info('starting snapshot up to', { index: meta.index })
  let bytes = 0
  function* state(): Generator<Uint8Array> {
    for (const chunk of encodeState(rows, meta.index, pending, isExact)) {
      bytes += chunk.length
      yield chunk
    }
  }
  try {
    await snapshots.save(id, encodeMeta(meta, id), yieldingBetween(state(), host))
  } finally {
    rows.release()
  }
  replica.limitRetention(isFull ? 0 : retentionBound(bytes, await deps.logDisk.freeBytes?.()))
  // A newer snapshot may have been installed meanwhile.
  if (meta.index > retained.newest) {
    retained.previous = isFull ? meta.index : retained.newest
    retained.newest = meta.index
  }
  // Only now that the snapshot is durable may the core compact the log. In the opposite order, a crash would lose the
  // compacted entries.
  replica.snapshotTaken(meta, deps.trailingLogs())
  if (isFull) await snapshots.removeFallback?.(id)
  meters.written.add(host.now() - viewTakenAt)
  meters.taken.add(host.now() - startedAt)
  log.info('snapshot complete up to', { index: meta.index, ms: Math.round(host.now() - startedAt) })
}
