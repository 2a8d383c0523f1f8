/**
 * Orders and batches disk writes, and holds the responses that depend on them. One write is in flight at a time, and
 * later changes accumulate in the next one, which gives group commit under load. After a failed write (such as a full
 * disk) the disk is in a known state, and the write's content is queued again. The driver does the I/O, through the
 * `persist` effect.
 *
 * The core changes its state in memory at once, but must not promise a peer anything that a crash could undo (paper,
 * figure 2: "updated on stable storage before responding to RPCs"):
 * - A response to a vote request or an append, and the acknowledgement of a snapshot, wait for the hard state: the
 *   term, the vote and the vote floor. Otherwise a restarted server could vote twice in a term, or return to an
 *   earlier term and accept entries from a deposed leader.
 * - A successful response to an append also waits for the entries that it acknowledges. Otherwise the leader could
 *   commit an entry that a crash then leaves on a minority.
 * - Vote requests wait for the candidate's own vote (`requestVotes` in election.ts).
 * - A leader's appends wait for nothing, because it counts its own copy only once that is durable (`advanceLeader`).
 *
 * A held response becomes a rejection if a write fails, if its entries are truncated, or if the term has changed by the
 * time it is released. While writes fail, or too many responses are held, one that would have to wait is sent at once
 * as a rejection. `RaftState.rejectUnpersisted` has the one exception.
 */
import { assert } from '../../base/assert.ts'
import type { Index, Instant } from '../../base/text/units.ts'
import type { RaftLog } from './log.ts'
import type { HardState, RaftEffect, RaftReply } from './messages.ts'

/** Delay before retrying a failed write. */
export const RETRY_MS = 250

/** Bounds the held responses: a disk that hangs releases none, and peers keep sending requests on new connections. */
const HELD_MAX = 4_096

type Persist = Extract<RaftEffect, { kind: 'persist' }>

interface HeldResponse {
  write: number
  id: number
  body: RaftReply
  /** The response acknowledges the log up to this index. */
  index: Index
}

export class Writes {
  /** The disk matches the in-memory log up to this index. */
  durableIndex: Index
  /** When to retry. Set from a failed write until one succeeds; nothing may be acknowledged meanwhile. */
  retryAt: Instant | null = null

  /** Number of the last write issued. `completed` is that of the last durable one. */
  private issued = 0
  private completed = 0
  private inflight: { effect: Persist; lastIndex: Index; replacing: boolean } | null = null

  /**
   * This and the next three fields are the content of the next write. Entries from `nextIndex` on have not been issued.
   */
  private nextIndex: Index
  private truncateFrom: Index | null = null
  private hardState: HardState | null = null
  private compactTo: Index | null = null
  /** A snapshot replaced the log. The next write drops the old log, and new entries wait for the write after it. */
  private replacing = false
  /** Number of the write that contains the latest hard state. */
  private hardStateWrite = 0
  private held: HeldResponse[] = []

  constructor(durableIndex: Index) {
    this.durableIndex = durableIndex
    this.nextIndex = durableIndex + 1
  }

  /** True from a failed write until one succeeds. */
  get failing(): boolean {
    return this.retryAt !== null
  }

  /** The last index of the write in flight. */
  get writingIndex(): Index {
    return this.inflight?.lastIndex ?? this.durableIndex
  }

  get canHold(): boolean {
    return !this.failing && this.held.length < HELD_MAX
  }

  get hardStateDurable(): boolean {
    return this.hardStateWrite <= this.completed
  }

  setHardState(hardState: HardState): void {
    this.hardState = hardState
    this.hardStateWrite = this.issued + 1
  }

  /**
   * Records that the log was truncated from `index`. The write in flight may contain the dropped entries, so its
   * completion must not mark their replacements as durable.
   */
  truncated(index: Index): void {
    if (index < this.nextIndex) {
      this.truncateFrom = this.truncateFrom === null ? index : Math.min(this.truncateFrom, index)
      this.nextIndex = index
    }
    if (this.inflight !== null) this.inflight.lastIndex = Math.min(this.inflight.lastIndex, index - 1)
    this.durableIndex = Math.min(this.durableIndex, index - 1)
  }

  compacted(index: Index): void {
    this.compactTo = index
  }

  /** Records that a snapshot ending at `index` replaced all entries from `firstIndex` on. */
  replaced(firstIndex: Index, index: Index): void {
    this.truncated(firstIndex)
    this.nextIndex = index + 1
    this.durableIndex = index
    this.compactTo = index
    this.replacing = true
    if (this.inflight !== null) this.inflight.lastIndex = index
  }

  /** Returns the next write, if there are pending changes and no write is in flight. */
  flush(now: Instant, log: RaftLog): Persist | null {
    if (this.inflight !== null || (this.retryAt !== null && now < this.retryAt)) return null
    if (!this.pending(log)) return null
    const { replacing } = this
    // On a full disk, compact first without the pending entries, to free space for them.
    const withoutEntries = replacing || (this.failing && this.compactTo !== null)
    const lastIndex = withoutEntries ? this.nextIndex - 1 : log.lastIndex
    const effect: Persist = {
      kind: 'persist',
      write: ++this.issued,
      truncateFrom: this.truncateFrom,
      entries: this.nextIndex <= lastIndex ? log.slice(this.nextIndex, lastIndex) : [],
      hardState: this.hardState,
      compactTo: this.compactTo,
    }
    this.inflight = { effect, lastIndex, replacing }
    this.nextIndex = lastIndex + 1
    this.truncateFrom = null
    this.hardState = null
    this.compactTo = null
    this.replacing = false
    return effect
  }

  /** When `flush` can retry a failed write, or null if it is waiting for input. */
  wakeAt(log: RaftLog): Instant | null {
    return this.retryAt !== null && this.inflight === null && this.pending(log) ? this.retryAt : null
  }

  /** @returns the responses that may now be sent */
  persisted(write: number): HeldResponse[] {
    assert(this.inflight !== null && this.inflight.effect.write === write, 'persisted: no such write is in flight')
    this.completed = write
    this.durableIndex = Math.max(this.durableIndex, this.inflight.lastIndex)
    this.inflight = null
    this.retryAt = null
    return this.release(write)
  }

  /** @returns all held responses, which must become rejections */
  failed(write: number, now: Instant): HeldResponse[] {
    assert(this.inflight !== null && this.inflight.effect.write === write, 'persist-failed: no such write is in flight')
    const { effect, replacing } = this.inflight
    this.inflight = null
    this.retryAt = now + RETRY_MS
    // A failed write should leave nothing behind, but truncating again is cheap and repairs a partial write.
    this.nextIndex = this.durableIndex + 1
    this.truncateFrom = Math.min(
      this.nextIndex,
      effect.truncateFrom ?? this.nextIndex,
      this.truncateFrom ?? this.nextIndex,
    )
    this.hardState ??= effect.hardState
    this.compactTo ??= effect.compactTo
    this.replacing ||= replacing
    if (this.hardStateWrite === write) this.hardStateWrite = this.issued + 1
    return this.release(Number.POSITIVE_INFINITY)
  }

  /** Whether a response that depends on the hard state and on the log up to `index` must wait. */
  waitsFor(index: Index): boolean {
    return index > this.durableIndex || this.hardStateWrite > this.completed
  }

  /** Holds a response until the hard state and the log up to `index` are durable. */
  hold(id: number, body: RaftReply, index: Index): void {
    const write = index > this.durableIndex ? this.writeOf(index) : 0
    this.held.push({ write: Math.max(write, this.hardStateWrite), id, body, index })
  }

  /** Removes and returns the held responses that acknowledge entries after `index`. */
  takeHeldAfter(index: Index): HeldResponse[] {
    if (this.held.length === 0) return this.held
    const dropped = this.held.filter((each) => each.index > index)
    if (dropped.length > 0) this.held = this.held.filter((each) => each.index <= index)
    return dropped
  }

  /** The number of the write that makes the entry at `index` durable. */
  private writeOf(index: Index): number {
    if (index < this.nextIndex) return this.issued
    return this.issued + (this.replacing ? 2 : 1)
  }

  private pending(log: RaftLog): boolean {
    return (
      this.nextIndex <= log.lastIndex ||
      this.hardState !== null ||
      this.truncateFrom !== null ||
      this.compactTo !== null
    )
  }

  private release(write: number): HeldResponse[] {
    if (this.held.length === 0) return this.held
    const released = this.held.filter((each) => each.write <= write)
    this.held = this.held.filter((each) => each.write > write)
    return released
  }
}
