/**
 * Anti-entropy: decides when this node's local state is synced to the catalog (sync-run.ts). A full sync runs at
 * startup, about every minute, and soon after a new leader is elected; changes in between are sent immediately. A
 * failed run is retried later. Source: Consul's agent/ae/ae.go.
 *
 * It is `stopped`, `waiting`, or `retrying` after a failed full sync, when changes alone start no run. At most one run
 * is in progress. Unless it is stopped, the next full sync is always planned, so whatever a run has missed is repaired.
 *
 * A full sync also starts, and reads from the leader, when gossip shows that the cluster took this agent for gone, or
 * that its former name has failed: the catalog may have lost its node meanwhile.
 */

import { assert } from '../../base/assert.ts'
import { isScannable } from '../../base/invariants.ts'
import type { Random } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import { earliest } from './checks.ts'
import { type Ids, overlap, TABLES } from './state.ts'
import { type Call, type CallResult, failureOf, type SyncDeps } from './sync-calls.ts'
import { SyncRun } from './sync-run.ts'

/** For this long after a write, a follower may not have applied it, so the leader is read. */
const RECENT_WRITE_MS = 10_000
const RETRY_MS = 15_000
/** Maximum random delay, so that not all nodes sync with a new leader at once. */
const LEADER_STAGGER_MS = 3_000
/** Within this time of its start, a node is not one of many that react to the same event. */
const STARTING_MS = 10_000
/** A readmitted node may be missing from discovery, so in a small cluster it hardly waits. */
const STAGGER_MS_PER_NODE = 25
/**
 * An agent whose token may not write its node can register nothing until the leader has added that node. After a join,
 * it repeats its denied writes after these delays.
 */
const NODE_WAITS_MS: readonly Millis[] = [500, 1_000, 2_000, 4_000]
/** Cluster size above which random sync delays grow: each doubling of the cluster adds one to their multiplier. */
const SCALE_NODES = 128

export class Sync {
  readonly #deps: SyncDeps
  readonly #random: Random
  #phase: 'stopped' | 'waiting' | 'retrying' = 'stopped'
  #run: SyncRun | null = null
  /** IDs are unique across runs, so that a late reply to a stopped run is ignored. */
  #lastCallId = 0
  #pendingCalls = 0
  #hasFailed = false
  #needsLeaderRead = false
  #wroteAt: Instant = Number.NEGATIVE_INFINITY
  #nodes = 1
  /** Null once a full sync has succeeded. */
  #startedAt: Instant | null = null
  /** What remains of `NODE_WAITS_MS`. */
  #nodeWaitsMs: Millis[] = []
  #nextFull: Instant | null = null
  #soonFull: Instant | null = null

  constructor(deps: SyncDeps, random: Random) {
    this.#deps = deps
    this.#random = random
  }

  start(now: Instant): void {
    if (this.#phase !== 'stopped') return
    this.#phase = 'waiting'
    this.#deps.log('info', 'started state syncer')
    this.#startedAt = now
    this.#nodeWaitsMs = [...NODE_WAITS_MS]
    this.#soonFull = now
  }

  stop(): void {
    this.#phase = 'stopped'
    this.#run = this.#nextFull = this.#soonFull = null
    this.#deps.answers.releaseAll()
  }

  leaderChanged(now: Instant): void {
    if (this.#phase === 'stopped') return
    // A single node needs no stagger, and one that has just restarted may be listed with statuses that are no longer
    // true. Repeated notifications do not postpone the sync.
    const staggers = this.#nodes > 1 && !this.#isStarting(now) && this.#deps.state.restoredChecks.size === 0
    this.#soonFull ??= now + (staggers ? this.#stagger(LEADER_STAGGER_MS) : 0)
  }

  /** The catalog may have lost or changed this node, and a server that was cut off with it does not know that yet. */
  readmitted(now: Instant): void {
    this.#needsLeaderRead = true
    this.#nodeWaitsMs = [...NODE_WAITS_MS]
    if (this.#phase === 'stopped') return
    const delayMs = this.#stagger(Math.min(LEADER_STAGGER_MS, this.#nodes * STAGGER_MS_PER_NODE))
    this.#soonFull = earliest(this.#soonFull, this.#isStarting(now) ? now : now + delayMs)
  }

  /** Triggers an immediate full sync. */
  tokensChanged(now: Instant): void {
    if (this.#phase !== 'stopped') this.#soonFull = now
  }

  clusterSize(nodes: number): void {
    this.#nodes = Math.max(1, nodes)
  }

  get isRunning(): boolean {
    return this.#phase !== 'stopped'
  }

  /** Whether one of these entries is on its way to the catalog. */
  isSending(ids: Ids): boolean {
    return overlap(ids, this.#deps.state.dirty) || (this.#run !== null && overlap(ids, this.#run.writes.unwritten))
  }

  onResult(now: Instant, result: CallResult): void {
    this.#pendingCalls -= 1
    // An error without a code may come from a follower that cannot reach the leader.
    const failure = failureOf(result)
    if (failure?.cause !== 'outage' && failure?.code !== 'refused')
      this.#deps.answers.serversResponded(now, this.#pendingCalls === 0)
    this.#run?.onResult(now, result)
  }

  /** Continues the current run, and begins the next one when it is due. Call it after every input. */
  tick(now: Instant): void {
    const { state, answers } = this.#deps
    while (this.#phase !== 'stopped') {
      if (this.#run !== null) {
        if (!this.#run.advance(now)) return
        this.#end(now, this.#run)
      }
      const isScheduled = now >= (this.wakeAt() ?? Number.POSITIVE_INFINITY)
      if (!isScheduled && !answers.isWaiting && !(state.touched && this.#phase === 'waiting')) return
      this.#begin(now, isScheduled)
    }
  }

  wakeAt(): Instant | null {
    return this.#run !== null || this.#phase === 'stopped' ? null : earliest(this.#soonFull, this.#nextFull)
  }

  check(): void {
    const { state, answers } = this.#deps
    const isPlanned = this.#soonFull !== null || this.#nextFull !== null
    if (this.#phase === 'stopped') {
      assert(this.#run === null && !isPlanned, 'a stopped sync has no run and no timer')
      assert(!answers.isWaiting, 'no request waits for a stopped sync')
    } else assert(isPlanned, 'the next full sync is always planned')
    if (this.#run !== null) return this.#run.check()
    for (const table of TABLES) {
      if (!isScannable(state[table].size)) continue
      for (const [id, { deleted }] of state[table]) {
        const isUnwritten = state.dirty[table].has(id) || state.rejected[table].has(id)
        assert(!deleted || isUnwritten || this.#phase === 'stopped', 'a deleted entry awaits its deregistration')
      }
    }
  }

  #begin(now: Instant, isScheduled: boolean): void {
    const { state, settings, answers, reporter } = this.#deps
    const full = isScheduled || state.needsFullSync || reporter.needsFullSync
    if (isScheduled) this.#soonFull = null
    if (full) this.#nextFull = now + settings.syncInterval + this.#stagger(settings.syncInterval)
    // A server that has just restarted may not have the last status of the restored checks yet.
    const mayLag = state.restoredChecks.size > 0 || this.#needsLeaderRead || now - this.#wroteAt <= RECENT_WRITE_MS
    const allowStale = !mayLag && !answers.isWaiting && !reporter.needsFullSync
    // If the reads fail, the requests that wait now have had their attempt.
    answers.runPlanned()
    this.#run = new SyncRun(this.#deps, {
      full,
      allowStale,
      isRetry: this.#hasFailed,
      call: (at, call) => this.#call(at, call),
    })
  }

  #call(now: Instant, call: Call): number {
    const id = ++this.#lastCallId
    this.#pendingCalls += 1
    if (call.method !== 'Catalog.NodeServiceList' && call.method !== 'Health.NodeChecks') this.#wroteAt = now
    if (call.method === 'Catalog.Register') this.#deps.reporter.assessor.offered(call.args as RegisterRequest)
    this.#deps.answers.called(now)
    this.#deps.emit({ kind: 'call', id, ...call })
    return id
  }

  #end(now: Instant, run: SyncRun): void {
    const { answers, reporter, log } = this.#deps
    const { full } = run.options
    const { failure, refusal, postponed } = run.writes
    this.#run = null
    this.#hasFailed = failure !== null
    if (full && failure === null && this.#soonFull === null) this.#needsLeaderRead = false
    if (full && failure === null) this.#startedAt = null
    run.end()
    if (full && failure === null) this.#awaitNode(now, run)
    if (failure === null) answers.serversResponded(now, true)
    // Only a full run removes unsynced checks: one that began before the report, or that ends it, is followed by one.
    const hadReport = reporter.cannotSync
    if (failure === null && (full || !reporter.needsFullSync)) reporter.runSucceeded()
    const endsReport = hadReport && !reporter.cannotSync
    if (failure === null && !full && (reporter.needsFullSync || endsReport)) this.#soonFull = now
    answers.runEnded(failure === null ? postponed : undefined)
    this.#phase = full && failure !== null ? 'retrying' : 'waiting'
    const error = failure ?? refusal
    if (error === null) return
    log('error', full ? 'failed to sync remote state' : 'failed to sync changes', { error }, 'anti_entropy')
    const retry = now + RETRY_MS + this.#stagger(RETRY_MS)
    this.#nextFull = full ? retry : earliest(this.#nextFull, retry)
  }

  #awaitNode(now: Instant, { writes }: SyncRun): void {
    const mayLackNode = writes.isAgentDenied && writes.unwritten.services.size > 0
    if (!mayLackNode) this.#nodeWaitsMs = []
    const waitMs = this.#nodeWaitsMs.shift()
    if (waitMs !== undefined) this.#soonFull = earliest(this.#soonFull, now + waitMs)
  }

  #isStarting(now: Instant): boolean {
    return this.#startedAt !== null && now - this.#startedAt < STARTING_MS
  }

  #stagger(ms: Millis): Millis {
    return this.#random.float() * ms * scaleFactor(this.#nodes)
  }
}

/** The multiplier of random sync delays for a cluster size. Source: agent/ae/ae.go (scaleFactor). */
export function scaleFactor(nodes: number): number {
  if (nodes <= SCALE_NODES) return 1
  return Math.ceil(Math.log2(nodes) - Math.log2(SCALE_NODES)) + 1
}
