/**
 * The local state core: this node's services and checks. It stores registrations (registry.ts), runs checks (checks.ts)
 * and syncs them to the catalog by anti-entropy (sync.ts). Callers authorize and validate definitions first. Source:
 * Consul's agent/local, agent/ae.
 *
 * An entry is live, or deleted and kept until the catalog has deleted it too. Only live entries have timers and probes,
 * and a live check belongs to the node or to a live service. A request takes effect at once, and can be undone until it
 * is answered (answers.ts).
 */

import { unreachable } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import { isScannable } from '../../base/invariants.ts'
import type { Random } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { ExposedCheck } from '../../model/catalog/check-settings.ts'
import type { ConditionalTagState } from '../../model/catalog/conditional-tag-state.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { originOf } from '../../model/catalog/origin.ts'
import { maintenanceCheck } from '../../model/catalog/registration-defaults.ts'
import type { Rivalry } from '../../model/cluster/diagnostics.ts'
import { Answers } from './answers.ts'
import { hasDefaultsFor } from './carry-over.ts'
import { Checks, earliest } from './checks.ts'
import { ConditionalTags } from './conditional-tags.ts'
import { exposedChecksOf, updateExposedChecks } from './exposed.ts'
import { saveHandover } from './handover.ts'
import type { LocalHandover } from './handover-format.ts'
import type {
  FileChange,
  LocalContext,
  LocalDefinitions,
  LocalEffect,
  LocalInput,
  LocalRequest,
  LocalServiceRegistration,
  LocalSettings,
} from './messages.ts'
import { ownState } from './own-state.ts'
import { Registry, type Rejection } from './registry.ts'
import { restoreFiles } from './restore.ts'
import { type Ids, LocalState, noIds, type ServiceEntry } from './state.ts'
import { checkState } from './state-invariants.ts'
import { Sync } from './sync.ts'
import { UndoLog } from './undo.ts'
import { UnsyncedReporter } from './unsynced-reporter.ts'

export {
  type CentralConfigRequest,
  type CentralDefaults,
  centralConfigRequest,
  isCentral,
} from '../../model/config-entries/central-config.ts'
export type {
  FileChange,
  LocalCall,
  LocalCheckRegistration,
  LocalDefinitions,
  LocalEffect,
  LocalInput,
  LocalServiceRegistration,
  LocalSettings,
  PersistedFiles,
  PersistFolder,
  SyncMethod,
} from './messages.ts'
export { persistedServices } from './persisted.ts'

export interface LocalOptions extends LocalSettings {
  random: Random
}

export interface LocalService {
  service: NodeService
  token: string
  /**
   * Set on a proxy or gateway whose central configuration may be missing or outdated, because the servers have not
   * responded since it was restored or loaded.
   */
  awaitingDefaults?: true
  /** Set if the configuration files define it. */
  configured?: true
}

type NodeSettings = Pick<LocalDefinitions, 'meta' | 'discardCheckOutput' | 'strictTags'>

export class Local implements Core<LocalInput, LocalEffect> {
  readonly #effects: LocalEffect[] = []
  /** Ticket of the request being handled. */
  #ticket: number | undefined
  /** The changes of the `store` effect that is being filled. */
  #changes: FileChange[] | undefined
  readonly #context: LocalContext
  readonly #state = new LocalState()
  #steps = 0
  readonly own = ownState(this.#state, () => this.#steps)
  readonly #checks: Checks
  readonly #tags: ConditionalTags
  readonly #sync: Sync
  readonly #undo = new UndoLog()
  readonly #registry: Registry
  readonly #answers: Answers
  readonly #reporter: UnsyncedReporter
  #now: Instant = 0
  /** The settings before the last reload, in case it is undone. */
  #beforeLoad: ({ ticket: number } & NodeSettings) | undefined
  #restored = false

  constructor({ random, ...settings }: LocalOptions) {
    this.#context = {
      settings: { ...settings, meta: withBuiltinMeta(settings.meta, settings.version) },
      emit: (effect) => this.#effects.push(effect),
      persist: (folder, id, value) => this.#changeFile({ folder, id, value }),
      renew: (id, value) => this.#changeFile({ folder: 'checks/state', id, value, isRenewal: true }),
      forget: (folder, id) => this.#changeFile({ folder, id }),
      log: (level, message, fields = {}, part) =>
        this.#effects.push({ kind: 'log', part: part ?? '', level, message, fields }),
    }
    this.#state.removesUnknownRows = this.#state.readsAllServices = !settings.aclsEnabled
    const attempts = { next: 1 }
    this.#checks = new Checks(this.#context, this.#state, random, attempts)
    this.#tags = new ConditionalTags(this.#context, this.#state, random, attempts)
    this.#answers = new Answers(this.#context, this.#undo, (ticket) => this.#rollBack(ticket))
    const deps = { ...this.#context, state: this.#state, checks: this.#checks, answers: this.#answers }
    this.#reporter = new UnsyncedReporter(deps, random)
    this.#sync = new Sync({ ...deps, reporter: this.#reporter }, random)
    this.#registry = new Registry(this.#context, this.#state, this.#checks, this.#tags, this.#undo)
  }

  step(now: Instant, input: LocalInput | Tick): void {
    this.#steps += 1
    this.#now = now
    this.#ticket = undefined
    this.#changes = undefined
    if ('ticket' in input && input.kind !== 'written') this.#request(now, input)
    else this.#handle(now, input)
    // What follows is no part of the request, and must not fail with it.
    this.#changes = undefined
    // At startup, ports are assigned only once those of the persisted checks are known.
    if (this.#restored || input.kind !== 'load') updateExposedChecks(this.#context, this.#state, this.#checks)
    for (const reaped of this.#checks.tick(now)) {
      this.#registry.removeService(reaped.service, originOf('critical-timeout'))
      this.#context.log('info', 'Check for service has been critical for too long; deregistered service', reaped)
    }
    this.#tags.tick(now)
    if (this.#tags.holdsSyncUntil() === null) this.#sync.tick(now)
    this.#registry.storeSyncedTags()
    this.#answers.tick(now)
    if (this.#sync.isRunning) this.#reporter.tick(now)
  }

  take(): LocalEffect[] {
    return this.#effects.splice(0)
  }

  wakeAt(): Instant | null {
    const reportAt = this.#sync.isRunning ? this.#reporter.wakeAt() : null
    const syncAt = this.#tags.holdsSyncUntil() ?? this.#sync.wakeAt()
    return earliest(this.#checks.wakeAt(), this.#tags.wakeAt(), syncAt, this.#answers.wakeAt(), reportAt)
  }

  check(): void {
    if (isScannable(this.#state.services.size + this.#state.checks.size)) {
      checkState(this.#state)
      this.#checks.check()
      this.#tags.check()
    }
    this.#sync.check()
    this.#answers.check()
    this.#undo.check()
    this.#reporter.check()
  }

  /** In the order of registration. */
  services(): LocalService[] {
    const found: LocalService[] = []
    for (const entry of this.#state.services.values()) {
      if (entry.service === null || entry.deleted) continue
      const service = withVirtualAddresses(entry.service, entry.virtualAddresses)
      const one: LocalService = { service, token: entry.token }
      if (entry.definition !== undefined) one.configured = true
      found.push(entry.awaitingDefaults ? { ...one, awaitingDefaults: true } : one)
    }
    return found
  }

  /** Set if several instances use this service ID. */
  rivalryOf(now: Instant, id: string): Rivalry | undefined {
    return this.#registry.rivals.of(now, id)
  }

  /** Whether a registration of this service replaces one whose central configuration it can keep. */
  hasDefaultsFor(service: NodeService): boolean {
    const entry = this.#state.services.get(service.ID || service.Service)
    return !entry?.deleted && hasDefaultsFor(entry, service)
  }

  checks(): { check: HealthCheck; token: string }[] {
    const found: { check: HealthCheck; token: string }[] = []
    for (const { check, token, deleted } of this.#state.checks.values()) {
      if (check !== null && !deleted) found.push({ check, token })
    }
    return found
  }

  /** The token with which a request has registered the check; "" if it has none, or comes from the configuration. */
  requestTokenOf(check: string): string {
    const entry = this.#state.check(check)
    return entry === undefined || entry.configured ? '' : entry.token
  }

  conditionalTags(): ConditionalTagState[] {
    return this.#tags.states()
  }

  exposedChecks(service: string): ExposedCheck[] {
    return exposedChecksOf(this.#state, service)
  }

  /** The node metadata, as it is synced to the catalog. */
  meta(): Record<string, string> {
    return this.#context.settings.meta
  }

  /** Whether the servers have stopped responding to anti-entropy. */
  isOutage(now: Instant): boolean {
    return this.#answers.isOutage(now)
  }

  /** Whether anti-entropy is without a response, or cannot write that an instance must leave discovery. */
  get cannotSync(): boolean {
    return this.#reporter.cannotSync
  }

  /** Undefined unless it is a TTL check. */
  ttlOf(id: string): Millis | undefined {
    return this.#checks.ttlOf(id)
  }

  /** Number of TTL checks. */
  ttls(): number {
    return this.#checks.ttls()
  }

  /** The state that the next program needs after a restart in place. */
  handover(now: Instant): LocalHandover {
    return saveHandover({
      settings: this.#context.settings,
      state: this.#state,
      checks: this.#checks,
      tags: this.#tags,
      now,
    })
  }

  #request(now: Instant, request: LocalRequest): void {
    const { ticket } = request
    const changed = noIds()
    const { meta } = this.#context.settings
    const given = request.kind === 'register-service' ? request.registration.service : undefined
    const addsService = given !== undefined && this.#state.serviceIdLike(given.ID || given.Service) === undefined
    this.#ticket = ticket
    const message = this.#state.collect(changed, () => this.#apply(now, request))
    this.#ticket = undefined
    if (message !== undefined) {
      this.#rollBack(ticket)
      this.#effects.push({ kind: 'refused', ticket, message })
      return
    }
    this.#state.collect(changed, () => this.#checks.aliases.tick(now))
    const hasChanged = changed.services.size + changed.checks.size > 0 || meta !== this.#context.settings.meta
    addSubject(changed, request)
    // A request that repeats one in progress promises the same.
    const waits = hasChanged || (this.#sync.isSending(changed) && !this.#answers.isOutage(now))
    this.#answers.add(now, { ticket, addsService }, changed, waits && this.#sync.isRunning)
    this.#effects.push({ kind: 'done', ticket })
  }

  #apply(now: Instant, request: LocalRequest): Rejection {
    const registry = this.#registry
    const { ticket } = request
    switch (request.kind) {
      case 'register-service': {
        const add = (registration: LocalServiceRegistration) => registry.addService(now, registration)
        return this.#register(ticket, () => add(request.registration) ?? (request.sidecar && add(request.sidecar)))
      }
      case 'deregister-service':
        return registry.removeService(request.id, request.origin)
      case 'register-check':
        return this.#register(ticket, () => registry.addCheck(now, request.registration))
      case 'deregister-check':
        return registry.removeCheck(request.id, request.origin)
      case 'load':
        return this.#undo.record(ticket, () => this.#load(now, ticket, request.definitions))
      case 'maintain':
        return this.#register(ticket, () => registry.maintain(now, request))
      case 'update-check':
        return registry.report(now, request.id, request.status, request.output, request.date)
      default:
        return unreachable(request)
    }
  }

  #handle(now: Instant, input: Exclude<LocalInput, LocalRequest> | Tick): void {
    const registry = this.#registry
    switch (input.kind) {
      case 'written':
        return this.#answers.written(input.ticket, input.ok)
      case 'restore':
        this.#restored = true
        this.#state.shortRestart = !input.outage
        return restoreFiles(
          { ...this.#context, state: this.#state, checks: this.#checks, tags: this.#tags, registry, now },
          input,
        )
      case 'drain':
        return this.#checks.pauseTtls(now)
      case 'update-delayed':
        return this.#checks.awaitLookup(now, input.id)
      case 'update-decided':
        return this.#checks.onLookupEnded(now, input.id)
      case 'start':
        this.#checks.resumeTtls(now)
        for (const id of this.#state.restoredChecks) this.#checks.probes.runEarly(id, this.#state.shortRestart)
        this.#tags.start(now)
        return this.#sync.start(now)
      case 'stop':
        return this.#sync.stop()
      case 'readmitted':
        return this.#sync.readmitted(now)
      case 'leader-changed':
        return this.#sync.leaderChanged(now)
      case 'tokens-changed':
        registry.tokensChanged()
        return this.#sync.tokensChanged(now)
      case 'token-rotated':
        return registry.rotateToken(now, input.check, input.from, input.to)
      case 'agent-token-resolved':
        this.#state.readsAllServices = input.readsAllServices
        return
      case 'cluster-size':
        return this.#sync.clusterSize(input.nodes)
      case 'reply':
        this.#checks.probes.serversReached(now)
        return this.#sync.onResult(now, input)
      case 'failed':
        return this.#sync.onResult(now, input)
      case 'probed':
        this.#tags.probed(now, input.attempt, input.result)
        return this.#checks.probes.probed(now, input.attempt, input.result)
      case 'alias-answer':
        return this.#checks.aliases.onResponse(now, input.request, input.health)
      case 'alias-failed':
        return this.#checks.aliases.failed(now, input.request, input.message)
      case 'central-defaults':
        return registry.centralDefaults(input.id, input.defaults)
      case 'central-denied':
        return registry.centralDenied(input.id)
      case 'tick':
        return
      default:
        return unreachable(input)
    }
  }

  /** Runs a registration, recording its changes so that they can be undone until it is answered. */
  #register(ticket: number, run: () => Rejection): Rejection {
    const rejection = this.#undo.record(ticket, run)
    updateExposedChecks(this.#context, this.#state, this.#checks)
    return rejection
  }

  /** @returns the entries that it changed, and the services that got a check back */
  #rollBack(ticket: number): Ids {
    const changed = noIds()
    const revert = () => this.#registry.revert(this.#now, this.#undo.settle(ticket, false))
    this.#state.collect(changed, () => this.#undo.record('untracked', revert))
    for (const id of changed.checks) {
      const owner = this.#state.check(id)?.check.ServiceID
      if (owner) changed.services.add(owner)
    }
    if (this.#beforeLoad?.ticket === ticket) this.#configure(this.#beforeLoad)
    return changed
  }

  #load(now: Instant, ticket: number, definitions: LocalDefinitions): Rejection {
    const rejection = this.#registry.load(now, definitions)
    if (rejection !== undefined) return rejection
    const { meta, discardCheckOutput } = this.#context.settings
    this.#beforeLoad = { ticket, meta, discardCheckOutput, strictTags: this.#state.strictTags }
    this.#configure(definitions)
    return undefined
  }

  #configure(wanted: NodeSettings): void {
    const { settings } = this.#context
    settings.discardCheckOutput = wanted.discardCheckOutput
    this.#state.strictTags = wanted.strictTags ?? []
    this.#state.changes += 1
    const meta = withBuiltinMeta(wanted.meta, settings.version)
    if (JSON.stringify(meta) === JSON.stringify(settings.meta)) return
    settings.meta = meta
    this.#state.nodeDirty = true
    this.#state.touched = true
  }

  #changeFile(change: FileChange): void {
    if (!this.#context.settings.durable) return
    if (this.#changes === undefined) {
      this.#changes = []
      this.#effects.push({ kind: 'store', changes: this.#changes, ticket: this.#ticket })
    }
    this.#changes.push(change)
  }
}

/** Adds the entry that a request is about, if it may leave that unchanged. */
function addSubject({ services, checks }: Ids, request: LocalRequest): void {
  if (request.kind === 'deregister-service') services.add(request.id)
  else if (request.kind === 'maintain') checks.add(maintenanceCheck(request.service, '').CheckID)
  else if ('id' in request) checks.add(request.id)
}

/** Cached, because callers detect changes by identity. */
const shownServices = new WeakMap<NodeService, { addresses: object; shown: NodeService }>()

function withVirtualAddresses(service: NodeService, addresses: ServiceEntry['virtualAddresses']): NodeService {
  if (addresses === undefined) return service
  const cached = shownServices.get(service)
  if (cached?.addresses === addresses) return cached.shown
  const shown = { ...service, TaggedAddresses: { ...service.TaggedAddresses, ...addresses } }
  shownServices.set(service, { addresses, shown })
  return shown
}

/** Adds the metadata that every agent has: its version and its network segment, which is "" by default. */
function withBuiltinMeta(meta: Record<string, string>, version: string): Record<string, string> {
  return { ...meta, 'consul-network-segment': '', 'consul-version': version }
}
