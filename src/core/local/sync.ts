/**
 * Anti-entropy: decides when this node's local state is synced to the catalog (sync-run.ts). A full sync runs at
 * startup, about every minute, and soon after a new leader is elected; changes in between are sent immediately. A
 * failed run is retried later. Source: Consul's agent/ae/ae.go.
 */
import type { Random } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/units.ts'
import type { Reply } from '../../model/rpc.ts'
import { type Checks, earliest } from './checks.ts'
import type { LocalContext, LocalInput, SyncMethod } from './messages.ts'
import type { LocalState } from './state.ts'
import { SyncRun, type SyncRunDeps } from './sync-run.ts'

const RETRY_MS = 15_000
/** Maximum random delay, so that not all nodes sync with a new leader at once. */
const LEADER_STAGGER_MS = 3_000
/** Cluster size above which random sync delays grow: each doubling of the cluster adds one to their multiplier. */
const SCALE_NODES = 128

export class Sync {
  readonly #deps: SyncRunDeps
  readonly #random: Random
  #phase: 'stopped' | 'waiting' | 'retrying' = 'stopped'
  #run: SyncRun | null = null
  /** An entry has become dirty since the last run began. */
  #changed = false
  #nodes = 1
  #nextFull: Instant | null = null
  #soonFull: Instant | null = null

  constructor(context: LocalContext, state: LocalState, checks: Checks, random: Random) {
    let lastCallId = 0
    this.#deps = { ...context, state, checks, nextCallId: () => ++lastCallId }
    this.#random = random
  }

  start(now: Instant): void {
    if (this.#phase !== 'stopped') return
    this.#phase = 'waiting'
    this.#deps.log('info', 'started state syncer')
    this.#begin(now, true)
  }

  stop(): void {
    this.#phase = 'stopped'
    this.#run = this.#nextFull = this.#soonFull = null
  }

  leaderChanged(now: Instant): void {
    if (this.#phase === 'stopped') return
    // A single node needs no stagger, and one that has just restarted may be listed with statuses that are no longer
    // true. Repeated notifications do not postpone the sync.
    const staggers = this.#nodes > 1 && this.#deps.state.restoredChecks.size === 0
    this.#soonFull ??= now + (staggers ? this.#stagger(LEADER_STAGGER_MS) : 0)
  }

  /** Triggers an immediate full sync. */
  tokensChanged(now: Instant): void {
    if (this.#phase !== 'stopped') this.#soonFull = now
  }

  clusterSize(nodes: number): void {
    this.#nodes = Math.max(1, nodes)
  }

  /** Call when a local entry has become dirty. */
  changed(now: Instant): void {
    this.#changed = true
    if (this.#phase === 'waiting' && this.#run === null) this.#begin(now, false)
  }

  reply(now: Instant, id: number, reply: Reply<SyncMethod>): void {
    this.#run?.onReply(id, reply)
    this.#advance(now)
  }

  failed(now: Instant, failure: LocalInput & { kind: 'failed' }): void {
    this.#run?.onFailure(failure)
    this.#advance(now)
  }

  tick(now: Instant): void {
    const at = this.wakeAt()
    if (at === null || now < at) return
    this.#soonFull = null
    this.#begin(now, true)
  }

  wakeAt(): Instant | null {
    return this.#run !== null || this.#phase === 'stopped' ? null : earliest(this.#soonFull, this.#nextFull)
  }

  #begin(now: Instant, scheduled: boolean): void {
    const { state, settings } = this.#deps
    const full = scheduled || state.needsFullSync
    state.needsFullSync = false
    this.#changed = false
    if (full) this.#nextFull = now + settings.syncInterval + this.#stagger(settings.syncInterval)
    this.#run = new SyncRun(this.#deps, full)
    this.#advance(now)
  }

  /** Continues the current run, and plans the next one if that ends it. */
  #advance(now: Instant): void {
    if (!this.#run?.advance(now)) return
    const { state, log } = this.#deps
    const { full, failure, refusal, hasEvicted } = this.#run
    this.#run = null
    this.#phase = full && failure !== null ? 'retrying' : 'waiting'
    const error = failure ?? refusal
    if (error !== null) {
      log('error', full ? 'failed to sync remote state' : 'failed to sync changes', { error }, 'anti-entropy')
      const retry = now + RETRY_MS + this.#stagger(RETRY_MS)
      this.#nextFull = full ? retry : earliest(this.#nextFull, retry)
    }
    const isDirty = state.nodeDirty || state.dirtyServices.size > 0 || state.dirtyChecks.size > 0
    if (failure === null && (this.#changed || hasEvicted) && isDirty) this.#begin(now, false)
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
