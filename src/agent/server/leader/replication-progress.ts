/** Records which of the data that a secondary's leader copies from the primary is not being kept up to date, and why. */
import { messageOf } from '../../../base/message-of.ts'
import type { Instant, Millis, WallMs } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import type { ReplicatedData, ReplicationFailure } from '../../../model/cluster/federation.ts'
import type { Duty } from './leadership.ts'

/** A round that takes longer leaves the copy stale, although nothing has failed. */
const ROUND_MS_MAX: Millis = 60_000
const ERROR_CHARS_MAX = 600

/** Data that is not known to be current. */
interface Lag {
  startedAt: Instant
  since: WallMs
  failures: number
  error: string
}

/** As a duty, it forgets everything when the leadership changes. */
export class ReplicationProgress implements Duty {
  readonly #host: Pick<Host, 'now' | 'date'>
  readonly #lags = new Map<ReplicatedData, Lag>()

  constructor(host: Pick<Host, 'now' | 'date'>) {
    this.#host = host
  }

  start(): void {
    this.#lags.clear()
  }

  stop(): void {
    this.#lags.clear()
  }

  /** The primary has responded, and its data is being applied. */
  began(data: ReplicatedData): void {
    this.#lagOf(data)
  }

  succeeded(data: ReplicatedData): void {
    this.#lags.delete(data)
  }

  /** A single failure is not reported, since any election in the primary causes one. Its retry follows in a second. */
  failed(data: ReplicatedData, error: unknown): void {
    const lag = this.#lagOf(data)
    lag.failures += 1
    lag.error = messageOf(error).slice(0, ERROR_CHARS_MAX)
  }

  /** A round has ended without an error, but has left something out. No retry follows. */
  incomplete(data: ReplicatedData, reason: string): void {
    Object.assign(this.#lagOf(data), { failures: Number.POSITIVE_INFINITY, error: reason })
  }

  failures(): ReplicationFailure[] {
    return [...this.#lags]
      .filter(([, { failures, startedAt }]) => failures > 1 || this.#host.now() - startedAt > ROUND_MS_MAX)
      .map(([Data, { error, since }]) => ({
        Data,
        Error: error || 'applying the changes has taken over a minute',
        Since: new Date(since).toISOString(),
      }))
      .sort((a, b) => (a.Data < b.Data ? -1 : 1))
  }

  #lagOf(data: ReplicatedData): Lag {
    const lag = this.#lags.get(data) ?? {
      startedAt: this.#host.now(),
      since: this.#host.date(),
      failures: 0,
      error: '',
    }
    this.#lags.set(data, lag)
    return lag
  }
}
