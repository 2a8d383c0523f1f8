/** Limits how long the exporter and importer work in one event loop tick. */
import type { Instant, Millis } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'

const SLICE_MS: Millis = 2
/** Ends a slice where the clock stands still, as in simulations. */
const SLICE_STEPS = 2048

export class TimeSlice {
  readonly #host: Pick<Host, 'now'>
  #endsAt: Instant | undefined
  #steps = 0

  constructor(host: Pick<Host, 'now'>) {
    this.#host = host
  }

  /** Counts a step. The first after `reset` starts the slice. */
  hasTime(): boolean {
    const now = this.#host.now()
    this.#endsAt ??= now + SLICE_MS
    return ++this.#steps <= SLICE_STEPS && now < this.#endsAt
  }

  reset(): void {
    this.#endsAt = undefined
    this.#steps = 0
  }
}
