/**
 * Memory budget for request bodies, shared by all connections of a listener. A body counts from its arrival until its
 * response is sent. Small bodies are exempt, so that large uploads cannot starve other requests. While the budget is
 * exhausted, large bodies are paused, except the oldest of each client, which guarantees progress. This backpressure
 * keeps well-behaved clients within the hard limit on all requests (transfers.ts).
 */

/** Only bodies larger than this count against the budget. */
const SMALL_BYTES_MAX = 1 << 20
/** Default budget. The oldest body, and data in flight when the others are paused, can exceed it. */
export const BODY_BUDGET_BYTES = 64 << 20

export interface Holder {
  /** The peer's IP address. */
  readonly client: string
  /** Called when part of the budget was released. */
  onBudgetFreed(): void
}

export class BodyBudget {
  readonly #bytesMax: number
  /** Body bytes per holder (an HTTP/1 connection or HTTP/2 stream), in the order in which their bodies became large. */
  readonly #held = new Map<Holder, number>()
  readonly #onFull: () => void
  #total = 0

  /** @param onFull called whenever the total reaches `bytesMax` */
  constructor(bytesMax: number = BODY_BUDGET_BYTES, onFull: () => void = () => {}) {
    this.#onFull = onFull
    this.#bytesMax = bytesMax
  }

  /**
   * @param bytes size of the holder's body so far
   * @param declaredBytes its `Content-Length`, so that a large body can wait before it takes memory
   */
  hold(holder: Holder, bytes: number, declaredBytes = 0): void {
    if (Math.max(bytes, declaredBytes) <= SMALL_BYTES_MAX) return
    const wasFull = this.#total >= this.#bytesMax
    this.#total += bytes - (this.#held.get(holder) ?? 0)
    this.#held.set(holder, bytes)
    if (!wasFull && this.#total >= this.#bytesMax) this.#onFull()
  }

  /** Whether more of the holder's body may be read. */
  mayGrow(holder: Holder): boolean {
    if (this.#total < this.#bytesMax || !this.#held.has(holder)) return true
    return [...this.#held.keys()].find(({ client }) => client === holder.client) === holder
  }

  /** Releases the holder's share, if it has one. */
  release(holder: Holder): void {
    const bytes = this.#held.get(holder)
    if (bytes === undefined) return
    this.#held.delete(holder)
    this.#total -= bytes
    for (const other of [...this.#held.keys()]) other.onBudgetFreed()
  }
}
