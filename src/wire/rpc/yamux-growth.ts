/**
 * Decides when a stream's receive window grows. A window limits a stream to that many bytes per round trip, so it
 * should exceed the path's bandwidth-delay product. It should not exceed it by much: the excess queues up in front of
 * the other streams' responses and of the pings.
 */
import type { Instant, Millis } from '../../base/text/units.ts'

/** What all windows of one session may grow by. Linux's send buffer has the same default limit. */
export const GROWTH_BYTES_MAX = 4 << 20
/** Per window update. */
const FACTOR_MAX = 4
/** On shorter paths the initial window allows over 100 MB/s, and an arrival rate only shows how reads were batched. */
const ROUND_TRIP_MS_MIN: Millis = 2
/** A path can become longer. Below the interval of pings, so that each can replace an old minimum. */
const ROUND_TRIP_LIFETIME_MS: Millis = 20_000

export class WindowGrowth {
  #roundTripMs: Millis = Number.POSITIVE_INFINITY
  #measuredAt: Instant = Number.NEGATIVE_INFINITY
  #grownBytes = 0

  /** The peer has acknowledged a stream or a ping. The shortest recent time is the one without queueing. */
  onRoundTrip(sentAt: Instant, now: Instant): void {
    if (now - sentAt > this.#roundTripMs && now < this.#measuredAt + ROUND_TRIP_LIFETIME_MS) return
    this.#roundTripMs = now - sentAt
    this.#measuredAt = now
  }

  /** @returns the bytes to add to a window of `size`, given that `bytes` of its stream have arrived within `ms` */
  take(size: number, bytes: number, ms: Millis): number {
    if (this.#roundTripMs < ROUND_TRIP_MS_MIN || !Number.isFinite(this.#roundTripMs)) return 0
    // Twice the product, since a window is returned by halves.
    const wanted = Math.min(Math.floor((2 * bytes * this.#roundTripMs) / ms), FACTOR_MAX * size)
    const added = Math.max(0, Math.min(wanted - size, GROWTH_BYTES_MAX - this.#grownBytes))
    this.#grownBytes += added
    return added
  }

  /** A window cannot shrink, so only the end of its stream returns what it took. */
  release(bytes: number): void {
    this.#grownBytes -= bytes
  }
}
