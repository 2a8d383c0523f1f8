/**
 * Lets a server's reads use every core: measures the load, and runs read workers while it is high (docs/architecture.md).
 * Until then it costs a counter per request, and without requests not even a timer.
 */
import { messageOf } from '../../base/message-of.ts'
import type { Instant, Millis } from '../../base/units.ts'
import type { Cancel, HttpHandler, HttpLimits, Threads, UdpPort } from '../../host/host.ts'
import type { Memory } from '../../host/process/memory.ts'
import type { DnsOptions } from '../../serve/dns.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { OnReload, ReloadableConfig } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { MEMORY_SHARE } from '../telemetry/memory.ts'
import type { AgentTls } from '../tls/tls.ts'
import type { Pool, PoolDeps } from './pool.ts'
import type { Settings } from './protocol.ts'
import { closeAfter, isLocalRead, isMovable, ReadMeter } from './requests.ts'
import { Scaling, SHED_PER_POLL_MAX, workerBytes, workersInMemory } from './scaling.ts'

const POLL_MS: Millis = 250
const IDLE_WINDOW_MS: Millis = 1_000
/** Default maximum: every worker applies every write, and holds a copy of the state. */
const WORKERS_MAX = 8
/** How long a request for the metrics waits for those of the workers. */
const COLLECT_MS: Millis = 500

export interface ReadWorkersDeps extends Pick<PoolDeps, 'config' | 'nodeId' | 'host' | 'registry'> {
  tokens: AgentTokens
  tls: Pick<AgentTls, 'httpsSettings'>
  reloads: { onReload: OnReload }
}

type Components = Pick<PoolDeps, 'raft' | 'backend' | 'restoredAt'> & { dispatch: { isReady(): boolean } }

/** What the listeners need to share their work. */
export interface ReadWorkers {
  /** @returns the handler for the main thread's own connections */
  serveHttp(handle: HttpHandler): HttpHandler
  handOver(protocol: 'HTTP' | 'HTTPS'): NonNullable<HttpLimits['handOver']>
  serveDns(ports: readonly UdpPort[], recurse: DnsOptions['forward']): void
  /** Counts a DNS query over UDP. */
  countQuery(): void
  /** Call once the listeners are open. */
  start(): void
  /** Ends the workers' blocking queries and connections. Idempotent. */
  stop(): Promise<void>
}

/** @returns undefined if this server cannot use workers */
export function openReadWorkers(deps: ReadWorkersDeps, server: Components): ReadWorkers | undefined {
  const { host, config } = deps
  const { threads, memory } = host
  const obstacle = obstacleIn(config)
  if (threads === undefined || memory === undefined || obstacle !== undefined) {
    const reason = obstacle ?? 'they need Linux on x64 or arm64, and Node.js 26'
    if (config.readWorkers.min > 0) host.log.warn('read workers are disabled', { reason })
    return undefined
  }
  return runReadWorkers(deps, server, threads, memory)
}

function runReadWorkers(deps: ReadWorkersDeps, server: Components, threads: Threads, memory: Memory): ReadWorkers {
  const { host, config, nodeId, registry, tokens, tls } = deps
  const { raft, backend, dispatch, restoredAt } = server
  let current = reloadableOf(config)
  let pool: Pool | undefined
  deps.reloads.onReload((reloaded) => {
    current = reloadableOf(reloaded)
    pool?.publishSettings()
    if (current.readWorkers.min > 0) schedule()
  })
  tokens.onChange(() => pool?.publishSettings())
  host.metrics.gauge('workers.running', () => pool?.size() ?? 0)
  host.metrics.gauge('workers.serving', () => pool?.serving() ?? 0)

  const meter = new ReadMeter(host.now)
  const scaling = new Scaling()
  const role = { isReady: () => dispatch.isReady(), isCaughtUp: raft.replica.isCaughtUp }
  const listeners: Pick<PoolDeps, 'http' | 'udp' | 'recurse'> = {
    http: () => ({ status: 500, headers: [] }),
    udp: [],
    recurse: undefined,
  }
  let takeBusyMs = () => 0
  let polledAt: Instant = 0
  let cancelPoll: Cancel | undefined
  let isLoading = false
  let lacksMemory = false
  let stopping: Promise<void> | undefined
  let started = false
  let toShed = 0
  let idle = { cores: 0, ms: 0, readAt: Number.NEGATIVE_INFINITY }
  let cores = { count: 0, readAt: Number.NEGATIVE_INFINITY }

  function settings(): Settings {
    const { dns, translateWanAddrs, telemetry, rateLimited } = current
    const own = { default: tokens.get('default'), dns: tokens.get('dns'), agent_recovery: tokens.get('agent_recovery') }
    return { reloadable: { dns, translateWanAddrs, telemetry }, tokens: own, rateLimited }
  }

  function schedule(): void {
    if (cancelPoll !== undefined || !started || stopping !== undefined) return
    takeBusyMs = threads.busyMeter()
    polledAt = host.now()
    cancelPoll = host.wake(polledAt + POLL_MS, poll)
  }

  function poll(): void {
    cancelPoll = undefined
    const now = host.now()
    const elapsedMs = Math.max(1, now - polledAt)
    const { readMs } = meter.take()
    const others = pool?.poll(elapsedMs) ?? { workersBusy: [], readMs: 0 }
    const load = {
      mainBusy: takeBusyMs() / elapsedMs,
      workersBusy: others.workersBusy,
      reads: (readMs + others.readMs) / elapsedMs,
      idleCores: idleCores(now),
    }
    const { min, max = Math.max(min, defaultMax(now)) } = current.readWorkers
    const wanted = scaling.step(now, load, { min, max: current.rateLimited ? 0 : max })
    const isActive = wanted > 0 || (pool?.size() ?? 0) > 0
    if (isActive) resize(wanted, max)
    toShed = (pool?.serving() ?? 0) > 0 ? SHED_PER_POLL_MAX : 0
    if (isActive || readMs > 0) schedule()
  }

  /** Averaged over a second, since the kernel counts in coarse ticks. An operator who sets `max` has the last word. */
  function idleCores(now: Instant): number {
    if (current.readWorkers.max !== undefined) return Number.POSITIVE_INFINITY
    if (now - idle.readAt >= IDLE_WINDOW_MS) {
      const ms = threads.idleCpuMs()
      // The first reading after a pause says nothing about the present load.
      const isRecent = now - idle.readAt < 3 * IDLE_WINDOW_MS
      const cores = ms === undefined ? Number.POSITIVE_INFINITY : isRecent ? (ms - idle.ms) / (now - idle.readAt) : 0
      idle = { cores, ms: ms ?? 0, readAt: now }
    }
    return idle.cores
  }

  /** One core gains nothing from threads. The quota of a container can change, so it is read again now and then. */
  function defaultMax(now: Instant): number {
    if (now - cores.readAt > 60_000) cores = { count: threads.usableCores(), readAt: now }
    return cores.count < 2 ? 0 : Math.min(WORKERS_MAX, cores.count)
  }

  function resize(wanted: number, max: number): void {
    if (pool === undefined) return void loadPool()
    const { heapBytes, bufferBytes } = memory.usage()
    const stateBytes = heapBytes + bufferBytes
    const limitBytes = current.memoryLimitMb * 2 ** 20 || memory.totalBytes() * MEMORY_SHARE
    const { planned, fitting } = workersInMemory(limitBytes, stateBytes)
    const mayStart = () => {
      const fits = pool!.size() < planned && threads.spareMemoryBytes() > 2 * workerBytes(stateBytes)
      if (!fits && !lacksMemory)
        host.log.named('workers').info('not enough memory for another read worker', { running: pool!.size() })
      lacksMemory = !fits
      return fits
    }
    pool.resize(wanted, { max, fitting, mayStart })
  }

  function loadPool(): void {
    if (isLoading) return
    isLoading = true
    import('./pool.ts').then(
      ({ makePool }) => {
        const { http, udp, recurse } = listeners
        pool = makePool({
          host,
          config,
          nodeId,
          registry,
          raft,
          backend,
          isReady: role.isReady,
          restoredAt,
          http,
          udp,
          recurse,
          settings,
        })
      },
      (error: unknown) => host.log.error('failed to load the read workers', { error: messageOf(error) }),
    )
  }

  /** Without this, the metrics would lack the workers' requests of the last poll interval. */
  function withWorkerMetrics(handle: HttpHandler): HttpHandler {
    return (request) => {
      if (pool === undefined || pool.size() === 0 || !request.url.startsWith('/v1/agent/metrics'))
        return handle(request)
      return new Promise<void>((resolve) => {
        const cancel = host.wake(host.now() + COLLECT_MS, resolve)
        void pool!.collectMetrics().then(cancel).then(resolve)
      }).then(() => handle(request))
    }
  }

  return {
    serveHttp(handle) {
      const { http } = Object.assign(listeners, { http: withWorkerMetrics(handle) })
      return (request) => {
        if (!isLocalRead(request, role, config.datacenter)) return http(request)
        if (cancelPoll === undefined) schedule()
        const response = meter.http(handle, request)
        if (toShed === 0 || !isMovable(request)) return response
        toShed -= 1
        return closeAfter(request, response)
      }
    },

    handOver: (protocol) => (socket, release) => {
      const secure = protocol === 'HTTPS'
      if (pool?.handOver(socket, secure ? tls.httpsSettings() : undefined, release)) return true
      if (secure) meter.handshake()
      return false
    },

    serveDns: (udp, recurse) => void Object.assign(listeners, { udp, recurse }),

    countQuery() {
      meter.query()
      if (cancelPoll === undefined) schedule()
    },

    start() {
      started = true
      if (current.readWorkers.min > 0) schedule()
    },

    stop() {
      cancelPoll?.()
      toShed = 0
      stopping ??= pool?.stop() ?? Promise.resolve()
      return stopping
    },
  }
}

function reloadableOf(config: ReloadableConfig) {
  const { readWorkers, memoryLimitMb, dns, translateWanAddrs, telemetry, rpcRate, requestLimits } = config
  const rateLimited = Number.isFinite(rpcRate) || requestLimits.mode !== 'disabled'
  return { readWorkers, memoryLimitMb, dns, translateWanAddrs, telemetry, rateLimited }
}

/** Why all requests have to pass through the main thread, if they do. */
function obstacleIn({ audit, acl, datacenter, primaryDatacenter }: RuntimeConfig): string | undefined {
  if (audit.length > 0) return 'the audit log records every request in order'
  const resolvesRemotely = acl.enabled && datacenter !== primaryDatacenter && !acl.tokenReplication
  return resolvesRemotely ? 'tokens are not replicated to this datacenter' : undefined
}
