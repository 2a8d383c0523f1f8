/**
 * Runs while a server's log is empty: looks for other servers, asks them what they have, and founds a cluster or leaves
 * that to another. The decision is in core/leader/founding.ts.
 */
import { type Disposables, stop } from '../../base/disposables.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import { contestedServers, type ServerIdentity, serverOf } from '../../core/leader/autopilot.ts'
import {
  decideFounding,
  type FoundingDecision,
  type SurveyedServer,
  type WaitReason,
} from '../../core/leader/founding.ts'
import type { Server } from '../../core/raft/messages.ts'
import type { Host } from '../../host/host.ts'
import { sleep } from '../../host/sleep.ts'
import { Cancellation } from '../../model/cancellation.ts'
import { CLUSTER_TAG } from '../../model/cluster/identity.ts'
import { refused } from '../../model/errors.ts'
import { isDiscovery } from '../config/blocks/auto-join.ts'
import type { Pools } from '../network/gossip/pools.ts'
import type { Pool } from '../network/rpc/pool.ts'
import { expectedServers, type FoundingSettings, searchAddresses, seedQuorum } from '../raft/founding-settings.ts'
import type { RaftState } from '../raft/open.ts'

/** The pause between two surveys, and between two attempts at the join addresses. */
const RETRY_MS: Millis = 1_000
const SEARCH_TRIES = 3
/** Outlasts the timeout of one join. */
const SEARCH_MS_MAX: Millis = 15_000
/** How long the lookup of the join addresses is retried if it finds nothing, and the pause between its attempts. */
const LOOKUP_MS_MAX: Millis = 30_000
const LOOKUP_RETRY_MS: Millis = 3_000
const CALL_MS: Millis = 2_000
const PING_MS: Millis = 750
/** An unchanged reason to wait is logged again after this time. */
const REMINDER_MS: Millis = 30_000

const WAITING: Record<WaitReason, ['info' | 'warn' | 'error', string]> = {
  silent: ['warn', 'not starting a cluster until these servers respond or fail, since they may have one'],
  'too-few': ['info', 'not starting a cluster until as many servers as bootstrap_expect have joined'],
  minority: [
    'warn',
    'not starting a cluster until a majority of the known servers have joined, since others may have been prepared too: start them, or start only this server once with -bootstrap',
  ],
  'other-founder': [
    'info',
    'waiting for another server that was prepared from the same snapshot to start the cluster; if it does not, its log says why',
  ],
  'seeds-differ': [
    'error',
    'not starting a cluster, because these servers were prepared from another snapshot than this one: stop those with the wrong snapshot, and empty their data directories',
  ],
}
const NO_PERMIT =
  'not starting a cluster: the data directory is empty, but this configuration has been used before or is a copy, so its cluster may still run'
const NO_PERMIT_REMEDY =
  'to rejoin, start with -retry-join=ADDRESS of a running server; to recover, use consul snapshot restore -data-dir; for a new, empty cluster, start once with -bootstrap'

export interface FoundingDeps extends FoundingSettings {
  host: Pick<Host, 'now' | 'wake' | 'log'>
  stopAgent(failure: Error): void
  disposables: Disposables
}

interface FoundingServer {
  raft: Pick<RaftState, 'replica' | 'seed'>
  pools: Pick<Pools, 'lan' | 'lanServers' | 'onMember' | 'tryJoin' | 'resolveJoins'>
  pool: Pick<Pool, 'call'>
}

type LiveServer = ServerIdentity & { member: SerfMember }

export function startFounding(agent: FoundingDeps, components: FoundingServer): void {
  const { enrollment, disposables } = agent
  const { replica } = components.raft
  // With a leader, the log is durable, so a crash cannot leave the server with neither a log nor a permit.
  if (enrollment !== undefined) replica.onRole(({ leader }) => leader !== null && void enrollment.spendPermit())
  if (replica.status().lastIndex > 0) return
  disposables.adopt(new Founding(agent, components), stop).run().catch(agent.stopAgent)
}

class Founding {
  readonly #deps: FoundingDeps & FoundingServer
  readonly #log: Log
  readonly #stopped = new Cancellation()
  /** Aborted when a server's membership changes. */
  #view = new Cancellation()
  #reported: { text: string; at: Instant } | undefined
  #isSearching = false
  #callError = ''

  constructor(agent: FoundingDeps, components: FoundingServer) {
    this.#deps = { ...agent, ...components }
    this.#log = agent.host.log.named('server')
    components.pools.onMember('lan', (_, { tags }) => tags.role === 'consul' && this.#view.abort())
  }

  stop(): void {
    this.#stopped.abort()
    this.#view.abort()
  }

  async run(): Promise<void> {
    const { host, config, raft } = this.#deps
    const isPrepared = raft.seed.id !== ''
    const expected = expectedServers(this.#deps) || Number(isPrepared)
    if (expected === 0) return this.#explainMissingPermit()
    if (isPrepared) this.#log.info('the data directory was prepared from a snapshot', { seed: raft.seed.id })
    const overdueAt = host.now() + SEARCH_MS_MAX
    let quorum = seedQuorum(this.#deps)
    // Names are looked up only once a join has shown that they resolve.
    let isQuorumFinal = quorum === 1
    if (expected === 1 && quorum === 1) void this.#search()
    else if (isPrepared) void this.#announceSeed()
    for (let wasStable = false; this.#isPending(); wasStable = !this.#view.aborted) {
      this.#view = new Cancellation()
      const servers = await this.#survey()
      const self = servers.find(({ name }) => name === config.nodeName)
      if (self === undefined || !this.#isPending()) return
      const isOverdue = host.now() >= overdueAt
      const decision = decideFounding({
        self,
        others: servers.filter((each) => each !== self),
        expected,
        quorum,
        isOverdue,
      })
      // Prepared servers that start together must have heard of each other before one of them founds.
      const isSettling = isPrepared && servers.length > 1 && !wasStable
      const mayFindMore = this.#view.aborted || isSettling || (this.#isSearching && !isOverdue)
      if (decision.kind === 'join') return this.#join(decision.server)
      if (decision.kind === 'refuse') throw otherDataError(decision.server, config.dataDir)
      if (decision.kind !== 'found') this.#explain(decision, quorum)
      else if (!isQuorumFinal) {
        quorum = await this.#resolvedQuorum()
        isQuorumFinal = true
      } else if (!mayFindMore) return this.#found(decision.servers)
      await sleep(host, RETRY_MS, this.#view)
    }
  }

  #isPending(): boolean {
    return !this.#stopped.aborted && this.#deps.raft.replica.status().lastIndex === 0
  }

  /** One DNS name or cloud auto-join can stand for all servers. */
  async #resolvedQuorum(): Promise<number> {
    const { config, host, pools } = this.#deps
    const addresses = searchAddresses({ config })
    const overdueAt = host.now() + LOOKUP_MS_MAX
    while (addresses.length > 0 && this.#isPending()) {
      const resolved = await pools.resolveJoins(addresses, config.ports.serfLan)
      if (resolved.length > 0) return seedQuorum(this.#deps, resolved)
      if (host.now() >= overdueAt) {
        this.#log.warn('the join addresses still do not resolve, so each counts as one server')
        break
      }
      this.#report('warn', 'not starting a cluster yet, because the join addresses do not resolve', {})
      await sleep(host, LOOKUP_RETRY_MS, this.#stopped)
    }
    return seedQuorum(this.#deps)
  }

  /** The configured retries are too far apart to wait for. */
  async #search(): Promise<void> {
    const { host, pools } = this.#deps
    const addresses = searchAddresses(this.#deps)
    if (addresses.length === 0) return
    this.#isSearching = true
    this.#log.info('looking for an existing cluster at the join addresses before starting a new one')
    for (let tries = 1; this.#isPending(); tries++) {
      await pools.tryJoin(addresses)
      if (tries === SEARCH_TRIES || this.#liveServers().length > 1) break
      await sleep(host, RETRY_MS, this.#stopped)
    }
    this.#isSearching = false
    this.#view.abort()
  }

  /** Empty servers that lack this one's address would found a cluster before the next configured retry. */
  async #announceSeed(): Promise<void> {
    const { host, pools } = this.#deps
    const addresses = searchAddresses(this.#deps).filter((address) => !isDiscovery(address))
    while (addresses.length > 0 && this.#isPending() && this.#liveServers().length === 1) {
      await Promise.all([pools.lan.join(addresses).catch(() => {}), sleep(host, RETRY_MS, this.#stopped)])
    }
  }

  #liveServers(): LiveServer[] {
    return this.#deps.pools.lanServers().flatMap((member) => {
      const server = serverOf(member, this.#deps.config.datacenter)
      return server?.alive ? { ...server, member } : []
    })
  }

  /** Leaves out a lost server whose successor responds at its address or with its ID. */
  async #survey(): Promise<SurveyedServer[]> {
    const live = this.#liveServers()
    const contested = contestedServers(live)
    this.#callError = ''
    const all = await Promise.all(live.map((server) => this.#query(server, contested.includes(server))))
    const responding = all.filter(({ log }) => log !== 'unknown')
    const isReplaced = (server: SurveyedServer) =>
      server.log === 'unknown' && responding.some(({ id, address }) => id === server.id || address === server.address)
    return all.filter((server) => !isReplaced(server))
  }

  async #query({ member, ...server }: LiveServer, isContested: boolean): Promise<SurveyedServer> {
    const { config, raft, pools, pool } = this.#deps
    const { name, addr, port, tags } = member
    const silent: SurveyedServer = { ...server, log: 'unknown', seed: '', hasClusterTag: Boolean(tags[CLUSTER_TAG]) }
    if (name === config.nodeName) return { ...silent, log: 'empty', seed: raft.seed.id }
    // Unlike an RPC, a ping is answered only under the right name.
    if (isContested && !(await pools.lan.ping({ name, host: addr, port }, PING_MS))) return silent
    try {
      const { LastIndex, Seed } = await pool.call(server.address, 'Status.RaftStats', {}, { timeoutMs: CALL_MS })
      return { ...silent, log: LastIndex > 0 ? 'begun' : 'empty', seed: Seed ?? '' }
    } catch (error) {
      this.#callError = messageOf(error)
      return silent
    }
  }

  async #found(servers: Server[]): Promise<void> {
    const { seed, replica } = this.#deps.raft
    const peers = servers.map(({ address }) => address).join(',')
    if (seed.id === '') {
      this.#log.info('Found expected number of peers, attempting bootstrap', { peers })
      return replica.start({ servers })
    }
    this.#log.info('starting a new cluster with the prepared state', { peers })
    await seed.found(servers)
  }

  #join({ name, log }: SurveyedServer): void {
    const reason = log === 'begun' ? 'Existing Raft peers' : 'A prepared snapshot'
    this.#log.info(`${reason} reported by server, disabling bootstrap mode`, { server: name })
    this.#deps.raft.seed.join()
  }

  #explain(decision: FoundingDecision & { kind: 'wait' | 'conflict' }, quorum: number): void {
    if (decision.kind === 'conflict') {
      const member = this.#deps.pools.lanServers().find(({ name }) => name === decision.member)
      return this.#report('error', decision.error, { member: describeMember(member) })
    }
    const servers = decision.servers.map(({ name }) => name).join(',')
    const needed = decision.reason === 'minority' && { needed: String(quorum) }
    this.#report(...WAITING[decision.reason], {
      servers,
      ...needed,
      ...(this.#callError && { error: this.#callError }),
    })
  }

  async #explainMissingPermit(): Promise<void> {
    const { host, enrollment } = this.#deps
    while (this.#isPending() && enrollment?.isOnlyServer()) {
      this.#log.warn(NO_PERMIT, { remedy: NO_PERMIT_REMEDY })
      await sleep(host, REMINDER_MS, this.#stopped)
    }
  }

  #report(level: 'info' | 'warn' | 'error', message: string, fields: Record<string, string>): void {
    const text = message + JSON.stringify(fields)
    const at = this.#deps.host.now()
    if (this.#reported?.text === text && at < this.#reported.at + REMINDER_MS) return
    this.#reported = { text, at }
    this.#log[level](message, fields)
  }
}

function otherDataError({ name }: SurveyedServer, dataDir: string): Error {
  return refused(
    `this server was prepared from a snapshot, but the server ${name} already has a cluster with other data. To recover from the snapshot, stop that cluster's servers and move their data directories away. To join that cluster instead, empty ${dataDir}`,
  )
}

/** Formats a member as Go prints it. */
function describeMember(member: SerfMember | undefined): string {
  if (member === undefined) return ''
  const { name, addr, port, tags, status, vsn } = member
  const pairs = Object.keys(tags)
    .sort()
    .map((tag) => `${tag}:${tags[tag]}`)
  return `{${name} ${addr} ${port} map[${pairs.join(' ')}] ${status} ${vsn.join(' ')}}`
}
