/**
 * The age of a result on which a blocking query or stream waits. Silence proves nothing: the query may sit in a queue,
 * or its reply may. So only the place where it waits for a change can say that there has been none, and each hop passes
 * that on to its caller (docs/internals/live-queries.md).
 */
import type { Instant } from '../base/text/units.ts'

export interface AgeSource {
  /** The result has every write that was acknowledged before this time; negative infinity if that is unknown. */
  freshAt(): Instant
  /** Asks for a later time now, if that takes a round trip. */
  refresh?(): void
}

/** The caller passes it in the context of its reads. It keeps what it has learned when a read ends. */
export class WatchAge implements AgeSource {
  #freshAt: Instant = Number.NEGATIVE_INFINITY
  #source: AgeSource | undefined

  freshAt(): Instant {
    if (this.#source !== undefined) this.advance(this.#source.freshAt())
    return this.#freshAt
  }

  refresh(): void {
    this.#source?.refresh?.()
  }

  advance(at: Instant): void {
    if (at > this.#freshAt) this.#freshAt = at
  }

  /** Called by the layer in which the read now waits. */
  follow(source: AgeSource | undefined): void {
    this.freshAt()
    this.#source = source
  }
}

/** A view that has reached this index of its stream has every write that was acknowledged before that time. */
export interface StreamMark {
  index: number
  freshAt: Instant
}
