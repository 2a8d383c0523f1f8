/**
 * Ends the waiting reads that an agent has sent to a datacenter's servers, once it has had no evidence of their leader
 * for `QUORUM_LOSS_MS` (core/servers/quorum-wait.ts). A server does the same (hold.ts), but the agent may not hear from
 * it. Both count from the same evidence, so the times of several hops do not add up.
 */
import { InFlightMap } from '../../base/data/in-flight.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { evidenceFor, overdueMs, type Route } from '../../core/servers/quorum-wait.ts'
import type { Host } from '../../host/host.ts'
import { IDLE_PROBE_MS } from '../../host/net/watchdog.ts'
import { Cancellation } from '../../model/cancellation.ts'
import type { CallContext } from '../../model/rpc.ts'
import { quorumLost } from './hold.ts'
import type { ServerMonitor } from './server-monitor.ts'

export interface QuorumDeadlineDeps {
  host: Pick<Host, 'now'>
  /** The RPC hold timeout, for which any read may wait. */
  holdMs: Millis
  route: Route
  monitor: Pick<ServerMonitor, 'send' | 'evidence'>
}

export class QuorumDeadline {
  readonly #deps: QuorumDeadlineDeps
  /** The reads with the ends of their grace, in that order. */
  readonly #reads = new InFlightMap<Cancellation, Instant>()
  #consistentReads = 0

  constructor(deps: QuorumDeadlineDeps) {
    this.#deps = deps
  }

  async run<R>(isConsistent: boolean, context: CallContext, read: (context: CallContext) => Promise<R>): Promise<R> {
    const { host, holdMs, route, monitor } = this.#deps
    const signal = new Cancellation()
    const unfollow = signal.follow(context.signal)
    const arrivedAt = host.now()
    // An agent that had no reads has not polled, so a new read leaves time for that.
    this.#reads.set(signal, arrivedAt + Math.max(holdMs, overdueMs(IDLE_PROBE_MS)))
    const isFirstConsistent = isConsistent && this.#consistentReads++ === 0
    if (this.#reads.size === 1 || isFirstConsistent) this.#declare()
    try {
      return await read({ ...context, signal })
    } catch (error) {
      if (this.#reads.has(signal)) throw error
      throw quorumLost(arrivedAt, evidenceFor(route, monitor.evidence(route.datacenter)), error)
    } finally {
      unfollow()
      this.#reads.delete(signal)
      const isLastConsistent = isConsistent && --this.#consistentReads === 0
      if (this.#reads.size === 0 || isLastConsistent) this.#declare()
    }
  }

  /** Fails the reads whose grace has ended. There may be none, if the oldest has returned since it was declared. */
  expire(): void {
    const now = this.#deps.host.now()
    for (const [signal, graceUntil] of this.#reads) {
      if (now < graceUntil) break
      this.#reads.delete(signal)
      signal.abort()
    }
    this.#declare()
  }

  #declare(): void {
    const { route, monitor } = this.#deps
    const [graceUntil] = this.#reads.values()
    const reads = graceUntil === undefined ? undefined : { graceUntil, hasConsistent: this.#consistentReads > 0 }
    monitor.send({ kind: 'waiting', route, reads })
  }
}
