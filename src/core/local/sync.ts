/**
 * Anti-entropy: syncs this node's local state to the catalog. A full sync runs at startup, about every minute, and soon
 * after a new leader is elected; changes in between are sent immediately. Each run makes its RPCs with limited
 * concurrency: the node, then the services with their checks, then the remaining checks. A failed run is retried later.
 * It never touches what the leader manages: serfHealth and the `consul` service. Sources: Consul's agent/ae/ae.go,
 * agent/local/state.go.
 */
import type { Random } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/units.ts'
import type {
  IndexedNodeServiceList,
  NodeService,
  NodeSpecificRequest,
  RegisterRequest,
} from '../../model/catalog/catalog.ts'
import { type HealthCheck, SERF_HEALTH } from '../../model/catalog/health.ts'
import type { IndexedHealthChecks } from '../../model/catalog/health-methods.ts'
import { isAclError } from '../../model/errors.ts'
import type { Args, Reply } from '../../model/rpc.ts'
import { wasDeclaredFailed } from './carry-over.ts'
import { type Checks, earliest } from './checks.ts'
import { compareChecks, compareServices, recoverExposedPorts } from './compare.ts'
import type { LocalContext, LocalInput, SyncMethod } from './messages.ts'
import { sameNodeInfo } from './same.ts'
import type { CheckEntry, LocalState, ServiceEntry } from './state.ts'
import { isRefusedEntry, logFailure, type Sent } from './sync-calls.ts'
import { registrationToken } from './tokens.ts'

const RETRY_MS = 15_000
/** Maximum random delay, so that not all nodes sync with a new leader at once. */
const LEADER_STAGGER_MS = 3_000
/** Cluster size above which random sync delays grow: each doubling of the cluster adds one to their multiplier. */
const SCALE_NODES = 128
/** Maximum concurrent RPCs; enough for the servers to batch them into one log write. */
const CALLS_MAX = 16
/** Maximum staleness of a follower's response, in nanoseconds. */
const READ_STALE_MAX = 2e9
/** The errors for a check whose service is not in the catalog, with and without ACLs. */
const MISSING_SERVICE = /Unknown service|Missing service registration/

export interface Sync {
  start(now: Instant): void
  stop(): void
  leaderChanged(now: Instant): void
  /** Triggers an immediate full sync. */
  tokensChanged(now: Instant): void
  clusterSize(nodes: number): void
  /** Call when a local entry has become dirty. */
  changed(now: Instant): void
  reply(now: Instant, id: number, reply: Reply<SyncMethod>): void
  failed(now: Instant, failure: LocalInput & { kind: 'failed' }): void
  tick(now: Instant): void
  wakeAt(): Instant | null
}

type Job =
  | { kind: 'read-services' | 'read-checks' | 'node' }
  | { kind: 'read-restored'; token: string }
  | { kind: 'service' | 'check'; id: string }
/** `restored` reads the restored checks that the agent's token may not see, with their own tokens. */
type Stage = 'read' | 'restored' | 'node' | 'services' | 'checks'
const NEXT_STAGE: Record<Stage, Stage | null> = {
  read: 'restored',
  restored: 'node',
  node: 'services',
  services: 'checks',
  checks: null,
}

interface Run {
  full: boolean
  stage: Stage
  jobs: Job[]
  started: number
  inFlight: number
  /** The first error that ends the run, and the first that concerns only one entry. */
  failure: string | null
  refusal: string | null
  services: IndexedNodeServiceList | null
  checks: IndexedHealthChecks | null
  /** The catalog's rows of restored checks and of serfHealth, as read with any token. */
  restored: Map<string, HealthCheck>
}

export function makeSync(context: LocalContext, state: LocalState, checks: Checks, random: Random): Sync {
  const { settings, emit, log } = context
  const pending = new Map<number, Sent>()
  let callId = 0
  let phase: 'stopped' | 'waiting' | 'retrying' = 'stopped'
  let run: Run | null = null
  let changed = false
  let nodes = 1
  let nextFull: Instant | null = null
  let soonFull: Instant | null = null

  const stagger = (ms: Millis) => random.float() * ms * scaleFactor(nodes)

  function begin(now: Instant, scheduled: boolean): void {
    const full = scheduled || state.needsFullSync
    state.needsFullSync = false
    changed = false
    const read = { services: null, checks: null, restored: new Map() }
    run = { full, stage: 'node', jobs: [], started: 0, inFlight: 0, failure: null, refusal: null, ...read }
    if (full) {
      nextFull = now + settings.syncInterval + stagger(settings.syncInterval)
      run.stage = 'read'
    }
    enter(run)
    advance(now, run)
  }

  function enter(current: Run): void {
    current.started = 0
    current.jobs = jobsOf(current)
  }

  function jobsOf({ stage, full, restored }: Run): Job[] {
    switch (stage) {
      case 'read':
        return [{ kind: 'read-services' }, { kind: 'read-checks' }]
      case 'restored': {
        const unseen = [...state.restoredChecks].filter((id) => !restored.has(id))
        const tokens = new Set(unseen.map((id) => writingToken(state.checks.get(id)!)))
        tokens.delete(agentToken())
        return Array.from(tokens, (token) => ({ kind: 'read-restored', token }))
      }
      case 'node':
        if (state.nodeDirty) return [{ kind: 'node' }]
        log('debug', 'Node info in sync')
        return []
      case 'services':
        if (full) logInSync('Service in sync', 'service', state.services.keys(), state.dirtyServices)
        return Array.from(state.dirtyServices, (id) => ({ kind: 'service', id }))
      case 'checks':
        if (full) logInSync('Check in sync', 'check', state.checks.keys(), state.dirtyChecks)
        return Array.from(state.dirtyChecks, (id) => ({ kind: 'check', id }))
    }
  }

  function logInSync(message: string, field: string, ids: Iterable<string>, dirty: Set<string>): void {
    for (const id of ids) if (!dirty.has(id)) log('debug', message, { [field]: id })
  }

  function advance(now: Instant, current: Run): void {
    for (;;) {
      if (current.failure === null && current.started < current.jobs.length) {
        if (current.inFlight >= CALLS_MAX) return
        perform(current, current.jobs[current.started++]!)
        continue
      }
      if (current.inFlight > 0) return
      if (current.failure !== null) return finish(now, current)
      if (current.stage === 'restored') compare(now, current)
      const next = NEXT_STAGE[current.stage]
      if (next === null) return finish(now, current)
      current.stage = next
      enter(current)
    }
  }

  function finish(now: Instant, { full, failure, refusal }: Run): void {
    run = null
    phase = full && failure !== null ? 'retrying' : 'waiting'
    const error = failure ?? refusal
    if (error !== null) {
      log('error', full ? 'failed to sync remote state' : 'failed to sync changes', { error }, 'anti-entropy')
      const retry = now + RETRY_MS + stagger(RETRY_MS)
      nextFull = full ? retry : earliest(nextFull, retry)
    }
    const isDirty = state.nodeDirty || state.dirtyServices.size > 0 || state.dirtyChecks.size > 0
    if (failure === null && changed && isDirty) begin(now, false)
  }

  function perform(current: Run, job: Job): void {
    switch (job.kind) {
      case 'read-services':
        return call(current, 'Catalog.NodeServiceList', readArgs(), { kind: job.kind })
      case 'read-checks':
        return call(current, 'Health.NodeChecks', readArgs(), { kind: job.kind })
      case 'read-restored':
        return call(current, 'Health.NodeChecks', { ...readArgs(), Token: job.token }, { kind: job.kind })
      case 'node':
        return call(current, 'Catalog.Register', registration(agentToken()), { kind: 'node' })
      case 'service':
        return performService(current, job.id)
      case 'check':
        return performCheck(current, job.id)
    }
  }

  function call<M extends SyncMethod>(current: Run, method: M, args: Args<M>, sent: Sent): void {
    current.inFlight += 1
    callId += 1
    pending.set(callId, sent)
    emit({ kind: 'call', id: callId, method, args })
  }

  function performService(current: Run, id: string): void {
    const entry = state.services.get(id)
    if (entry === undefined) return
    if (entry.deleted || entry.service === null) {
      const args = {
        Datacenter: settings.datacenter,
        Node: settings.nodeName,
        ServiceID: id,
        Token: agentToken(),
      }
      return call(current, 'Catalog.Deregister', args, { kind: 'delete-service', id, entry })
    }
    const refusal = settings.refusal?.(entry.service)
    if (refusal !== undefined) {
      // The rest of the node still syncs. Each full sync tries again.
      state.dirtyServices.delete(id)
      return log('error', 'Service registration refused', { service: id, error: refusal })
    }
    // Send checks together with their service, so that it never appears without them, unless they use a different
    // token.
    const token = writingToken(entry)
    const piggybacked = new Map<string, HealthCheck>()
    for (const checkId of state.checksOf(id)) {
      const check = state.check(checkId)
      if (check !== undefined && state.dirtyChecks.has(checkId) && writingToken(check) === token) {
        piggybacked.set(checkId, check.check)
      }
    }
    const list = [...piggybacked.values()]
    const args: RegisterRequest = { ...registration(token), Service: entry.service }
    if (list.length === 1) args.Check = list[0]!
    else if (list.length > 1) args.Checks = list
    call(current, 'Catalog.Register', args, { kind: 'service', id, entry, checks: piggybacked })
  }

  /** @param isServiceMissing the catalog has just rejected the check for lack of its service */
  function performCheck(current: Run, id: string, isServiceMissing = false): void {
    const entry = state.checks.get(id)
    if (entry === undefined) return
    if (entry.deleted || entry.check === null) {
      const args = { Datacenter: settings.datacenter, Node: settings.nodeName, CheckID: id, Token: agentToken() }
      return call(current, 'Catalog.Deregister', args, { kind: 'delete-check', id, entry })
    }
    const args: RegisterRequest = { ...registration(writingToken(entry)), Check: entry.check }
    const service = state.service(entry.check.ServiceID)
    const alone = service && reasonToOmit(service, isServiceMissing)
    if (service !== undefined && alone === undefined) args.Service = service
    call(current, 'Catalog.Register', args, { kind: 'check', id, check: entry.check, alone })
  }

  function reasonToOmit(service: NodeService, isMissing: boolean): 'refused' | 'tag-override' | undefined {
    // If the catalog has the service from earlier, its health must stay current.
    if (settings.refusal?.(service) !== undefined) return 'refused'
    // Its tags may have been changed in the catalog since the last full sync.
    return service.EnableTagOverride && !isMissing && !state.dirtyServices.has(service.ID) ? 'tag-override' : undefined
  }

  /** Deregistrations also use the agent token, since the registration's token may have been deleted. */
  const agentToken = (): string => settings.tokens?.agent() ?? ''

  const writingToken = (entry: ServiceEntry | CheckEntry): string => registrationToken(entry, settings.tokens)

  function readArgs(): NodeSpecificRequest {
    return {
      Datacenter: settings.datacenter,
      Node: settings.nodeName,
      Token: agentToken(),
      // A server that has just restarted may not have the last status of the restored checks yet.
      AllowStale: state.restoredChecks.size === 0,
      MaxStaleDuration: READ_STALE_MAX,
    }
  }

  function registration(token: string): RegisterRequest {
    return {
      Datacenter: settings.datacenter,
      ID: settings.nodeId,
      Node: settings.nodeName,
      Address: settings.address,
      TaggedAddresses: settings.taggedAddresses,
      NodeMeta: settings.meta,
      ...(settings.locality && { Locality: settings.locality }),
      SkipNodeUpdate: !state.nodeDirty,
      Token: token,
    }
  }

  function compare(now: Instant, { services, checks: found, restored }: Run): void {
    const previous = [...restored.values()]
    recoverExposedPorts(state, previous)
    const serf = restored.get(SERF_HEALTH)
    checks.resume(
      now,
      previous.filter((check) => state.shortRestart && !wasDeclaredFailed(serf, check)),
    )
    for (const id of restored.keys()) state.restoredChecks.delete(id)
    const node = services?.NodeServices ?? { Node: null, Services: null }
    state.nodeDirty ||= !sameNodeInfo(node.Node, settings)
    compareServices(state, node.Services ?? [])
    compareChecks(context, state, checks, found?.HealthChecks ?? [])
  }

  function applyReply(current: Run, sent: Sent, reply: Reply<SyncMethod>): void {
    switch (sent.kind) {
      case 'read-services':
        if ('NodeServices' in reply) current.services = reply as IndexedNodeServiceList
        return
      case 'read-checks':
      case 'read-restored':
        if (!('HealthChecks' in reply)) return
        if (sent.kind === 'read-checks') current.checks = reply as IndexedHealthChecks
        for (const check of reply.HealthChecks ?? []) {
          const id = check.CheckID
          if (id === SERF_HEALTH || state.restoredChecks.has(id)) current.restored.set(id, check)
        }
        return
      case 'node':
        state.nodeDirty = false
        log('info', 'Synced node info')
        return
      case 'service':
        state.nodeDirty = false
        state.reassignedServices.delete(sent.id)
        for (const id of sent.checks.keys()) state.restoredChecks.delete(id)
        cleanService(sent.id, sent.entry, sent.checks)
        log('info', 'Synced service', { service: sent.id })
        return
      case 'check':
        state.nodeDirty = false
        state.restoredChecks.delete(sent.id)
        cleanCheck(sent.id, sent.check)
        log('info', 'Synced check', { check: sent.id })
        return
      case 'delete-service':
        dropDeletedService(sent.id, sent.entry)
        return
      case 'delete-check':
        dropDeletedCheck(sent.id, sent.entry)
        return
    }
  }

  function cleanService(id: string, entry: ServiceEntry, piggybacked: Map<string, HealthCheck>): void {
    if (state.services.get(id) === entry && !entry.deleted) state.dirtyServices.delete(id)
    for (const [checkId, check] of piggybacked) cleanCheck(checkId, check)
  }

  function cleanCheck(id: string, check: HealthCheck): void {
    if (state.check(id)?.check !== check) return
    state.dirtyChecks.delete(id)
    state.reassignedChecks.delete(id)
    checks.sent(id)
  }

  function dropDeletedService(id: string, entry: ServiceEntry): void {
    if (state.services.get(id) === entry) state.dropService(id)
    // The catalog has deregistered the service's checks too.
    for (const checkId of [...state.checksOf(id)]) {
      if (state.checks.get(checkId)?.deleted) state.dropCheck(checkId)
    }
    log('info', 'Deregistered service', { service: id })
  }

  function dropDeletedCheck(id: string, entry: CheckEntry): void {
    if (state.checks.get(id) === entry) state.dropCheck(id)
    log('info', 'Deregistered check', { check: id })
  }

  /**
   * Handles an ACL denial caused by an outdated catalog row. A token may not overwrite a row that belongs to another
   * service. If a service or check ID now belongs to a different service on this node, the agent deregisters the old
   * row with the agent token, and the next run repeats the registration.
   * @returns false if no such row explains the denial
   */
  function evict(current: Run, sent: Sent): boolean {
    if (sent.kind !== 'service' && sent.kind !== 'check') return false
    const before = current.inFlight
    const deregister = (id: string, row: { ServiceID: string } | { CheckID: string }) => {
      const args = { Datacenter: settings.datacenter, Node: settings.nodeName, Token: agentToken(), ...row }
      call(current, 'Catalog.Deregister', args, { kind: 'evict', id })
      changed = true
    }
    if (sent.kind === 'service' && state.reassignedServices.delete(sent.id)) {
      deregister(sent.id, { ServiceID: sent.id })
      // The catalog deletes the checks with their service.
      for (const id of state.checksOf(sent.id)) state.touchCheck(id)
    }
    for (const id of sent.kind === 'service' ? sent.checks.keys() : [sent.id]) {
      if (state.reassignedChecks.delete(id)) deregister(id, { CheckID: id })
    }
    return current.inFlight > before
  }

  /**
   * Handles an ACL denial by marking the entry clean, since retrying before the next full sync would be denied again.
   */
  function blocked(sent: Sent, accessorID: string, error: string): boolean {
    switch (sent.kind) {
      case 'read-restored':
        return true
      case 'node':
        state.nodeDirty = false
        log('warn', 'Node info update blocked by ACLs', { node: settings.nodeId, accessorID, error })
        return true
      case 'service':
        cleanService(sent.id, sent.entry, sent.checks)
        log('warn', 'Service registration blocked by ACLs', { service: sent.id, accessorID, error })
        return true
      case 'check':
        cleanCheck(sent.id, sent.check)
        log('warn', 'Check registration blocked by ACLs', { check: sent.id, accessorID, error })
        return true
      case 'delete-service':
        state.dirtyServices.delete(sent.id)
        log('warn', 'Service deregistration blocked by ACLs', { service: sent.id, accessorID, error })
        return true
      case 'delete-check':
        state.dirtyChecks.delete(sent.id)
        log('warn', 'Check deregistration blocked by ACLs', { check: sent.id, accessorID, error })
        return true
      default:
        return false
    }
  }

  /** Completes a pending RPC. @returns undefined if its run was stopped */
  function completeCall(id: number): { sent: Sent; current: Run } | undefined {
    const sent = pending.get(id)
    pending.delete(id)
    if (sent === undefined || run === null) return undefined
    run.inFlight -= 1
    return { sent, current: run }
  }

  return {
    start(now) {
      if (phase !== 'stopped') return
      phase = 'waiting'
      log('info', 'started state syncer')
      begin(now, true)
    },
    stop() {
      phase = 'stopped'
      run = null
      pending.clear()
      nextFull = null
      soonFull = null
    },
    leaderChanged(now) {
      if (phase === 'stopped') return
      // A single node needs no stagger, and one that has just restarted may be listed with statuses that are no longer
      // true. Repeated notifications do not postpone the sync.
      soonFull ??= now + (nodes > 1 && state.restoredChecks.size === 0 ? stagger(LEADER_STAGGER_MS) : 0)
    },
    tokensChanged(now) {
      if (phase !== 'stopped') soonFull = now
    },
    clusterSize(count) {
      nodes = Math.max(1, count)
    },
    changed(now) {
      changed = true
      if (phase === 'waiting' && run === null) begin(now, false)
    },
    reply(now, id, reply) {
      const end = completeCall(id)
      if (end === undefined) return
      applyReply(end.current, end.sent, reply)
      advance(now, end.current)
    },
    failed(now, { id, code, message, accessor = '' }) {
      const end = completeCall(id)
      if (end === undefined) return
      const { sent, current } = end
      if (sent.kind === 'delete-service' && message.includes('Unknown service')) dropDeletedService(sent.id, sent.entry)
      else if (sent.kind === 'delete-check' && message.includes('Unknown check')) dropDeletedCheck(sent.id, sent.entry)
      else if (sent.kind === 'check' && sent.alone !== undefined && MISSING_SERVICE.test(message)) {
        if (sent.alone === 'refused') cleanCheck(sent.id, sent.check)
        else performCheck(current, sent.id, true)
      } else if (sent.kind === 'evict')
        log('warn', 'Deregistering outdated entry failed.', { id: sent.id, error: message })
      else if (!(isAclError(code) && (evict(current, sent) || blocked(sent, accessor, message)))) {
        logFailure(context, sent, message)
        current[isRefusedEntry(sent, code) ? 'refusal' : 'failure'] ??= message
      }
      advance(now, current)
    },
    tick(now) {
      if (run !== null || phase === 'stopped') return
      const at = earliest(soonFull, nextFull)
      if (at === null || now < at) return
      soonFull = null
      begin(now, true)
    },
    wakeAt: () => (run !== null || phase === 'stopped' ? null : earliest(soonFull, nextFull)),
  }
}

/** The multiplier of random sync delays for a cluster size. Source: agent/ae/ae.go (scaleFactor). */
export function scaleFactor(nodes: number): number {
  if (nodes <= SCALE_NODES) return 1
  return Math.ceil(Math.log2(nodes) - Math.log2(SCALE_NODES)) + 1
}
