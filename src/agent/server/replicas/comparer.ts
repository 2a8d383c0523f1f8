/**
 * The leader's duty that compares the servers' states, reports a difference, and rebuilds a server
 * (docs/internals/replicas.md). The latest result is stored in the system metadata, so that it outlasts the leader.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { recentOlderServer } from '../../../core/gossip/older-server.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { serverInfo } from '../../../core/gossip/servers.ts'
import { serverOf } from '../../../core/leader/autopilot.ts'
import {
  type ComparisonRecord,
  currentComparison,
  isDifferent,
  judge,
  NO_COMPARISON,
  NO_PEER,
  parseComparison,
  withKnownDifferences,
} from '../../../core/leader/replicas.ts'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { pollUntil } from '../../../host/sleep.ts'
import type { ComparedServer, RebuiltReplica, ReplicaComparison } from '../../../model/cluster/replicas.ts'
import { REPLICA_COMPARISON } from '../../../model/cluster/system-metadata.ts'
import { ConsulError, kindOf, refused } from '../../../model/errors.ts'
import type { RaftState } from '../../raft/open.ts'
import type { Duty } from '../leader/leadership.ts'
import type { ReplicaSteps, Step } from './steps.ts'

const INTERVAL_MS: Millis = 3_600_000
/** A new leader has more urgent work than an overdue comparison. */
const SETTLE_MS: Millis = 600_000
/** The interval while a server differs, and after a failure. */
const RECHECK_MS: Millis = 60_000
/** A new leader checks a known difference after this long, because a snapshot restore may have ended it. */
const FIRST_RECHECK_MS: Millis = 5000
const TRANSFER_MS: Millis = 10_000
const POLL_MS: Millis = 50
const GAUGE = 'replica.differs'

interface Peer {
  id: string
  name: string
  address: string
  isVoter: boolean
  isConsul: boolean
  isAlive: boolean
}

export interface ComparerDeps {
  datacenter: string
  host: Host
  raft: Pick<RaftState, 'id' | 'store' | 'replica'>
  steps: ReplicaSteps
  /** The servers in the LAN pool. */
  members(): readonly SerfMember[]
  log: Log
}

export class ReplicaComparer implements Duty {
  readonly #deps: ComparerDeps
  #isLeading = false
  #cancel: Cancel = () => {}
  /** A result that could not be stored, because Consul 1.8 would crash on the command. */
  #unstored = NO_COMPARISON
  #gauges: { server: string; table: string }[] = []
  /** Comparisons and rebuilds run one at a time. Equal requests share a run. */
  readonly #runs = new Map<string, Promise<unknown>>()

  constructor(deps: ComparerDeps) {
    this.#deps = deps
  }

  start(): void {
    this.#isLeading = true
    const { Time, Servers } = this.latest()
    const ageMs = Time === '' ? INTERVAL_MS : Math.max(0, this.#deps.host.date() - Date.parse(Time))
    this.#setGauges(Servers)
    this.#schedule(Servers.some(isDifferent) ? FIRST_RECHECK_MS : Math.max(SETTLE_MS, INTERVAL_MS - ageMs))
  }

  stop(): void {
    this.#isLeading = false
    this.#cancel()
    this.#setGauges([])
  }

  latest(): ReplicaComparison {
    const { store, replica } = this.#deps.raft
    const stored = parseComparison(store.read((txn) => systemMetadata(txn, REPLICA_COMPARISON)))
    const ids = replica.status().configuration.servers.map(({ id }) => id)
    return currentComparison(this.#unstored.Index > stored.Index ? this.#unstored : stored, ids)
  }

  compare(): Promise<ReplicaComparison> {
    return this.#inTurn('compare', () => this.#compare())
  }

  /**
   * A server always takes the state of the leader.
   * @param from the server whose state to take; "" for one of the majority
   * @returns instead, if that is another server, its name, once the leadership has been transferred to it
   */
  rebuild(server: string, from: string, token: string): Promise<RebuiltReplica | string> {
    const target = this.#named(server)
    const chosen = from === '' ? undefined : this.#named(from)
    if (chosen?.id === target.id) throw refused('a server cannot be rebuilt from itself')
    return this.#inTurn(`rebuild ${target.id} ${chosen?.id}`, async () => {
      const source = chosen ?? this.#sourceFor(target, await this.#compare())
      if (source.id !== this.#deps.raft.id) return this.#transferTo(source)
      await this.#deps.steps.request(target, { Step: 'rebuild', Token: token }).catch((error: unknown) => {
        throw refused(`failed to rebuild server "${target.name}": ${reasonOf(error)}`)
      })
      this.#deps.log.info('rebuilt a server with the state of this one', { server: target.name })
      return { Server: target.name, From: source.name, Comparison: await this.#compare() }
    })
  }

  #inTurn<T>(key: string, run: () => Promise<T>): Promise<T> {
    const runs = this.#runs
    const shared =
      runs.get(key) ??
      Promise.allSettled(runs.values())
        .then(run)
        .finally(() => runs.delete(key))
    runs.set(key, shared)
    return shared as Promise<T>
  }

  #schedule(waitMs: Millis): void {
    const { host, log } = this.#deps
    this.#cancel()
    if (!this.#isLeading) return
    this.#cancel = host.wake(host.now() + waitMs, () => {
      if (!this.#hasPeers() && !this.latest().Servers.some(isDifferent)) {
        this.#setGauges([])
        return this.#schedule(INTERVAL_MS)
      }
      this.compare().catch((error: unknown) => {
        if (this.#isLeading) log.warn('failed to compare the replicas, will retry', { error: messageOf(error) })
        this.#schedule(RECHECK_MS)
      })
    })
  }

  #peers(): Peer[] {
    const { datacenter, raft, members } = this.#deps
    const byId = Map.groupBy(members(), (each) => serverOf(each, datacenter)?.id)
    const peers = raft.replica.status().configuration.servers.map(({ id, address, suffrage }) => {
      const known = byId.get(id) ?? []
      const member = known.find(({ status }) => status === 'alive') ?? known[0]
      const info = member && serverInfo(member)
      const traits = { isConsul: info !== undefined && !info.proconsul, isAlive: member?.status === 'alive' }
      return { id, name: info?.name ?? id, address: info?.address ?? address, isVoter: suffrage === 'voter', ...traits }
    })
    return peers.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  #hasPeers(): boolean {
    return this.#peers().filter(({ isConsul }) => !isConsul).length > 1
  }

  #named(name: string): Peer {
    const peer = this.#peers().find((each) => each.name === name || each.id === name)
    if (peer === undefined) throw refused(`server "${name}" is not in the Raft configuration`)
    if (peer.isConsul) throw refused(`server "${name}" runs Consul, which cannot take part in a rebuild`)
    return peer
  }

  async #compare(): Promise<ReplicaComparison> {
    const { host, raft, steps } = this.#deps
    const { term } = raft.replica.role()
    const peers = this.#peers()
    const hasPeers = this.#hasPeers()
    const attempt = (peer: Peer, step: Step) => steps.request(peer, step).catch(reasonOf)
    const prepared = await Promise.all(
      peers.map((peer) => {
        if (peer.isConsul) return 'it runs Consul'
        if (!peer.isAlive) return 'gossip does not list it as alive'
        return hasPeers ? attempt(peer, { Step: 'prepare', Index: raft.store.applied }) : NO_PEER
      }),
    )
    const Index = hasPeers ? await steps.markIndex() : raft.store.applied
    const Time = new Date(host.date()).toISOString()
    const reports = await Promise.all(
      peers.map(async (peer, at) => {
        const digests = typeof prepared[at] === 'string' ? prepared[at] : await attempt(peer, { Step: 'digest', Index })
        return { ID: peer.id, Name: peer.name, digests }
      }),
    )
    if (!this.#isLeading || raft.replica.role().term !== term) throw new ConsulError('leadership-lost')
    const before = this.latest().Servers
    const mayStillDiffer = ({ ID }: ComparedServer) =>
      hasPeers && peers.some(({ id, isConsul }) => id === ID && !isConsul)
    await this.#store({ Index, Time, Servers: withKnownDifferences(judge(reports), before.filter(mayStillDiffer)) })
    const comparison = this.latest()
    this.#report(comparison, before)
    this.#schedule(comparison.Servers.some(isDifferent) ? RECHECK_MS : INTERVAL_MS)
    return comparison
  }

  async #store(record: ComparisonRecord): Promise<void> {
    const { datacenter: Datacenter, raft, members } = this.#deps
    const canStore = recentOlderServer(members()) === undefined
    const Entry = { Key: REPLICA_COMPARISON, Value: JSON.stringify(record), CreateIndex: 0, ModifyIndex: 0 }
    if (canStore) await raft.replica.propose({ type: 'SystemMetadata', body: { Datacenter, Op: 'upsert', Entry } })
    this.#unstored = canStore ? NO_COMPARISON : record
  }

  #report({ Index: index, Majority, Servers }: ReplicaComparison, before: readonly ComparedServer[]): void {
    const { log } = this.#deps
    for (const { ID, Name: server, Status, Tables = [], Reason: reason = '' } of Servers) {
      if (Status === 'different') {
        const message = Majority
          ? `a server's state differs from that of the majority: run "consul operator replicas rebuild ${server}"`
          : `the servers' states differ, and none is that of a majority: see "consul operator replicas status"`
        log.error(message, { server, tables: Tables.join(','), index })
      } else if (Status === 'skipped') log.info("a server's state was not compared", { server, reason })
      else if (before.some((each) => each.ID === ID && isDifferent(each)))
        log.info("a server's state no longer differs", { server, index })
    }
    log.debug('compared the replicas', { index })
    if (this.#isLeading) this.#setGauges(Servers)
  }

  #setGauges(servers: readonly ComparedServer[]): void {
    const { metrics } = this.#deps.host
    for (const labels of this.#gauges) metrics.removeGauge?.(GAUGE, labels)
    this.#gauges = servers.flatMap(({ Name: server, Tables = [] }) => Tables.map((table) => ({ server, table })))
    for (const labels of this.#gauges) {
      const isSet = () => this.#gauges.some(({ server, table }) => server === labels.server && table === labels.table)
      metrics.gauge(GAUGE, () => (isSet() ? 1 : Number.NaN), labels)
    }
  }

  /** Prefers this server, which spares an election. */
  #sourceFor(target: Peer, { Servers }: ReplicaComparison): Peer {
    const isSame = (id: string) => Servers.some(({ ID, Status }) => ID === id && Status === 'same')
    const sources = this.#peers().filter(({ id, isVoter }) => id !== target.id && isVoter && isSame(id))
    const source = sources.find(({ id }) => id === this.#deps.raft.id) ?? sources[0]
    if (source !== undefined) return source
    throw refused('no other voter has the state of a majority: decide which server is right, and name it with -from')
  }

  async #transferTo({ id, name, isVoter }: Peer): Promise<string> {
    const { host, raft, log } = this.#deps
    if (!isVoter) throw refused(`server "${name}" is not a voter, so it cannot be the source of a rebuild`)
    log.info('transferring leadership to the source of a rebuild', { server: name })
    const { term } = raft.replica.role()
    await raft.replica.transfer(id)
    const hasNewTerm = () => raft.replica.role().term !== term
    if (!(await pollUntil(host, hasNewTerm, { intervalMs: POLL_MS, timeoutMs: TRANSFER_MS })))
      throw refused(`server "${name}" did not take over the leadership`)
    return name
  }
}

function reasonOf(error: unknown): string {
  return kindOf(error) === 'unknown-method' ? 'it runs an earlier version' : messageOf(error)
}
