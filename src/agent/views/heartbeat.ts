/**
 * Declares how recent a probe the views of one server need (core/servers/health.ts). The same probe brings the age of each
 * source (rpc/watch-probes.ts). Probes are triggered by reads, and only by so many that they cost less than those would.
 */
import type { TokenBucket } from '../../base/limits/token-bucket.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Host } from '../../host/host.ts'
import type { ServerMonitor } from '../dispatch/server-monitor.ts'
import { ReadRate } from './read-rate.ts'

/** Minimum interval between two probes. */
export const PROBE_INTERVAL_MS: Millis = 500
/** Before this many reads have used a probe, the next waits until the views are that old. */
const READS_PER_PROBE = 20
const RENEWAL_MS: Millis = 1_000
const RATE_WINDOW_MS: Millis = 2_000
/** A view is not served if it may be older than this. */
export const STALENESS_MS_MAX: Millis = 1_500

export interface HeartbeatDeps {
  host: Pick<Host, 'now'>
  router: { monitor: Pick<ServerMonitor, 'healthOf' | 'refresh'> }
  /** The agent's RPC rate limit, which these probes count against. */
  limit: Pick<TokenBucket, 'take'>
}

export class Heartbeat {
  readonly #deps: HeartbeatDeps
  readonly #address: string
  readonly #rate = new ReadRate(RATE_WINDOW_MS)
  /** The reads since the probe that was sent at `#countedFrom`. */
  #reads = 0
  #countedFrom: Instant = Number.NEGATIVE_INFINITY

  constructor(deps: HeartbeatDeps, address: string) {
    this.#deps = deps
    this.#address = address
  }

  /** Whether the server tells the age of each source. Consul and earlier releases do not. */
  get reportsWatches(): boolean {
    return this.#deps.router.monitor.healthOf(this.#address).status?.reportsWatches === true
  }

  /**
   * Returns an upper bound of the age of the server's state, and starts a probe if one is due.
   * @param weight how many reads this one counts as
   * @returns undefined if the bound exceeds `STALENESS_MS_MAX`, or the server knows no leader or does not respond
   */
  stalenessMs(weight: number): Millis | undefined {
    const { host, router, limit } = this.#deps
    const now = host.now()
    const { verdict, status, probedAt } = router.monitor.healthOf(this.#address)
    const isUsable = verdict !== 'no response' && status?.knownLeader === true
    const stalenessMs = isUsable ? now - status.freshAt : Number.POSITIVE_INFINITY
    this.#reads = (probedAt === this.#countedFrom ? this.#reads : 0) + weight
    this.#countedFrom = probedAt
    const isDue = this.#reads >= READS_PER_PROBE || stalenessMs >= RENEWAL_MS
    if (this.#rate.add(now, weight) && isDue) router.monitor.refresh(this.#address, PROBE_INTERVAL_MS, limit)
    return stalenessMs <= STALENESS_MS_MAX ? stalenessMs : undefined
  }
}
