/**
 * What an agent knows of each server's health and age, and what it does about it. All evidence goes into one record per
 * server (server-record.ts), and one table says what follows (server-rules.ts).
 *
 * A blocking query or stream is silent both when nothing changes and when its server is frozen, cut off or lagging.
 * Only a round trip tells these apart: the probe, `Status.RaftStats`. A server has at most one in flight, and all
 * consumers share its result. Each consumer declares how old a probe it tolerates:
 *
 *     a blocking query or stream          `pollMs`
 *     a read that relies on the leader    see quorum-wait.ts
 *     views                               see `onViewRead`
 *     any other                           what it passes with the input `probe`
 *
 * Any probe updates a server's verdict, but only a review moves its watches, and only once another server has proved to
 * be better.
 *
 *     resting --(poll, old reply, a `reaction`)--> judging --(bad verdict)--> leaving --(search ended)--> resting
 *
 * While a server is being judged, its probe is in flight. Every probe ends, and so does every review. At most one server
 * is taken for the leader, and at most one is shunned as such.
 */
import { assert, unreachable } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { ServerStatus } from '../../model/cluster/server-status.ts'
import type { ServerInfo } from '../gossip/servers.ts'
import { type Evidence, NO_EVIDENCE, type QuorumTimes, QuorumWait, type WaitingRead } from './quorum-wait.ts'
import { type Link, NEVER, ServerRecord, type Verdict } from './server-record.ts'
import { type DialAction, decideOn, decideOnDial, type Outcome, type Question, type Situation } from './server-rules.ts'

/** Minimum time from the end of one review of a server to the next. */
const REVIEW_INTERVAL_MS: Millis = 1_000
/** Minimum time from one probe to another that a watch asks for. */
const WATCH_PROBE_INTERVAL_MS: Millis = 250
/** Minimum time from one probe to another that views ask for. */
export const VIEW_PROBE_INTERVAL_MS: Millis = 500
/** Before this many reads of views have used a probe, the next waits until the views are that old. */
const VIEW_READS_PER_PROBE = 20
const VIEW_RENEWAL_MS: Millis = 1_000

export type HealthInput =
  | Tick
  /** A consumer needs a probe that was sent at most `toleratedMs` ago. One that is in flight always counts. */
  | { kind: 'probe'; address: string; toleratedMs: Millis }
  /** A probe has ended, without a status if the server did not respond. */
  | { kind: 'probed'; address: string; status: ServerStatus | undefined }
  /** There is reason to doubt the server before the next poll. */
  | { kind: 'review'; server: ServerInfo }
  /** The connection to the server has gone silent. */
  | { kind: 'suspect'; server: ServerInfo }
  /** A watch on the server needs a more recent age. */
  | { kind: 'old-watch'; address: string }
  /** A stream is being opened, and the server's status is recent. */
  | { kind: 'new-stream'; server: ServerInfo }
  /** The server has lost a call, or could not serve it. */
  | { kind: 'call-failed'; server: ServerInfo; wasSilent: boolean }
  /** A call to another datacenter, or a hedged copy of one, could not reach the server. */
  | { kind: 'lost'; address: string }
  /** A lookup has ended, with an address if that server has confirmed that it leads. */
  | { kind: 'leader-found'; address: string | undefined }
  | { kind: 'searched'; address: string }
  | { kind: 'read-began' | 'read-ended'; read: WaitingRead }

export type HealthEffect =
  /** Report back with `probed`. */
  | { kind: 'probe'; address: string }
  /** Move the server to the back of its list. */
  | { kind: 'demote'; server: ServerInfo }
  /** Switch to the first candidate whose `comparison` is better after a probe, and report back with `searched`. */
  | { kind: 'search'; server: ServerInfo; reason: Verdict | 'silence'; candidates: ServerInfo[] }
  /** Fail the read. */
  | { kind: 'quorum-lost'; read: WaitingRead }

/** Queries without effects. */
export interface Topology {
  /** The servers among which this agent chooses. Others can be probed, but are never reviewed. */
  all(): readonly ServerInfo[]
  /** The agent's own. Only its servers send notices. */
  readonly datacenter: string
  /** In the order of gossip's list. */
  of(datacenter: string): readonly ServerInfo[]
  link(address: string): Link | undefined
  /** Whether a blocking query or stream waits for the server. */
  isWatched(address: string): boolean
  /** Whether a partition has just ended (contact.ts). Any suspicion then dates from it, so no call or watch moves. */
  holdsCalls(): boolean
}

export class ServerHealth implements Core<HealthInput, HealthEffect> {
  readonly #topology: Topology
  readonly #times: QuorumTimes
  /** By address. */
  readonly #records = new Map<string, ServerRecord>()
  /** By datacenter. */
  readonly #evidence = new Map<string, Evidence>()
  readonly #waits = new Map<string, QuorumWait>()
  readonly #effects: HealthEffect[] = []
  #pollAt: Instant

  constructor(now: Instant, topology: Topology, times: QuorumTimes) {
    this.#topology = topology
    this.#times = times
    this.#pollAt = now + times.pollMs
  }

  recordOf(address: string): Readonly<ServerRecord> | undefined {
    return this.#records.get(address)
  }

  /** Classifies the server, and looks the question up in the table. */
  decide<Q extends Question>(now: Instant, question: Q, server: ServerInfo, situation?: Situation): Outcome<Q> {
    const facts = this.#record(server.address).classify(now, server, this.#topology.link(server.address))
    return decideOn(question, situation === undefined ? facts : { ...facts, ...situation })
  }

  /** The servers for the next call, by their `place`. One that is restarting is left out if another can be called. */
  responsive(now: Instant, datacenter: string): readonly ServerInfo[] {
    const known = this.#topology.of(datacenter)
    if (known.length < 2 || this.#areInPlace(now, known) || this.#topology.holdsCalls()) return known
    const hasWorking = this.#connections(now).includes('working')
    const ranks = { usual: 0, 'after-a-working-one': hasWorking ? 1 : 0, later: 1, last: 2 }
    const rank = (server: ServerInfo) => ranks[this.decide(now, 'place', server)]
    const hasUsual = known.some((server) => rank(server) === 0)
    return known.filter((server) => !(server.restarting && hasUsual)).sort((a, b) => rank(a) - rank(b))
  }

  /** What the dial to a server does at a notice that its handshake waits. */
  actionForDial(now: Instant, address: string, hasCalls: boolean): DialAction {
    const others = this.#connections(now, address)
    const elsewhere = (['working', 'queued'] as const).find((best) => others.includes(best)) ?? 'none'
    return decideOnDial({ hasCalls, isWatched: this.#topology.isWatched(address), elsewhere })
  }

  /** The servers to dial again. Two rarely fail at once, but a firewall forgets all connections. */
  forgotten(now: Instant, datacenter: string): ServerInfo[] {
    const byCause = Object.groupBy(this.#topology.of(datacenter), (server) => this.decide(now, 'silence', server))
    const { sudden = [], loss } = byCause
    return sudden.length > 1 && loss === undefined ? sudden : []
  }

  /** See `ServerRecord.ageMs`. */
  ageMs(now: Instant, address: string): Millis {
    return this.#record(address).ageMs(now)
  }

  /**
   * Counts a read of a view. Probes are triggered only by so many that they cost less than those reads would.
   * @param weight how many reads this one counts as
   * @returns whether the views need a probe now
   */
  onViewRead(now: Instant, address: string, weight: number): boolean {
    const record = this.#record(address)
    record.viewReads += weight
    const isUsedUp = record.viewReads >= VIEW_READS_PER_PROBE || record.ageMs(now) >= VIEW_RENEWAL_MS
    return record.viewRate.add(now, weight) && isUsedUp && record.needsProbe(now, VIEW_PROBE_INTERVAL_MS)
  }

  evidence(datacenter: string): Evidence {
    return this.#evidence.get(datacenter) ?? NO_EVIDENCE
  }

  step(now: Instant, input: HealthInput): void {
    switch (input.kind) {
      case 'tick':
        if (now >= this.#pollAt) this.#poll(now)
        for (const wait of this.#waits.values()) if (now >= wait.wakeAt) this.#advance(now, wait)
        return
      case 'probe':
        return this.#probe(now, input.address, input.toleratedMs)
      case 'probed':
        return this.#onProbed(now, input.address, input.status)
      case 'review':
        return this.#review(now, input.server)
      case 'suspect':
        this.#react(now, 'silence', input.server)
        this.#record(input.server.address).suspectAt = now
        return
      case 'old-watch':
        return this.#onOldWatch(now, input.address)
      case 'new-stream':
        return this.#react(now, 'new-stream', input.server)
      case 'call-failed':
        return this.#onCallFailed(now, input.server, input.wasSilent)
      case 'lost':
        this.#record(input.address).lostAt = now
        return
      case 'leader-found':
        for (const record of this.#records.values()) record.leads = false
        if (input.address !== undefined) this.#record(input.address).leads = true
        return
      case 'searched':
        this.#record(input.address).review = { state: 'resting', until: now + REVIEW_INTERVAL_MS }
        return
      case 'read-began': {
        const wait = this.#waitOf(input.read)
        if (wait.add(input.read)) this.#advance(now, wait)
        return
      }
      case 'read-ended':
        return this.#waitOf(input.read).delete(input.read)
      default:
        return unreachable(input)
    }
  }

  take(): HealthEffect[] {
    return this.#effects.splice(0)
  }

  wakeAt(): Instant {
    let at = this.#pollAt
    for (const { wakeAt } of this.#waits.values()) at = Math.min(at, wakeAt)
    return at
  }

  check(): void {
    const records = [...this.#records.values()]
    for (const record of records) record.check()
    assert(records.filter(({ leads }) => leads).length <= 1, 'at most one server is taken for the leader')
    assert(records.filter(({ shunnedAt }) => shunnedAt > NEVER).length <= 1, 'at most one server is shunned')
    for (const wait of this.#waits.values()) wait.check()
  }

  #record(address: string): ServerRecord {
    let record = this.#records.get(address)
    if (record === undefined) {
      record = new ServerRecord()
      this.#records.set(address, record)
    }
    return record
  }

  /** Gossip's list already has the failed servers last. */
  #areInPlace(now: Instant, servers: readonly ServerInfo[]): boolean {
    for (let i = 0; i < servers.length; i++) {
      const place = this.decide(now, 'place', servers[i]!)
      if (place !== 'usual' && (place !== 'last' || servers[i]!.restarting)) return false
    }
    return true
  }

  /** Those to the servers of the agent's datacenter. */
  #connections(now: Instant, exceptTo?: string): Outcome<'connection'>[] {
    const servers = this.#topology.of(this.#topology.datacenter).filter(({ address }) => address !== exceptTo)
    return servers.map((server) => this.decide(now, 'connection', server))
  }

  #react(now: Instant, event: Situation['event'] & {}, server: ServerInfo): void {
    const reaction = this.decide(now, 'reaction', server, {
      event,
      isWatched: this.#topology.isWatched(server.address),
    })
    if (reaction === 'review') this.#review(now, server, event === 'probe')
    if (reaction === 'demote' || reaction === 'demote-and-leave') this.#effects.push({ kind: 'demote', server })
    if (reaction !== 'demote-and-leave' || this.#record(server.address).review.state === 'leaving') return
    const candidates = this.#refuges(now, server, 'silence')
    if (candidates.length > 0) this.#leave(server, 'silence', candidates)
  }

  #onOldWatch(now: Instant, address: string): void {
    this.#probe(now, address, WATCH_PROBE_INTERVAL_MS)
    const server = this.#topology.all().find((each) => each.address === address)
    if (server !== undefined) this.#react(now, 'old-watch', server)
  }

  #onCallFailed(now: Instant, server: ServerInfo, wasSilent: boolean): void {
    this.#effects.push({ kind: 'demote', server })
    const failed = this.#record(server.address)
    if (failed.leads && wasSilent)
      for (const record of this.#records.values()) record.shunnedAt = record === failed ? now : NEVER
    failed.leads = false
  }

  #onProbed(now: Instant, address: string, status: ServerStatus | undefined): void {
    const record = this.#record(address)
    record.onProbed(now, status, record.slowProbes > 0 ? this.#topology.link(address) : undefined)
    for (const server of this.#topology.all()) {
      if (server.address !== address) continue
      if (status !== undefined) this.#addEvidence(server.datacenter, status)
      this.#react(now, 'probe', server)
    }
    if (record.review.state === 'judging') this.#judge(now, record, record.review.server)
  }

  #addEvidence(datacenter: string, status: ServerStatus): void {
    const { quorumAt, respondedAt } = this.evidence(datacenter)
    this.#evidence.set(datacenter, {
      quorumAt: Math.max(quorumAt, status.quorumAt),
      respondedAt: Math.max(respondedAt, status.sentAt),
    })
  }

  #poll(now: Instant): void {
    const servers = this.#topology.all()
    this.#pollAt = now + this.#times.pollMs
    for (const [address, record] of this.#records) {
      const isListed = servers.some((server) => server.address === address)
      if (isListed || !record.needsProbe(now, this.#times.pollMs)) continue
      const remainder = record.unlisted(now)
      if (remainder === undefined) this.#records.delete(address)
      else this.#records.set(address, remainder)
    }
    for (const server of servers) if (this.#topology.isWatched(server.address)) this.#review(now, server)
  }

  #probe(now: Instant, address: string, toleratedMs: Millis): void {
    const record = this.#record(address)
    if (!record.needsProbe(now, toleratedMs)) return
    record.isProbing = true
    record.probedAt = now
    record.viewReads = 0
    this.#effects.push({ kind: 'probe', address })
  }

  /** @param wasJustProbed whether the review takes the verdict of the probe that is ending */
  #review(now: Instant, server: ServerInfo, wasJustProbed = false): void {
    const record = this.#record(server.address)
    if (record.review.state !== 'resting' || now < record.review.until) return
    record.review = { state: 'judging', server }
    if (!wasJustProbed) this.#probe(now, server.address, 0)
  }

  /**
   * A server that does not respond is left even if its streams are alive, since nothing tells whether they are current.
   */
  #judge(now: Instant, record: ServerRecord, server: ServerInfo): void {
    if (record.verdict === 'healthy') record.review = { state: 'resting', until: now + REVIEW_INTERVAL_MS }
    else this.#leave(server, record.verdict, this.#refuges(now, server, record.verdict))
  }

  /** The servers to which the watches of this one may move, the best first. */
  #refuges(now: Instant, server: ServerInfo, leaving: Verdict | 'silence'): ServerInfo[] {
    if (this.#topology.holdsCalls()) return []
    const others = this.#topology.of(server.datacenter).filter(({ address }) => address !== server.address)
    const byRank = Object.groupBy(others, (other) => this.decide(now, 'refuge', other, { leaving }))
    return [...(byRank.first ?? []), ...(byRank['last-resort'] ?? [])]
  }

  #leave(server: ServerInfo, reason: Verdict | 'silence', candidates: ServerInfo[]): void {
    this.#record(server.address).review = { state: 'leaving' }
    this.#effects.push({ kind: 'search', server, reason, candidates })
  }

  #waitOf({ datacenter, needsLeader }: WaitingRead): QuorumWait {
    const key = `${datacenter} ${needsLeader}`
    const wait = this.#waits.get(key) ?? new QuorumWait(datacenter, this.#times)
    this.#waits.set(key, wait)
    return wait
  }

  #advance(now: Instant, wait: QuorumWait): void {
    const { expired, needsProbe } = wait.advance(now, this.evidence(wait.datacenter))
    for (const read of expired) this.#effects.push({ kind: 'quorum-lost', read })
    const server = needsProbe ? this.responsive(now, wait.datacenter)[0] : undefined
    if (server !== undefined) this.#probe(now, server.address, 0)
  }
}
