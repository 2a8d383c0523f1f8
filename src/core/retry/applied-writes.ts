/**
 * A server's memory of the identified writes that it has applied: for each sender, the outcomes that it may still ask
 * for, and the copies that it has given up. Every server derives it from the log. It is no part of the state or of
 * snapshots, and only a leader's decision to propose depends on it, so applying an entry stays as in Consul.
 *
 * Invariant: what it holds of a sender is complete after a known log index. A copy is judged only if no entry of its
 * write can precede that index. Forgetting therefore causes an unknown outcome at worst, and never a second
 * application.
 */
import { InFlightMap } from '../../base/data/in-flight.ts'
import type { Index, Instant, Millis } from '../../base/text/units.ts'
import type { GivenUp, IdRefusal, LoggedWrite, WriteId } from '../../model/write-id.ts'

export const BYTES_MAX = 32 << 20
/** A sender that has been silent this long is forgotten. No caller waits for an outcome for nearly as long. */
export const IDLE_MS: Millis = 10 * 60_000
const SENDER_BYTES = 640
const OUTCOME_BYTES = 160
/** A busy sender moves to the end of the order of eviction this often. */
const REORDER_MS: Millis = 1_000

/** A log index, and a time by which it was committed. */
interface Position {
  index: Index
  at: Instant
}

interface Sender<Outcome> {
  /** Its entries after this position are all known. */
  readonly start: Position
  /** Its last entry. */
  last: Position
  orderedAt: Instant
  floor: number
  epoch: number
  /** The revision of its last applied fence. */
  fenced: number
  /** The size of `writes`. */
  bytes: number
  /** By sequence number, from the floor on. A canceled write has no outcome. */
  readonly writes: InFlightMap<number, { outcome: Outcome | undefined; bytes: number }>
}

/** Whether the sender had given up a copy when it made the `later` identity. */
export function isGivenUp({ Seq, Revision }: WriteId, later: WriteId): boolean {
  return Seq < later.Floor || Revision < later.Epoch || later.Canceled?.includes(Seq) === true
}

export class AppliedWrites<Outcome> {
  readonly #datacenter: string
  readonly #bytesMax: number
  /** The least recently used first. */
  readonly #senders = new Map<string, Sender<Outcome>>()
  /** A sender that is not in `senders` has no entry after this position. */
  #start: Position
  #bytes = 0
  #sweepAt: Instant = 0

  /** @param index that of the snapshot from which the state was loaded, or 0 */
  constructor(datacenter: string, index: Index, now: Instant, bytesMax = BYTES_MAX) {
    this.#datacenter = datacenter
    this.#start = { index, at: now }
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  /** A snapshot has replaced the state. */
  reset(index: Index, now: Instant): void {
    this.#senders.clear()
    this.#bytes = 0
    this.#start = { index, at: now }
  }

  /** @param bytes the memory that only the outcome keeps alive */
  onApplied(now: Instant, index: Index, write: LoggedWrite, outcome: Outcome, bytes: number): void {
    const sender = this.#sender(write.Sender, now)
    sender.last = { index, at: now }
    this.#raiseFloor(sender, write.Floor)
    if (write.givenUp !== undefined) this.#fence(sender, write.givenUp)
    if (write.Seq > 0 && write.Seq >= sender.floor) this.#put(sender, write.Seq, outcome, bytes)
    this.#evict(now, write.Sender, sender)
  }

  /**
   * @param applied the index of the last applied entry
   * @returns undefined if this copy may run, or be answered with `outcomeOf`
   */
  refusalOf(id: WriteId, now: Instant, applied: Index): IdRefusal | undefined {
    const sender = this.#senders.get(id.Sender)
    const { index, at } = sender?.start ?? this.#start
    const since = id.Since !== null && Object.hasOwn(id.Since, this.#datacenter) ? id.Since[this.#datacenter]! : 0
    // An index from the future is one of a cluster that has since been rebuilt.
    if (since < index || since > applied) return { start: { datacenter: this.#datacenter, index, ageMs: now - at } }
    if (sender === undefined) return undefined
    const write = sender.writes.get(id.Seq)
    const isCanceled = write !== undefined && write.outcome === undefined
    return id.Seq < sender.floor || id.Revision < sender.epoch || isCanceled ? {} : undefined
  }

  /** Whether a copy that this one's sender had given up may still be in the Raft pipeline, or reach a later leader. */
  needsFence({ Sender, Revision }: WriteId): boolean {
    return Revision > 0 && Revision > (this.#senders.get(Sender)?.fenced ?? 0)
  }

  /** Whether that copy may be one of this same write, so that `outcomeOf` means nothing until the fence is applied. */
  isNewEpoch({ Sender, Epoch }: WriteId): boolean {
    return Epoch > 0 && Epoch > (this.#senders.get(Sender)?.epoch ?? 0)
  }

  outcomeOf({ Sender, Seq }: WriteId): Outcome | undefined {
    return this.#senders.get(Sender)?.writes.get(Seq)?.outcome
  }

  #sender(name: string, now: Instant): Sender<Outcome> {
    let sender = this.#senders.get(name)
    if (sender !== undefined && now - sender.orderedAt < REORDER_MS) return sender
    if (sender === undefined) {
      const start = this.#start
      sender = {
        start,
        last: start,
        orderedAt: now,
        floor: 0,
        epoch: 0,
        fenced: 0,
        bytes: 0,
        writes: new InFlightMap(),
      }
      this.#bytes += SENDER_BYTES
    }
    sender.orderedAt = now
    this.#senders.delete(name)
    this.#senders.set(name, sender)
    return sender
  }

  #fence(sender: Sender<Outcome>, { Revision, Epoch, Canceled }: GivenUp): void {
    if (Revision <= sender.fenced) return
    sender.fenced = Revision
    sender.epoch = Math.max(sender.epoch, Epoch)
    for (const seq of Canceled ?? []) if (seq >= sender.floor) this.#put(sender, seq, undefined, 0)
  }

  #put(sender: Sender<Outcome>, seq: number, outcome: Outcome | undefined, bytes: number): void {
    this.#remove(sender, seq)
    sender.writes.set(seq, { outcome, bytes: OUTCOME_BYTES + bytes })
    sender.bytes += OUTCOME_BYTES + bytes
    this.#bytes += OUTCOME_BYTES + bytes
  }

  #remove(sender: Sender<Outcome>, seq: number): void {
    const bytes = sender.writes.get(seq)?.bytes ?? 0
    sender.writes.delete(seq)
    sender.bytes -= bytes
    this.#bytes -= bytes
  }

  #raiseFloor(sender: Sender<Outcome>, floor: number): void {
    // Whichever is shorter: the numbers up to the new floor, or those that are held.
    if (floor - sender.floor <= sender.writes.size)
      for (let seq = sender.floor; seq < floor; seq++) this.#remove(sender, seq)
    else for (const seq of sender.writes.keys()) if (seq < floor) this.#remove(sender, seq)
    sender.floor = Math.max(sender.floor, floor)
  }

  /** A sender that takes more than half of the memory loses its own outcomes, and not those of the others. */
  #evict(now: Instant, active: string, { bytes }: Sender<Outcome>): void {
    if (bytes > this.#bytesMax / 2) this.#forget(active, this.#senders.get(active)!)
    if (this.#bytes <= this.#bytesMax && now < this.#sweepAt) return
    this.#sweepAt = now + REORDER_MS
    for (const [name, sender] of this.#senders) {
      if (this.#bytes <= this.#bytesMax && now - sender.orderedAt < IDLE_MS) return
      this.#forget(name, sender)
    }
  }

  #forget(name: string, sender: Sender<Outcome>): void {
    this.#senders.delete(name)
    this.#bytes -= SENDER_BYTES + sender.bytes
    if (sender.last.index > this.#start.index) this.#start = sender.last
  }
}
