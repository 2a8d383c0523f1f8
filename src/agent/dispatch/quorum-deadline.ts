/**
 * Ends the waiting reads that an agent has sent to a datacenter's servers, once it has had no evidence of their leader
 * for `QUORUM_LOSS_MS`. A server does the same (hold.ts), but the agent may not hear from it. Both count from the same
 * evidence, so the times of several hops do not add up.
 */
import { InFlightMap } from '../../base/data/in-flight.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { IDLE_PROBE_MS } from '../../host/net/watchdog.ts'
import { Cancellation } from '../../model/cancellation.ts'
import type { CallContext } from '../../model/rpc.ts'
import { QUORUM_LOSS_MS, quorumLost } from './hold.ts'
import type { ServerMonitor } from './server-monitor.ts'

/** Evidence of this age has missed one of the monitor's polls. */
const OVERDUE_MS: Millis = IDLE_PROBE_MS + 1_000
/** Servers are asked again this long before a read would fail. */
const LAST_CHECK_MS: Millis = 700
const CHECK_INTERVAL_MS: Millis = 400
/** A consistent read may guard a lock. Older evidence would shorten the loss of contact that the lock survives. */
const CONSISTENT_CHECK_INTERVAL_MS: Millis = 1_000
/** In a long outage, reads arrive and fail all the time. */
const OUTAGE_CHECK_INTERVAL_MS: Millis = 2_000

export interface QuorumDeadlineDeps {
  host: Pick<Host, 'now' | 'wake'>
  /** The RPC hold timeout, for which any read may wait. */
  holdMs: Millis
  datacenter: string
  /** False if the servers only forward the reads, so that any response is evidence. */
  needsLeader: boolean
  servers(): readonly ServerInfo[]
  monitor: Pick<ServerMonitor, 'check' | 'evidence'>
}

export class QuorumDeadline {
  readonly #deps: QuorumDeadlineDeps
  /** The reads with their times of arrival, in that order. */
  readonly #reads = new InFlightMap<Cancellation, Instant>()
  #consistentReads = 0
  #checkedAt: Instant = Number.NEGATIVE_INFINITY
  #cancel: Cancel | undefined

  constructor(deps: QuorumDeadlineDeps) {
    this.#deps = deps
  }

  async run<R>(isConsistent: boolean, context: CallContext, read: (context: CallContext) => Promise<R>): Promise<R> {
    const signal = new Cancellation()
    const unfollow = signal.follow(context.signal)
    const arrivedAt = this.#deps.host.now()
    this.#reads.set(signal, arrivedAt)
    const isFirstConsistent = isConsistent && this.#consistentReads++ === 0
    if (this.#cancel === undefined || isFirstConsistent) this.#tick()
    try {
      return await read({ ...context, signal })
    } catch (error) {
      throw this.#reads.has(signal) ? error : quorumLost(arrivedAt, this.#evidenceAt(), error)
    } finally {
      unfollow()
      if (isConsistent) this.#consistentReads--
      this.#reads.delete(signal)
    }
  }

  stop(): void {
    this.#cancel?.()
  }

  #evidenceAt(): Instant {
    const { monitor, datacenter, needsLeader } = this.#deps
    return monitor.evidence(datacenter)[needsLeader ? 'quorumAt' : 'respondedAt']
  }

  /** Fails the reads that are due. @returns when the next one is; undefined if none is left */
  #expire(now: Instant, lostAt: Instant): Instant | undefined {
    for (const [signal, arrivedAt] of this.#reads) {
      // An agent that had no reads has not polled, so a new read leaves time for that.
      const dueAt = Math.max(lostAt, arrivedAt + Math.max(this.#deps.holdMs, OVERDUE_MS))
      if (now < dueAt) return dueAt
      this.#reads.delete(signal)
      signal.abort()
    }
    return undefined
  }

  #tick(): void {
    const { host, monitor, datacenter, servers } = this.#deps
    const now = host.now()
    const evidenceAt = this.#evidenceAt()
    const lostAt = evidenceAt + QUORUM_LOSS_MS
    const dueAt = this.#expire(now, lostAt)
    this.#cancel?.()
    this.#cancel = undefined
    if (dueAt === undefined) return
    // A server that has reported an election is not asked again until the end, or thousands of agents would slow it down.
    const { respondedAt } = monitor.evidence(datacenter)
    const isExplained = respondedAt >= Math.max(this.#checkedAt, evidenceAt + OVERDUE_MS, now - OVERDUE_MS)
    const intervalMs = isExplained && now >= lostAt ? OUTAGE_CHECK_INTERVAL_MS : CHECK_INTERVAL_MS
    let checkAt = Math.max(isExplained ? dueAt - LAST_CHECK_MS : evidenceAt + OVERDUE_MS, this.#checkedAt + intervalMs)
    if (this.#consistentReads > 0) checkAt = Math.min(checkAt, this.#checkedAt + CONSISTENT_CHECK_INTERVAL_MS)
    if (now >= checkAt) {
      const [server] = servers()
      this.#checkedAt = now
      if (server !== undefined) void monitor.check(server)
      checkAt = now + CHECK_INTERVAL_MS
    }
    this.#cancel = host.wake(Math.min(checkAt, dueAt), () => this.#tick())
  }
}
