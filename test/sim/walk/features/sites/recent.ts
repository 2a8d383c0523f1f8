/** The values that a reader may see of something that changes: the current ones, and former ones for a bounded time. */
import type { Instant, Millis } from '../../../../../src/base/text/units.ts'

export class Recent<T> {
  /** By the value's JSON. */
  readonly #values = new Map<string, { value: T; until: Instant }>()
  readonly #boundMs: Millis
  #updatedAt: Instant = 0

  constructor(boundMs: Millis) {
    this.#boundMs = boundMs
  }

  /**
   * Call regularly, and just before each change.
   * @param current has several values while it is open which of them holds
   * @param isHeldUp whether a change may be unable to reach the reader now, so that its time starts again
   */
  update(now: Instant, current: readonly T[], isHeldUp: boolean): void {
    const until = now + this.#boundMs
    if (isHeldUp) for (const each of this.#values.values()) if (each.until >= this.#updatedAt) each.until = until
    for (const value of current) this.#values.set(JSON.stringify(value), { value, until })
    this.#updatedAt = now
  }

  /** Allows all values that it has ever had again, as after a restore of the reader's datacenter. */
  revive(now: Instant): void {
    for (const each of this.#values.values()) each.until = now + this.#boundMs
  }

  /** The values that were allowed at any moment since then. */
  since(at: Instant): T[] {
    return [...this.#values.values()].filter(({ until }) => until >= at).map(({ value }) => value)
  }
}
