/**
 * One run of anti-entropy (sync.ts). A full run first reads the catalog and compares it with the local state. Each run
 * then writes what is dirty, with limited concurrency: the node, the services with their checks, the remaining checks.
 * It never touches what the leader manages: serfHealth and the `consul` service. Source: Consul's agent/local/state.go.
 */
import type { Fields } from '../../base/log.ts'
import type { Instant } from '../../base/units.ts'
import type { IndexedNodeServiceList, NodeService, RegisterRequest } from '../../model/catalog/catalog.ts'
import { type HealthCheck, SERF_HEALTH } from '../../model/catalog/health.ts'
import { type ErrorCode, isAclError } from '../../model/errors.ts'
import type { Args, Reply } from '../../model/rpc.ts'
import { wasDeclaredFailed } from './carry-over.ts'
import type { Checks } from './checks.ts'
import { compareChecks, compareServices, recoverExposedPorts } from './compare.ts'
import type { LocalContext, LocalInput, SyncMethod } from './messages.ts'
import { sameNodeInfo } from './same.ts'
import type { CheckEntry, LocalState, ServiceEntry } from './state.ts'
import { registrationToken } from './tokens.ts'

/** Maximum concurrent RPCs; enough for the servers to batch them into one log write. */
const CALLS_MAX = 16
/** Maximum staleness of a follower's response, in nanoseconds. */
const READ_STALE_MAX = 2e9
/** The errors that may concern only the request's content. After any other, the next request would fail too. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set(['refused', 'bad-request', 'not-found', 'too-large', 'memory-full'])

export interface SyncRunDeps extends LocalContext {
  state: LocalState
  checks: Checks
  /** IDs are unique across runs, so that a late reply to a stopped run is ignored. */
  nextCallId(): number
}

/** `restored` reads the restored checks that the agent's token may not see, with their own tokens. */
type Stage = 'read' | 'restored' | 'node' | 'services' | 'checks'
const NEXT_STAGE = { read: 'restored', restored: 'node', node: 'services', services: 'checks', checks: null } as const

type Omission = 'refused' | 'tag-override'

/** What a write sent. An entry that has changed since then stays dirty. */
type Write =
  | { kind: 'node' }
  | { kind: 'service'; id: string; entry: ServiceEntry; checks: Map<string, HealthCheck> }
  /** `alone`: why it was sent without its service, if it was. */
  | { kind: 'check'; id: string; check: HealthCheck; alone: Omission | undefined }
  | { kind: 'delete-service'; id: string; entry: ServiceEntry }
  | { kind: 'delete-check'; id: string; entry: CheckEntry }
type Sent = Write | { kind: 'read' } | { kind: 'read-restored' } | { kind: 'evict'; id: string }

/** How Consul's log names each write: when it succeeds, when it fails, and when ACLs block it. */
const WORDING: Record<Write['kind'], { done: string; failed: string; blocked: string }> = {
  node: { done: 'Synced node info', failed: 'Syncing node info', blocked: 'Node info update blocked by ACLs' },
  service: { done: 'Synced service', failed: 'Syncing service', blocked: 'Service registration blocked by ACLs' },
  check: { done: 'Synced check', failed: 'Syncing check', blocked: 'Check registration blocked by ACLs' },
  'delete-service': {
    done: 'Deregistered service',
    failed: 'Deregistering service',
    blocked: 'Service deregistration blocked by ACLs',
  },
  'delete-check': {
    done: 'Deregistered check',
    failed: 'Deregistering check',
    blocked: 'Check deregistration blocked by ACLs',
  },
}

export class SyncRun {
  readonly full: boolean
  /** The first error that ends the run, and the first that concerns only one entry. */
  failure: string | null = null
  refusal: string | null = null
  /** An outdated row was deregistered, so a registration must be repeated. */
  hasEvicted = false
  readonly #deps: SyncRunDeps
  readonly #pending = new Map<number, Sent>()
  #stage: Stage
  /** Each step of the stage starts at most one RPC. */
  #steps: (() => void)[]
  #started = 0
  #catalogNode: IndexedNodeServiceList['NodeServices'] | undefined
  #catalogChecks: HealthCheck[] = []
  /** The catalog's rows of restored checks and of serfHealth, as read with any token. */
  readonly #restored = new Map<string, HealthCheck>()

  constructor(deps: SyncRunDeps, full: boolean) {
    this.#deps = deps
    this.full = full
    this.#stage = full ? 'read' : 'node'
    this.#steps = this.#planStage()
  }

  /** Starts as many RPCs as it may. @returns whether the run has ended */
  advance(now: Instant): boolean {
    for (;;) {
      while (this.failure === null && this.#started < this.#steps.length) {
        if (this.#pending.size >= CALLS_MAX) return false
        this.#steps[this.#started++]!()
      }
      if (this.#pending.size > 0) return false
      const next = NEXT_STAGE[this.#stage]
      if (this.failure !== null || next === null) return true
      if (this.#stage === 'restored') this.#compare(now)
      this.#stage = next
      this.#steps = this.#planStage()
      this.#started = 0
    }
  }

  onReply(id: number, reply: Reply<SyncMethod>): void {
    const sent = this.#pending.get(id)
    this.#pending.delete(id)
    if (sent === undefined || sent.kind === 'evict') return
    if (sent.kind !== 'read' && sent.kind !== 'read-restored') return this.#onWritten(sent)
    if ('NodeServices' in reply) this.#catalogNode = (reply as IndexedNodeServiceList).NodeServices
    if (!('HealthChecks' in reply)) return
    if (sent.kind === 'read') this.#catalogChecks = reply.HealthChecks ?? []
    for (const check of reply.HealthChecks ?? []) {
      const { CheckID } = check
      if (CheckID === SERF_HEALTH || this.#deps.state.restoredChecks.has(CheckID)) this.#restored.set(CheckID, check)
    }
  }

  onFailure({ id, code, errorKind, message: error, accessor = '' }: LocalInput & { kind: 'failed' }): void {
    const { log } = this.#deps
    const sent = this.#pending.get(id)
    this.#pending.delete(id)
    if (sent === undefined || (sent.kind === 'read-restored' && isAclError(code))) return
    const lacksService = errorKind === 'unknown-service' || errorKind === 'missing-service'
    if (sent.kind === 'read' || sent.kind === 'read-restored') this.failure ??= error
    else if (sent.kind === 'evict') log('warn', 'Deregistering outdated entry failed.', { id: sent.id, error })
    else if (sent.kind === 'delete-service' && errorKind === 'unknown-service') this.#onWritten(sent)
    else if (sent.kind === 'delete-check' && errorKind === 'unknown-check') this.#onWritten(sent)
    else if (sent.kind === 'check' && sent.alone !== undefined && lacksService) {
      if (sent.alone === 'refused') this.#markClean(sent)
      else this.#syncCheck(sent.id, 'missing')
    } else if (isAclError(code)) this.#onDenied(sent, { accessorID: accessor, error })
    else {
      log('warn', `${WORDING[sent.kind].failed} failed.`, { ...subjectOf(sent), error })
      if (sent.kind !== 'node' && REFUSALS.has(code)) this.#onRefused(sent, error)
      else this.failure ??= error
    }
  }

  /** The node's other services and checks must still be synced. A full sync follows soon, and tries again. */
  #onRefused(sent: Write, error: string): void {
    const { state } = this.#deps
    this.refusal ??= error
    // Otherwise every change on this node would send it again.
    if (sent.kind === 'service') this.#markClean({ ...sent, checks: new Map() })
    else if (sent.kind === 'check' && sent.alone === undefined && state.service(sent.check.ServiceID) !== undefined)
      this.#syncCheck(sent.id, 'refused')
  }

  #planStage(): (() => void)[] {
    const { state, settings, log } = this.#deps
    switch (this.#stage) {
      case 'read':
        return [() => this.#read('Catalog.NodeServiceList', 'read'), () => this.#read('Health.NodeChecks', 'read')]
      case 'restored': {
        const unseen = [...state.restoredChecks].filter((id) => !this.#restored.has(id))
        const tokens = new Set(unseen.map((id) => registrationToken(state.checks.get(id)!, settings.tokens)))
        tokens.delete(this.#agentToken())
        return Array.from(tokens, (token) => () => this.#read('Health.NodeChecks', 'read-restored', token))
      }
      case 'node':
        if (state.nodeDirty) return [() => this.#register(this.#agentToken(), {}, { kind: 'node' })]
        log('debug', 'Node info in sync')
        return []
      case 'services':
        if (this.full) this.#logInSync('Service in sync', 'service', state.services.keys(), state.dirtyServices)
        return Array.from(state.dirtyServices, (id) => () => this.#syncService(id))
      case 'checks':
        if (this.full) this.#logInSync('Check in sync', 'check', state.checks.keys(), state.dirtyChecks)
        return Array.from(state.dirtyChecks, (id) => () => this.#syncCheck(id))
    }
  }

  #logInSync(message: string, field: string, ids: Iterable<string>, dirty: Set<string>): void {
    for (const id of ids) if (!dirty.has(id)) this.#deps.log('debug', message, { [field]: id })
  }

  #compare(now: Instant): void {
    const { state, checks, settings } = this.#deps
    const previous = [...this.#restored.values()]
    recoverExposedPorts(state, previous)
    const serf = this.#restored.get(SERF_HEALTH)
    const resumable = previous.filter((check) => state.shortRestart && !wasDeclaredFailed(serf, check))
    checks.resume(now, resumable)
    for (const id of this.#restored.keys()) state.restoredChecks.delete(id)
    state.nodeDirty ||= !sameNodeInfo(this.#catalogNode?.Node ?? null, settings)
    compareServices(state, this.#catalogNode?.Services ?? [])
    compareChecks(this.#deps, state, checks, this.#catalogChecks)
  }

  #syncService(id: string): void {
    const { state, settings, log } = this.#deps
    const entry = state.services.get(id)
    if (entry === undefined) return
    const { service: Service, deleted } = entry
    if (deleted || Service === null) return this.#deregister({ ServiceID: id }, { kind: 'delete-service', id, entry })
    const refusal = settings.refusal?.(Service)
    if (refusal !== undefined) {
      // The rest of the node still syncs. Each full sync tries again.
      state.dirtyServices.delete(id)
      return log('error', 'Service registration refused', { service: id, error: refusal })
    }
    // Send checks together with their service, so that it never appears without them, unless they use a different
    // token.
    const token = registrationToken(entry, settings.tokens)
    const checks = new Map<string, HealthCheck>()
    for (const checkId of state.checksOf(id)) {
      const dirty = state.dirtyChecks.has(checkId) && state.check(checkId)
      if (dirty && registrationToken(dirty, settings.tokens) === token) checks.set(checkId, dirty.check)
    }
    const Checks = [...checks.values()]
    const piggybacked = Checks.length > 1 ? { Checks } : Checks[0] && { Check: Checks[0] }
    this.#register(token, { Service, ...piggybacked }, { kind: 'service', id, entry, checks })
  }

  /** @param serviceWas why the catalog has just rejected the check: for lack of its service, or together with it */
  #syncCheck(id: string, serviceWas?: 'missing' | 'refused'): void {
    const { state, settings } = this.#deps
    const entry = state.checks.get(id)
    if (entry === undefined) return
    const { check, deleted } = entry
    if (deleted || check === null) return this.#deregister({ CheckID: id }, { kind: 'delete-check', id, entry })
    const Service = state.service(check.ServiceID)
    const alone = Service && this.#reasonToOmit(Service, serviceWas)
    const rows = Service === undefined || alone !== undefined ? { Check: check } : { Check: check, Service }
    this.#register(registrationToken(entry, settings.tokens), rows, { kind: 'check', id, check, alone })
  }

  #reasonToOmit(service: NodeService, was: 'missing' | 'refused' | undefined): Omission | undefined {
    const { state, settings } = this.#deps
    // If the catalog has the service from earlier, its health must stay current.
    if (was === 'refused' || settings.refusal?.(service) !== undefined) return 'refused'
    // Its tags may have been changed in the catalog since the last full sync.
    const isInSync = was !== 'missing' && !state.dirtyServices.has(service.ID)
    return service.EnableTagOverride && isInSync ? 'tag-override' : undefined
  }

  #read(
    method: 'Catalog.NodeServiceList' | 'Health.NodeChecks',
    kind: 'read' | 'read-restored',
    Token = this.#agentToken(),
  ): void {
    const { datacenter: Datacenter, nodeName: Node } = this.#deps.settings
    // A server that has just restarted may not have the last status of the restored checks yet.
    const AllowStale = this.#deps.state.restoredChecks.size === 0
    this.#call(method, { Datacenter, Node, Token, AllowStale, MaxStaleDuration: READ_STALE_MAX }, { kind })
  }

  #register(Token: string, rows: Pick<RegisterRequest, 'Service' | 'Check' | 'Checks'>, sent: Write): void {
    const { state, settings } = this.#deps
    const node = {
      Datacenter: settings.datacenter,
      ID: settings.nodeId,
      Node: settings.nodeName,
      Address: settings.address,
      TaggedAddresses: settings.taggedAddresses,
      NodeMeta: settings.meta,
      ...(settings.locality && { Locality: settings.locality }),
    }
    this.#call('Catalog.Register', { ...node, SkipNodeUpdate: !state.nodeDirty, Token, ...rows }, sent)
  }

  /** Uses the agent token, since the registration's token may have been deleted. */
  #deregister(row: { ServiceID: string } | { CheckID: string }, sent: Sent): void {
    const { datacenter: Datacenter, nodeName: Node } = this.#deps.settings
    this.#call('Catalog.Deregister', { Datacenter, Node, ...row, Token: this.#agentToken() }, sent)
  }

  #call<M extends SyncMethod>(method: M, args: Args<M>, sent: Sent): void {
    const id = this.#deps.nextCallId()
    this.#pending.set(id, sent)
    this.#deps.emit({ kind: 'call', id, method, args })
  }

  #agentToken(): string {
    return this.#deps.settings.tokens?.agent() ?? ''
  }

  #onWritten(sent: Write): void {
    const { state, log } = this.#deps
    if (sent.kind === 'delete-service') {
      if (state.services.get(sent.id) === sent.entry) state.dropService(sent.id)
      // The catalog has deregistered the service's checks too.
      for (const id of [...state.checksOf(sent.id)]) if (state.checks.get(id)?.deleted) state.dropCheck(id)
    } else if (sent.kind === 'delete-check') {
      if (state.checks.get(sent.id) === sent.entry) state.dropCheck(sent.id)
    } else {
      state.nodeDirty = false
      if (sent.kind === 'service') state.reassignedServices.delete(sent.id)
      for (const [id] of checksIn(sent)) state.restoredChecks.delete(id)
      this.#markClean(sent)
    }
    log('info', WORDING[sent.kind].done, subjectOf(sent))
  }

  /** Marks the entry clean, since retrying before the next full sync would be denied again. */
  #onDenied(sent: Write, fields: Fields): void {
    if (this.#evict(sent)) return
    this.#markClean(sent)
    const subject = sent.kind === 'node' ? { node: this.#deps.settings.nodeId } : subjectOf(sent)
    this.#deps.log('warn', WORDING[sent.kind].blocked, { ...subject, ...fields })
  }

  /**
   * Handles an ACL denial caused by an outdated catalog row. A token may not overwrite a row that belongs to another
   * service. If a service or check ID now belongs to a different service on this node, the agent deregisters the old
   * row with the agent token, and the next run repeats the registration.
   * @returns false if no such row explains the denial
   */
  #evict(sent: Write): boolean {
    const { state } = this.#deps
    const before = this.#pending.size
    if (sent.kind === 'service' && state.reassignedServices.delete(sent.id)) {
      this.#deregister({ ServiceID: sent.id }, { kind: 'evict', id: sent.id })
      // The catalog deletes the checks with their service.
      for (const id of state.checksOf(sent.id)) state.touchCheck(id)
    }
    for (const [id] of checksIn(sent)) {
      if (state.reassignedChecks.delete(id)) this.#deregister({ CheckID: id }, { kind: 'evict', id })
    }
    const evicts = this.#pending.size > before
    this.hasEvicted ||= evicts
    return evicts
  }

  #markClean(sent: Write): void {
    const { state, checks } = this.#deps
    if (sent.kind === 'node') state.nodeDirty = false
    else if (sent.kind === 'delete-service') state.dirtyServices.delete(sent.id)
    else if (sent.kind === 'delete-check') state.dirtyChecks.delete(sent.id)
    else if (sent.kind === 'service' && state.services.get(sent.id) === sent.entry && !sent.entry.deleted)
      state.dirtyServices.delete(sent.id)
    for (const [id, check] of checksIn(sent)) {
      if (state.check(id)?.check !== check) continue
      state.dirtyChecks.delete(id)
      state.reassignedChecks.delete(id)
      checks.sent(id)
    }
  }
}

/** The checks that a write registers, by ID. */
function checksIn(sent: Write): Iterable<[string, HealthCheck]> {
  if (sent.kind === 'service') return sent.checks
  return sent.kind === 'check' ? [[sent.id, sent.check]] : []
}

function subjectOf(sent: Write): Fields {
  if (sent.kind === 'node') return {}
  return sent.kind === 'service' || sent.kind === 'delete-service' ? { service: sent.id } : { check: sent.id }
}
