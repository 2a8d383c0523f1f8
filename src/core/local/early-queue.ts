/** The checks that wait for an early attempt. Those of one lane run one after the other, and the lanes side by side. */
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Probe } from '../../model/catalog/check-settings.ts'

/** An attempt that hangs must not keep the failure of the next one unnoticed. */
const LANE_HELD_MS_MAX: Millis = 2_000

export class EarlyQueue {
  /** The waiting checks by lane. No set is empty. */
  readonly #lanes = new Map<string, Set<string>>()
  readonly #waiting = new Map<string, string>()
  /** The checks that hold a lane, in the order in which they were taken. */
  readonly #running = new Map<string, { lane: string; until: Instant }>()

  add(id: string, lane: string): void {
    this.delete(id)
    this.#waiting.set(id, lane)
    this.#lanes.set(lane, (this.#lanes.get(lane) ?? new Set<string>()).add(id))
  }

  has(id: string): boolean {
    return this.#waiting.has(id)
  }

  waiting(): Iterable<string> {
    return this.#waiting.keys()
  }

  /** Also frees the lane of a check that was taken. */
  delete(id: string): void {
    this.#running.delete(id)
    const lane = this.#waiting.get(id)
    if (lane === undefined) return
    this.#waiting.delete(id)
    const others = this.#lanes.get(lane)!
    others.delete(id)
    if (others.size === 0) this.#lanes.delete(lane)
  }

  tick(now: Instant): void {
    if (this.#running.size === 0) return
    for (const [id, { until }] of this.#running) if (until <= now) this.#running.delete(id)
  }

  /** @returns infinity if no check waits for a lane */
  wakeAt(): Instant {
    const first = this.#lanes.size === 0 ? undefined : this.#running.values().next().value
    return first?.until ?? Number.POSITIVE_INFINITY
  }

  /** @returns the first check of a free lane */
  take(now: Instant): string | undefined {
    if (this.#lanes.size === 0) return undefined
    const busy = new Set(Array.from(this.#running.values(), ({ lane }) => lane))
    for (const [lane, [id]] of this.#lanes) {
      if (busy.has(lane)) continue
      this.delete(id!)
      this.#running.set(id!, { lane, until: now + LANE_HELD_MS_MAX })
      return id
    }
    return undefined
  }
}

/** What a burst of probes could overload: a server, or this machine. */
export function targetOf(probe: Probe): string {
  if ('address' in probe) return probe.address
  if (probe.kind === 'http') return probe.url.split('/', 3).at(-1)!
  return probe.kind === 'grpc' ? probe.target.replace(/^(?!unix:)([^/]*)\/.*/s, '$1') : 'this machine'
}
