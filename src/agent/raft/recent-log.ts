/**
 * Tells how much of the Raft log was appended lately. Followers that lag under load need those entries, whatever their
 * size. Older ones serve only a follower that was away, which can as well get a snapshot.
 */
import type { Instant, Millis } from '../../base/text/units.ts'
import type { LogBytes } from '../../core/raft/log.ts'

const RECENT_MS: Millis = 30_000

const appendedBytes = ({ bytes, droppedBytes }: LogBytes): number => bytes + droppedBytes

export class RecentLog {
  readonly #size: () => LogBytes
  /** Those of the last `RECENT_MS`, oldest first. */
  readonly #samples: { at: Instant; appendedBytes: number }[] = []
  /** What had been appended `RECENT_MS` ago, or a little earlier. */
  #oldBytes = 0

  constructor(size: () => LogBytes) {
    this.#size = size
  }

  get bytes(): number {
    return appendedBytes(this.#size()) - this.#oldBytes
  }

  /** Call it every few seconds. */
  sample(now: Instant): void {
    const samples = this.#samples
    samples.push({ at: now, appendedBytes: appendedBytes(this.#size()) })
    while (now - samples[0]!.at >= RECENT_MS) this.#oldBytes = samples.shift()!.appendedBytes
  }
}
