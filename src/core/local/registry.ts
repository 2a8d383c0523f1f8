/**
 * Registers and deregisters this node's services and checks, from the API and the configuration. It updates the local
 * state and its files; sync.ts updates the catalog. Source: Consul's agent/agent.go (addServiceInternal, addCheck).
 */

import { quoteGo } from '../../base/go/flags.ts'
import { fold } from '../../base/text/text.ts'
import { type Instant, NANOS_PER_MS, type WallMs } from '../../base/text/units.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { type CheckSettings, checkType, NO_CHECK_SETTINGS } from '../../model/catalog/check-settings.ts'
import { NOT_WITH_OVERRIDE } from '../../model/catalog/conditional-tags.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { originOf, type Origin as Removal } from '../../model/catalog/origin.ts'
import {
  checkOfService,
  maintenanceCheck,
  ofService,
  withServiceDefaults,
} from '../../model/catalog/registration-defaults.ts'
import {
  type CentralDefaults,
  centralConfigRequest,
  isCentral,
  mergedService,
  usedDefaults,
} from '../../model/config-entries/central-config.ts'
import { sidecarId } from '../../model/mesh/sidecar.ts'
import { hasDefaultsFor, sameDestination, withStateOf } from './carry-over.ts'
import { type Checks, catalogCheck } from './checks.ts'
import type { ConditionalTags } from './conditional-tags.ts'
import { byId, type DefinedCheck, definedChecks, namedChecks } from './definitions.ts'
import type {
  LocalCheckRegistration,
  LocalContext,
  LocalDefinitions,
  LocalRequest,
  LocalServiceRegistration,
  TagSources,
} from './messages.ts'
import { persistedCheck, persistedDefaults, persistedService, persistedState } from './persisted.ts'
import { Rivals } from './rivals.ts'
import { registeredTogether } from './rotation.ts'
import { sameData } from './same.ts'
import type { LocalState, ServiceEntry } from './state.ts'
import { registrationToken } from './tokens.ts'
import type { Previous, UndoLog } from './undo.ts'

/** Where a check came from: the API, or the configuration, on its own or as part of a service. */
type Origin = 'api' | 'defined' | 'service-defined'

/** Consul's error message if a request is rejected; undefined on success. */
export type Rejection = string | undefined

interface ServiceOptions extends TagSources {
  token: string
  /** The serialized definition of a configured service. */
  definition?: string | undefined
  /** Its central configuration, if that is known. */
  defaults?: CentralDefaults | undefined
}

export class Registry {
  readonly rivals = new Rivals()
  readonly #context: LocalContext
  readonly #state: LocalState
  readonly #checks: Checks
  readonly #tags: ConditionalTags
  readonly #undo: UndoLog
  /** The services whose files say that their tags are newer than the catalog's, as they were stored. */
  readonly #storedAsRetagged = new Map<string, NodeService>()

  constructor(context: LocalContext, state: LocalState, checks: Checks, tags: ConditionalTags, undo: UndoLog) {
    this.#context = context
    this.#state = state
    this.#checks = checks
    this.#tags = tags
    this.#undo = undo
  }

  /**
   * @param definition the service's serialized definition, if it comes from the configuration; such a service is not
   *   persisted
   */
  addService(now: Instant, { service: given, ...rest }: LocalServiceRegistration, definition?: string): Rejection {
    if (given.Service === '') return 'Service name missing'
    const service = withServiceDefaults(given)
    const id = service.ID
    const sources = definition === undefined ? this.#keptSources(service, rest) : { ...rest, areConfigured: true }
    if (service.EnableTagOverride && sources.conditionalTags?.length)
      return `Service ${quoteGo(id)}: ${NOT_WITH_OVERRIDE}; set ConditionalTags to an empty list to remove them`
    warnAboutNames(this.#context, service)
    const before = this.#liveChecksOf(id)
    const old = this.#state.service(id)
    if (old !== undefined && definition === undefined) this.rivals.replaced(now, old, service)
    const defaults = rest.defaults && usedDefaults(rest.defaults)
    this.storeService(now, service, { ...sources, token: rest.token, definition, defaults })
    if (service.EnableTagOverride) {
      // A registration that changes no tag does not undo those that were set in the catalog: a full sync adopts them.
      if (old?.Service === service.Service && sameData(old.Tags ?? [], service.Tags ?? []))
        this.#state.needsFullSync = true
      else if (old !== undefined || definition === undefined) this.#state.retagged.add(id)
    }
    this.#checks.aliases.changed(id)
    if (definition === undefined) this.#persistService(service)
    const named = namedChecks(id, rest.checks)
    for (const [CheckID, { check, run }] of named) {
      this.#storeCheck(now, checkOfService(check, CheckID, service), { run, token: rest.token }, 'api')
    }
    for (const checkId of before) {
      if (named.has(checkId) || this.#state.check(checkId) === undefined) continue
      if (rest.replaceExistingChecks) this.removeCheck(checkId)
      else if (old?.Service !== service.Service) this.#changeToken(now, checkId, rest.token)
    }
    return undefined
  }

  /** Stores a service in the local state, merged with its known central configuration. */
  storeService(now: Instant, given: NodeService, options: ServiceOptions): void {
    const { token, definition, defaults: knownDefaults } = options
    // An inherited locality is not persisted, so that it follows the agent's configuration.
    const { locality } = this.#context.settings
    const service = locality === undefined || given.Locality !== undefined ? given : { ...given, Locality: locality }
    const id = service.ID
    const twin = this.#state.serviceIdLike(id) ?? id
    if (twin !== id) {
      this.#context.log('warn', 'Service replaces one whose ID differs only in case', { service: id, replaced: twin })
      this.removeService(twin)
    }
    const old = this.#state.services.get(id)
    this.#undo.services.track(id, old)
    const central = this.#context.settings.centralConfig && isCentral(service)
    if (old?.registered !== undefined && !old.deleted && !central) this.#unwatchDefaults(id)
    const replaced = old?.deleted ? undefined : old
    const virtualAddresses = sameDestination(replaced?.service, service) ? replaced?.virtualAddresses : undefined
    const tagging = this.#tags.taggingOf(service, options)
    this.#tags.define(now, service, options.conditionalTags ?? [])
    const entry = { service, token, deleted: false, definition, virtualAddresses, tagging }
    if (!central) return this.#setService(entry)
    const defaults = knownDefaults ?? replaced?.defaults
    const awaitingDefaults = knownDefaults === undefined && !hasDefaultsFor(replaced, service)
    const merged = mergedService(service, defaults)
    this.#setService({ ...entry, service: merged, registered: service, defaults, awaitingDefaults })
    if (knownDefaults !== undefined) this.#context.persist('services/configs', id, persistedDefaults(id, knownDefaults))
    this.#watchDefaults(id)
  }

  removeService(id: string, removal?: Removal, withSidecar = true): Rejection {
    if (id === '') return 'ServiceID missing'
    const entry = this.#state.services.get(id)
    if (entry === undefined || entry.deleted) {
      const error = `Service ${quoteGo(id)} does not exist`
      this.#context.log('warn', 'Failed to deregister service', { service: id, error })
      return undefined
    }
    this.#undo.services.track(id, entry)
    entry.deleted = true
    entry.removal = removal
    this.#state.touchService(id)
    this.#tags.remove(id)
    this.rivals.removed(id)
    this.#checks.aliases.changed(id)
    if (entry.definition === undefined) this.#context.forget('services', id)
    if (entry.registered !== undefined) this.#unwatchDefaults(id)
    for (const checkId of this.#liveChecksOf(id)) this.removeCheck(checkId, removal)
    this.#context.log('debug', 'removed service', { service: id })
    const sidecar = sidecarId(id)
    return withSidecar && this.#state.service(sidecar)?.LocallyRegisteredAsSidecar
      ? this.removeService(sidecar, removal)
      : undefined
  }

  addCheck(now: Instant, { check, run, token }: LocalCheckRegistration, origin: Origin = 'api'): Rejection {
    if (check.CheckID === '') return 'CheckID missing'
    const service = check.ServiceID === '' ? undefined : this.#state.service(check.ServiceID)
    if (check.ServiceID !== '' && service === undefined) return `ServiceID ${quoteGo(check.ServiceID)} does not exist`
    this.#storeCheck(now, service === undefined ? check : ofService(check, service), { run, token }, origin)
    return undefined
  }

  removeCheck(id: string, removal?: Removal): Rejection {
    if (id === '') return 'CheckID missing'
    const entry = this.#state.check(id)
    if ((this.#state.checkIdLike(id) ?? id) === id) this.#undo.checks.track(id, entry)
    if (entry !== undefined) {
      entry.deleted = true
      entry.removal = removal
      this.#checks.stopped(id)
      this.#state.touchCheck(id)
      if (!entry.configured) this.#context.forget('checks', id)
      this.#context.forget('checks/state', id)
    }
    this.#context.log('debug', 'removed check', { check: id })
    return undefined
  }

  /** Updates a TTL check. */
  report(now: Instant, id: string, status: string, output: string, date: WallMs): Rejection {
    const entry = this.#state.check(id)
    const isRenewal = entry?.check.Status === status && entry.stored?.status === status
    const lastOutput = entry?.lastOutput
    const storedOutput = this.#checks.report(now, id, status, output)
    if (storedOutput === undefined || entry === undefined) return `CheckID ${quoteGo(id)} does not have associated TTL`
    const file = persistedState(id, status, storedOutput, date + entry.run.TTL / NANOS_PER_MS)
    if (!isRenewal) this.#context.persist('checks/state', id, file)
    else if (file.Expires !== entry.stored?.expires || storedOutput !== lastOutput) this.#context.renew(id, file)
    entry.stored = { status, expires: file.Expires }
    return undefined
  }

  maintain(now: Instant, request: LocalRequest & { kind: 'maintain' }): Rejection {
    const { service: id, enable, reason, token, origin = originOf('request') } = request
    const service = id === '' ? undefined : this.#state.service(id)
    if (id !== '' && service === undefined) return `No service registered with ID ${quoteGo(id)}`
    const what = service === undefined ? 'Node' : 'Service'
    const check = maintenanceCheck(id, reason)
    const { CheckID } = check
    const enabled = this.#state.check(CheckID) !== undefined
    if (enabled === enable) return undefined
    if (enable) this.addCheck(now, { check, run: NO_CHECK_SETTINGS, token })
    else this.removeCheck(CheckID, origin)
    this.#context.log('info', `${what} ${enable ? 'entered' : 'left'} maintenance mode`, service && { service: id })
    return undefined
  }

  /** Loads the configured definitions and removes those no longer configured. On error nothing changes. */
  load(now: Instant, { services, checks: standalone }: LocalDefinitions): Rejection {
    const defined = byId(services)
    const wanted = this.#lastSpellings('service', defined)
    const wantedChecks = this.#lastSpellings('check', definedChecks(wanted, standalone))
    const stays = (id: string) =>
      defined.has(id) || (this.#state.service(id) && !this.#state.services.get(id)?.definition)
    for (const { check } of standalone) {
      if (check.ServiceID === '' || stays(check.ServiceID)) continue
      return `Failed to register check '${check.Name}': ServiceID ${quoteGo(check.ServiceID)} does not exist`
    }
    for (const [id, { definition, deleted }] of [...this.#state.services]) {
      if (deleted || wanted.has(id)) continue
      if (definition === undefined) this.#removeConfiguredTags(now, id)
      else this.removeService(id, originOf('reload'))
    }
    for (const [id, { configured, deleted }] of [...this.#state.checks]) {
      if (configured && !deleted && !wantedChecks.has(id)) this.removeCheck(id, originOf('reload'))
    }
    this.rivals.loaded(services.map(({ service }) => service))
    for (const [id, registration] of wanted) this.#loadService(now, id, registration)
    for (const [id, one] of wantedChecks) this.#loadCheck(now, id, one)
    return undefined
  }

  /**
   * Undoes a failed registration by restoring the services and checks that it replaced. Their files are restored too,
   * since the registration may have overwritten some.
   */
  revert(now: Instant, previous: Previous): void {
    for (const [changed, entry] of previous.services) {
      const service = entry?.service && withDeclaredTags(entry.registered ?? entry.service, entry)
      const current = this.#state.serviceIdLike(changed)
      if (current !== undefined && current !== service?.ID) this.removeService(current, undefined, false)
      if (entry && service) {
        const id = service.ID
        this.#checks.aliases.changed(id)
        const { token, definition, defaults, tagging } = entry
        // The catalog may have accepted the tags of the failed request, which a sync must not adopt.
        if (service.EnableTagOverride && !sameData(this.#state.service(id)?.Tags ?? [], service.Tags ?? []))
          this.#state.retagged.add(id)
        this.storeService(now, service, { ...tagging, token, definition, defaults })
        const { Locality, ...rest } = service
        const own = Locality === this.#context.settings.locality ? rest : service
        if (definition === undefined) this.#persistService(own)
        else this.#context.forget('services', id)
      }
    }
    for (const [changed, entry] of previous.checks) {
      const service = entry?.check ? this.#state.service(entry.check.ServiceID) : undefined
      if (entry?.check && (entry.check.ServiceID === '' || service)) {
        const id = entry.check.CheckID
        const check = service ? ofService(entry.check, service) : entry.check
        const ranOtherwise = checkType(entry.run) !== checkType((this.#state.check(id) ?? entry).run)
        this.#storeCheck(now, check, entry, entry.configured ? 'defined' : 'api')
        if (ranOtherwise) this.#checks.update(now, id, check.Status, check.Output)
        const stored = this.#state.checks.get(id)!
        const criticalSince = stored.criticalSince === null ? null : (entry.criticalSince ?? now)
        this.#state.setCheck(id, { ...stored, definition: entry.definition, criticalSince })
      } else this.removeCheck(this.#state.checkIdLike(changed) ?? changed)
    }
  }

  /**
   * Applies a service's current central configuration.
   * @param restored it comes from a file, and may be outdated
   */
  centralDefaults(id: string, received: CentralDefaults, restored = false): void {
    const defaults = usedDefaults(received)
    const entry = this.#state.services.get(id)
    if (entry === undefined || entry.deleted || entry.registered === undefined) return
    if (!restored) entry.awaitingDefaults = false
    if (sameData(entry.defaults, defaults)) return
    this.#context.persist('services/configs', id, persistedDefaults(id, defaults))
    this.#setService({ ...entry, service: mergedService(entry.registered, defaults), defaults })
    // Writing the service without adopting the catalog's tags first would undo them.
    if (entry.registered.EnableTagOverride) this.#state.needsFullSync = true
  }

  /** Ends the wait for a service's central configuration if an earlier one is known. */
  centralDenied(id: string): void {
    const entry = this.#state.services.get(id)
    if (entry?.defaults !== undefined) entry.awaitingDefaults = false
  }

  /** Restarts the central configuration watches with the agent's new tokens. */
  tokensChanged(): void {
    for (const id of this.#state.services.keys()) this.#watchDefaults(id)
  }

  rotateToken(now: Instant, checkId: string, from: string, to: string): void {
    const { services, checks } = registeredTogether(this.#state, this.#undo, checkId, from)
    for (const id of services) {
      const entry = Object.assign(this.#state.services.get(id)!, { token: to })
      const { Locality, ...own } = entry.registered ?? entry.service!
      const isInherited = Locality === undefined || Locality === this.#context.settings.locality
      this.#persistService(isInherited ? own : { ...own, Locality })
      this.#watchDefaults(id)
    }
    for (const id of checks) this.#changeToken(now, id, to)
  }

  #setService(entry: ServiceEntry & { service: NodeService }): void {
    this.#state.setService(entry.service.ID, { ...entry, service: this.#tags.applied(entry.service, entry.tagging) })
  }

  /** @param service a stored service as it was registered */
  #persistService(service: NodeService): void {
    const entry = this.#state.services.get(service.ID)!
    const isRetagged = service.EnableTagOverride && this.#state.retagged.has(service.ID)
    if (isRetagged) this.#storedAsRetagged.set(service.ID, service)
    else this.#storedAsRetagged.delete(service.ID)
    const file = persistedService(withDeclaredTags(service, entry), entry.token, entry.tagging, isRetagged)
    this.#context.persist('services', service.ID, file)
  }

  /** For a service whose file says that the catalog has not got its tags yet. */
  restoreRetagged(service: NodeService): void {
    this.#state.retagged.add(service.ID)
    this.#storedAsRetagged.set(service.ID, service)
  }

  /** Rewrites the files of services whose tags have been synced, so that the catalog's win again after a start. */
  storeSyncedTags(): void {
    for (const [id, service] of this.#storedAsRetagged) {
      if (this.#state.retagged.has(id)) continue
      const isStored = this.#state.service(id) !== undefined && this.#state.services.get(id)?.definition === undefined
      if (isStored) this.#persistService(service)
      else this.#storedAsRetagged.delete(id)
    }
  }

  /** Consul's clients know no conditional tags, so one that reads a service and registers it again omits them. */
  #keptSources(service: NodeService, { conditionalTags, tagsFrom }: TagSources): TagSources {
    if (conditionalTags !== undefined || tagsFrom !== undefined) return { conditionalTags, tagsFrom }
    const old = this.#state.services.get(this.#state.serviceIdLike(service.ID) ?? '')?.tagging
    // A `sidecar_service` says itself whether it inherits.
    const inherited = service.LocallyRegisteredAsSidecar ? undefined : old?.tagsFrom
    return { conditionalTags: old?.conditionalTags, areConfigured: old?.areConfigured, tagsFrom: inherited }
  }

  /** For a service that a client has registered again, and that the configuration no longer has. */
  #removeConfiguredTags(now: Instant, id: string): void {
    const entry = this.#state.services.get(id)
    if (!entry?.service || !entry.tagging?.areConfigured) return
    const { token, defaults, tagging } = entry
    const service = withDeclaredTags(entry.registered ?? entry.service, entry)
    this.storeService(now, service, { token, defaults, tagsFrom: tagging.tagsFrom })
  }

  /** After a rotation, and for the checks of a renamed service, whose tokens are for its old name. */
  #changeToken(now: Instant, id: string, token: string): void {
    const { check, run, configured } = this.#state.check(id)!
    const store = () => this.#storeCheck(now, check, { run, token }, configured ? 'defined' : 'api')
    // If the servers refuse the check, the request that defined it is at fault.
    if (this.#undo.checks.lastTicket(id) === undefined) store()
    else this.#undo.record('untracked', store)
  }

  /** Of the definitions whose IDs differ only in case, keeps the last. */
  #lastSpellings<T>(what: 'service' | 'check', defined: Map<string, T>): Map<string, T> {
    const kept = new Map(new Map(Array.from(defined, (pair) => [fold(pair[0]), pair])).values())
    for (const id of defined.keys()) {
      if (!kept.has(id))
        this.#context.log('warn', 'Definition ignored: a later ID differs only in case', { [what]: id })
    }
    return kept
  }

  #watchDefaults(id: string): void {
    const { settings, emit } = this.#context
    const entry = this.#state.services.get(id)
    if (entry?.registered === undefined || entry.deleted) return
    const token = registrationToken(entry, settings.tokens)
    emit({ kind: 'follow-defaults', id, request: centralConfigRequest(entry.registered, token, settings.datacenter) })
  }

  #unwatchDefaults(id: string): void {
    this.#context.emit({ kind: 'unfollow-defaults', id })
    this.#context.forget('services/configs', id)
  }

  #liveChecksOf(service: string): string[] {
    return [...this.#state.checksOf(service)].filter((id) => this.#state.check(id) !== undefined)
  }

  /**
   * Re-registering a check keeps its status, so that it does not flap, unless it now belongs to another service. Its
   * critical time starts again, since a restarted application needs time to become healthy.
   */
  #storeCheck(now: Instant, given: HealthCheck, how: { run: CheckSettings; token: string }, origin: Origin): void {
    const id = given.CheckID
    const twin = this.#state.checkIdLike(id) ?? id
    if (twin !== id) {
      this.#context.log('warn', 'Check replaces one whose ID differs only in case', { check: id, replaced: twin })
      this.removeCheck(twin)
    }
    const replaced = this.#state.check(id)
    this.#undo.checks.track(id, replaced)
    const old = replaced?.check.ServiceID === given.ServiceID ? replaced : undefined
    const { nodeName, discardCheckOutput } = this.#context.settings
    const full = catalogCheck(given, how.run, nodeName, discardCheckOutput)
    // Consul leaves the type empty for a standalone check in the configuration.
    const check = origin === 'defined' ? { ...full, Type: given.Type } : full
    this.#state.setCheck(id, {
      check: old === undefined ? check : withStateOf(old.check, check),
      run: how.run,
      token: how.token,
      deleted: false,
      configured: origin !== 'api',
      criticalSince: null,
      ...(old?.hasResult && { hasResult: true }),
      lastOutput: old?.lastOutput ?? '',
      reapAfterMs: 0,
    })
    this.#checks.started(now, id)
    if (replaced !== undefined && old === undefined) this.#checks.aliases.changed(replaced.check.ServiceID)
    const port = old?.check.ExposedPort ? { ExposedPort: old.check.ExposedPort } : {}
    if (origin === 'api') this.#context.persist('checks', id, persistedCheck({ ...check, ...port }, how.run, how.token))
    else if (replaced !== undefined && !replaced.configured) this.#context.forget('checks', id)
  }

  /**
   * Loads a configured service without its checks. They are loaded separately, since a check may have moved to another
   * service although this one is unchanged.
   */
  #loadService(now: Instant, id: string, { checks: _, ...alone }: LocalServiceRegistration): void {
    const registration = { ...alone, checks: [], replaceExistingChecks: false }
    const definition = JSON.stringify(registration)
    const old = this.#state.services.get(id)
    if (old !== undefined && !old.deleted && old.service !== null) {
      if (old.definition === definition) return
      if (old.definition === undefined) this.#context.forget('services', id)
    }
    this.addService(now, registration, definition)
  }

  /** Leaves an unchanged check alone, so that it keeps its schedule. */
  #loadCheck(now: Instant, id: string, { registration, service: owner }: DefinedCheck): void {
    const service = this.#state.service(owner ?? registration.check.ServiceID)
    const tags = service && withDeclaredTags(service, this.#state.services.get(service.ID)!).Tags
    const definition = JSON.stringify([registration, service?.ID, service?.Service, tags])
    const old = this.#state.check(id)
    if (old?.definition === definition) return
    if (owner === undefined || service === undefined) this.addCheck(now, registration, 'defined')
    else this.#storeCheck(now, checkOfService(registration.check, id, service), registration, 'service-defined')
    const entry = this.#state.check(id)
    if (entry !== undefined) entry.definition = definition
  }
}

function withDeclaredTags(service: NodeService, { tagging }: ServiceEntry): NodeService {
  return tagging === undefined ? service : { ...service, Tags: tagging.declared }
}

function warnAboutNames({ log }: LocalContext, { Service, Tags }: NodeService): void {
  const name = dnsNameProblem(Service)
  if (name !== undefined)
    log('warn', `Service name will not be discoverable via DNS due to ${name}`, { service: Service })
  for (const tag of Tags ?? []) {
    const problem = dnsNameProblem(tag)
    if (problem !== undefined) log('debug', `Service tag will not be discoverable via DNS due to ${problem}`, { tag })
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
