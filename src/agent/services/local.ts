/**
 * Runs this node's services and checks: feeds the local state core with registrations from the API, the configuration
 * and the data directory. driver.ts performs its effects.
 */

import type { CarryOver } from '../../base/carry-over.ts'
import { deepEqual } from '../../base/data/deep-equal.ts'
import type { Disposables } from '../../base/disposables.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import {
  centralConfigRequest,
  isCentral,
  Local,
  type LocalOptions,
  type LocalServiceRegistration,
  persistedServices,
} from '../../core/local/local.ts'
import { serviceUse } from '../../core/methods/feature-uses.ts'
import { withMirrors } from '../../model/catalog/drain-mirrors.ts'
import type { OwnState } from '../../model/catalog/own-state.ts'
import { ConsulError, kindOf } from '../../model/errors.ts'
import type { FeatureUse } from '../../model/features.ts'
import type { Self } from '../../serve/backend.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import { KnownCollisions } from '../config/definitions/collisions.ts'
import type { ReloadableConfig } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { localDefinitions } from './definitions.ts'
import { LocalDriver, type LocalDriverDeps } from './driver.ts'
import { readLastRun, recordLastRun } from './last-run.ts'
import { OwnDrains } from './own-drains.ts'
import { followRotations } from './rotated-tokens.ts'
import { openSidecarPorts } from './sidecar-ports.ts'
import { openUnsyncedFile } from './unsynced-file.ts'

export interface RunningLocal {
  self: Pick<
    Self,
    | 'services'
    | 'rivalryOf'
    | 'checks'
    | 'ttlOf'
    | 'shownChecks'
    | 'whenDrainsKnown'
    | 'exposedChecks'
    | 'conditionalTags'
    | 'registerService'
    | 'deregisterService'
    | 'registerCheck'
    | 'deregisterCheck'
    | 'updateCheck'
    | 'delayExpiry'
    | 'sidecarPorts'
    | 'maintain'
    | 'nextChange'
  >
  own: OwnState
  /**
   * Applies the services, checks and node metadata of a reloaded configuration.
   * @throws Error if they are invalid or the servers refuse them, in which case nothing changes
   */
  reload(config: ReloadableConfig): Promise<void>
  /** Call once the listeners are open. Starts anti-entropy sync with the catalog. */
  start(): void
  /** As a `Drainable`: stops the timers of the TTL checks, whose updates now wait for the next program. */
  drain(): Promise<void>
  /** The node metadata that is synced to the catalog. */
  meta(): Record<string, string>
  counts(): { services: number; checks: number; ttls: number }
  leaderChanged(): void
  readmitted(): void
  /** Sets the LAN member count, which scales the full sync interval. */
  clusterChanged(nodes: number): void
  /** Stops anti-entropy, so that the node is not registered again after the leader removes it. */
  leaving(): void
  /** Resolves when all registrations are persisted. */
  flush(): Promise<void>
}

export interface LocalDeps extends Omit<LocalDriverDeps, 'unsyncedFile'> {
  config: RuntimeConfig
  carryOver: CarryOver
  /** Consul version reported to the catalog. */
  version: string
  nodeId: string
  members(): number
  /** The agent's own tokens. */
  tokens: AgentTokens
  /** Refuses the features that a server lacks (dispatch/feature-gate.ts). */
  features: {
    check(use: FeatureUse, request: { Token: string }): Promise<never> | undefined
    refusal(use: FeatureUse): string | undefined
  }
  disposables: Disposables
}

/** The agent's tokens with which anti-entropy may write. */
const SYNC_TOKENS = ['agent', 'default', 'config_file_service_registration']

export async function runLocal(deps: LocalDeps): Promise<RunningLocal> {
  const { config, host, disk, tokens, features, disposables } = deps
  /** What anti-entropy last could not sync, because a server lacks the feature. */
  let refusedUse: FeatureUse | undefined
  const core = new Local({
    ...localOptions(deps),
    unsyncedTag: deps.unsyncedTag,
    serversReadReports: () => features.refusal({ feature: 'unsynced-reports' }) === undefined,
    serversUpdateChecks: () => features.refusal({ feature: 'check-updates' }) === undefined,
    refusal(service) {
      const use = serviceUse(service)
      const reason = use && features.refusal(use)
      if (reason !== undefined) refusedUse = use
      return reason
    },
  })
  host.metrics.gauge('agent.unsynced', () => Number(core.cannotSync))
  const unsyncedFile = await openUnsyncedFile(disk, host.log)
  const driver = new LocalDriver(core, { ...deps, unsyncedFile })
  const { driven, central, files } = driver
  disposables.defer(files.close)
  disposables.defer(() => driver.stop())
  const drains = await followDrains(deps, core)
  const withDefaults = defaultsFetcher(deps, core, central)
  const collisions = new KnownCollisions(config.services)
  const onHeartbeat = followRotations(core, driven, deps.resolveToken)

  async function load(newConfig: ReloadableConfig, others = core.services().map(({ service }) => service)) {
    const definitions = localDefinitions(newConfig, others)
    files.configure(definitions.services.map(({ service }) => service.ID || service.Service))
    await driver.submit({ kind: 'load', definitions })
    drains.update()
    await sidecarPorts.record(definitions.services.map(({ service }) => service))
  }

  tokens.onChange((kind) => {
    if (SYNC_TOKENS.includes(kind)) driven.send({ kind: 'tokens-changed' })
  })
  const restored = await files.read()
  const handover = deps.carryOver.keep('local', () => driver.handOver())
  const previous = { ...(await readLastRun(host, disk)), handover, unsynced: unsyncedFile.previous }
  const sidecarPorts = await openSidecarPorts(disk, host.log)
  // The persisted services are restored after the configured ones, but already hold their ports.
  const loaded = load(config, [...sidecarPorts.previous, ...persistedServices(restored)])
  driven.send({ kind: 'restore', date: host.date(), files: restored, ...previous })
  driven.send({ kind: 'cluster-size', nodes: deps.members() })
  await loaded
  const hasResults = () => core.checks().length > 0 || core.conditionalTags().length > 0
  if (config.dataDir !== '') disposables.defer(recordLastRun(host, disk, hasResults))

  return {
    self: {
      ...readsOf(core, host),
      shownChecks: () => withMirrors([...core.checks().map(({ check }) => check), ...drains.checks()]),
      whenDrainsKnown: () => drains.whenKnown(),
      async registerService(given, givenSidecar, confirm) {
        const use = serviceUse(given.service) ?? serviceUse(givenSidecar?.service)
        if (use !== undefined) await features.check(use, { Token: given.token })
        const registration = await withDefaults(given)
        const sidecar = givenSidecar && (await withDefaults(givenSidecar))
        const confirmed = confirm?.()
        await driver.submit({
          kind: 'register-service',
          registration,
          sidecar: sidecar && { ...sidecar, ...confirmed },
        })
        drains.update()
      },
      deregisterService: (id, origin) => driver.submit({ kind: 'deregister-service', id, origin }),
      registerCheck: (registration) => driver.submit({ kind: 'register-check', registration }),
      deregisterCheck: (id, origin) => driver.submit({ kind: 'deregister-check', id, origin }),
      sidecarPorts: config.sidecarPorts,
      maintain: (options) => driver.submit({ kind: 'maintain', ...options }),
      updateCheck(id, status, output, token = '') {
        onHeartbeat(id, token)
        return driver.submit({ kind: 'update-check', id, status, output, date: host.date() })
      },
      delayExpiry(id) {
        driven.send({ kind: 'update-delayed', id })
        return () => driven.send({ kind: 'update-decided', id })
      },
      nextChange: (timeoutMs, signal) => driver.nextChange(timeoutMs, signal),
    },
    own: core.own,
    async reload(fresh) {
      try {
        checkNewPorts(core, features, fresh)
        await collisions.refusingNew(fresh.services, () => load(fresh))
      } catch (error) {
        const what = kindOf(error) === 'invalid-check' ? 'checks' : 'services'
        throw new ConsulError('refused', `Failed reloading ${what}: ${messageOf(error)}`)
      }
    },
    start() {
      driven.sendNow({ kind: 'start' })
      central.start()
      drains.start()
    },
    drain: async () => driven.send({ kind: 'drain' }),
    meta: () => core.meta(),
    counts: () => ({ services: core.services().length, checks: core.checks().length, ttls: core.ttls() }),
    clusterChanged(nodes) {
      driven.send({ kind: 'cluster-size', nodes })
      drains.update()
      if (refusedUse === undefined || features.refusal(refusedUse) !== undefined) return
      // The last server without the feature is gone or upgraded: sync soon, as after an election.
      refusedUse = undefined
      driven.send({ kind: 'leader-changed' })
    },
    readmitted: () => driven.send({ kind: 'readmitted' }),
    leaderChanged: () => driver.leaderChanged(),
    leaving: () => driven.sendNow({ kind: 'stop' }),
    flush: () => files.written(),
  }
}

/** @returns a function that adds its central configuration to the registration of a proxy or gateway */
function defaultsFetcher({ config, host }: LocalDeps, core: Local, central: LocalDriver['central']) {
  return async (registration: LocalServiceRegistration): Promise<LocalServiceRegistration> => {
    const { service, token } = registration
    if (!config.centralConfig || !isCentral(service)) return registration
    // A watch keeps them current, and an application must be able to start while the servers are down.
    if (core.hasDefaultsFor(service) || core.isOutage(host.now())) return registration
    const request = centralConfigRequest(service, token, config.datacenter)
    return { ...registration, defaults: await central.fetch(service.ID || service.Service, request) }
  }
}

async function followDrains(deps: LocalDeps, core: Local): Promise<OwnDrains> {
  const { config, host, disk, dispatch, tokens, features, stopping, disposables } = deps
  const drains = await OwnDrains.open({
    host,
    disk,
    caller: dispatch,
    nodeName: config.nodeName,
    token: tokens.forAgent,
    services: () => core.services().map(({ service }) => service),
    serversLackDrains: () => features.refusal({ feature: 'drains' }) !== undefined,
  })
  tokens.onChange(() => drains.tokenChanged())
  stopping.addEventListener('abort', () => drains.stop())
  disposables.defer(() => drains.stop())
  return drains
}

/** @throws Error if a start would refuse the configured services and checks */
export function checkDefinitions(config: RuntimeConfig, host: LocalDeps['host']): void {
  const tokens = { forAgent: () => '', get: () => '' }
  const core = new Local(localOptions({ config, nodeId: '', version: '', tokens, host }))
  core.step(host.now(), { kind: 'load', ticket: 0, definitions: localDefinitions(config, []) })
  for (const effect of core.take()) if (effect.kind === 'refused') throw new Error(effect.message)
}

type OptionsDeps = Pick<LocalDeps, 'config' | 'nodeId' | 'version' | 'host'> & {
  tokens: Pick<AgentTokens, 'forAgent' | 'get'>
}

function localOptions({ config, nodeId, version, tokens, host }: OptionsDeps): LocalOptions {
  return {
    nodeId,
    nodeName: config.nodeName,
    datacenter: config.datacenter,
    version,
    address: config.advertiseAddr,
    taggedAddresses: config.taggedAddresses,
    meta: config.nodeMeta,
    locality: config.locality,
    syncInterval: config.syncInterval,
    checkUpdateInterval: config.checkUpdateInterval,
    discardCheckOutput: config.discardCheckOutput,
    checkOutputMaxSize: config.checkOutputMaxSize,
    exposePorts: config.exposePorts,
    centralConfig: config.centralConfig,
    aclsEnabled: config.acl.enabled,
    remoteScripts: config.enableScriptChecks,
    durable: config.dataDir !== '',
    tokens: {
      agent: tokens.forAgent,
      user: () => tokens.get('default'),
      configured: () => tokens.get('config_file_service_registration'),
    },
    random: host.random,
  }
}

/** Refuses a reload that adds or changes named ports while a server lacks them. Unchanged ones do not block it. */
function checkNewPorts(core: Local, features: LocalDeps['features'], { services }: ReloadableConfig): void {
  const registered = new Map(core.services().map(({ service }) => [service.ID, service.Ports]))
  for (const { service } of services) {
    const use = deepEqual(service.Ports, registered.get(service.ID)) ? undefined : serviceUse(service)
    const reason = use && features.refusal(use)
    if (reason !== undefined) throw new Error(`service ${quoteGo(service.Service)}: ${reason}`)
  }
}

/** What the core answers by itself. */
function readsOf(core: Local, host: LocalDeps['host']) {
  return {
    services: () => core.services(),
    rivalryOf: (id) => core.rivalryOf(host.now(), id),
    checks: () => core.checks(),
    ttlOf: (id) => core.ttlOf(id),
    conditionalTags: () => core.conditionalTags(),
    exposedChecks: (service) => core.exposedChecks(service),
  } satisfies Partial<Self>
}
