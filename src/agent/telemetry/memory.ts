/**
 * Tracks live memory against the agent's limit. Every server holds the same state, so a state that outgrew the limit
 * would abort all of them together: the leader stops accepting growth before that (raft/growth.ts). It also sets the
 * budgets of transfers, caches and the Raft log, so that these give way before the leader refuses anything. What
 * requests hold for a while is no reason to refuse the writes of others (lasting-memory.ts).
 *
 * Only a full collection tells live data from garbage, so the estimate rises only after one. V8 collects more often as
 * the heap nears its own limit; for a lower limit, and to notice deletions, a collection is requested.
 */
import { CACHES, type CacheBudget } from '../../base/cache/cache-budget.ts'
import { TRANSFER_LIMITS, transferLimitsOf } from '../../base/limits/transfer-budget.ts'
import type { Fields, Log } from '../../base/logging/log.ts'
import type { Millis } from '../../base/text/units.ts'
import type { LogBytes } from '../../core/raft/log.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Memory, MemoryUsage } from '../../host/process/memory.ts'
import { everyAligned } from '../../host/sleep.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { LastingMemory, type StateGrowth } from './lasting-memory.ts'

/**
 * The default memory limit, as a fraction of the machine's or the cgroup's memory. The bin/consul launcher sets V8's
 * heap limit to the same fraction.
 */
export const MEMORY_SHARE = 0.75

/** The budget of all caches, as a fraction of the memory limit. */
export const CACHE_SHARE = 1 / 8
/** What remains of it once memory has been full: enough for the tokens and filters in use. */
const REDUCED_CACHE_SHARE = 1 / 128

/** The Raft log may always take this fraction of the limit before a snapshot shortens it. */
const LOG_SHARE_MIN = 1 / 32
/** However small the state. Half of it holds the default `raft_trailing_logs` of ordinary writes. */
const OLD_LOG_BYTES_MIN = 32 << 20
/** The log does not count as used up to this fraction, so that writes go on while that snapshot is taken. */
const UNCOUNTED_LOG_SHARE = 1 / 5
/** Large writes wait once the log is this many times its room. */
const OVERFULL_LOG_FACTOR = 1.25
/**
 * While requests fill the memory, the state may still grow by this fraction of the limit. It is bounded because such
 * memory can stay too, as that of open watches does.
 */
const OVERDRAFT_SHARE = 1 / 8

/**
 * Memory pressure levels, in rising order. `high` only warns; `full` rejects writes that add rows to the state store;
 * `critical` rejects updates too.
 */
export const PRESSURES = ['normal', 'high', 'full', 'critical'] as const
export type Pressure = (typeof PRESSURES)[number]

/** The share of the limit at which each level begins. */
const THRESHOLDS: Record<Pressure, number> = { normal: 0, high: 0.65, full: 0.8, critical: 0.9 }
/** A level ends this far below its threshold, so that it does not flap. */
const HYSTERESIS = 0.03
const POLL_MS: Millis = 1_000
/**
 * Delay before measuring again after a collection, because V8 frees dead buffers on another thread shortly afterwards.
 */
const SWEEP_MS: Millis = 50
const WARN_INTERVAL_MS: Millis = 300_000
const MB = 1 << 20

export interface MemoryWatchDeps {
  host: Pick<Host, 'now' | 'wake' | 'metrics' | 'memory'>
  config: Pick<RuntimeConfig, 'memoryLimitMb'>
  onReload: OnReload
  isServer: boolean
  caches?: CacheBudget
  log: Log
}

export interface MemoryWatch {
  /** At most `high` while only requests fill the memory. */
  pressure(): Pressure
  /** The room for the Raft log: what remains until the pressure would be high. */
  logBytesMax(): number
  /** The room for its older entries: about the size of the state, beyond which a snapshot is cheaper to send. */
  oldLogBytesMax(): number
  /** Call on a server once its log is loaded, with the size of the entries in memory. */
  watchRaftLog(size: () => LogBytes): void
  /** Whether a log of this size has so far outgrown its room that it would count as used memory once it is loaded. */
  isLogOverfull(bytes: number): boolean
  /** Call on a server once its state is loaded, and whenever a snapshot has replaced it. */
  watchState(growth: () => StateGrowth): void
  stop(): void
}

const UNMEASURED: MemoryWatch = {
  pressure: () => 'normal',
  logBytesMax: () => Number.POSITIVE_INFINITY,
  oldLogBytesMax: () => Number.POSITIVE_INFINITY,
  watchRaftLog() {},
  isLogOverfull: () => false,
  watchState() {},
  stop() {},
}

export function watchMemory(deps: MemoryWatchDeps): MemoryWatch {
  return deps.host.memory === undefined ? UNMEASURED : new MeasuredMemory(deps, deps.host.memory)
}

class MeasuredMemory implements MemoryWatch {
  readonly #deps: MemoryWatchDeps
  readonly #memory: Memory
  readonly #caches: CacheBudget
  readonly #heapLimit: number
  readonly #unsubscribe: () => void
  readonly #lasting = new LastingMemory()
  #limit = 0
  #live: MemoryUsage = { heapBytes: 0, bufferBytes: 0 }
  /** The level of all live memory, and the one that decides about writes. */
  #livePressure: Pressure = 'normal'
  #pressure: Pressure = 'normal'
  /** Without the log. Absent until `watchState`. */
  #lastingBytes: number | undefined
  /** The lasting memory when the live memory was last below `full`. */
  #lastingBytesBefore = 0
  #warnAt = 0
  #cacheShare = CACHE_SHARE
  /** Entries that were dropped since the last collection can survive the next one, if it had already begun. */
  #collectedLogBytes = 0
  #raftLog = (): LogBytes => ({ bytes: 0, droppedBytes: 0 })
  #growth: (() => StateGrowth) | undefined
  readonly #cancelPoll: Cancel
  #cancelSweep: Cancel = () => {}

  constructor(deps: MemoryWatchDeps, memory: Memory) {
    const { host, config, onReload, caches = CACHES } = deps
    this.#deps = deps
    this.#memory = memory
    this.#caches = caches
    this.#heapLimit = memory.heapLimitBytes()
    this.#setLimit(config.memoryLimitMb)
    this.#resizeCaches()
    this.#cancelPoll = everyAligned(host, POLL_MS, () => this.#poll())
    this.#unsubscribe = memory.onCollected(() => this.#onCollected())
    onReload((reloaded) => {
      this.#setLimit(reloaded.memoryLimitMb)
      this.#update(this.#live)
    })
    host.metrics.gauge('runtime.heap_limit_bytes', () => this.#heapLimit)
    host.metrics.gauge('runtime.memory_limit_bytes', () => this.#limit)
    host.metrics.gauge('runtime.cache_bytes', () => caches.bytes)
    host.metrics.gauge('runtime.memory_utilization', () => this.#shareOf(this.#live))
  }

  pressure(): Pressure {
    return this.#pressure
  }

  readonly logBytesMax = (): number =>
    Math.max(this.#limit * LOG_SHARE_MIN, this.#limit * THRESHOLDS.high - totalOf(this.#live))

  readonly oldLogBytesMax = (): number =>
    Math.max(OLD_LOG_BYTES_MIN, this.#live.heapBytes + (this.#growth?.().packedBytes ?? 0))

  watchRaftLog(size: () => LogBytes): void {
    this.#raftLog = size
  }

  isLogOverfull(bytes: number): boolean {
    return bytes > Math.max(this.logBytesMax() * OVERFULL_LOG_FACTOR, this.#limit * UNCOUNTED_LOG_SHARE)
  }

  watchState(growth: () => StateGrowth): void {
    this.#growth = growth
    this.#lasting.reset()
    this.#measure()
  }

  stop(): void {
    this.#cancelPoll()
    this.#cancelSweep()
    this.#unsubscribe()
  }

  #setLimit(configuredMb: number): void {
    this.#limit = memoryLimitBytes(this.#deps.host, configuredMb)
    Object.assign(TRANSFER_LIMITS, transferLimitsOf(this.#limit))
  }

  #resizeCaches(): void {
    this.#caches.resize(Math.floor(Math.min(this.#limit, this.#heapLimit) * this.#cacheShare))
  }

  #poll(): void {
    const current = this.#measure()
    this.#update(lowerOf(this.#live, current))
    if (isAtLeast(this.#livePressure, 'full') || this.#pressureOf(current) !== this.#livePressure)
      this.#memory.collect()
  }

  #onCollected(): void {
    const { host } = this.#deps
    const collected = this.#measure()
    this.#collectedLogBytes = this.#raftLog().droppedBytes
    this.#cancelSweep()
    if (isAtLeast(this.#livePressure, this.#pressureOf(collected))) this.#update(collected)
    else this.#cancelSweep = host.wake(host.now() + SWEEP_MS, () => this.#update(lowerOf(collected, this.#measure())))
  }

  /** Also updates the lasting memory. */
  #measure(): MemoryUsage {
    const { heapBytes, bufferBytes } = this.#memory.usage()
    const { bytes, droppedBytes } = this.#raftLog()
    if (this.#growth !== undefined)
      this.#lastingBytes = totalOf(
        this.#lasting.update({ heapBytes, bufferBytes: bufferBytes - bytes }, this.#growth()),
      )
    const logBytes = Math.min(bytes + droppedBytes - this.#collectedLogBytes, this.#limit * UNCOUNTED_LOG_SHARE)
    return { heapBytes, bufferBytes: Math.max(0, bufferBytes - logBytes) }
  }

  #shareOf(usage: MemoryUsage): number {
    return Math.max(usage.heapBytes / this.#heapLimit, totalOf(usage) / this.#limit)
  }

  #pressureOf(usage: MemoryUsage): Pressure {
    return levelOf(this.#shareOf(usage), this.#livePressure)
  }

  /** Reduces the caches if memory is full, until it is back to normal. @returns the usage without what was evicted */
  #fitCaches(usage: MemoryUsage): MemoryUsage {
    const level = this.#pressureOf(usage)
    if (level !== 'high') this.#cacheShare = level === 'normal' ? CACHE_SHARE : REDUCED_CACHE_SHARE
    const before = this.#caches.bytes
    this.#resizeCaches()
    return without(usage, before - this.#caches.bytes)
  }

  #writePressure(): Pressure {
    const lastingBytes = this.#lastingBytes
    if (lastingBytes === undefined) return this.#livePressure
    if (!isAtLeast(this.#livePressure, 'full')) {
      this.#lastingBytesBefore = lastingBytes
      return this.#livePressure
    }
    if (lastingBytes - this.#lastingBytesBefore > this.#limit * OVERDRAFT_SHARE) return this.#livePressure
    const logShare = Math.max(0, this.#raftLog().bytes / this.#limit - UNCOUNTED_LOG_SHARE)
    // Beyond the heap's own limit the process aborts, whatever fills it.
    const share = Math.max(this.#live.heapBytes / this.#heapLimit, lastingBytes / this.#limit + logShare)
    return levelOf(Math.max(THRESHOLDS.high, Math.min(share, this.#shareOf(this.#live))), this.#pressure)
  }

  #update(usage: MemoryUsage): void {
    const { host, log, isServer } = this.#deps
    const before = this.#pressure
    this.#live = this.#fitCaches(usage)
    this.#livePressure = this.#pressureOf(this.#live)
    this.#pressure = this.#writePressure()
    TRANSFER_LIMITS.isMemoryFull = isAtLeast(this.#livePressure, 'full')
    if (this.#pressure === before && (before === 'normal' || host.now() < this.#warnAt)) return
    this.#warnAt = host.now() + WARN_INTERVAL_MS
    logPressure(log, this.#pressure, isServer, {
      used_mb: Math.round(totalOf(this.#live) / MB),
      limit_mb: Math.round(this.#limit / MB),
      heap_mb: Math.round(this.#live.heapBytes / MB),
      heap_limit_mb: Math.round(this.#heapLimit / MB),
    })
  }
}

const totalOf = ({ heapBytes, bufferBytes }: MemoryUsage): number => heapBytes + bufferBytes

function levelOf(share: number, current: Pressure): Pressure {
  const margin = (level: Pressure) => (isAtLeast(current, level) ? HYSTERESIS : 0)
  return PRESSURES.findLast((level) => share >= THRESHOLDS[level] - margin(level))!
}

function logPressure(log: Log, pressure: Pressure, isServer: boolean, fields: Fields): void {
  const advice = `${isServer ? 'delete data, ' : ''}add memory or raise proconsul.memory_limit_mb`
  if (pressure === 'normal') log.info('memory use is back to normal', fields)
  else if (pressure === 'high' || !isServer) log.warn(`memory use is near the limit: ${advice}`, fields)
  else log.error(`memory is full; whenever this server leads, it refuses writes that grow the state: ${advice}`, fields)
}

export function isAtLeast(pressure: Pressure, level: Pressure): boolean {
  return PRESSURES.indexOf(pressure) >= PRESSURES.indexOf(level)
}

/** An estimate until the next collection. It is not known how the freed bytes divide between heap and buffers. */
function without({ heapBytes, bufferBytes }: MemoryUsage, freedBytes: number): MemoryUsage {
  const remaining = Math.max(0, 1 - freedBytes / Math.max(1, heapBytes + bufferBytes))
  return { heapBytes: heapBytes * remaining, bufferBytes: bufferBytes * remaining }
}

/**
 * Every measurement may include garbage and so is an upper bound on live memory; the lower one is the better estimate.
 */
function lowerOf(a: MemoryUsage, b: MemoryUsage): MemoryUsage {
  return { heapBytes: Math.min(a.heapBytes, b.heapBytes), bufferBytes: Math.min(a.bufferBytes, b.bufferBytes) }
}

/** @param configuredMb `memory_limit_mb`; 0 for a share of the machine's or container's memory */
export function memoryLimitBytes({ memory }: Pick<Host, 'memory'>, configuredMb: number): number {
  return configuredMb > 0 ? configuredMb * MB : Math.floor((memory?.totalBytes() ?? 0) * MEMORY_SHARE)
}
