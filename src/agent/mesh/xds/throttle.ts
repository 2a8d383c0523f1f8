/** Enforces `xds.update_max_per_second` over all streams. Streams that have to wait take turns. */
import { TokenBucket } from '../../../base/limits/token-bucket.ts'
import type { Cancel, Host } from '../../../host/host.ts'

/** The limit is on the sustained rate: a single change reaches thousands of proxies at once. */
const BURST_SECONDS = 10
/** Bounds the delay until a reloaded limit applies. */
const WAIT_MS_MAX = 1_000
const WAIT_MS_MIN = 10

export class UpdateThrottle {
  readonly #host: Pick<Host, 'now' | 'wake'>
  readonly #perSecond: () => number
  readonly #waiting = new Set<() => void>()
  #limit: { perSecond: number; bucket: TokenBucket } | undefined
  #cancelTimer: Cancel | undefined

  /** @param perSecond the current limit; zero or less disables it */
  constructor(host: Pick<Host, 'now' | 'wake'>, perSecond: () => number) {
    this.#host = host
    this.#perSecond = perSecond
  }

  /** Calls `update` now, or when its turn has come. A function that is already waiting keeps its place. */
  run(update: () => void): void {
    if (this.#waiting.size === 0 && this.#take()) return update()
    this.#waiting.add(update)
    this.#schedule()
  }

  cancel(update: () => void): void {
    if (!this.#waiting.delete(update) || this.#waiting.size > 0) return
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  #take(): boolean {
    const perSecond = this.#perSecond()
    if (perSecond <= 0) return true
    const now = this.#host.now()
    if (this.#limit?.perSecond !== perSecond) {
      this.#limit = { perSecond, bucket: new TokenBucket(perSecond, Math.max(1, perSecond * BURST_SECONDS), now) }
    }
    return this.#limit.bucket.take(now)
  }

  #schedule(): void {
    if (this.#cancelTimer !== undefined || this.#waiting.size === 0) return
    const waitMs = Math.min(Math.max(1000 / this.#perSecond(), WAIT_MS_MIN), WAIT_MS_MAX)
    this.#cancelTimer = this.#host.wake(this.#host.now() + waitMs, () => {
      this.#cancelTimer = undefined
      for (const update of this.#waiting) {
        if (!this.#take()) break
        this.#waiting.delete(update)
        update()
      }
      this.#schedule()
    })
  }
}
