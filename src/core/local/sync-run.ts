/**
 * One run of anti-entropy (sync.ts). A full run first reads the catalog and compares it with the local state. Each run
 * then writes a plan (sync-plan.ts) in stages, whose tasks run concurrently. It never touches what the leader manages:
 * serfHealth and the `consul` service. Source: Consul's agent/local/state.go.
 */
import { assert } from '../../base/assert.ts'
import type { Instant } from '../../base/text/units.ts'
import { isAuthenticated } from '../../model/acl/acl.ts'
import type { IndexedNodeServiceList } from '../../model/catalog/catalog.ts'
import { type HealthCheck, SERF_HEALTH } from '../../model/catalog/health.ts'
import { UNSYNCED_KINDS, unsyncedCheckId, unsyncedKindOf } from '../../model/catalog/unsynced-check.ts'
import { isAclError } from '../../model/errors.ts'
import type { Reply } from '../../model/rpc.ts'
import { compareChecks, compareServices, logRemovedServices, recoverExposedPorts } from './compare.ts'
import { worst } from './listed.ts'
import { sameNodeInfo } from './same.ts'
import { TABLES } from './state.ts'
import { agentToken, type Call, type CallResult, type SyncDeps, type Task } from './sync-calls.ts'
import { InstanceSync } from './sync-instance.ts'
import { type Plan, stuckChecks, takePlan } from './sync-plan.ts'
import { SyncWrites } from './sync-writes.ts'
import { registrationToken } from './tokens.ts'

/** Maximum concurrent RPCs; the servers batch them into one log write. */
const CALLS_MAX = 32
/** Maximum staleness of a follower's response, in nanoseconds. */
const READ_STALE_MAX = 2e9

export interface RunOptions {
  full: boolean
  /** Whether any server may answer the reads. */
  allowStale: boolean
  /** After a failed run, one call at a time is made until the servers respond. */
  isRetry: boolean
  /** Starts an RPC. @returns its ID */
  call(now: Instant, call: Call): number
}

/** Yields the tasks of each stage, and is resumed with the time at which they have ended. */
type Stages = Generator<Task[], void, Instant>

export class SyncRun {
  readonly options: RunOptions
  readonly writes: SyncWrites
  readonly #deps: SyncDeps
  readonly #stages: Stages
  readonly #pending = new Map<number, Task>()
  /** The stage's remaining tasks, the next one last. */
  #queue: Task[] = []
  #callsMax: number
  /** Whether ACLs apply to its reads, which have no token. */
  #isAnonymous = false
  /** Of a full run: the rejected checks that it writes again. */
  #stuck: ReadonlySet<string> | undefined
  #catalogNode: IndexedNodeServiceList | undefined
  #catalogChecks: Reply<'Health.NodeChecks'> | undefined
  /** The catalog's rows of restored checks and of serfHealth, as read with any token. */
  readonly #restored = new Map<string, HealthCheck>()

  constructor(deps: SyncDeps, options: RunOptions) {
    this.#deps = deps
    this.options = options
    this.#callsMax = options.isRetry ? 1 : CALLS_MAX
    this.writes = new SyncWrites(deps)
    this.#stages = this.#allStages()
  }

  /** Starts as many RPCs as it may. @returns whether the run has ended */
  advance(now: Instant): boolean {
    for (;;) {
      while (this.writes.failure === null && this.#queue.length > 0 && this.#pending.size < this.#callsMax) {
        const task = this.#queue.pop()!
        this.#continue(now, task, task.next())
      }
      if (this.#pending.size > 0) return false
      const stage = this.writes.failure === null ? this.#stages.next(now).value : undefined
      if (stage === undefined) return true
      this.#queue = stage.reverse()
    }
  }

  onResult(now: Instant, result: CallResult): void {
    const task = this.#pending.get(result.id)
    this.#pending.delete(result.id)
    if (result.kind === 'reply') this.#callsMax = CALLS_MAX
    if (task !== undefined) this.#continue(now, task, task.next(result))
  }

  /** Gives what it has not written back to the state. */
  end(): void {
    const { state } = this.#deps
    const { unwritten, postponed, failure } = this.writes
    for (const table of TABLES) {
      for (const id of [...unwritten[table], ...postponed[table]]) {
        if (!state[table].has(id)) continue
        const isRejected = failure === null && !postponed[table].has(id)
        state[isRejected ? 'rejected' : 'dirty'][table].add(id)
      }
      state.touched ||= postponed[table].size > 0
    }
  }

  check(): void {
    assert(this.#pending.size > 0, 'a run in progress awaits a response')
    assert(this.#pending.size <= this.#callsMax, 'the calls of a run are bounded')
  }

  #continue(now: Instant, task: Task, step: IteratorResult<Call, void>): void {
    if (!step.done) this.#pending.set(this.options.call(now, step.value), task)
  }

  *#allStages(): Stages {
    const { state, answers, log } = this.#deps
    const { writes } = this
    if (this.options.full) yield* this.#readStages()
    if (!state.nodeDirty) log('debug', 'Node info in sync')
    if (this.options.full) this.#logInSync()
    answers.runPlanned()
    state.touched = false
    const plan = takePlan(this.#deps, writes.unwritten, this.#stuck ?? stuckChecks(state))
    if (state.nodeDirty) yield [writes.node()]
    yield [
      ...Array.from(plan.removedServices, ([id, entry]) => writes.removeService(id, entry)),
      ...Array.from(plan.uncovered, (id) => this.#unlist(id)),
    ]
    yield plan.failingNodeChecks.map((check) => writes.nodeCheck(check))
    const removesUnknownRows = this.options.full ? this.#removesUnknownRows() : state.removesUnknownRows
    yield plan.instances.map((instance) => new InstanceSync(writes, instance, removesUnknownRows).run())
    if (this.#hasPostponedFailure(plan)) {
      const checks = [...plan.otherNodeChecks.map(({ row }) => row.CheckID), ...plan.removedChecks.keys()]
      return writes.postpone({ services: [], checks })
    }
    yield [
      ...plan.otherNodeChecks.map((check) => writes.nodeCheck(check)),
      ...Array.from(plan.removedChecks, ([id, entry]) => writes.removeCheck(id, entry)),
    ]
    if (!this.options.full) return
    state.removesUnknownRows = this.#removesUnknownRows()
    yield this.#removalsOfUnsyncedChecks()
  }

  #removalsOfUnsyncedChecks(): Task[] {
    const { reporter } = this.#deps
    const checks = this.#catalogChecks?.HealthChecks ?? []
    const found = checks.filter(({ CheckID }) => unsyncedKindOf(CheckID) !== undefined)
    const seen = new Set(this.#catalogChecks && this.#catalogNode?.NodeServices?.Services?.map(({ ID }) => ID))
    const hasReadAll = this.#hasReadAll()
    const isHidden = (id: string) => !hasReadAll && !seen.has(id)
    const foundIds = new Set(found.map(({ CheckID }) => CheckID))
    const owners = found.map(({ ServiceID }) => ServiceID)
    reporter.assessor.confirmed()
    return reporter.instancesToClear(owners, isHidden, this.writes.unwritten).map((id) => {
      const candidates = UNSYNCED_KINDS.map((kind) => unsyncedCheckId(kind, id))
      const checkIds = candidates.filter((each) => isHidden(id) || foundIds.has(each))
      return this.writes.removeUnsyncedChecks(id, checkIds)
    })
  }

  #removesUnknownRows(): boolean {
    return this.#hasReadAll() && !this.writes.isAgentDenied
  }

  /** Whether ACLs have hidden no row. The servers do not tell an anonymous caller. */
  #hasReadAll(): boolean {
    const replies = [this.#catalogNode, this.#catalogChecks]
    return !this.#isAnonymous && replies.every((reply) => reply !== undefined && !reply.ResultsFilteredByACLs)
  }

  *#unlist(id: string): Task {
    yield* this.writes.deregister({ ServiceID: id }, this.#deps.state.services.get(id))
  }

  /** Whether the catalog has yet to learn of a failing check, in which case nothing may become healthier. */
  #hasPostponedFailure({ instances }: Plan): boolean {
    const { state } = this.#deps
    const { checks } = this.writes.postponed
    if (checks.size === 0) return false
    return ['', ...instances.map(({ id }) => id)].some((id) => {
      const health = state.healthOf(id)
      return state.listed.floor(health) < worst(health.filter(({ CheckID }) => checks.has(CheckID)))
    })
  }

  *#readStages(): Stages {
    const { state, settings } = this.#deps
    const own = agentToken(settings)
    this.#isAnonymous = settings.aclsEnabled === true && !isAuthenticated(own)
    yield [this.#read('Catalog.NodeServiceList', own, true), this.#read('Health.NodeChecks', own, true)]
    // The restored checks that the agent's token may not see are read with their own tokens.
    const unseen = [...state.restoredChecks].filter((id) => !this.#restored.has(id))
    const tokens = new Set(unseen.map((id) => registrationToken(state.checks.get(id)!, settings.tokens)))
    tokens.delete(own)
    this.#compare(yield Array.from(tokens, (token) => this.#read('Health.NodeChecks', token, false)))
  }

  *#read(method: 'Catalog.NodeServiceList' | 'Health.NodeChecks', Token: string, isAgents: boolean): Task {
    const { state, settings } = this.#deps
    const { datacenter: Datacenter, nodeName: Node } = settings
    const AllowStale = this.options.allowStale
    const result = yield { method, args: { Datacenter, Node, Token, AllowStale, MaxStaleDuration: READ_STALE_MAX } }
    if (result.kind === 'failed') {
      // Without the agent's token, services and checks can still be written with their own.
      if (!isAclError(result.code)) this.writes.failure ??= result.message
      else if (isAgents) this.writes.refusal ??= result.message
    } else if (method === 'Catalog.NodeServiceList') this.#catalogNode = result.reply as IndexedNodeServiceList
    else {
      const reply = result.reply as Reply<'Health.NodeChecks'>
      if (isAgents) this.#catalogChecks = reply
      for (const check of reply.HealthChecks ?? []) {
        const { CheckID } = check
        if (CheckID === SERF_HEALTH || state.restoredChecks.has(CheckID)) this.#restored.set(CheckID, check)
      }
    }
  }

  #compare(now: Instant): void {
    const { state, checks, settings } = this.#deps
    const previous = [...this.#restored.values()]
    recoverExposedPorts(state, previous)
    if (state.shortRestart) checks.resume(now, previous, this.#restored.get(SERF_HEALTH))
    for (const id of this.#restored.keys()) state.restoredChecks.delete(id)
    state.needsFullSync = false
    this.#stuck = stuckChecks(state)
    for (const table of TABLES) {
      for (const id of state.rejected[table]) state.dirty[table].add(id)
      state.rejected[table].clear()
    }
    const [node, health] = [this.#catalogNode, this.#catalogChecks]
    if (node === undefined || health === undefined) return
    if (!node.ResultsFilteredByACLs && node.NodeServices?.Node)
      logRemovedServices(this.#deps, state, node.NodeServices.Services ?? [])
    if (this.#hasReadAll()) state.listed.startComplete()
    else if (node.NodeServices?.Node) state.listed.nodeWasRead()
    state.nodeDirty ||= !sameNodeInfo(node.NodeServices?.Node ?? null, settings)
    compareServices(state, node.NodeServices?.Services ?? [])
    compareChecks(this.#deps, state, checks, health.HealthChecks ?? [])
    // The rows of an earlier owner of the name may look like this agent's, but the leader is about to delete them.
    const catalogId = node.NodeServices?.Node?.ID ?? ''
    const isPredecessors = catalogId !== '' && catalogId !== settings.nodeId
    if (isPredecessors) for (const table of TABLES) for (const id of state[table].keys()) state.dirty[table].add(id)
  }

  #logInSync(): void {
    const { state, log } = this.#deps
    for (const id of state.services.keys())
      if (!state.dirty.services.has(id)) log('debug', 'Service in sync', { service: id })
    for (const id of state.checks.keys()) if (!state.dirty.checks.has(id)) log('debug', 'Check in sync', { check: id })
  }
}
