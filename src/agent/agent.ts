/**
 * Assembles one agent: its identity, data directory, cluster role (server.ts or client.ts) and listeners. Embedders use
 * the `Agent` returned here. Consul's own semantics are implemented in lower layers.
 */

import { CarryOver } from '../base/carry-over.ts'
import { close, Disposables, stop as stopPart } from '../base/disposables.ts'
import { ignoreError } from '../base/ignore-error.ts'
import { keepRecentProblems } from '../base/logging/recent-problems.ts'
import { limitRepeatedErrors } from '../base/logging/repeated-errors.ts'
import { messageOf } from '../base/message-of.ts'
import type { Interval } from '../base/metrics/metrics.ts'
import { joinHostPort, socketPath } from '../base/net/host-port.ts'
import { type Index, type Instant, NANOS_PER_MS } from '../base/text/units.ts'
import { watchDisk } from '../host/disk/watched-disk.ts'
import type { Address, Host, Listener } from '../host/host.ts'
import { Paths } from '../host/net/paths.ts'
import { settledWithin, sleep } from '../host/sleep.ts'
import { makeCertSigner } from '../host/x509/signer.ts'
import { ConsulError } from '../model/errors.ts'
import type { Caller } from '../model/rpc.ts'
import { openAudit } from './acl/audit.ts'
import { recordDenials } from './acl/denials/open.ts'
import { type AgentTokens, openTokens } from './acl/tokens.ts'
import { secretsIn } from './config/input/secrets.ts'
import { type ConfigFiles, makeReloads } from './config/reload.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { UseRecorder } from './dispatch/use/recorder.ts'
import type { Bootstrap, BootstrapDeps } from './enrollment/auto-config/bootstrap.ts'
import { openDns, openHttp } from './listeners.ts'
import { bindGrpcPorts, type GrpcPorts } from './mesh/grpc/ports.ts'
import { hasGossipKey } from './network/gossip/keyring.ts'
import { findNodeId } from './network/node-id.ts'
import { watchExpiry } from './network/tls/expiry.ts'
import { makeHandshakeLog } from './network/tls/handshake-log.ts'
import { openTls } from './network/tls/tls.ts'
import type { NodeDeps, RunningNode } from './node.ts'
import { type Restarter, Restarts } from './operations/restart/restarts.ts'
import { recordCallers } from './telemetry/callers.ts'
import { logStalls } from './telemetry/stalls.ts'
import { startTelemetry } from './telemetry/telemetry.ts'

export interface Agent extends Caller {
  readonly nodeName: string
  readonly nodeId: string
  readonly datacenter: string
  /** URL of the first HTTP listener, or else the first HTTPS one, without a trailing slash; "" if there is none. */
  readonly http: string
  /** Address of the DNS listener (UDP and TCP); undefined if DNS is disabled. */
  readonly dns: Address | undefined
  /**
   * Resolves once there is a leader and this node is in the catalog, as far as the agent's token can tell. Rejects if
   * the agent stops first.
   */
  readonly ready: Promise<void>
  /** Resolves after shutdown. Rejects if the agent stopped because of a fatal error. */
  readonly ended: Promise<void>
  /** Leaves the cluster gracefully. Listeners stay open until `stop`. */
  leave(): Promise<void>
  /** Reloads the configuration and applies the reloadable settings. If it is invalid, rejects and changes nothing. */
  reload(): Promise<void>
  /** Closes the listeners and releases the data directory. Acknowledged writes are preserved. Idempotent. */
  stop(): Promise<void>
}

/** Adds what only `consul agent` uses, and embedders do not see. */
export interface StartedAgent extends Agent {
  stop(options?: StopOptions): Promise<void>
}

export interface StopOptions {
  /** The agent is about to be started again, so the others wait for it as during `consul restart`. */
  isRestart?: boolean
}

/** Timeout of `ready`; long enough for an election. */
const READY_WAIT_MS = 60_000
/** Retry delay of `ready`: a client agent without known servers fails immediately. */
const READY_RETRY_MS = 50

/** After this time, a shutdown no longer waits for a component, so that a hung disk cannot keep the ports open. */
const SHUTDOWN_MS = 10_000
/** The time that each of the remaining components then gets. */
const LATE_STOP_MS = 1_000

export interface StartOptions {
  /** Called once the node ID is known, before the agent does anything visible to others. */
  identified?(nodeId: string, isGossipEncrypted: boolean): void
  /** Called once telemetry has started, with a function that returns the last completed metrics interval. */
  measuring?(latest: () => Interval): void
  /**
   * Loads the configuration again from its source, and throws if it is invalid.
   * @param given settings from the servers (auto_config), which have the lowest precedence
   */
  reread?(given?: Record<string, unknown>): RuntimeConfig | Promise<RuntimeConfig>
  /** Like `reread`, but without any effect. */
  inspect?: ConfigFiles['read']
  /** Called with the new configuration after a successful reload. */
  reloaded?(config: RuntimeConfig): void
  /** Cancels a startup that is waiting for servers, such as that of a client agent without a certificate. */
  signal?: AbortSignal
  /** Holds the state of the previous program after a restart, and collects the state for the next one. */
  carryOver?: CarryOver
  /** If absent, the agent refuses to restart. */
  restarter?: Restarter
}

/** @throws an error naming the address, file or setting that prevents startup; all resources are released first */
export async function startAgentOn(
  initialConfig: RuntimeConfig,
  baseHost: Host,
  options: StartOptions = {},
): Promise<StartedAgent> {
  const hideSecrets = secretsHider(baseHost)
  let config = initialConfig
  hideSecrets(config)
  const { carryOver = new CarryOver() } = options
  const lifecycle = makeLifecycle(config, baseHost)
  const { disposables, ended, stop } = lifecycle
  try {
    const problems = disposables.adopt(keepRecentProblems(baseHost.log, baseHost.now), stopPart)
    const opened = await baseHost.disk(config.dataDir, config.encryption)
    const disk = watchDisk(opened, config.dataDir, baseHost, baseHost.log)
    disposables.defer(disk.stopWatching)
    disposables.adopt(disk, close)
    options.signal?.addEventListener('abort', disk.enforceDeadlines)
    const nodeId = await findNodeId(config, baseHost, disk)
    const { dataDir, server } = config
    const telemetry = await startTelemetry(config.telemetry, baseHost, { nodeId, dataDir, server }, disposables)
    const registry = telemetry.registry
    options.measuring?.(() => registry.latest())
    const callers = recordCallers(baseHost, disposables)
    const { log } = disposables.adopt(limitRepeatedErrors(baseHost, baseHost.log), stopPart)
    const uses = new UseRecorder(baseHost, config.datacenter, callers)
    const host = { ...baseHost, log, metrics: registry, callers, uses, paths: new Paths() }
    options.identified?.(nodeId, await hasGossipKey(config, disk))
    const stopAgent = (failure?: Error) => void stop(failure).catch(ignoreError('`ended` rejects with it'))
    const credentials = await openCredentials({ config, host, disk, carryOver, stopAgent, disposables }, options)
    const { tls, tokens, signer, expiry, enrollment, bootstrap } = credentials
    config = bootstrap?.config ?? config
    if (bootstrap !== undefined) hideSecrets(config)
    const reloads = makeReloads(host.log, bootstrap?.reread ?? options.reread)
    const { onReload, onReread } = reloads
    onReread(hideSecrets)
    // The encryption keys and TLS files are reloaded first, because a failure there can still reject the reload.
    onReload((fresh) => disk.changeKeys?.(fresh.encryption))
    onReread((fresh) => tls.reload({ ...fresh, ports: config.ports }))
    onReload((fresh) => expiry.configure({ tls: fresh.tls, ports: config.ports }))
    if (enrollment !== undefined) onReread((fresh) => enrollment.own.configure(fresh))
    onReload((fresh) => tokens.configure(fresh.acl))
    const grpc = await bindGrpcPorts({ config, host, tls, disposables })
    config = { ...config, ports: { ...config.ports, ...grpc.ports } }
    const configFiles = options.inspect && { read: options.inspect, given: () => bootstrap?.given(), applied: config }
    const running = () => ({ nodeId, given: bootstrap?.given() })
    const restarts = new Restarts({ host, carryOver, restarter: options.restarter, running, stopAgent })
    const deps = {
      config,
      grpc,
      nodeId,
      host,
      disk,
      tokens,
      tls,
      signer,
      stopAgent,
      reloads,
      carryOver,
      restarts,
      configFiles,
      registry,
      callers,
      uses,
      denials: await recordDenials(config, host),
      problems,
      disposables,
      expiry,
      bootstrap,
      enrollment,
    }
    const node = await lifecycle.startNode(deps)
    const { backend } = node
    const { dns, http } = await openListeners(deps, node)
    onReload((fresh) => telemetry.reload(fresh.telemetry))
    onReread((fresh) => {
      options.reloaded?.(fresh)
      if (configFiles !== undefined) configFiles.applied = fresh
    })
    disposables.defer(logStalls(host, backend))
    disk.enforceDeadlines()
    node.opened()
    await node.joinAtStart()
    restarts.enable(node.restartRole)
    let ready: Promise<void> | undefined
    return {
      nodeName: config.nodeName,
      nodeId,
      datacenter: config.datacenter,
      http: urlOf('http', http.http[0]) || urlOf('https', http.https[0]),
      dns: dns[0]?.address,
      get ready() {
        ready ??= whenReady(backend, config, tokens, host.now() + READY_WAIT_MS, host)
        return ready
      },
      ended,
      call: (method, args, context) => backend.call(method, args, context),
      peek: (method, args) => backend.peek(method, args),
      leave: () => node.leave(),
      reload: () => reloads.reload(),
      stop: (options) => stop(undefined, options?.isRestart),
    }
  } catch (error) {
    await lifecycle
      .end()
      .catch((shutdownError: unknown) => baseHost.log.error('failed to shut down', { error: messageOf(shutdownError) }))
    throw error
  }
}

async function openListeners(deps: NodeDeps & { grpc: GrpcPorts }, { backend, workers }: RunningNode) {
  const { config, host, tls, grpc, enrollment, restarts, carryOver, disposables } = deps
  const { onReload } = deps.reloads
  const served = { backend, workers, restarts, carryOver }
  const dns = await openDns(config, host, { ...served, grpc }, disposables, onReload)
  const audit = await openAudit({ sinks: config.audit, host, backend, disposables, onReload })
  const http = await openHttp(config, host, { ...served, audit, dns }, tls, disposables, onReload)
  grpc.open(audit)
  if (enrollment !== undefined) Object.assign(enrollment, { audit, isAuditReady: true })
  return { dns, http }
}

/** Opens what the agent identifies itself with, and fetches the parts of it that come from the servers. */
async function openCredentials(
  {
    config,
    host,
    disk,
    carryOver,
    stopAgent,
    disposables,
  }: Pick<NodeDeps, 'config' | 'host' | 'disk' | 'carryOver' | 'stopAgent' | 'disposables'>,
  options: StartOptions,
) {
  const tls = await openTls(config, makeHandshakeLog(host), () => host.now())
  const isIncomplete = config.autoConfig.client?.by === 'auto_config'
  const tokens = disposables.adopt(await openTokens(config.acl, { disk, host, carryOver, isIncomplete }), stopPart)
  const signer = disposables.adopt(host.certSigner?.() ?? makeCertSigner(), stopPart)
  const expiry = watchExpiry(host, host.log, config.telemetry.certificate)
  disposables.defer(expiry.stop)
  expiry.configure(config)
  const enrollmentDeps = { config, host, disk, tls, tokens, expiry, signer, carryOver, stopAgent, disposables }
  const enrollment =
    config.enrollment &&
    (await (await import('./enrollment/open.ts')).openEnrollment(enrollmentDeps, config.enrollment))
  const { search: finder, refreshSoon: onUnknownToken } = enrollment ?? {}
  const bootstrap = await bootstrapFromServers(
    { config, host, disk, tls, tokens, signer, expiry, carryOver, finder, onUnknownToken },
    options,
  )
  return { tls, tokens, signer, expiry, enrollment, bootstrap }
}

/** Runs auto-config or auto-encrypt on a client agent that uses them; otherwise returns undefined. */
async function bootstrapFromServers(
  deps: Omit<BootstrapDeps, 'reread'>,
  { reread, signal = new AbortController().signal }: StartOptions,
): Promise<Bootstrap | undefined> {
  const { config } = deps
  if (config.autoConfig.client === undefined) return undefined
  const { bootstrapAgent } = await import('./enrollment/auto-config/bootstrap.ts')
  return bootstrapAgent({ ...deps, reread: (given) => reread?.(given) ?? config }, signal)
}

/** Creates an agent's single shutdown path, which works at any stage of startup. */
function makeLifecycle(config: RuntimeConfig, host: Host) {
  const { log } = host
  const kind = config.server ? 'server' : 'client'
  const disposables = new Disposables()
  let nodeStarted = false
  let restarts: Restarts | undefined
  let node: RunningNode | undefined
  let stopping: Promise<void> | undefined
  let finish: (failure?: unknown) => void = () => {}
  const ended = new Promise<void>((done, fail) => {
    finish = (failure) => (failure === undefined ? done() : fail(failure))
  })
  ended.catch(ignoreError('nobody has to await `ended`'))

  function end(): Promise<void> {
    if (nodeStarted) log.named(kind).info(`shutting down ${kind}`)
    // Listeners wait for in-flight requests when they close, so end blocking queries first.
    node?.rejectRequests()
    const deadline = host.now() + SHUTDOWN_MS
    return disposables.disposeAsync(async (result) => {
      if (!(result instanceof Promise)) return
      if (await settledWithin(host, Math.max(LATE_STOP_MS, deadline - host.now()), result)) return result
      throw new Error(`a component did not stop within ${SHUTDOWN_MS / 1000}s; check whether a disk hangs`)
    })
  }

  async function shutdown(failure: Error | undefined, isRestart: boolean): Promise<void> {
    log.info('Requesting shutdown')
    const announcement = restarts?.disable(isRestart)
    try {
      if (announcement !== undefined) await announcement
      // A restart carries the uses over.
      const report = failure === undefined && !isRestart ? node?.reportLastUses() : undefined
      if (report !== undefined) await report
      const handover = failure === undefined ? node?.handOver?.() : undefined
      if (handover !== undefined) await handover
      await end()
      log.info(`consul ${kind} down`)
      log.info('shutdown complete')
      finish(failure)
    } catch (error) {
      finish(failure ?? error)
      throw error
    }
  }

  return {
    disposables,
    ended,
    end,
    /** Imports on demand, so that a client agent never loads server code. */
    async startNode(deps: NodeDeps): Promise<RunningNode> {
      nodeStarted = true
      restarts = deps.restarts
      const start = config.server
        ? (await import('./server.ts')).startServer
        : (await import('./client.ts')).startClient
      node = await start(deps)
      return node
    },
    stop(failure?: Error, isRestart = false): Promise<void> {
      stopping ??= shutdown(failure, isRestart)
      return stopping
    },
  }
}

/** Errors that are expected before the first election, when tokens do not exist yet either. */
const STARTUP_ERRORS = new Set(['no-leader', 'no-servers', 'acl-not-found'])

async function whenReady(
  caller: Caller,
  { nodeName, acl }: RuntimeConfig,
  tokens: Pick<AgentTokens, 'forAgent'>,
  until: Instant,
  host: Host,
): Promise<void> {
  for (let index: Index = 0; ;) {
    const leftMs = until - host.now()
    try {
      const wait = { MinQueryIndex: index, MaxQueryTime: Math.max(1, leftMs) * NANOS_PER_MS }
      const args = { ...wait, Node: nodeName, Token: tokens.forAgent() || acl.initialManagement }
      const { NodeServices, Index, ResultsFilteredByACLs } = await caller.call('Catalog.NodeServiceList', args)
      // A result filtered by ACLs also shows that the node exists.
      if (NodeServices.Node !== null || ResultsFilteredByACLs === true) return
      // Filtering is not revealed to the anonymous token, so the leader's response has to do.
      if (args.Token === '' && acl.enabled && acl.defaultPolicy === 'deny') return
      if (leftMs < 0) throw new ConsulError('refused', `${nodeName} has not appeared in the catalog`)
      index = Index
    } catch (error) {
      const isRetryable = error instanceof ConsulError && STARTUP_ERRORS.has(error.code)
      if (!isRetryable || leftMs < 0) throw error
      await sleep(host, READY_RETRY_MS)
    }
  }
}

/** A Unix socket address is already a URL. */
function urlOf(scheme: 'http' | 'https', listener: Listener | undefined): string {
  if (listener === undefined) return ''
  const { host, port } = listener.address
  return socketPath(host) === undefined ? `${scheme}://${joinHostPort(host, port)}` : host
}

function secretsHider({ log }: Host): (config: RuntimeConfig) => void {
  return ({ settings }) => {
    for (const secret of secretsIn(settings)) log.secrets.hide(secret)
  }
}
