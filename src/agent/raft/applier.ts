/**
 * Applies committed entries to the state store, in time slices, and resolves the requests that wait for them. An entry
 * that cannot be applied stalls it, until an operator skips it or a snapshot from after it replaces the state.
 */

import { assert } from '../../base/assert.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Slices } from '../../base/slices.ts'
import type { Index, Instant, Millis } from '../../base/text/units.ts'
import type { Entry, LogEnd, RaftInput, SnapshotMeta } from '../../core/raft/messages.ts'
import type { Raft } from '../../core/raft/raft.ts'
import type { Store } from '../../core/store/store.ts'
import type { Driven } from '../../host/drive.ts'
import type { Host } from '../../host/host.ts'
import type { Command, Result } from '../../model/command.ts'
import type { ChunkAssembler } from '../../wire/raft/chunking.ts'
import { ApplyError, type ApplyMeter, type CommandDecoder, DEFAULT_DECODER, heldError, startEntry } from './apply.ts'
import type { EntryMarks } from './entry-marks.ts'
import { valueBytesOf } from './log-room.ts'
import { remember, type WriteMemory } from './remembered-writes.ts'
import type { Transport } from './transport.ts'
import type { Waiters } from './waiters.ts'

/** Time slice for applying entries before yielding to the event loop. */
const APPLY_SLICE_MS = 4
/**
 * The same for the log that a server finds at its start. It serves no write or stream before that is applied, so the
 * agents that connect meanwhile must not take most of the thread.
 */
const REPLAY_SLICE_MS = 50
/**
 * Maximum bytes of committed log that a stalled server (one that cannot apply an entry) keeps accepting, so that it
 * still counts towards the quorum.
 */
const STALLED_BYTES_MAX = 512 << 20
/** The observer copies entries once per thread, so it gets them in batches that end at this size. */
const OBSERVED_BYTES_MAX = 256 << 10

/** Mirrors the replica in other threads. Both functions are called before anything else can observe the change. */
export interface ReplicaObserver {
  /** The entries were applied to the store. */
  applied(entries: readonly Entry[]): void
  /** The role, the lease, `isCaughtUp` or `freshUntil` may have changed. */
  statusChanged(): void
}

export interface ApplierDeps {
  host: Host
  raft: Pick<Raft, 'isCaughtUp'>
  store: Store
  chunks: ChunkAssembler
  transport: Transport
  /** Metadata of the snapshot that the state was loaded from. */
  restored: SnapshotMeta | null
  /** The last entry that was applied before the restart, if that is known. */
  appliedBefore?: LogEnd | undefined
  /** Index of the first loaded entry that this version cannot apply (`findUnreadableEntry`). */
  unreadable: Index | undefined
  marks?: EntryMarks
  reading?: CommandDecoder
  writeMemory?: WriteMemory
  log: Log
}

export class Applier {
  applied: LogEnd
  snapshotIndex: Index
  stall: ApplyError | undefined
  observer: ReplicaObserver | undefined
  readonly replacedListeners: (() => void)[] = []
  readonly barrierListeners: ((index: Index) => void)[] = []
  readonly stallListeners: ((entry: ApplyError | undefined) => void)[] = []
  readonly #deps: ApplierDeps
  readonly #raft: Driven<RaftInput>
  readonly #waiters: Waiters
  readonly #meter: ApplyMeter
  readonly #decoder: CommandDecoder
  /** Of the entry that is being applied: whether a caller waits for it here, and its command once that is decoded. */
  #isAwaited = false
  #command: Command | undefined
  readonly #queue: Entry[][] = []
  /** The rest of the first entry in the queue, if it is applied over several ticks. */
  #unfinished: Slices<Result> | undefined
  /** This server must not become leader while its log has this entry, since it would stall there. */
  #unreadable: Index | undefined
  #applying = false
  #applyingSince: Instant = 0
  #busyMs: Millis = 0
  #stopped = false
  #bytesApplied = 0
  #valueBytesApplied = 0
  #bytesAtSnapshot = 0
  #bytesWhileStalled = 0

  constructor(deps: ApplierDeps, raft: Driven<RaftInput>, waiters: Waiters, meter: ApplyMeter) {
    this.#deps = deps
    this.#raft = raft
    this.#waiters = waiters
    this.#meter = {
      ...meter,
      applied: (command, tookMs) => {
        this.#valueBytesApplied += valueBytesOf(command)
        meter.applied(command, tookMs)
      },
    }
    this.#decoder = {
      ...(deps.reading ?? DEFAULT_DECODER),
      onDecoded: (command) => {
        this.#command = command
        // A transaction performs its reads only if someone may ask for their results.
        if (command.type === 'Txn' && (this.#isAwaited || command.write !== undefined)) command.body.awaited = true
      },
    }
    this.#unreadable = deps.unreadable
    this.applied = { index: deps.restored?.index ?? 0, term: deps.restored?.term ?? 0 }
    this.snapshotIndex = this.applied.index
  }

  start(): void {
    if (this.#unreadable !== undefined) this.#raft.send({ kind: 'abstain', on: true })
    // No leader may be left to announce the commit index.
    const { marks, appliedBefore } = this.#deps
    for (const entry of marks?.all() ?? []) this.#raft.send({ kind: 'committed', entry })
    if (appliedBefore !== undefined) this.#raft.send({ kind: 'committed', entry: appliedBefore })
  }

  stop(): void {
    this.#stopped = true
  }

  commit(entries: Entry[]): void {
    this.#queue.push(entries)
    if (this.stall !== undefined) this.#countStalledBytes(entries)
    else if (!this.#applying) this.#applySlice()
  }

  /** Call once the entry is marked as skipped. */
  skip(entry: LogEnd): void {
    this.#raft.send({ kind: 'skip', entry })
    if (this.stall?.index !== entry.index) return
    this.#setStall(undefined)
    this.#applySlice()
  }

  /** See `Replica.pause`. */
  pause(): () => void {
    assert(this.stall === undefined, 'a stalled server cannot pause')
    const next = { index: this.applied.index + 1, term: 0 }
    const pause = new ApplyError(next, 'waits for the rebuild of this server', { isPause: true })
    this.#setStall(pause)
    return () => {
      if (this.stall !== pause || this.#stopped) return
      this.#setStall(undefined)
      if (!this.#applying) this.#applySlice()
    }
  }

  /** Replaces the state of a stalled server with a snapshot that ends at a committed entry of its own log. */
  fastForward(meta: SnapshotMeta, commit: () => void): void {
    const later = this.#queue.flat().filter(({ index }) => index > meta.index)
    this.replace(meta, commit)
    this.#raft.send({ kind: 'applied', index: meta.index })
    this.#raft.send({ kind: 'snapshot-taken', meta })
    this.commit(later)
  }

  /** Replaces the state with a leader's snapshot. */
  install(id: number, meta: SnapshotMeta, commit: () => void): void {
    if (this.#stopped) return
    this.replace(meta, commit)
    this.#raft.sendNow({ kind: 'restored', id, ok: true })
  }

  /** @param commit replaces the store's content with that of the snapshot */
  replace(meta: SnapshotMeta, commit: () => void): void {
    this.#unfinished?.return(undefined as never)
    this.#unfinished = undefined
    commit()
    // Drop the unapplied entries: the Raft core emits those after the snapshot again.
    this.#queue.length = 0
    this.applied = { index: meta.index, term: meta.term }
    this.snapshotIndex = meta.index
    this.resetSnapshotBytes()
    this.#deps.writeMemory?.reset(meta.index, this.#deps.host.now())
    this.#waiters.replaced(meta.index)
    for (const listener of this.replacedListeners) listener()
    this.#setStall(undefined)
  }

  sinceSnapshot(): { entries: number; bytes: number } {
    return { entries: this.applied.index - this.snapshotIndex, bytes: this.#bytesApplied - this.#bytesAtSnapshot }
  }

  commandBytes(): number {
    return this.#bytesApplied - this.#valueBytesApplied
  }

  /** The total time for which committed entries were being applied, with the pauses between their slices. */
  busyMs(): Millis {
    return this.#busyMs + (this.#applying ? this.#deps.host.now() - this.#applyingSince : 0)
  }

  resetSnapshotBytes(): void {
    this.#bytesAtSnapshot = this.#bytesApplied
  }

  #applySlice(): void {
    if (this.#stopped && this.#unfinished !== undefined) return
    const { host, store } = this.#deps
    if (!this.#applying) this.#applyingSince = host.now()
    this.#applying = true
    // Apply in one store batch, so that watchers are woken only once.
    this.#applying = this.stall === undefined && store.batch(() => this.#applyUntilDeadline())
    if (this.#applying) host.soon(() => this.#applySlice())
    else this.#busyMs += host.now() - this.#applyingSince
  }

  /** @returns true if the time slice ended before the queue was empty */
  #applyUntilDeadline(): boolean {
    const { host, raft, marks } = this.#deps
    const queue = this.#queue
    const deadline = host.now() + (raft.isCaughtUp() ? APPLY_SLICE_MS : REPLAY_SLICE_MS)
    for (let batch = queue[0]; batch !== undefined; batch = queue[0]) {
      let at = 0
      const bytesEnd = this.observer === undefined ? Number.POSITIVE_INFINITY : this.#bytesApplied + OBSERVED_BYTES_MAX
      for (; at < batch.length && this.#bytesApplied < bytesEnd; at++) {
        if (at > 0 && host.now() > deadline) break
        if (marks !== undefined) batch[at] = marks.effective(batch[at]!)
        if (!this.#apply(batch[at]!)) break
      }
      const last = batch[at - 1]
      if (last !== undefined) {
        this.applied = { index: last.index, term: last.term }
        this.observer?.applied(at === batch.length ? batch : batch.slice(0, at))
        this.#raft.send({ kind: 'applied', index: last.index })
      }
      if (at < batch.length) queue[0] = batch.slice(at)
      else queue.shift()
      if (this.stall !== undefined) return false
      // The unreadable entry was overwritten by another leader.
      if (this.#unreadable !== undefined && this.applied.index >= this.#unreadable) {
        this.#unreadable = undefined
        this.#raft.send({ kind: 'abstain', on: false })
      }
      if (this.#unfinished !== undefined || (queue.length > 0 && host.now() > deadline)) return true
    }
    return false
  }

  /** @returns false if the entry needs another tick, or stalls the state machine */
  #apply(entry: Entry): boolean {
    const { host, store, chunks, marks, writeMemory } = this.#deps
    this.#isAwaited = this.#waiters.awaits(entry)
    try {
      if (this.#unfinished === undefined && marks?.stateOf(entry) === 'held') throw heldError(entry)
      let outcome = this.#unfinished ?? startEntry(store, chunks, entry, this.#meter, this.#decoder)
      if (outcome !== undefined && !('kind' in outcome)) {
        const step = outcome.next()
        this.#unfinished = step.done === true ? undefined : outcome
        if (step.done !== true) return false
        outcome = step.value
      }
      this.#bytesApplied += entry.data.length
      if (writeMemory && outcome) remember(writeMemory, host.now(), entry.index, this.#command!, outcome)
      this.#command = undefined
      this.#waiters.applied(entry, outcome)
      if (entry.type === 'barrier') for (const listener of this.barrierListeners) listener(entry.index)
      return true
    } catch (error) {
      if (store.applied >= entry.index) throw error
      this.#unfinished = undefined
      this.#fail(error instanceof ApplyError ? error : new ApplyError(entry, 'failed unexpectedly', { cause: error }))
      return false
    }
  }

  #fail(error: ApplyError): void {
    const { marks, log } = this.#deps
    this.#waiters.stalled(error)
    this.#setStall(error)
    if (error.isUnknown) return
    marks?.advance(error, 'failed').catch((cause: unknown) => {
      log.warn('failed to record the entry that could not be applied', { error: messageOf(cause) })
    })
  }

  #setStall(entry: ApplyError | undefined): void {
    if (this.stall === entry) return
    this.stall = entry
    this.#bytesWhileStalled = 0
    // Abstain from leadership while stalled, so that the outdated state is not served as current.
    this.#raft.send({ kind: 'abstain', on: entry !== undefined })
    for (const listener of this.stallListeners) listener(entry)
  }

  /** A stalled server cannot compact its in-memory log, so it stops replicating before it runs out of memory. */
  #countStalledBytes(entries: readonly Entry[]): void {
    for (const { data } of entries) this.#bytesWhileStalled += data.length
    if (this.#bytesWhileStalled < STALLED_BYTES_MAX) return
    this.#bytesWhileStalled = Number.NEGATIVE_INFINITY
    this.#deps.log.error(
      'the state machine has been stalled for too long: this server stops replicating and voting until it is restarted',
    )
    this.#deps.transport.stop()
  }
}
