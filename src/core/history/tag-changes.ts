/**
 * Debounces the changes of tags for one destination. Of a series of changes of one tag, the last is reported once it
 * has lasted, unless it undoes the first. They are not in the ledger, whose format earlier releases read.
 */
import type { Index, Instant, Millis } from '../../base/text/units.ts'
import type { StoredEvent } from '../../model/catalog/history.ts'
import { tagKey } from './subjects.ts'

/** Beyond this number, the oldest changes are reported without waiting. */
const UNSETTLED_MAX = 100_000
const NEVER = Number.POSITIVE_INFINITY

interface Unsettled {
  latest: StoredEvent
  at: Instant
  /** The type of the first change, unless the receiver may know something other than the state before it. */
  first: StoredEvent['Type'] | undefined
  isFlappingReported: boolean
}

export class TagChanges {
  readonly #stableMs: Millis
  readonly #report: (event: StoredEvent) => void
  /** In the order of their latest changes. */
  readonly #unsettled = new Map<string, Unsettled>()
  /** Since when all events were read. A new leader may begin in the middle of a series of changes. */
  #readSince: Instant = NEVER

  constructor(stableMs: Millis, report: (event: StoredEvent) => void) {
    this.#stableMs = stableMs
    this.#report = report
  }

  /** Call for each event of any type, in order. */
  read({ Type }: StoredEvent, at: Instant): void {
    if (Type === 'gap' || this.#readSince === NEVER) this.#readSince = at
  }

  add(event: StoredEvent, at: Instant): void {
    const key = tagKey(event)
    const earlier = this.#unsettled.get(key)
    const isFirst = at - this.#readSince >= this.#stableMs
    const first = earlier === undefined ? (isFirst ? event.Type : undefined) : earlier.first
    const isFlapping = event.Repeats > 0
    const isFlappingReported = earlier !== undefined && (earlier.isFlappingReported || isFlapping)
    if (isFlappingReported && !earlier.isFlappingReported) this.#report(event)
    this.#unsettled.delete(key)
    this.#unsettled.set(key, { latest: event, at, first: isFlapping ? undefined : first, isFlappingReported })
  }

  /** Call when all events up to this time have been added. */
  settle(time: Instant): void {
    for (const [key, { latest, at, first }] of this.#unsettled) {
      if (at > time - this.#stableMs && this.#unsettled.size < UNSETTLED_MAX) break
      this.#unsettled.delete(key)
      const isUndone = first !== undefined && first !== latest.Type
      if (!isUndone) this.#report(latest)
    }
  }

  dueAt(): Instant {
    return (this.#unsettled.values().next().value?.at ?? NEVER) + this.#stableMs
  }

  oldestIndex(): Index {
    return this.#unsettled.values().next().value?.latest.Index ?? NEVER
  }
}
