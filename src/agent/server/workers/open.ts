/**
 * Lets a server's reads use every core: measures the load, and runs read workers while it is high
 * (docs/architecture.md). Until then it costs a counter per request, and without requests not even a timer.
 */

import { messageOf } from '../../../base/message-of.ts'
import type { OpenWatches } from '../../../base/metrics/callers.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Cancel, Drainable, HttpHandler, HttpLimits, Threads, UdpPort } from '../../../host/host.ts'
import { LIBC_REQUIREMENT } from '../../../host/net/libc.ts'
import type { Memory } from '../../../host/process/memory.ts'
import type { DnsOptions } from '../../../serve/dns.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { OnReload, ReloadableConfig } from '../../config/reload.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { AgentTls } from '../../network/tls/tls.ts'
import { MEMORY_SHARE } from '../../telemetry/memory.ts'
import type { Pool, PoolDeps } from './pool.ts'
import type { Settings } from './protocol.ts'
import { closeAfter, isLocalRead, isMovable, ReadMeter, type ServerRole } from './requests.ts'
import { Scaling, SHED_PER_POLL_MAX, workerBytes, workersInMemory } from './scaling.ts'

const POLL_MS: Millis = 250
const IDLE_WINDOW_MS: Millis = 1_000
/** Default maximum: every worker applies every write, and holds a copy of the state. */
const WORKERS_MAX = 8
/** How long a request for the metrics or the callers waits for those of the workers. */
const COLLECT_MS: Millis = 500

export interface ReadWorkersDeps
  extends Pick<PoolDeps, 'config' | 'nodeId' | 'host' | 'registry' | 'callers' | 'denials' | 'uses'> {
  tokens: AgentTokens
  tls: Pick<AgentTls, 'httpsSettings'>
  reloads: { onReload: OnReload }
}

type MainThread = Pick<PoolDeps, 'raft' | 'backend' | 'restoredAt'> & { dispatch: { isReady(): boolean } }
type RunningDeps = ReadWorkersDeps & MainThread & { threads: Threads; memory: Memory }

/** @returns undefined if this server cannot use workers */
export function openReadWorkers(deps: ReadWorkersDeps, server: MainThread): ReadWorkers | undefined {
  const { host, config } = deps
  const { threads, memory } = host
  const obstacle = obstacleIn(config)
  if (threads === undefined || memory === undefined || obstacle !== undefined) {
    const reason = obstacle ?? `they need ${LIBC_REQUIREMENT}`
    const warnIfWanted = ({ readWorkers }: Pick<RuntimeConfig, 'readWorkers'>) => {
      if (readWorkers.min > 0) host.log.warn('read workers are disabled', { reason })
    }
    warnIfWanted(config)
    deps.reloads.onReload(warnIfWanted)
    return undefined
  }
  return new ReadWorkers({ ...deps, ...server, threads, memory })
}

/** What the listeners need to share their work. */
export class ReadWorkers implements Drainable {
  readonly #deps: RunningDeps
  readonly #meter: ReadMeter
  readonly #scaling = new Scaling()
  readonly #role: ServerRole
  readonly #listeners: Pick<PoolDeps, 'http' | 'udp' | 'recurse' | 'reportDenial'> = {
    http: () => ({ status: 500, headers: [] }),
    udp: [],
    recurse: undefined,
    reportDenial: undefined,
  }
  #takeBusyMs = () => 0
  #polledAt: Instant = 0
  #cancelPoll: Cancel | undefined
  #isLoading = false
  #lacksMemory = false
  #stopping: Promise<void> | undefined
  #started = false
  #isRestarting = false
  #toShed = 0
  #idle = { cores: 0, ms: 0, readAt: Number.NEGATIVE_INFINITY }
  #cores = { count: 0, readAt: Number.NEGATIVE_INFINITY }
  #current: ReturnType<typeof reloadableOf>
  #pool: Pool | undefined

  constructor(deps: RunningDeps) {
    const { host, config, tokens, raft, dispatch } = deps
    this.#deps = deps
    this.#meter = new ReadMeter(host.now)
    this.#role = { isReady: () => dispatch.isReady(), isCaughtUp: raft.replica.isCaughtUp }
    this.#current = reloadableOf(config)
    deps.reloads.onReload((reloaded) => {
      this.#current = reloadableOf(reloaded)
      this.#pool?.publishSettings()
      if (this.#current.readWorkers.min > 0) this.#schedule()
    })
    deps.callers.collect = () => this.#openWatches()
    tokens.onChange(() => this.#pool?.publishSettings())
    host.metrics.gauge('workers.running', () => this.#pool?.size ?? 0)
    host.metrics.gauge('workers.serving', () => this.#pool?.serving ?? 0)
  }

  /** @returns the handler for the main thread's own connections */
  serveHttp(handle: HttpHandler): HttpHandler {
    const { http } = Object.assign(this.#listeners, { http: this.#withWorkerMetrics(handle) })
    return (request) => {
      if (!isLocalRead(request, this.#role, this.#deps.config.datacenter)) return http(request)
      if (this.#cancelPoll === undefined) this.#schedule()
      const response = this.#meter.http(handle, request)
      if (this.#toShed === 0 || !isMovable(request)) return response
      this.#toShed -= 1
      return closeAfter(request, response)
    }
  }

  handOver(protocol: 'HTTP' | 'HTTPS'): NonNullable<HttpLimits['handOver']> {
    const secure = protocol === 'HTTPS'
    return (socket, release) => {
      if (this.#pool?.handOver(socket, secure ? this.#deps.tls.httpsSettings() : undefined, release)) return true
      if (secure) this.#meter.handshake()
      return false
    }
  }

  serveDns(udp: readonly UdpPort[], recurse: DnsOptions['forward'], reportDenial: DnsOptions['reportDenial']): void {
    Object.assign(this.#listeners, { udp, recurse, reportDenial })
  }

  /** Counts a DNS query over UDP. */
  readonly countQuery = (): void => {
    this.#meter.query()
    if (this.#cancelPoll === undefined) this.#schedule()
  }

  /** Call once the listeners are open. */
  start(): void {
    this.#started = true
    if (this.#current.readWorkers.min > 0) this.#schedule()
  }

  async prepare(): Promise<string | undefined> {
    this.#isRestarting = true
    return this.#pool?.prepare()
  }

  cancel(): void {
    this.#isRestarting = false
    this.#pool?.cancel()
  }

  async drain(): Promise<void> {
    await this.#pool?.drain()
  }

  /** Ends the workers' blocking queries and connections. Idempotent. */
  stop(): Promise<void> {
    this.#cancelPoll?.()
    this.#toShed = 0
    this.#stopping ??= this.#pool?.stop() ?? Promise.resolve()
    return this.#stopping
  }

  #settings(): Settings {
    const { dns, translateWanAddrs, telemetry, rateLimited } = this.#current
    const { tokens } = this.#deps
    const own = { default: tokens.get('default'), dns: tokens.get('dns'), agent_recovery: tokens.get('agent_recovery') }
    return { reloadable: { dns, translateWanAddrs, telemetry }, tokens: own, rateLimited }
  }

  #schedule(): void {
    if (this.#cancelPoll !== undefined || !this.#started || this.#stopping !== undefined) return
    this.#takeBusyMs = this.#deps.host.busyMeter?.() ?? this.#takeBusyMs
    this.#polledAt = this.#deps.host.now()
    this.#cancelPoll = this.#deps.host.wake(this.#polledAt + POLL_MS, () => this.#poll())
  }

  #poll(): void {
    this.#cancelPoll = undefined
    const now = this.#deps.host.now()
    const elapsedMs = Math.max(1, now - this.#polledAt)
    const { readMs } = this.#meter.take()
    const others = this.#pool?.poll(elapsedMs) ?? { workersBusy: [], readMs: 0 }
    const load = {
      mainBusy: this.#takeBusyMs() / elapsedMs,
      workersBusy: others.workersBusy,
      reads: (readMs + others.readMs) / elapsedMs,
      idleCores: this.#idleCores(now),
    }
    const { min, max = Math.max(min, this.#defaultMax(now)) } = this.#current.readWorkers
    const wanted = this.#scaling.step(now, load, { min, max: this.#current.rateLimited ? 0 : max })
    const isActive = wanted > 0 || (this.#pool?.size ?? 0) > 0
    if (isActive && !this.#isRestarting) this.#resize(wanted, max)
    this.#toShed = (this.#pool?.serving ?? 0) > 0 ? SHED_PER_POLL_MAX : 0
    if (isActive || readMs > 0) this.#schedule()
  }

  /** Averaged over a second, since the kernel counts in coarse ticks. An operator who sets `max` has the last word. */
  #idleCores(now: Instant): number {
    if (this.#current.readWorkers.max !== undefined) return Number.POSITIVE_INFINITY
    if (now - this.#idle.readAt >= IDLE_WINDOW_MS) {
      const ms = this.#deps.threads.idleCpuMs()
      // The first reading after a pause says nothing about the present load.
      const isRecent = now - this.#idle.readAt < 3 * IDLE_WINDOW_MS
      const measured = isRecent ? ((ms ?? 0) - this.#idle.ms) / (now - this.#idle.readAt) : 0
      this.#idle = { cores: ms === undefined ? Number.POSITIVE_INFINITY : measured, ms: ms ?? 0, readAt: now }
    }
    return this.#idle.cores
  }

  /** One core gains nothing from threads. The quota of a container can change, so it is read again now and then. */
  #defaultMax(now: Instant): number {
    if (now - this.#cores.readAt > 60_000) this.#cores = { count: this.#deps.threads.usableCores(), readAt: now }
    return this.#cores.count < 2 ? 0 : Math.min(WORKERS_MAX, this.#cores.count)
  }

  #resize(wanted: number, max: number): void {
    const pool = this.#pool
    if (pool === undefined) return this.#loadPool()
    const { host, memory, threads } = this.#deps
    const { heapBytes, bufferBytes } = memory.usage()
    const stateBytes = heapBytes + bufferBytes
    const limitBytes = this.#current.memoryLimitMb * 2 ** 20 || memory.totalBytes() * MEMORY_SHARE
    const { planned, fitting } = workersInMemory(limitBytes, stateBytes)
    const mayStart = () => {
      const fits = pool.size < planned && threads.spareMemoryBytes() > 2 * workerBytes(stateBytes)
      if (!fits && !this.#lacksMemory)
        host.log.named('workers').info('not enough memory for another read worker', { running: pool.size })
      this.#lacksMemory = !fits
      return fits
    }
    pool.resize(wanted, { max, fitting, mayStart })
  }

  #loadPool(): void {
    if (this.#isLoading) return
    this.#isLoading = true
    import('./pool.ts').then(
      ({ Pool }) => {
        const settings = () => this.#settings()
        this.#pool = new Pool({ ...this.#deps, ...this.#listeners, isReady: this.#role.isReady, settings })
      },
      (error: unknown) => this.#deps.host.log.error('failed to load the read workers', { error: messageOf(error) }),
    )
  }

  async #openWatches(): Promise<OpenWatches[]> {
    const { host } = this.#deps
    const pool = this.#pool
    if (!pool?.size) return []
    return new Promise((resolve) => {
      const cancel = host.wake(host.now() + COLLECT_MS, () => resolve([]))
      void pool.openWatches().then(resolve).then(cancel)
    })
  }

  /** Without this, the metrics would lack the workers' requests of the last poll interval. */
  #withWorkerMetrics(handle: HttpHandler): HttpHandler {
    return (request) => {
      if (!this.#pool?.size || !request.url.startsWith('/v1/agent/metrics')) return handle(request)
      return new Promise<void>((resolve) => {
        const cancel = this.#deps.host.wake(this.#deps.host.now() + COLLECT_MS, resolve)
        void this.#pool!.collectMetrics().then(cancel).then(resolve)
      }).then(() => handle(request))
    }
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
