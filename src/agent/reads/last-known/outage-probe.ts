/**
 * Sends the calls by which core/servers/outage.ts learns whether the servers of one datacenter answer reads. During an
 * outage, the probe is the only read that the agent sends for the names that it knows, however many lookups it serves.
 */
import type { Log } from '../../../base/logging/log.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import { type OutageEffect, WAIT_MS } from '../../../core/servers/outage.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { ConsulError, isAclError } from '../../../model/errors.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import { type Watch, type Watcher, watchQuery } from '../../dispatch/live/watch.ts'
import type { ServerContact } from '../../dispatch/servers/contact.ts'

/** With the pause of `POLICIES.outage`, the end of an outage is noticed within 5 s. */
const PROBE_TIMEOUT_MS: Millis = 2_500

export interface OutageProbeDeps {
  host: Pick<Host, 'now' | 'wake' | 'random'>
  contact: ServerContact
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

export class OutageProbe implements Watcher<object> {
  readonly #deps: OutageProbeDeps
  readonly #datacenter: string
  /** Reads that go on without a caller, to refresh their answers. */
  readonly #abandoned = new Set<Cancellation>()
  #watch: Watch | undefined
  #leaderCall: Cancellation | undefined
  /** That of the last read which has raised a doubt. */
  #token = ''

  constructor(deps: OutageProbeDeps, datacenter: string) {
    this.#deps = deps
    this.#datacenter = datacenter
  }

  /** @param token that of the read, which the probes use from now on */
  doubt(kind: 'read-failed' | 'read-slow', token: string): void {
    this.#token = token
    this.#deps.contact.send({ kind, datacenter: this.#datacenter })
  }

  /**
   * Probes the servers while a slow read goes on. As long as they respond, the read is making progress, as in a
   * failover, and its result may contradict the last known answer.
   * @param onSilent called at most once, if they do not
   */
  watchSlowRead(token: string, sentAt: Instant, onSilent: () => void): Cancel {
    const { host, contact } = this.#deps
    const startedAt = host.now()
    this.doubt('read-slow', token)
    const pace = contact.paceOf(this.#datacenter)
    const check = () => {
      if (!pace?.isProgressing(startedAt)) return onSilent()
      this.doubt('read-slow', token)
      cancel = host.wake(host.now() + WAIT_MS / 2, check)
    }
    let cancel = host.wake(sentAt + (pace?.waitMs ?? WAIT_MS), check)
    return () => cancel()
  }

  /** Lets a read go on until a probe fails. @returns the function to call when it has ended */
  abandon(read: Cancellation): () => void {
    this.#abandoned.add(read)
    return () => this.#abandoned.delete(read)
  }

  perform({ kind, datacenter }: OutageEffect): void {
    const { host, log } = this.#deps
    switch (kind) {
      case 'start-probing':
        this.#watch = watchQuery(host, POLICIES.outage, this)
        return
      case 'ask-leader':
        return this.#askLeader()
      case 'stop-probing':
        this.#watch?.stop()
        this.#leaderCall?.abort()
        this.#watch = this.#leaderCall = undefined
        return
      case 'outage-began':
        return log.warn('no server answers: giving the last known answers; check the servers and the network', {
          datacenter,
        })
      case 'outage-ended':
        return log.info('servers answer again', { datacenter })
    }
  }

  onReply(): void {
    this.#deps.contact.send({ kind: 'read-answered', datacenter: this.#datacenter })
  }

  onError(): void {
    this.#deps.contact.send({ kind: 'probe-failed', datacenter: this.#datacenter })
    // Not before a probe has failed: servers that are only slow must still refresh the answers.
    for (const read of this.#abandoned) read.abort()
    this.#abandoned.clear()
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
    const isForgotten = error instanceof ConsulError && error.code === 'no-path-to-datacenter'
    return isForgotten && this.#deps.contact.isUnanswered(this.#datacenter)
  }

  stop(): void {
    this.#deps.contact.send({ kind: 'forget-outage', datacenter: this.#datacenter })
  }

  #askLeader(): void {
    const { contact, direct } = this.#deps
    const datacenter = this.#datacenter
    const signal = new Cancellation()
    this.#leaderCall = signal
    const onLeader = (leader: string) => {
      if (leader !== '' && !signal.aborted) contact.send({ kind: 'leader-named', datacenter })
    }
    direct.call('Status.Leader', { Datacenter: datacenter }, { signal }).then(onLeader, () => {})
  }
}
