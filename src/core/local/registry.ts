/**
 * Registers and deregisters this node's services and checks, and restores those persisted by an earlier process. It
 * updates the local state and emits persistence effects; sync.ts updates the catalog. Source: Consul's agent/agent.go
 * (addServiceInternal, addCheck, loadServices, loadChecks).
 */
import { quoteGo } from '../../base/go-flags.ts'
import { type Instant, NANOS_PER_MS, type WallMs } from '../../base/units.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { type CheckSettings, NO_CHECK_SETTINGS } from '../../model/catalog/check-settings.ts'
import { type HealthCheck, NO_CHECK, NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from '../../model/catalog/health.ts'
import {
  type CentralDefaults,
  centralConfigRequest,
  isCentral,
  mergedService,
  usedDefaults,
} from '../../model/config-entries/central-config.ts'
import { sidecarId } from '../../model/mesh/sidecar.ts'
import { hasDefaultsFor, isResumable, sameDestination, withStateOf } from './carry-over.ts'
import { type Checks, catalogCheck } from './checks.ts'
import {
  byId,
  checkOfService,
  type DefinedCheck,
  definedChecks,
  namedChecks,
  ofService,
  withServiceDefaults,
} from './definitions.ts'
import type {
  LocalCheckRegistration,
  LocalContext,
  LocalDefinitions,
  LocalServiceRegistration,
  PersistedFiles,
  PersistFolder,
} from './messages.ts'
import {
  persistedCheck,
  persistedDefaults,
  persistedService,
  persistedState,
  readCheck,
  readDefaults,
  readService,
  readState,
} from './persisted.ts'
import { sameData, sameService } from './same.ts'
import type { LocalState } from './state.ts'
import { registrationToken } from './tokens.ts'
import type { Previous, UndoLog } from './undo.ts'

/** Where a check came from: the API, or the configuration, on its own or as part of a service. */
type Origin = 'api' | 'defined' | 'service-defined'

/** Consul's error message if a request is rejected; undefined on success. */
export type Rejection = string | undefined

export interface Registry {
  respond(ticket: number, rejection: Rejection): void
  addService(now: Instant, registration: LocalServiceRegistration): Rejection
  removeService(id: string): Rejection
  addCheck(now: Instant, registration: LocalCheckRegistration): Rejection
  removeCheck(id: string): Rejection
  /**
   * Undoes a failed registration by restoring the services and checks that it replaced. Their files are restored too,
   * since the registration may have overwritten some.
   */
  revert(now: Instant, previous: Previous): void
  report(now: Instant, id: string, status: string, output: string, date: WallMs): Rejection
  restore(now: Instant, files: PersistedFiles, date: WallMs): void
  /** Loads the configured definitions and removes those no longer configured. On error nothing changes. */
  load(now: Instant, definitions: LocalDefinitions): Rejection
  /** Applies a service's current central configuration. */
  centralDefaults(id: string, defaults: CentralDefaults): void
  /** Ends the wait for a service's central configuration if an earlier one is known. */
  centralDenied(id: string): void
  /** Restarts the central configuration watches with the agent's new tokens. */
  tokensChanged(): void
  maintain(now: Instant, request: { service: string; enable: boolean; reason: string; token: string }): Rejection
}

export function makeRegistry(context: LocalContext, state: LocalState, checks: Checks, undo: UndoLog): Registry {
  const { settings, emit, log } = context
  const persist = (folder: PersistFolder, id: string, value: unknown) => {
    if (settings.durable) emit({ kind: 'persist', folder, id, value })
  }
  const forget = (folder: PersistFolder, id: string) => {
    if (settings.durable) emit({ kind: 'forget', folder, id })
  }

  /**
   * @param definition the service's serialized definition, if it comes from the configuration; such a service is not
   *   persisted
   */
  function addService(
    now: Instant,
    { service: given, ...rest }: LocalServiceRegistration,
    definition?: string,
  ): Rejection {
    if (given.Service === '') return 'Service name missing'
    const service = withServiceDefaults(given)
    const id = service.ID
    warnAboutNames(service)
    const before = [...state.checksOf(id)].filter((checkId) => state.check(checkId) !== undefined)
    const synced = state.dirtyServices.has(id) ? undefined : state.service(id)
    storeService(service, rest.token, definition, rest.defaults && usedDefaults(rest.defaults))
    // Repeating a registration does not undo the tags that were set in the catalog: a full sync adopts them first.
    if (synced?.EnableTagOverride && sameService(synced, state.service(id)!)) state.needsFullSync = true
    checks.serviceChanged(id)
    if (definition === undefined) persist('services', id, persistedService(service, rest.token))
    const named = namedChecks(id, rest.checks)
    for (const [CheckID, { check, run }] of named) {
      storeCheck(now, checkOfService(check, CheckID, service), { run, token: rest.token }, 'api')
    }
    if (rest.replaceExistingChecks) for (const checkId of before) if (!named.has(checkId)) removeCheck(checkId)
    return undefined
  }

  function warnAboutNames({ Service, Tags }: NodeService): void {
    const name = dnsNameProblem(Service)
    if (name !== undefined)
      log('warn', `Service name will not be discoverable via DNS due to ${name}`, { service: Service })
    for (const tag of Tags ?? []) {
      const problem = dnsNameProblem(tag)
      if (problem !== undefined) log('debug', `Service tag will not be discoverable via DNS due to ${problem}`, { tag })
    }
  }

  /** Stores a service in the local state, merged with its known central configuration. */
  function storeService(
    given: NodeService,
    token: string,
    definition: string | undefined,
    knownDefaults: CentralDefaults | undefined,
  ): void {
    // An inherited locality is not persisted, so that it follows the agent's configuration.
    const { locality } = settings
    const service = locality === undefined || given.Locality !== undefined ? given : { ...given, Locality: locality }
    const id = service.ID
    const old = state.services.get(id)
    undo.services.track(id, old)
    const central = settings.centralConfig && isCentral(service)
    if (old?.registered !== undefined && !old.deleted && !central) unwatchDefaults(id)
    const replaced = old?.deleted ? undefined : old
    const virtualAddresses = sameDestination(replaced?.service, service) ? replaced?.virtualAddresses : undefined
    const entry = { service, token, deleted: false, definition, virtualAddresses }
    if (!central) {
      state.setService(id, entry)
      return
    }
    const defaults = knownDefaults ?? replaced?.defaults
    const awaitingDefaults = knownDefaults === undefined && !hasDefaultsFor(replaced, service)
    const merged = mergedService(service, defaults)
    state.setService(id, { ...entry, service: merged, registered: service, defaults, awaitingDefaults })
    if (knownDefaults !== undefined) persist('services/configs', id, persistedDefaults(id, knownDefaults))
    watchDefaults(id)
  }

  function watchDefaults(id: string): void {
    const entry = state.services.get(id)
    if (entry?.registered === undefined || entry.deleted) return
    const token = registrationToken(entry, settings.tokens)
    emit({ kind: 'follow-defaults', id, request: centralConfigRequest(entry.registered, token, settings.datacenter) })
  }

  function tokensChanged(): void {
    for (const id of state.services.keys()) watchDefaults(id)
  }

  function unwatchDefaults(id: string): void {
    emit({ kind: 'unfollow-defaults', id })
    forget('services/configs', id)
  }

  /** @param restored they come from a file, and may be outdated */
  function centralDefaults(id: string, received: CentralDefaults, restored = false): void {
    const defaults = usedDefaults(received)
    const entry = state.services.get(id)
    if (entry === undefined || entry.deleted || entry.registered === undefined) return
    if (!restored) entry.awaitingDefaults = false
    if (sameData(entry.defaults, defaults)) return
    persist('services/configs', id, persistedDefaults(id, defaults))
    state.setService(id, { ...entry, service: mergedService(entry.registered, defaults), defaults })
    // Writing the service without adopting the catalog's tags first would undo them.
    if (entry.registered.EnableTagOverride) state.needsFullSync = true
  }

  function centralDenied(id: string): void {
    const entry = state.services.get(id)
    if (entry?.defaults !== undefined) entry.awaitingDefaults = false
  }

  function removeService(id: string): Rejection {
    if (id === '') return 'ServiceID missing'
    const entry = state.services.get(id)
    if (entry === undefined || entry.deleted) {
      log('warn', 'Failed to deregister service', {
        service: id,
        error: `Service ${quoteGo(id)} does not exist`,
      })
      return undefined
    }
    undo.services.track(id, entry)
    entry.deleted = true
    state.touchService(id)
    checks.serviceChanged(id)
    if (entry.definition === undefined) forget('services', id)
    if (entry.registered !== undefined) unwatchDefaults(id)
    for (const checkId of [...state.checksOf(id)]) if (state.check(checkId) !== undefined) removeCheck(checkId)
    log('debug', 'removed service', { service: id })
    const sidecar = sidecarId(id)
    if (state.service(sidecar)?.LocallyRegisteredAsSidecar) return removeService(sidecar)
    return undefined
  }

  function addCheck(now: Instant, { check, run, token }: LocalCheckRegistration, origin: Origin = 'api'): Rejection {
    if (check.CheckID === '') return 'CheckID missing'
    let shown = check
    if (check.ServiceID !== '') {
      const service = state.service(check.ServiceID)
      if (service === undefined) return `ServiceID ${quoteGo(check.ServiceID)} does not exist`
      shown = ofService(check, service)
    }
    storeCheck(now, shown, { run, token }, origin)
    return undefined
  }

  /**
   * Re-registering a check keeps its status, so that it does not flap, unless it now belongs to another service. Its
   * critical time starts again, since a restarted application needs time to become healthy.
   */
  function storeCheck(
    now: Instant,
    given: HealthCheck,
    how: { run: CheckSettings; token: string },
    origin: Origin,
  ): void {
    const id = given.CheckID
    const replaced = state.check(id)
    undo.checks.track(id, replaced)
    const old = replaced?.check.ServiceID === given.ServiceID ? replaced : undefined
    const full = catalogCheck(given, how.run, settings.nodeName, settings.discardCheckOutput)
    // Consul leaves the type empty for a standalone check in the configuration.
    const check = origin === 'defined' ? { ...full, Type: given.Type } : full
    state.setCheck(id, {
      check: old === undefined ? check : withStateOf(old.check, check),
      run: how.run,
      token: how.token,
      deleted: false,
      configured: origin !== 'api',
      criticalSince: null,
      lastOutput: old?.lastOutput ?? '',
      reapAfterMs: 0,
    })
    checks.started(now, id)
    const port = old?.check.ExposedPort ? { ExposedPort: old.check.ExposedPort } : {}
    if (origin === 'api') persist('checks', id, persistedCheck({ ...check, ...port }, how.run, how.token))
    else if (replaced !== undefined && !replaced.configured) forget('checks', id)
  }

  function removeCheck(id: string): Rejection {
    if (id === '') return 'CheckID missing'
    const entry = state.check(id)
    undo.checks.track(id, entry)
    if (entry !== undefined) {
      entry.deleted = true
      checks.stopped(id)
      state.touchCheck(id)
      if (!entry.configured) forget('checks', id)
      forget('checks/state', id)
    }
    log('debug', 'removed check', { check: id })
    return undefined
  }

  function revert(now: Instant, previous: Previous): void {
    for (const [id, entry] of previous.services) {
      const service = entry?.registered ?? entry?.service
      if (entry && service) {
        storeService(service, entry.token, entry.definition, entry.defaults)
        const { Locality, ...rest } = service
        const own = Locality === settings.locality ? rest : service
        if (entry.definition === undefined) persist('services', id, persistedService(own, entry.token))
        else forget('services', id)
      } else if (state.service(id) !== undefined) removeService(id)
    }
    for (const [id, entry] of previous.checks) {
      if (entry?.check && (entry.check.ServiceID === '' || state.service(entry.check.ServiceID))) {
        storeCheck(now, entry.check, entry, entry.configured ? 'defined' : 'api')
        const stored = state.checks.get(id)!
        const criticalSince = stored.criticalSince === null ? null : (entry.criticalSince ?? now)
        state.setCheck(id, { ...stored, definition: entry.definition, criticalSince })
      } else removeCheck(id)
    }
  }

  function report(now: Instant, id: string, status: string, output: string, date: WallMs): Rejection {
    const storedOutput = checks.report(now, id, status, output)
    const entry = state.check(id)
    if (storedOutput === undefined || entry === undefined) return `CheckID ${quoteGo(id)} does not have associated TTL`
    persist('checks/state', id, persistedState(id, status, storedOutput, date + entry.run.TTL / NANOS_PER_MS))
    return undefined
  }

  function restore(now: Instant, files: PersistedFiles, date: WallMs): void {
    for (const raw of files.services) {
      const file = readService(raw)
      if (file === undefined) {
        log('error', 'Failed decoding service file')
        continue
      }
      if (state.service(file.service.ID) !== undefined) {
        log('debug', 'service exists, not restoring from file', { service: file.service.ID })
        forget('services', file.service.ID)
        continue
      }
      storeService(file.service, file.token, undefined, undefined)
      log('debug', 'restored service definition from file', { service: file.service.ID })
    }
    for (const raw of files.configs) restoreDefaults(raw)
    for (const raw of files.checks) restoreCheck(now, raw)
    for (const id of state.checks.keys()) {
      if (isResumable(state.check(id)?.run)) state.restoredChecks.add(id)
    }
    for (const raw of files.states) restoreState(now, raw, date)
  }

  function restoreDefaults(raw: unknown): void {
    const file = readDefaults(raw)
    if (file === undefined) log('error', 'Failed decoding service config file')
    else if (state.services.get(file.id)?.registered === undefined) forget('services/configs', file.id)
    else centralDefaults(file.id, file.defaults, true)
  }

  function restoreCheck(now: Instant, raw: unknown): void {
    const file = readCheck(raw)
    if (file === undefined) {
      log('error', 'Failed decoding check file')
      return
    }
    const { check, run, token } = file
    if (state.check(check.CheckID) !== undefined) {
      log('debug', 'check exists, not restoring from file', { check: check.CheckID })
      forget('checks', check.CheckID)
      return
    }
    if (check.ServiceID !== '' && state.service(check.ServiceID) === undefined) {
      const error = `ServiceID ${quoteGo(check.ServiceID)} does not exist`
      log('warn', 'Failed to restore check', { check: check.CheckID, error })
      forget('checks', check.CheckID)
      return
    }
    // The file has no current status. The first sync replaces this one with the catalog's (`Checks.resume`).
    const shown = { ...catalogCheck(check, run, settings.nodeName, false), Status: 'critical' }
    state.setCheck(check.CheckID, {
      check: shown,
      run,
      token,
      deleted: false,
      criticalSince: null,
      lastOutput: '',
      reapAfterMs: 0,
    })
    checks.started(now, check.CheckID)
    log('debug', 'restored health check from file', { check: check.CheckID })
  }

  function restoreState(now: Instant, raw: unknown, date: WallMs): void {
    const file = readState(raw)
    if (file === undefined) {
      log('error', 'failed decoding check state')
      return
    }
    if (state.check(file.id) === undefined || date >= file.expires) {
      log('debug', 'check state expired, not restoring', { check: file.id })
      forget('checks/state', file.id)
      state.restoredChecks.delete(file.id)
      return
    }
    checks.update(now, file.id, file.status, file.output)
  }

  function load(now: Instant, { services, checks: standalone }: LocalDefinitions): Rejection {
    const wanted = byId(services)
    const wantedChecks = definedChecks(wanted, standalone)
    const stays = (id: string) => wanted.has(id) || (state.service(id) && !state.services.get(id)?.definition)
    for (const { check } of standalone) {
      if (check.ServiceID === '' || stays(check.ServiceID)) continue
      return `Failed to register check '${check.Name}': ServiceID ${quoteGo(check.ServiceID)} does not exist`
    }
    for (const [id, { definition, deleted }] of [...state.services]) {
      if (definition !== undefined && !deleted && !wanted.has(id)) removeService(id)
    }
    for (const [id, { configured, deleted }] of [...state.checks]) {
      if (configured && !deleted && !wantedChecks.has(id)) removeCheck(id)
    }
    for (const [id, registration] of wanted) loadService(now, id, registration)
    for (const [id, one] of wantedChecks) loadCheck(now, id, one)
    return undefined
  }

  /**
   * Loads a configured service without its checks. They are loaded separately, since a check may have moved to another
   * service although this one is unchanged.
   */
  function loadService(now: Instant, id: string, { checks: _, ...alone }: LocalServiceRegistration): void {
    const registration = { ...alone, checks: [], replaceExistingChecks: false }
    const definition = JSON.stringify(registration)
    const old = state.services.get(id)
    if (old !== undefined && !old.deleted && old.service !== null) {
      if (old.definition === definition) return
      if (old.definition === undefined) forget('services', id)
    }
    addService(now, registration, definition)
  }

  /** Leaves an unchanged check alone, so that it keeps its schedule. */
  function loadCheck(now: Instant, id: string, { registration, service: owner }: DefinedCheck): void {
    const service = state.service(owner ?? registration.check.ServiceID)
    const definition = JSON.stringify([registration, service?.ID, service?.Service, service?.Tags])
    const old = state.check(id)
    if (old?.definition === definition) return
    if (owner === undefined || service === undefined) addCheck(now, registration, 'defined')
    else storeCheck(now, checkOfService(registration.check, id, service), registration, 'service-defined')
    const entry = state.check(id)
    if (entry !== undefined) entry.definition = definition
  }

  function maintain(
    now: Instant,
    { service: id, enable, reason, token }: { service: string; enable: boolean; reason: string; token: string },
  ): Rejection {
    const service = id === '' ? undefined : state.service(id)
    if (id !== '' && service === undefined) return `No service registered with ID ${quoteGo(id)}`
    const what = service === undefined ? 'Node' : 'Service'
    const CheckID = service === undefined ? NODE_MAINTENANCE : `${SERVICE_MAINTENANCE_PREFIX}${id}`
    const enabled = state.check(CheckID) !== undefined
    if (enabled === enable) return undefined
    if (!enable) {
      removeCheck(CheckID)
      log('info', `${what} left maintenance mode`, id === '' ? {} : { service: id })
      return undefined
    }
    const check: HealthCheck = {
      ...NO_CHECK,
      Node: settings.nodeName,
      CheckID,
      Name: `${what} Maintenance Mode`,
      Status: 'critical',
      Notes: reason || noReason(what),
      Type: 'maintenance',
    }
    storeCheck(now, service === undefined ? check : ofService(check, service), { run: NO_CHECK_SETTINGS, token }, 'api')
    log('info', `${what} entered maintenance mode`, id === '' ? {} : { service: id })
    return undefined
  }

  return {
    load,
    centralDefaults,
    centralDenied,
    tokensChanged,
    maintain,
    addService: (now, registration) => addService(now, registration),
    removeService,
    addCheck: (now, registration) => addCheck(now, registration),
    removeCheck,
    revert,
    report,
    restore,
    respond(ticket, rejection) {
      emit(rejection === undefined ? { kind: 'done', ticket } : { kind: 'refused', ticket, message: rejection })
    },
  }
}

const NOT_DNS = /[^A-Za-z0-9\\-]/
const DNS_LABEL_BYTES_MAX = 63

/** Returns why a name is not discoverable via DNS, or undefined if it is. Source: agent/dns/dns.go. */
function dnsNameProblem(name: string): string | undefined {
  if (NOT_DNS.test(name)) return 'invalid characters. Valid characters include all alpha-numerics and dashes.'
  if (name.length <= DNS_LABEL_BYTES_MAX) return undefined
  return 'it being too long. Valid lengths are between 1 and 63 bytes.'
}

function noReason(what: 'Node' | 'Service'): string {
  return `Maintenance mode is enabled for this ${what.toLowerCase()}, but no reason was provided. This is a default message.`
}
