/**
 * Holds a client agent's calls for a moment at the end of a partition. The servers have marked every node on this side
 * as critical, and go on saying so until gossip has reconnected and the leader has written that down. A read in between
 * would replace the last known answers, and the results of watches, with empty ones.
 */
import type { Instant, Millis } from '../../../base/text/units.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import { isGone, type MemberEventKind, type SerfMember } from '../../../core/gossip/roster.ts'
import type { Host } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import type { Pools } from '../../gossip/pools.ts'

/** A few round trips, two gossip intervals and a commit. Calls go on afterwards even if gossip is still blocked. */
const HOLD_MS: Millis = 750

export class RejoinHold {
  readonly #host: Pick<Host, 'now' | 'wake'>
  readonly #lan: Pools['lan'] | undefined
  #isCutOff = false
  #endsAt: Instant | undefined

  /** @param lan undefined on a server, which holds no calls */
  constructor(host: Pick<Host, 'now' | 'wake'>, lan: Pools['lan'] | undefined) {
    this.#host = host
    this.#lan = lan
  }

  get isActive(): boolean {
    if (this.#endsAt !== undefined && this.#host.now() >= this.#endsAt) this.#endsAt = undefined
    return this.#endsAt !== undefined
  }

  onMember(event: MemberEventKind, { tags }: SerfMember): void {
    if (event === 'failed' && isServer(tags)) this.onFailure()
    if (event === 'join' && isServer(tags)) this.onContact()
  }

  /** A server has not responded, by RPC or in gossip. */
  onFailure(): void {
    if (this.#lan?.serf.roster.servers().every(isGone)) this.#isCutOff = true
  }

  /** A server has responded, by RPC or in gossip. */
  onContact(): void {
    if (!this.#isCutOff) return
    this.#isCutOff = false
    this.#endsAt = this.#host.now() + HOLD_MS
    this.#lan?.reconnect()
  }

  async ended(): Promise<void> {
    if (this.isActive) await sleep(this.#host, this.#endsAt! - this.#host.now())
  }
}
