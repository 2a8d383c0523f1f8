/**
 * Whether the servers of one datacenter answer reads. A read that fails or is slow raises a suspicion, which a cheap
 * probe settles, so that neither a slow query nor one silent server makes an answer stale. While the outage is known,
 * that probe is the only read that the agent sends for the names that it knows, however many lookups it serves.
 */
import type { Log } from '../../../base/logging/log.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { ConsulError, isAclError } from '../../../model/errors.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import { type Watch, type Watcher, watchQuery } from '../../dispatch/live/watch.ts'

/**
 * How long a read waits for silent servers before the last known answer is given (RFC 8767's client response timer).
 */
export const WAIT_MS: Millis = 500
/** Servers that are far away or busy get this multiple of the time that their last read took, if that is longer. */
const LATENCY_FACTOR = 3
/** No read waits longer for servers that answer no probe. The more impatient resolvers give up after 2 s. */
const WAIT_MS_MAX: Millis = 1_900
/**
 * A read is slow after this time, or once it takes clearly longer than the last. The rest of the wait is the probe's.
 */
export const SLOW_MS: Millis = 100
const SLOW_FACTOR = 1.25
/** With the pause of `POLICIES.outage`, the end of an outage is noticed within 5 s. */
const PROBE_TIMEOUT_MS: Millis = 2_500
/** Probing ends after this long without a lookup. */
const IDLE_MS: Millis = 600_000
/** An outage that follows another within this time is not logged. */
const LOG_GAP_MS: Millis = 60_000

export interface OutageDeps {
  host: Pick<Host, 'now' | 'wake' | 'random'>
  /** Sends a call to a server. */
  direct: Pick<Caller, 'call'>
  log: Log
}

/**
 * Whether an error is a server's verdict on the read. Any other, such as "No cluster leader" or overload, is no answer.
 */
export function isVerdict(error: unknown): error is ConsulError {
  if (!(error instanceof ConsulError)) return false
  return isAclError(error.code) || error.code === 'query-not-found' || error.code === 'no-path-to-datacenter'
}

export class Outage implements Watcher<object> {
  isKnown = false
  /** When a read is slow enough for `watchSlowRead`. */
  slowMs = SLOW_MS
  readonly #deps: OutageDeps
  readonly #datacenter: string
  /** Reads that go on without a caller, to refresh their answers. */
  readonly #abandoned = new Set<Cancellation>()
  /** Set from the suspicion until a server answers. */
  #watch: Watch | undefined
  #cancelOverdue: Cancel | undefined
  #token = ''
  #usedAt: Instant = 0
  #isLogged = false
  #waitMs = WAIT_MS
  #heardAt: Instant = Number.NEGATIVE_INFINITY
  /** The status call of the current suspicion, and whether a server with a leader has responded to it. */
  #ping: Cancellation | undefined
  #isBusy = false
  #endedAt: Instant = Number.NEGATIVE_INFINITY

  constructor(deps: OutageDeps, datacenter: string) {
    this.#deps = deps
    this.#datacenter = datacenter
  }

  /** A read has got no answer, or was not sent because the outage is known. @param token that of the read */
  onUnanswered(token: string): void {
    this.#suspect(token, this.#deps.host.now() + this.#waitMs)
  }

  /** A read has been answered by these servers alone, after this time. */
  onLatency(tookMs: Millis): void {
    this.#waitMs = Math.min(Math.max(WAIT_MS, LATENCY_FACTOR * tookMs), WAIT_MS_MAX)
    this.slowMs = Math.min(Math.max(SLOW_MS, SLOW_FACTOR * tookMs), WAIT_MS_MAX / 2)
  }

  /**
   * Probes the servers while a slow read goes on. As long as they respond, the read is making progress, as in a
   * failover, and its result may contradict the last known answer.
   * @param onSilent called at most once, if they do not
   */
  watchSlowRead(token: string, sentAt: Instant, onSilent: () => void): Cancel {
    const { host } = this.#deps
    const startedAt = host.now()
    const check = () => {
      const hasResponded = this.#heardAt >= startedAt || this.#isBusy
      if (this.isKnown || !hasResponded) return onSilent()
      this.#suspectSlowness(token)
      cancel = host.wake(host.now() + WAIT_MS / 2, check)
    }
    this.#suspectSlowness(token)
    let cancel = host.wake(sentAt + this.#waitMs, check)
    return () => cancel()
  }

  /**
   * A busy server queues the probe like any read, but responds to a status call at once. That earns the probe more
   * time.
   */
  #suspectSlowness(token: string): void {
    const { host, direct } = this.#deps
    const overdueAt = host.now() + WAIT_MS_MAX - this.slowMs
    this.#suspect(token, Math.min(host.now() + 2 * this.#waitMs - this.slowMs, overdueAt))
    if (this.#ping !== undefined || this.isKnown) return
    const signal = new Cancellation()
    this.#ping = signal
    const onLeader = (leader: string) => {
      if (leader === '' || signal.aborted) return
      this.#isBusy = true
      this.#heardAt = host.now()
      this.#setOverdue(overdueAt)
    }
    direct.call('Status.Leader', { Datacenter: this.#datacenter }, { signal }).then(onLeader, () => {})
  }

  #suspect(token: string, overdueAt: Instant): void {
    const { host } = this.#deps
    this.#token = token
    this.#usedAt = host.now()
    if (this.#watch !== undefined) return
    this.#setOverdue(overdueAt)
    this.#watch = watchQuery(host, POLICIES.outage, this)
  }

  #setOverdue(at: Instant): void {
    this.#cancelOverdue?.()
    this.#cancelOverdue = this.#deps.host.wake(at, () => this.#onKnown())
  }

  /** Lets a read go on until a probe fails. @returns the function to call when it has ended */
  abandon(read: Cancellation): () => void {
    this.#abandoned.add(read)
    return () => this.#abandoned.delete(read)
  }

  /** A server has answered, the probe or any other read. */
  onReply(): void {
    const { host, log } = this.#deps
    this.#heardAt = host.now()
    if (this.#watch === undefined) return
    if (this.#isLogged) log.info('servers answer again', { datacenter: this.#datacenter })
    if (this.isKnown) this.#endedAt = host.now()
    this.#isLogged = false
    this.stop()
  }

  onError(): void {
    this.#onKnown()
    // Not before a probe has failed: servers that are only slow must still refresh the answers.
    for (const read of this.#abandoned) read.abort()
    this.#abandoned.clear()
    if (this.#deps.host.now() - this.#usedAt > IDLE_MS) this.stop()
  }

  read(_: unknown, signal: CancelSignal): Promise<object> {
    return this.probe(this.#token, signal)
  }

  /** A cheap stale read. @returns its metadata; none if a server has refused it */
  async probe(Token: string, stopped: CancelSignal): Promise<Partial<QueryMeta>> {
    const { host, direct } = this.#deps
    const signal = new Cancellation()
    signal.follow(stopped)
    const args = { Datacenter: this.#datacenter, Node: 'outage-probe', Token, AllowStale: true }
    const timeout = Promise.withResolvers<never>()
    // The dispatcher may be between two attempts, where it does not look at the signal.
    signal.addEventListener('abort', () => timeout.reject(new Error('no server has answered')))
    const cancel = host.wake(host.now() + PROBE_TIMEOUT_MS, () => signal.abort())
    try {
      return await Promise.race([direct.call('Health.NodeChecks', args, { signal }), timeout.promise])
    } catch (error) {
      if (isVerdict(error) && !this.explains(error)) return {}
      throw error
    } finally {
      cancel()
    }
  }

  /** Whether a seeming verdict is part of the outage: servers that restart forget a datacenter that is down. */
  explains(error: unknown): boolean {
    return this.isKnown && error instanceof ConsulError && error.code === 'no-path-to-datacenter'
  }

  stop(): void {
    this.#cancelOverdue?.()
    this.#watch?.stop()
    this.#watch = undefined
    this.#ping?.abort()
    this.#ping = undefined
    this.#isBusy = false
    this.isKnown = false
  }

  #onKnown(): void {
    const { host, log } = this.#deps
    this.isKnown = true
    if (this.#isLogged || host.now() - this.#endedAt < LOG_GAP_MS) return
    this.#isLogged = true
    log.warn('no server answers: giving the last known answers; check the servers and the network', {
      datacenter: this.#datacenter,
    })
  }
}
