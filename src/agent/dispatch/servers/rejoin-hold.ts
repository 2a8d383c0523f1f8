/**
 * Holds a client agent's calls for a moment at the end of a partition. The servers have marked every node on this side
 * as critical, and go on saying so until gossip has reconnected and the leader has written that down. A read in between
 * would replace the last known answers, and the results of watches, with empty ones.
 *
 * Without a leader nobody writes it down, so reads of health are held until there has been one for such a moment.
 *
 * The servers mark an agent as failed long before it has marked all of them. So their silence counts as a partition too,
 * but holds only reads of health.
 *
 * An agent that changes to another cluster drops its servers before it has joined the new ones. Calls wait for that too.
 */
import type { Instant, Millis } from '../../../base/text/units.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import { isGone, type MemberEventKind, type SerfMember } from '../../../core/gossip/roster.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { every, sleep } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { ServerStatus } from '../../../model/cluster/server-status.ts'
import type { QueryOptions, ToDatacenter } from '../../../model/query.ts'
import type { CallContext, CancelSignal, Method } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { type QueryTimes, waitMsOf } from './hold.ts'

/** A few round trips, two gossip intervals and a commit. Calls go on afterwards even if gossip is still blocked. */
const HOLD_MS: Millis = 750
/** Two exchanges of gossip: one shows that another cluster is the successor, and one joins it. */
const CHANGE_MS: Millis = 1_000
/** A new leader serves within this time. Only a server that reports no leader prolongs the wait. */
const ELECTION_MS: Millis = 15_000
const POLL_MS: Millis = 250
/** After `ELECTION_MS`, so that thousands of agents do not keep a server without a leader busy. */
const SLOW_POLL_MS: Millis = 2_000
/** Under a leader, a server's state is never older than this. It allows for one heartbeat interval. */
const FRESH_MS: Millis = 1_250
/** Gossip takes at least 5 s to mark a node as failed, so a shorter silence of the servers needs no check. */
const QUIET_MS: Millis = 3_500
/** How long the other servers have to show that only one is silent. */
const CHECK_MS: Millis = 500
const HEALTH_READS = /^Health\.|^PreparedQuery\.Execute$|^Internal\.\w*Dump$/

export function readsHealth(method: Method, args: ToDatacenter, datacenter: string): boolean {
  return args.Datacenter === datacenter && HEALTH_READS.test(method)
}

/** How long a read of health may wait for a current catalog. A stale one waits only as long as it has asked to. */
export function catalogWaitMs(
  args: QueryOptions,
  age: CallContext['age'],
  config: QueryTimes & Pick<RuntimeConfig, 'rpcHoldTimeout'>,
): Millis {
  // After a failure, a live query reads without an index. Its callers have its earlier result meanwhile.
  const isRefresh = args.RereadAfterLoss || (Boolean(args.MaxQueryTime) && Number.isFinite(age?.freshAt()))
  const blocksMs = args.MinQueryIndex || isRefresh ? waitMsOf(args, config) : 0
  return args.AllowStale ? blocksMs : Math.max(blocksMs, config.rpcHoldTimeout)
}

export interface LocalServers {
  /** The preferred one comes first. */
  addresses(): string[]
  /** Whether one is listed that has not failed. Gossip's roster may know of it a moment earlier. */
  hasLive(): boolean
  /** When the server's present connection last delivered anything. */
  heardAt(address: string): Instant | undefined
  probe(address: string): Promise<ServerStatus | undefined>
}

export class RejoinHold {
  readonly #host: Pick<Host, 'now' | 'wake'>
  /** Undefined on a server, and after `stop`. */
  #lan: Pools['lan'] | undefined
  readonly #servers: LocalServers
  /** Set from the end of a partition until a leader has had the time to record it. */
  #outdated: { ended: Cancellation; stopPolling: Cancel } | undefined
  /** `failed`: gossip has lost all servers. `silent`: none responds to RPCs. */
  #cutOff: 'failed' | 'silent' | undefined
  #check: { heardAt: Instant; cancel: Cancel } | undefined
  #endsAt: Instant | undefined
  /** Set from the removal of a server of another cluster until a server joins. */
  #change: { endsAt: Instant; joined: Cancellation } | undefined

  /** @param lan undefined on a server, which holds no calls */
  constructor(host: Pick<Host, 'now' | 'wake'>, lan: Pools['lan'] | undefined, servers: LocalServers) {
    this.#host = host
    this.#servers = servers
    this.#lan = lan
  }

  get isActive(): boolean {
    if (this.#endsAt !== undefined && this.#host.now() >= this.#endsAt) this.#endsAt = undefined
    return this.#endsAt !== undefined
  }

  /** Whether the servers may still describe the partition. */
  get isCatalogOutdated(): boolean {
    return this.#outdated !== undefined
  }

  onMember(event: MemberEventKind, { tags, foreign }: SerfMember): void {
    if (this.#lan === undefined || !isServer(tags)) return
    if (foreign !== undefined) {
      this.#change = { endsAt: this.#host.now() + CHANGE_MS, joined: this.#change?.joined ?? new Cancellation() }
    }
    if (event === 'failed') this.onFailure()
    if (event === 'join') {
      this.#endChange()
      this.onContact()
    }
  }

  /** @returns a promise to wait for, if the agent has just lost its last live server and may be changing its cluster */
  joining(): Promise<void> | undefined {
    if (this.#change === undefined) return undefined
    const leftMs = this.#change.endsAt - this.#host.now()
    if (leftMs <= 0 || this.#servers.hasLive()) return undefined
    return sleep(this.#host, leftMs, this.#change.joined)
  }

  /** A server has not responded, by RPC or in gossip. */
  onFailure(): void {
    if (this.#lan?.serf.roster.servers().every(isGone)) this.#cutOff = 'failed'
  }

  /** A server has fallen silent. If nothing arrives for long enough, all are probed to tell its fault from a partition. */
  onSilence(): void {
    if (this.#lan === undefined || this.#cutOff !== undefined) return
    const heardAt = this.#heardAt()
    if (this.#check !== undefined && heardAt <= this.#check.heardAt) return
    this.#ifUnheardUntil(heardAt + QUIET_MS, () => {
      for (const address of this.#servers.addresses())
        void this.#servers.probe(address).then((status) => status && this.onContact())
      this.#ifUnheardUntil(this.#host.now() + CHECK_MS, () => {
        this.#cutOff ??= 'silent'
      })
    })
  }

  /**
   * Call when a result arrives, which may have been on its way throughout a partition.
   * @returns false if it may describe one
   */
  admitResult(): boolean {
    this.onContact()
    return this.#outdated === undefined
  }

  /** A server has responded, by RPC or in gossip. */
  onContact(): void {
    if (this.#cutOff === undefined) return
    if (this.#cutOff === 'failed') this.#endsAt = this.#host.now() + HOLD_MS
    this.#cutOff = undefined
    this.#lan?.reconnect()
    this.#awaitLeader()
  }

  async ended(): Promise<void> {
    if (this.isActive) await sleep(this.#host, this.#endsAt! - this.#host.now())
  }

  /** Resolves once the catalog is no longer outdated, the time is over, or the signal is aborted. */
  async catalogUpdated(timeoutMs: Millis = ELECTION_MS + POLL_MS, signal?: CancelSignal): Promise<void> {
    if (this.#outdated === undefined) return
    const either = new Cancellation()
    const unfollows = [either.follow(this.#outdated.ended), either.follow(signal)]
    await sleep(this.#host, timeoutMs, either)
    for (const unfollow of unfollows) unfollow()
  }

  stop(): void {
    this.#check?.cancel()
    this.#lan = this.#cutOff = undefined
    this.#release()
    this.#endChange()
  }

  #endChange(): void {
    this.#change?.joined.abort()
    this.#change = undefined
  }

  #heardAt(): Instant {
    const times = this.#servers.addresses().flatMap((address) => this.#servers.heardAt(address) ?? [])
    return times.reduce((latest, at) => Math.max(latest, at), Number.NEGATIVE_INFINITY)
  }

  #ifUnheardUntil(at: Instant, run: () => void): void {
    const heardAt = this.#heardAt()
    const cancel = this.#host.wake(Math.max(at, this.#host.now()), () => {
      this.#check = undefined
      if (this.#heardAt() <= heardAt) run()
    })
    this.#check?.cancel()
    this.#check = { heardAt, cancel }
  }

  #release(): void {
    const outdated = this.#outdated
    this.#outdated = undefined
    outdated?.stopPolling()
    outdated?.ended.abort()
  }

  #awaitLeader(): void {
    const host = this.#host
    const contactAt = host.now()
    /** The first evidence of a leader since the contact, or since the last sign that there was none. */
    let ledSince: Instant | undefined
    let leaderlessAt = contactAt
    const poll = async () => {
      const now = host.now()
      if (now >= leaderlessAt + ELECTION_MS) return this.#release()
      if (now >= contactAt + ELECTION_MS && now < leaderlessAt + SLOW_POLL_MS) return
      const [address] = this.#servers.addresses()
      const status = address === undefined ? undefined : await this.#servers.probe(address)
      if (status === undefined || this.#outdated !== outdated) return
      if (!status.knownLeader) leaderlessAt = now
      // A leader that has just lost its quorum still has a fresh state, but can write nothing.
      const ledAt = Math.min(status.freshAt, status.quorumAt)
      const isLed = status.knownLeader && ledAt >= Math.max(contactAt, status.sentAt - FRESH_MS)
      ledSince = isLed ? (ledSince ?? ledAt) : undefined
      if (ledSince !== undefined && ledAt >= ledSince + HOLD_MS) this.#release()
    }
    this.#outdated?.stopPolling()
    const outdated = { ended: this.#outdated?.ended ?? new Cancellation(), stopPolling: every(host, POLL_MS, poll) }
    this.#outdated = outdated
  }
}
