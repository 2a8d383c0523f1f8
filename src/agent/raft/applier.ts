/**
 * Applies committed entries to the state store, in time slices, and resolves the requests that wait for them. An entry
 * that this version cannot read stalls it, until a snapshot from after that entry replaces the state.
 */
import type { Log } from '../../base/log.ts'
import type { Index } from '../../base/units.ts'
import type { Entry, LogEnd, RaftInput, SnapshotMeta } from '../../core/raft/messages.ts'
import type { Slices } from '../../core/store/engine/slices.ts'
import type { Store } from '../../core/store/store.ts'
import type { Driven } from '../../host/drive.ts'
import type { Host } from '../../host/host.ts'
import type { Result } from '../../model/command.ts'
import type { ChunkAssembler } from '../../wire/raft/chunking.ts'
import { type ApplyMeter, type CommandDecoder, startEntry, UnreadableEntry } from './apply.ts'
import { valueBytesOf } from './log-room.ts'
import type { Transport } from './transport.ts'
import { awaitedDecoder, type Waiters } from './waiters.ts'

/** Time slice for applying entries before yielding to the event loop. */
const APPLY_SLICE_MS = 4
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
  /** The role, the lease, `isCaughtUp` or `lastContact` may have changed. */
  statusChanged(): void
}

export interface ApplierDeps {
  host: Host
  store: Store
  chunks: ChunkAssembler
  transport: Transport
  /** Metadata of the snapshot that the state was loaded from. */
  restored: SnapshotMeta | null
  /** Index of the first loaded entry that this version cannot apply (`findUnreadableEntry`). */
  unreadable: Index | undefined
  reading?: CommandDecoder
  log: Log
}

export class Applier {
  applied: LogEnd
  snapshotIndex: Index
  stall: UnreadableEntry | undefined
  observer: ReplicaObserver | undefined
  readonly replacedListeners: (() => void)[] = []
  readonly stallListeners: ((entry: UnreadableEntry | undefined) => void)[] = []
  readonly #deps: ApplierDeps
  readonly #raft: Driven<RaftInput>
  readonly #waiters: Waiters
  readonly #meter: ApplyMeter
  readonly #awaitedDecoder: CommandDecoder
  readonly #queue: Entry[][] = []
  /** The rest of the first entry in the queue, if it is applied over several ticks. */
  #unfinished: Slices<Result> | undefined
  /** This server must not become leader while its log has this entry, since it would stall there. */
  #unreadable: Index | undefined
  #applying = false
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
    this.#awaitedDecoder = awaitedDecoder(deps.reading)
    this.#unreadable = deps.unreadable
    this.applied = { index: deps.restored?.index ?? 0, term: deps.restored?.term ?? 0 }
    this.snapshotIndex = this.applied.index
  }

  start(): void {
    if (this.#unreadable !== undefined) this.#raft.send({ kind: 'abstain', on: true })
  }

  stop(): void {
    this.#stopped = true
  }

  commit(entries: Entry[]): void {
    // Entries after an unreadable one cannot be applied.
    if (this.stall !== undefined) return this.#countStalledBytes(entries)
    this.#queue.push(entries)
    if (!this.#applying) this.#applySlice()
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

  resetSnapshotBytes(): void {
    this.#bytesAtSnapshot = this.#bytesApplied
  }

  #applySlice(): void {
    if (this.#stopped && this.#unfinished !== undefined) return
    this.#applying = true
    // Apply in one store batch, so that watchers are woken only once.
    this.#applying = this.#deps.store.batch(() => this.#applyUntilDeadline())
    if (this.#applying) this.#deps.host.soon(() => this.#applySlice())
  }

  /** @returns true if the time slice ended before the queue was empty */
  #applyUntilDeadline(): boolean {
    const { host } = this.#deps
    const queue = this.#queue
    const deadline = host.now() + APPLY_SLICE_MS
    for (let batch = queue[0]; batch !== undefined; batch = queue[0]) {
      let at = 0
      const bytesEnd = this.observer === undefined ? Number.POSITIVE_INFINITY : this.#bytesApplied + OBSERVED_BYTES_MAX
      for (; at < batch.length && this.#bytesApplied < bytesEnd; at++) {
        if (at > 0 && host.now() > deadline) break
        if (!this.#apply(batch[at]!)) break
      }
      const last = batch[at - 1]
      if (last !== undefined) {
        this.applied = { index: last.index, term: last.term }
        this.observer?.applied(at === batch.length ? batch : batch.slice(0, at))
        this.#raft.send({ kind: 'applied', index: last.index })
      }
      if (this.stall !== undefined) {
        queue.length = 0
        return false
      }
      // The unreadable entry was overwritten by another leader.
      if (this.#unreadable !== undefined && this.applied.index >= this.#unreadable) {
        this.#unreadable = undefined
        this.#raft.send({ kind: 'abstain', on: false })
      }
      if (at < batch.length) queue[0] = batch.slice(at)
      else queue.shift()
      if (this.#unfinished !== undefined || (queue.length > 0 && host.now() > deadline)) return true
    }
    return false
  }

  /** @returns false if the entry needs another tick, or stalls the state machine */
  #apply(entry: Entry): boolean {
    const { store, chunks, reading } = this.#deps
    const decoder = this.#waiters.awaits(entry) ? this.#awaitedDecoder : reading
    try {
      let outcome = this.#unfinished ?? startEntry(store, chunks, entry, this.#meter, decoder)
      if (outcome !== undefined && !('kind' in outcome)) {
        const step = outcome.next()
        this.#unfinished = step.done === true ? undefined : outcome
        if (step.done !== true) return false
        outcome = step.value
      }
      this.#bytesApplied += entry.data.length
      this.#waiters.applied(entry, outcome)
      return true
    } catch (error) {
      if (!(error instanceof UnreadableEntry)) throw error
      this.#setStall(error)
      return false
    }
  }

  #setStall(entry: UnreadableEntry | undefined): void {
    if (this.stall === entry) return
    this.stall = entry
    // Abstain from leadership while stalled, so that the outdated state is not served as current.
    this.#raft.send({ kind: 'abstain', on: entry !== undefined })
    for (const listener of this.stallListeners) listener(entry)
  }

  /** A stalled server cannot compact its in-memory log, so it stops replicating before it runs out of memory. */
  #countStalledBytes(entries: readonly Entry[]): void {
    for (const { data } of entries) this.#bytesWhileStalled += data.length
    if (this.#bytesWhileStalled < STALLED_BYTES_MAX) return
    this.#bytesWhileStalled = Number.NEGATIVE_INFINITY
    this.#deps.log.error('the state machine has been stalled for too long: this server stops replicating and voting')
    this.#deps.transport.stop()
  }
}
