/**
 * Numbers an agent's writes, and tracks which of their copies it has given up (model/write-id.ts).
 *
 * Invariant: a write has at most one copy that is not given up. Before it is sent again after an unknown outcome, the
 * epoch rises, which gives up all copies that were sent until then. The next leader fences those off before it runs any
 * later copy or write of this sender, so they are either applied by then or never.
 */
import { InFlightSet } from '../../base/data/in-flight.ts'
import type { Index, Instant } from '../../base/text/units.ts'
import type { IdRefusal, WriteId } from '../../model/write-id.ts'
import { isGivenUp } from './applied-writes.ts'

/** They must fit into the header of an RPC. Beyond this the epoch rises instead, and other writes are sent again. */
export const CANCELED_MAX = 256
/** How many datacenters' indexes an identity carries. A write to a further one takes a second round trip. */
const DATACENTERS_MAX = 8
/** By how much the clocks of two machines may differ in their rate. */
const CLOCK_RATE_MARGIN = 0.9
/** Higher than any number that a sender reaches. */
const FINAL = 2 ** 48

/** An identity that gives up every copy which the sender has sent, or will send. */
export function finalWriteId(Sender: string, Since: WriteId['Since']): WriteId {
  return { Sender, Seq: FINAL, Floor: FINAL, Revision: FINAL, Epoch: FINAL, Canceled: null, Since }
}

/** A write whose caller waits. */
export interface OpenWrite {
  readonly seq: number
  since: WriteId['Since']
  /** When its first copy with an unknown outcome was sent. */
  doubtedAt: Instant | undefined
}

export class WriteSender {
  readonly #id: string
  readonly #open = new InFlightSet<number>()
  #lastSeq = 0
  #floor = 1
  #revision = 0
  #epoch = 0
  /** Replaced and never modified, since identities share them. */
  #canceled: readonly number[] | null = null
  #since: WriteId['Since'] = null

  constructor(id: string) {
    this.#id = id
  }

  /** Whether every copy that it has sent has been answered. */
  get isSettled(): boolean {
    return this.#floor > this.#lastSeq && this.#revision === 0
  }

  begin(): OpenWrite {
    this.#open.add(++this.#lastSeq)
    return { seq: this.#lastSeq, since: this.#since, doubtedAt: undefined }
  }

  /** The identity of the write's next copy. */
  idOf({ seq, since }: OpenWrite): WriteId {
    return {
      Sender: this.#id,
      Seq: seq,
      Floor: this.#floor,
      Revision: this.#revision,
      Epoch: this.#epoch,
      Canceled: this.#canceled,
      Since: since,
    }
  }

  /** A failure of a server hits many copies at once. The first raises the epoch for all of them. */
  onUnknownOutcome(write: OpenWrite, copy: WriteId, sentAt: Instant): void {
    write.doubtedAt ??= sentAt
    if (copy.Revision >= this.#epoch) this.#raiseEpoch()
  }

  /** Gives up only this write's copy, so that a caller who keeps leaving does not make other writes start over. */
  onCanceled({ seq }: OpenWrite): void {
    const canceled = [...(this.#canceled ?? []), seq]
    if (canceled.length > CANCELED_MAX) return this.#raiseEpoch()
    this.#canceled = canceled
    this.#revision++
  }

  /** Whether the refusal of a copy shows that another process has used `finalWriteId` for this sender. */
  wasFencedOff(write: OpenWrite, copy: WriteId, { start }: IdRefusal): boolean {
    return start === undefined && !isGivenUp(copy, this.idOf(write))
  }

  /** @returns whether the leader can judge a further copy. If not, the outcome of the write cannot be known. */
  onRefused(write: OpenWrite, { start }: IdRefusal, now: Instant): boolean {
    if (start === undefined) return true
    this.#since = withIndex(this.#since, start.datacenter, start.index)
    // An entry of the write comes after the index only if that was committed before a copy in doubt was sent.
    const committedBy = now - start.ageMs * CLOCK_RATE_MARGIN
    if (write.doubtedAt !== undefined && write.doubtedAt < committedBy) return false
    write.since = withIndex(write.since, start.datacenter, start.index)
    return true
  }

  end({ seq }: OpenWrite): void {
    this.#open.delete(seq)
    while (this.#floor <= this.#lastSeq && !this.#open.has(this.#floor)) this.#floor++
    if (this.#canceled === null) return
    const aboveFloor = this.#canceled.filter((each) => each >= this.#floor)
    this.#canceled = aboveFloor.length > 0 ? aboveFloor : null
  }

  #raiseEpoch(): void {
    this.#epoch = ++this.#revision
    this.#canceled = null
  }
}

function withIndex(since: WriteId['Since'], datacenter: string, index: Index): WriteId['Since'] {
  const others = Object.entries(since ?? {}).filter(([name]) => name !== datacenter)
  return Object.fromEntries([...others, [datacenter, index]].slice(-DATACENTERS_MAX))
}
