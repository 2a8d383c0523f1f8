/**
 * The local state core: this node's services and checks. It stores registrations (registry.ts), runs checks (checks.ts)
 * and syncs them to the catalog by anti-entropy (sync.ts). Callers authorize and validate definitions first. Source:
 * Consul's agent/local, agent/ae.
 */

import { unreachable } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import type { Random } from '../../base/random.ts'
import type { Instant } from '../../base/units.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { ExposedCheck } from '../../model/catalog/check-settings.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { hasDefaultsFor } from './carry-over.ts'
import { Checks, earliest } from './checks.ts'
import { exposedChecksOf, updateExposedChecks } from './exposed.ts'
import type {
  LocalContext,
  LocalDefinitions,
  LocalEffect,
  LocalInput,
  LocalServiceRegistration,
  LocalSettings,
} from './messages.ts'
import { Registry, type Rejection } from './registry.ts'
import { restoreFiles } from './restore.ts'
import { LocalState, type ServiceEntry } from './state.ts'
import { Sync } from './sync.ts'
import { UndoLog } from './undo.ts'

export {
  type CentralConfigRequest,
  type CentralDefaults,
  centralConfigRequest,
  isCentral,
} from '../../model/config-entries/central-config.ts'
export type {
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

export class Local implements Core<LocalInput, LocalEffect> {
  readonly #effects: LocalEffect[] = []
  /** Ticket of the request being handled. */
  #ticket: number | undefined
  readonly #context: LocalContext
  readonly #state = new LocalState()
  readonly #checks: Checks
  readonly #sync: Sync
  readonly #undo = new UndoLog()
  readonly #registry: Registry
  #restored = false

  constructor({ random, ...settings }: LocalOptions) {
    this.#context = {
      settings: { ...settings, meta: withBuiltinMeta(settings.meta, settings.version) },
      emit: (effect) => this.#effects.push(effect),
      persist: (folder, id, value) => this.#changeFile({ kind: 'persist', folder, id, value }),
      forget: (folder, id) => this.#changeFile({ kind: 'forget', folder, id }),
      log: (level, message, fields = {}, part) =>
        this.#effects.push({ kind: 'log', part: part ?? '', level, message, fields }),
    }
    this.#checks = new Checks(this.#context, this.#state, random)
    this.#sync = new Sync(this.#context, this.#state, this.#checks, random)
    this.#registry = new Registry(this.#context, this.#state, this.#checks, this.#undo)
  }

  step(now: Instant, input: LocalInput | Tick): void {
    this.#ticket = 'ticket' in input && input.kind !== 'written' ? input.ticket : undefined
    this.#handle(now, input)
    this.#ticket = undefined
    // At startup, ports are assigned only once those of the persisted checks are known.
    if (this.#restored || input.kind !== 'load') updateExposedChecks(this.#context, this.#state, this.#checks)
    for (const reaped of this.#checks.tick(now)) {
      this.#registry.removeService(reaped.service)
      this.#context.log('info', 'Check for service has been critical for too long; deregistered service', reaped)
    }
    this.#sync.tick(now)
    if (!this.#state.touched) return
    this.#state.touched = false
    this.#sync.changed(now)
  }

  take(): LocalEffect[] {
    return this.#effects.splice(0)
  }

  wakeAt(): Instant | null {
    return earliest(this.#checks.wakeAt(), this.#sync.wakeAt())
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

  exposedChecks(service: string): ExposedCheck[] {
    return exposedChecksOf(this.#state, service)
  }

  /** The node metadata, as it is synced to the catalog. */
  meta(): Record<string, string> {
    return this.#context.settings.meta
  }

  /** Number of TTL checks. */
  ttls(): number {
    return this.#checks.ttls()
  }

  #handle(now: Instant, input: LocalInput | Tick): void {
    const registry = this.#registry
    switch (input.kind) {
      case 'register-service': {
        const add = (registration: LocalServiceRegistration) => registry.addService(now, registration)
        return this.#register(now, input.ticket, () => add(input.registration) ?? (input.sidecar && add(input.sidecar)))
      }
      case 'deregister-service':
        return this.#respond(input.ticket, registry.removeService(input.id))
      case 'register-check':
        return this.#register(now, input.ticket, () => registry.addCheck(now, input.registration))
      case 'deregister-check':
        return this.#respond(input.ticket, registry.removeCheck(input.id))
      case 'load':
        return this.#respond(input.ticket, this.#load(now, input.definitions))
      case 'maintain':
        return this.#register(now, input.ticket, () => registry.maintain(now, input))
      case 'update-check':
        return this.#respond(input.ticket, registry.report(now, input.id, input.status, input.output, input.date))
      case 'written':
        return registry.revert(now, this.#undo.settle(input.ticket, input.ok))
      case 'restore':
        this.#restored = true
        this.#state.shortRestart = !input.outage
        return restoreFiles({ ...this.#context, state: this.#state, checks: this.#checks, registry, now }, input)
      case 'start':
        return this.#sync.start(now)
      case 'stop':
        return this.#sync.stop()
      case 'leader-changed':
        return this.#sync.leaderChanged(now)
      case 'tokens-changed':
        registry.tokensChanged()
        return this.#sync.tokensChanged(now)
      case 'cluster-size':
        return this.#sync.clusterSize(input.nodes)
      case 'reply':
        return this.#sync.reply(now, input.id, input.reply)
      case 'failed':
        return this.#sync.failed(now, input)
      case 'probed':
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

  /**
   * Runs a registration request, recording its changes so that they can be undone if it is rejected or its files cannot
   * be stored.
   */
  #register(now: Instant, ticket: number, run: () => Rejection): void {
    const rejection = this.#undo.record(ticket, run)
    if (rejection !== undefined) this.#registry.revert(now, this.#undo.settle(ticket, false))
    updateExposedChecks(this.#context, this.#state, this.#checks)
    this.#respond(ticket, rejection)
  }

  #load(now: Instant, definitions: LocalDefinitions): Rejection {
    const rejection = this.#registry.load(now, definitions)
    if (rejection !== undefined) return rejection
    const { settings } = this.#context
    settings.discardCheckOutput = definitions.discardCheckOutput
    const meta = withBuiltinMeta(definitions.meta, settings.version)
    if (JSON.stringify(meta) === JSON.stringify(settings.meta)) return undefined
    settings.meta = meta
    this.#state.nodeDirty = true
    this.#state.touched = true
    return undefined
  }

  #respond(ticket: number, message: Rejection): void {
    this.#effects.push(message === undefined ? { kind: 'done', ticket } : { kind: 'refused', ticket, message })
  }

  #changeFile(effect: LocalEffect & { kind: 'persist' | 'forget' }): void {
    if (!this.#context.settings.durable) return
    this.#effects.push(this.#ticket === undefined ? effect : { ...effect, ticket: this.#ticket })
  }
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
