/**
 * The local state core: this node's services and checks. It stores registrations (registry.ts), runs checks (checks.ts)
 * and syncs them to the catalog by anti-entropy (sync.ts). Callers authorize and validate definitions first. Source:
 * Consul's agent/local, agent/ae.
 */

import { unreachable } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import type { Fields, Level } from '../../base/log.ts'
import type { Random } from '../../base/random.ts'
import type { Instant } from '../../base/units.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { ExposedCheck } from '../../model/catalog/check-settings.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { hasDefaultsFor } from './carry-over.ts'
import { earliest, makeChecks } from './checks.ts'
import { exposedChecksOf, updateExposedChecks } from './exposed.ts'
import type { LocalContext, LocalDefinitions, LocalEffect, LocalInput, LocalSettings } from './messages.ts'
import { makeRegistry, type Rejection } from './registry.ts'
import { LocalState, type ServiceEntry } from './state.ts'
import { makeSync } from './sync.ts'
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
}

export interface Local extends Core<LocalInput, LocalEffect> {
  /** In the order of registration. */
  services(): LocalService[]
  checks(): { check: HealthCheck; token: string }[]
  exposedChecks(service: string): ExposedCheck[]
  /** Whether a registration of this service replaces one whose central configuration it can keep. */
  hasDefaultsFor(service: NodeService): boolean
  /** The node metadata, as it is synced to the catalog. */
  meta(): Record<string, string>
  /** Number of TTL checks. */
  ttls(): number
}

export function makeLocal(options: LocalOptions): Local {
  const { random, ...initial } = options
  const settings: LocalSettings = { ...initial, meta: withBuiltinMeta(initial.meta, initial.version) }
  const effects: LocalEffect[] = []
  /** Ticket of the request being handled. */
  let ticket: number | undefined
  const context: LocalContext = {
    settings,
    emit(effect) {
      const isFile = effect.kind === 'persist' || effect.kind === 'forget'
      effects.push(isFile && ticket !== undefined ? { ...effect, ticket } : effect)
    },
    log(level: Level, message: string, fields: Fields = {}, part: '' | 'anti-entropy' = '') {
      effects.push({ kind: 'log', part, level, message, fields })
    },
  }
  const state = new LocalState()
  const checks = makeChecks(context, state, random)
  const sync = makeSync(context, state, checks, random)
  const undo = new UndoLog()
  const registry = makeRegistry(context, state, checks, undo)
  let restored = false

  /**
   * Runs a registration request, recording its changes so that they can be undone if it is rejected or its files cannot
   * be stored.
   */
  function register(now: Instant, request: number, run: () => Rejection): void {
    const refusal = undo.record(request, run)
    if (refusal !== undefined) registry.revert(now, undo.settle(request, false))
    updateExposedChecks(context, state, checks)
    registry.respond(request, refusal)
  }

  function load(now: Instant, ticket: number, definitions: LocalDefinitions): void {
    const refusal = registry.load(now, definitions)
    if (refusal === undefined) {
      settings.discardCheckOutput = definitions.discardCheckOutput
      const meta = withBuiltinMeta(definitions.meta, settings.version)
      if (JSON.stringify(meta) !== JSON.stringify(settings.meta)) {
        settings.meta = meta
        state.nodeDirty = true
        state.touched = true
      }
    }
    registry.respond(ticket, refusal)
  }

  function handle(now: Instant, input: LocalInput | Tick): void {
    switch (input.kind) {
      case 'register-service':
        return register(
          now,
          input.ticket,
          () =>
            registry.addService(now, input.registration) ?? (input.sidecar && registry.addService(now, input.sidecar)),
        )
      case 'deregister-service':
        return registry.respond(input.ticket, registry.removeService(input.id))
      case 'register-check':
        return register(now, input.ticket, () => registry.addCheck(now, input.registration))
      case 'deregister-check':
        return registry.respond(input.ticket, registry.removeCheck(input.id))
      case 'load':
        return load(now, input.ticket, input.definitions)
      case 'maintain':
        return register(now, input.ticket, () => registry.maintain(now, input))
      case 'update-check':
        return registry.respond(input.ticket, registry.report(now, input.id, input.status, input.output, input.date))
      case 'written':
        return registry.revert(now, undo.settle(input.ticket, input.ok))
      case 'restore':
        restored = true
        state.shortRestart = !input.outage
        return registry.restore(now, input.files, input.date)
      case 'start':
        return sync.start(now)
      case 'stop':
        return sync.stop()
      case 'leader-changed':
        return sync.leaderChanged(now)
      case 'tokens-changed':
        registry.tokensChanged()
        return sync.tokensChanged(now)
      case 'cluster-size':
        return sync.clusterSize(input.nodes)
      case 'reply':
        return sync.reply(now, input.id, input.reply)
      case 'failed':
        return sync.failed(now, input)
      case 'probed':
        return checks.probed(now, input.attempt, input.result)
      case 'alias-answer':
        return checks.onAliasResponse(now, input.request, input.health)
      case 'central-defaults':
        return registry.centralDefaults(input.id, input.defaults)
      case 'central-denied':
        return registry.centralDenied(input.id)
      case 'alias-failed':
        return checks.aliasFailed(now, input.request, input.message)
      case 'tick':
        return
      default:
        return unreachable(input)
    }
  }

  return {
    step(now, input) {
      ticket = 'ticket' in input && input.kind !== 'written' ? input.ticket : undefined
      handle(now, input)
      ticket = undefined
      // At startup, ports are assigned only once those of the persisted checks are known.
      if (restored || input.kind !== 'load') updateExposedChecks(context, state, checks)
      for (const { service, check } of checks.tick(now)) {
        registry.removeService(service)
        context.log('info', 'Check for service has been critical for too long; deregistered service', {
          service,
          check,
        })
      }
      sync.tick(now)
      if (!state.touched) return
      state.touched = false
      sync.changed(now)
    },
    take: () => effects.splice(0),
    wakeAt: () => earliest(checks.wakeAt(), sync.wakeAt()),
    services() {
      const found: LocalService[] = []
      for (const entry of state.services.values()) {
        if (entry.service === null || entry.deleted) continue
        const one = { service: withVirtualAddresses(entry.service, entry.virtualAddresses), token: entry.token }
        found.push(entry.awaitingDefaults ? { ...one, awaitingDefaults: true } : one)
      }
      return found
    },
    hasDefaultsFor(service) {
      const entry = state.services.get(service.ID || service.Service)
      return !entry?.deleted && hasDefaultsFor(entry, service)
    },
    checks() {
      const found: { check: HealthCheck; token: string }[] = []
      for (const { check, token, deleted } of state.checks.values()) {
        if (check !== null && !deleted) found.push({ check, token })
      }
      return found
    },
    exposedChecks: (service) => exposedChecksOf(state, service),
    meta: () => settings.meta,
    ttls: checks.ttls,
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
