/** The checks that wait for an early attempt. Those of one lane run one after the other, and the lanes side by side. */
import type { Probe } from '../../model/catalog/check-settings.ts'

export class EarlyQueue {
  /** The waiting checks by lane. No set is empty. */
  readonly #lanes = new Map<string, Set<string>>()
  readonly #waiting = new Map<string, string>()
  /** The lane of each check that was taken and not deleted yet. */
  readonly #running = new Map<string, string>()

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

  /** @returns the first check of a free lane */
  take(): string | undefined {
    if (this.#lanes.size === 0) return undefined
    const busy = new Set(this.#running.values())
    for (const [lane, [id]] of this.#lanes) {
      if (busy.has(lane)) continue
      this.delete(id!)
      this.#running.set(id!, lane)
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
