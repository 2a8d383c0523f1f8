/**
 * Probes the server that feeds views. A stream or blocking query is silent both when nothing changes and when its server
 * is frozen, unreachable or cut off from the leader; only a round trip tells these apart. The same one brings the age of
 * each source (rpc/watch-probes.ts). Probes are triggered by reads, and only by so many that they cost less than those would.
 */
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Host } from '../../host/host.ts'
import { serverStatus } from '../../model/cluster/server-status.ts'
import type { Args, Reply } from '../../model/rpc.ts'
import { ReadRate } from './read-rate.ts'

/** Minimum interval between two probes. */
export const PROBE_INTERVAL_MS: Millis = 500
/** Before this many reads have used a probe, the next waits until the views are that old. */
const READS_PER_PROBE = 20
const RENEWAL_MS: Millis = 1_000
const RATE_WINDOW_MS: Millis = 2_000
/** A view is not served if it may be older than this. */
export const STALENESS_MS_MAX: Millis = 1_500

type StatusMethod = 'Status.RaftStats' | 'Status.Leader'

export interface HeartbeatDeps {
  host: Pick<Host, 'now'>
  /** Calls the server, with a timeout. These methods need no token and are never forwarded, in Consul too. */
  call<M extends StatusMethod>(method: M, args: Args<M>): Promise<Reply<M>>
  /** Makes a round trip on the connection that feeds the views, if that is not the RPC connection. */
  ping?: (() => Promise<void>) | undefined
}

export class Heartbeat {
  /** Whether the server tells the age of each source. Consul and earlier releases do not. */
  reportsWatches = false
  readonly #deps: HeartbeatDeps
  /** The server has every write that was acknowledged before this time. */
  #freshAt: Instant = Number.NEGATIVE_INFINITY
  #probedAt: Instant = Number.NEGATIVE_INFINITY
  readonly #rate = new ReadRate(RATE_WINDOW_MS)
  /** Since the last probe. */
  #reads = 0
  #probing = false
  /** Whether the server's status tells if it has a leader. Consul and earlier releases need a second call. */
  #reportsLeader = false

  constructor(deps: HeartbeatDeps) {
    this.#deps = deps
  }

  /**
   * Returns an upper bound of the age of the server's state, and starts a probe if one is due.
   * @param weight how many reads this one counts as
   * @returns undefined if the bound exceeds `STALENESS_MS_MAX`, or the server knows no leader
   */
  stalenessMs(weight: number): Millis | undefined {
    const now = this.#deps.host.now()
    const stalenessMs = now - this.#freshAt
    this.#reads += weight
    const isDue = this.#reads >= READS_PER_PROBE || stalenessMs >= RENEWAL_MS
    if (this.#rate.add(now, weight) && isDue && !this.#probing && now - this.#probedAt >= PROBE_INTERVAL_MS)
      void this.#probe(now)
    return stalenessMs <= STALENESS_MS_MAX ? stalenessMs : undefined
  }

  async #probe(sentAt: Instant): Promise<void> {
    const { call, ping } = this.#deps
    this.#probing = true
    this.#probedAt = sentAt
    this.#reads = 0
    const [stats, leader, pong] = await Promise.allSettled([
      call('Status.RaftStats', {}),
      this.#reportsLeader ? '' : call('Status.Leader', {}),
      ping?.(),
    ])
    this.#probing = false
    this.#freshAt = Number.NEGATIVE_INFINITY
    if (stats.status === 'rejected' || leader.status === 'rejected' || pong.status === 'rejected') return
    const { Condition, WatchAges } = stats.value
    this.reportsWatches = WatchAges !== undefined
    this.#reportsLeader = Condition !== undefined
    if (Condition?.KnownLeader ?? leader.value !== '') this.#freshAt = serverStatus(stats.value, sentAt).freshAt
  }
}
