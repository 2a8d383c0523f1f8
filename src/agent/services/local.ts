/**
 * Drives the local state core (this node's services and checks): feeds it registrations from the API, sends its RPCs to
 * the servers, and persists its files in the data directory.
 */

import { containment, guarded } from '../../base/containment.ts'
import { deepEqual } from '../../base/deep-equal.ts'
import type { Disposables } from '../../base/disposables.ts'
import { quoteGo } from '../../base/go-quote.ts'
import { messageOf } from '../../base/message-of.ts'
import {
  centralConfigRequest,
  isCentral,
  Local,
  type LocalCall,
  type LocalEffect,
  type LocalInput,
  type LocalServiceRegistration,
  persistedServices,
} from '../../core/local/local.ts'
import { serviceUse } from '../../core/methods/feature-uses.ts'
import { drive } from '../../host/drive.ts'
import { guardedCore } from '../../host/guards.ts'
import type { Disk, Host } from '../../host/host.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { ConsulError, isAclError, kindFromText, kindOf } from '../../model/errors.ts'
import type { FeatureUse } from '../../model/features.ts'
import type { Caller } from '../../model/rpc.ts'
import type { Self } from '../../serve/backend.ts'
import { accessorOf, type ResolveToken } from '../acl/resolved-token.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { ReloadableConfig } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Watch } from '../live/watch.ts'
import { watchAlias } from './alias.ts'
import { followCentral } from './central.ts'
import { localDefinitions } from './definitions.ts'
import { localFiles } from './files.ts'
import { hadOutage, recordLastRun } from './last-run.ts'
import { openSidecarPorts } from './sidecar-ports.ts'

export interface RunningLocal {
  self: Pick<
    Self,
    | 'services'
    | 'checks'
    | 'exposedChecks'
    | 'registerService'
    | 'deregisterService'
    | 'registerCheck'
    | 'deregisterCheck'
    | 'updateCheck'
    | 'sidecarPorts'
    | 'maintain'
    | 'nextChange'
  >
  /**
   * Applies the services, checks and node metadata of a reloaded configuration.
   * @throws Error if they are invalid, in which case nothing changes
   */
  reload(config: ReloadableConfig): Promise<void>
  /** Starts anti-entropy sync with the catalog. */
  start(): void
  /** The node metadata that is synced to the catalog. */
  meta(): Record<string, string>
  counts(): { services: number; checks: number; ttls: number }
  leaderChanged(): void
  /** Sets the LAN member count, which scales the full sync interval. */
  clusterChanged(nodes: number): void
  /** Stops anti-entropy, so that the node is not registered again after the leader removes it. */
  leaving(): void
  /** Resolves when all registrations are persisted. */
  flush(): Promise<void>
}

export interface LocalDeps {
  config: RuntimeConfig
  /** Consul version reported to the catalog. */
  version: string
  nodeId: string
  host: Host
  disk: Disk
  dispatch: Caller
  members(): number
  /** The agent's own tokens. */
  tokens: AgentTokens
  /** Resolves ACL tokens. */
  resolveToken: ResolveToken
  /** Refuses the features that a server lacks (dispatch/feature-gate.ts). */
  features: {
    check(use: FeatureUse, request: { Token: string }): Promise<never> | undefined
    refusal(use: FeatureUse): string | undefined
  }
  /** Aborted at shutdown, which ends all waits for changes. */
  stopping: AbortSignal
  disposables: Disposables
}

type Request = LocalInput extends infer Input
  ? Input extends { ticket: number }
    ? Omit<Input, 'ticket'>
    : never
  : never

export async function runLocal(deps: LocalDeps): Promise<RunningLocal> {
  const { config, nodeId, host, disk, dispatch, tokens, features, stopping, disposables } = deps
  /** What anti-entropy last could not sync, because a server lacks the feature. */
  let refusedUse: FeatureUse | undefined
  const core = new Local({
    nodeId,
    nodeName: config.nodeName,
    datacenter: config.datacenter,
    version: deps.version,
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
    durable: config.dataDir !== '',
    tokens: {
      agent: tokens.forAgent,
      user: () => tokens.get('default'),
      configured: () => tokens.get('config_file_service_registration'),
    },
    refusal(service) {
      const use = serviceUse(service)
      const reason = use && features.refusal(use)
      if (reason !== undefined) refusedUse = use
      return reason
    },
    random: host.random,
  })
  const pending = new Map<number, { done(): void; refused(error: Error): void }>()
  const attempts = new Map<number, AbortController>()
  const central = followCentral({
    host,
    caller: dispatch,
    onDefaults: (id, defaults) => sendAndNotify({ kind: 'central-defaults', id, defaults }),
    onDenied: (id) => sendAndNotify({ kind: 'central-denied', id }),
  })
  const aliasWatches = new Map<number, Watch>()
  let nextTicket = 1
  const files = localFiles(disk, host.log)
  const contain = containment(host, host.log)
  const onException = (error: unknown) => contain('check', error)
  const driven = drive<LocalInput, LocalEffect>(
    guardedCore(core, (error, input) => {
      onException(error)
      if ('ticket' in input) settle(input.ticket)?.refused(new ConsulError('refused', messageOf(error)))
    }),
    host,
    guarded(perform, onException),
  )

  const watchers = new Set<() => void>()
  let notified = true

  /** Notifies watchers at most once per event loop tick. */
  function notifyWatchers(): void {
    if (watchers.size === 0 || !notified) return
    notified = false
    host.soon(() => {
      notified = true
      for (const run of [...watchers]) guarded(run, onException)()
    })
  }

  /** For inputs that can change a service without causing an effect. */
  function sendAndNotify(input: LocalInput): void {
    driven.send(input)
    notifyWatchers()
  }

  function perform(effect: LocalEffect): void {
    if (effect.kind !== 'log') notifyWatchers()
    switch (effect.kind) {
      case 'call':
        call(effect)
        return
      case 'persist':
        files.save(effect.folder, effect.id, effect.value, effect.ticket)
        return
      case 'forget':
        files.forget(effect.folder, effect.id, effect.ticket)
        return
      case 'probe': {
        const { attempt } = effect
        const signal = track(attempts, attempt)
        probe(effect.probe, signal).then((result) => {
          if (attempts.delete(attempt)) driven.send({ kind: 'probed', attempt, result })
        })
        return
      }
      case 'follow-defaults':
        central.follow(effect.id, effect.request)
        return
      case 'unfollow-defaults':
        central.unfollow(effect.id)
        return
      case 'abandon':
        abandon(attempts, effect.attempt)
        return
      case 'watch-alias':
        aliasWatches.set(effect.request, watchAlias(host, dispatch, effect, driven.send))
        return
      case 'abandon-alias':
        aliasWatches.get(effect.request)?.stop()
        aliasWatches.delete(effect.request)
        return
      case 'done': {
        const { ticket } = effect
        files.written(ticket).then(
          () => {
            driven.send({ kind: 'written', ticket, ok: true })
            settle(ticket)?.done()
          },
          async (error: unknown) => {
            // Fail the request only after the registration is rolled back, including on disk.
            driven.sendNow({ kind: 'written', ticket, ok: false })
            await files.written()
            settle(ticket)?.refused(new ConsulError('refused', messageOf(error), { cause: error }))
          },
        )
        return
      }
      case 'refused':
        settle(effect.ticket)?.refused(
          new ConsulError('refused', effect.message, { kind: kindFromText(effect.message) }),
        )
        return
      case 'log':
        ;(effect.part === '' ? host.log : host.log.named(effect.part))[effect.level](effect.message, effect.fields)
        return
    }
  }

  async function probe(what: Probe, signal: AbortSignal): Promise<ProbeResult> {
    try {
      return await host.probe(what, signal)
    } catch (error) {
      onException(error)
      return { status: 'critical', output: messageOf(error) }
    }
  }

  function call({ id, method, args }: LocalCall): void {
    dispatch.call(method, args).then(
      (reply) => sendAndNotify({ kind: 'reply', id, reply }),
      async (error: unknown) => {
        const code = error instanceof ConsulError ? error.code : 'refused'
        if (isAclError(code)) host.metrics.counter(`acl.blocked.${operationName(method, args)}`).add(1)
        const accessor = code === 'permission-denied' ? await accessorOf(deps.resolveToken, args.Token ?? '') : ''
        driven.send({ kind: 'failed', id, code, errorKind: kindOf(error), message: messageOf(error), accessor })
      },
    )
  }

  function settle(ticket: number) {
    const waiter = pending.get(ticket)
    pending.delete(ticket)
    return waiter
  }

  function submit(request: Request): Promise<void> {
    return new Promise((done, refused) => {
      const ticket = nextTicket++
      pending.set(ticket, { done, refused })
      driven.send({ ...request, ticket } as LocalInput)
    })
  }

  async function withDefaults(registration: LocalServiceRegistration): Promise<LocalServiceRegistration> {
    const { service, token } = registration
    if (!config.centralConfig || !isCentral(service)) return registration
    // A watch keeps them current, and an application must be able to restart while the servers are down.
    if (core.hasDefaultsFor(service)) return registration
    const request = centralConfigRequest(service, token, config.datacenter)
    return { ...registration, defaults: await central.fetch(service.ID || service.Service, request) }
  }

  async function load(newConfig: ReloadableConfig, others = core.services().map(({ service }) => service)) {
    const definitions = localDefinitions(newConfig, others)
    await submit({ kind: 'load', definitions })
    await sidecarPorts.record(definitions.services.map(({ service }) => service))
  }

  /** Refuses a reload that adds or changes named ports while a server lacks them. Unchanged ones do not block it. */
  function checkNewPorts({ services }: ReloadableConfig): void {
    const registered = new Map(core.services().map(({ service }) => [service.ID, service.Ports]))
    for (const { service } of services) {
      const use = deepEqual(service.Ports, registered.get(service.ID)) ? undefined : serviceUse(service)
      const reason = use && features.refusal(use)
      if (reason !== undefined) throw new Error(`service ${quoteGo(service.Service)}: ${reason}`)
    }
  }

  stopping.addEventListener('abort', () => {
    for (const finish of [...watchers]) finish()
  })
  disposables.defer(() => {
    driven.sendNow({ kind: 'stop' })
    driven.stop()
    central.stop()
    for (const id of [...attempts.keys()]) abandon(attempts, id)
    for (const watch of aliasWatches.values()) watch.stop()
  })
  tokens.onChange((kind) => {
    if (kind === 'agent' || kind === 'default' || kind === 'config_file_service_registration') {
      driven.send({ kind: 'tokens-changed' })
    }
  })
  const restored = await files.read()
  const outage = await hadOutage(host, disk)
  const sidecarPorts = await openSidecarPorts(disk, host.log)
  // The persisted services are restored after the configured ones, but already hold their ports.
  const loaded = load(config, [...sidecarPorts.previous, ...persistedServices(restored)])
  driven.send({ kind: 'restore', date: host.date(), files: restored, outage })
  driven.send({ kind: 'cluster-size', nodes: deps.members() })
  await loaded
  if (config.dataDir !== '') disposables.defer(recordLastRun(host, disk, () => core.checks().length > 0))

  return {
    self: {
      services: () => core.services(),
      checks: () => core.checks(),
      exposedChecks: (service) => core.exposedChecks(service),
      async registerService(given, givenSidecar, confirm) {
        const use = serviceUse(given.service) ?? serviceUse(givenSidecar?.service)
        if (use !== undefined) await features.check(use, { Token: given.token })
        const registration = await withDefaults(given)
        const sidecar = givenSidecar && (await withDefaults(givenSidecar))
        const confirmed = confirm?.()
        await submit({ kind: 'register-service', registration, sidecar: sidecar && { ...sidecar, ...confirmed } })
      },
      deregisterService: (id) => submit({ kind: 'deregister-service', id }),
      registerCheck: (registration) => submit({ kind: 'register-check', registration }),
      deregisterCheck: (id) => submit({ kind: 'deregister-check', id }),
      sidecarPorts: config.sidecarPorts,
      maintain: (options) => submit({ kind: 'maintain', ...options }),
      updateCheck: (id, status, output) => submit({ kind: 'update-check', id, status, output, date: host.date() }),
      nextChange: (timeoutMs, signal) =>
        new Promise((resolve) => {
          const finish = (changed: boolean) => {
            cancel()
            watchers.delete(woken)
            signal.removeEventListener('abort', over)
            resolve(changed && !stopping.aborted)
          }
          const woken = () => finish(true)
          const over = () => finish(false)
          const cancel = host.wake(host.now() + timeoutMs, over)
          watchers.add(woken)
          signal.addEventListener('abort', over)
          if (signal.aborted || stopping.aborted) over()
        }),
    },
    async reload(fresh) {
      try {
        checkNewPorts(fresh)
        await load(fresh)
      } catch (error) {
        const what = kindOf(error) === 'invalid-check' ? 'checks' : 'services'
        throw new ConsulError('refused', `Failed reloading ${what}: ${messageOf(error)}`)
      }
    },
    start() {
      driven.sendNow({ kind: 'start' })
      central.start()
    },
    meta: () => core.meta(),
    counts: () => ({ services: core.services().length, checks: core.checks().length, ttls: core.ttls() }),
    clusterChanged(nodes) {
      driven.send({ kind: 'cluster-size', nodes })
      if (refusedUse === undefined || features.refusal(refusedUse) !== undefined) return
      // The last server without the feature is gone or upgraded: sync soon, as after an election.
      refusedUse = undefined
      driven.send({ kind: 'leader-changed' })
    },
    leaderChanged() {
      driven.send({ kind: 'leader-changed' })
      central.retryNow()
    },
    leaving: () => driven.sendNow({ kind: 'stop' }),
    flush: () => files.written(),
  }
}

/** The operation's name in Consul's `acl.blocked.*` metrics. */
function operationName(method: LocalCall['method'], args: object): string {
  const has = (name: string) => Boolean((args as Record<string, unknown>)[name])
  if (method === 'Catalog.Deregister') return `${has('ServiceID') ? 'service' : 'check'}.deregistration`
  if (has('Service')) return 'service.registration'
  return `${has('Check') || has('Checks') ? 'check' : 'node'}.registration`
}

function track(inFlight: Map<number, AbortController>, id: number): AbortSignal {
  const controller = new AbortController()
  inFlight.set(id, controller)
  return controller.signal
}

function abandon(inFlight: Map<number, AbortController>, id: number): void {
  const controller = inFlight.get(id)
  inFlight.delete(id)
  controller?.abort()
}
