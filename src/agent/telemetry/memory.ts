/**
 * Tracks live memory against the agent's limit. Every server holds the same state, so a state that outgrew the limit would abort
 * all of them together: the leader stops accepting growth before that (raft/growth.ts).
 * It also sets the budgets of transfers, caches and the Raft log, so that these give way before the leader refuses anything.
 *
 * Only a full collection tells live data from garbage, so the estimate rises only after one. V8 collects more often as the heap
 * nears its own limit; for a lower limit, and to notice deletions, a collection is requested.
 */
import { CACHES, type CacheBudget } from '../../base/cache-budget.ts'
import type { Fields, Log } from '../../base/log.ts'
import { TRANSFER_LIMITS, transferLimitsOf } from '../../base/transfer-budget.ts'
import type { Millis } from '../../base/units.ts'
import type { LogSize } from '../../core/raft/log.ts'
import type { Rows } from '../../core/store/engine/rows.ts'
import type { Host } from '../../host/host.ts'
import type { MemoryUsage } from '../../host/process/memory.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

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
/** The log does not count as used up to this fraction, so that writes go on while that snapshot is taken. */
const UNCOUNTED_LOG_SHARE = 1 / 5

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
const RECLAIM_SLICE_MS: Millis = 2
const MB = 1 << 20

type RaftLogSize = Pick<LogSize, 'bytes' | 'droppedBytes'>

export interface MemoryWatchDeps {
  host: Pick<Host, 'now' | 'wake' | 'metrics' | 'memory'>
  config: Pick<RuntimeConfig, 'memoryLimitMb'>
  onReload: OnReload
  /** The state store, on servers. */
  rows?: Pick<Rows, 'freeBytes' | 'reclaim'>
  caches?: CacheBudget
  log: Log
}

export interface MemoryWatch {
  pressure(): Pressure
  /** The room for the Raft log: what remains until the pressure would be high. */
  logBytesMax(): number
  /** Call on a server once its log is loaded. */
  watchRaftLog(size: () => RaftLogSize): void
  stop(): void
}

export function watchMemory(deps: MemoryWatchDeps): MemoryWatch {
  const { host, config, onReload, rows, caches = CACHES, log } = deps
  const { memory, metrics } = host
  if (memory === undefined)
    return { pressure: () => 'normal', logBytesMax: () => Number.POSITIVE_INFINITY, watchRaftLog() {}, stop() {} }
  const heapLimit = memory.heapLimitBytes()
  const limitOf = (mb: number) => memoryLimitBytes(host, mb)
  let limit = limitOf(config.memoryLimitMb)
  let live: MemoryUsage = { heapBytes: 0, bufferBytes: 0 }
  let pressure: Pressure = 'normal'
  let warnAt = 0
  let cacheShare = CACHE_SHARE
  const resizeCaches = () => caches.resize(Math.floor(Math.min(limit, heapLimit) * cacheShare))
  resizeCaches()
  Object.assign(TRANSFER_LIMITS, transferLimitsOf(limit))

  const shareOf = ({ heapBytes, bufferBytes }: MemoryUsage) =>
    Math.max(heapBytes / heapLimit, (heapBytes + bufferBytes) / limit)

  /** Entries that were dropped since the last collection can survive the next one, if it had already begun. */
  let collectedLogBytes = 0
  let raftLog = (): RaftLogSize => ({ bytes: 0, droppedBytes: 0 })
  const measure = (): MemoryUsage => {
    const { heapBytes, bufferBytes } = memory.usage()
    const { bytes, droppedBytes } = raftLog()
    const logBytes = Math.min(bytes + droppedBytes - collectedLogBytes, limit * UNCOUNTED_LOG_SHARE)
    return { heapBytes, bufferBytes: Math.max(0, bufferBytes - logBytes - (rows?.freeBytes() ?? 0)) }
  }

  function pressureOf(usage: MemoryUsage): Pressure {
    const share = shareOf(usage)
    const margin = (level: Pressure) => (isAtLeast(pressure, level) ? HYSTERESIS : 0)
    return PRESSURES.findLast((level) => share >= THRESHOLDS[level] - margin(level))!
  }

  /** Reduces the caches if memory is full, until it is back to normal. @returns the usage without what was evicted */
  function fitCaches(usage: MemoryUsage): MemoryUsage {
    const level = pressureOf(usage)
    if (level !== 'high') cacheShare = level === 'normal' ? CACHE_SHARE : REDUCED_CACHE_SHARE
    const before = caches.bytes
    resizeCaches()
    return without(usage, before - caches.bytes)
  }

  function update(usage: MemoryUsage): void {
    const before = pressure
    live = fitCaches(usage)
    pressure = pressureOf(live)
    TRANSFER_LIMITS.isMemoryFull = isAtLeast(pressure, 'full')
    if (pressure === before && (pressure === 'normal' || host.now() < warnAt)) return
    warnAt = host.now() + WARN_INTERVAL_MS
    logPressure(log, pressure, rows !== undefined, {
      used_mb: Math.round((live.heapBytes + live.bufferBytes) / MB),
      limit_mb: Math.round(limit / MB),
      heap_mb: Math.round(live.heapBytes / MB),
      heap_limit_mb: Math.round(heapLimit / MB),
    })
  }

  /**
   * Frees deleted KV trees for one time slice. Later writes normally do that, but under memory pressure writes may be
   * rejected. @returns whether more remain
   */
  function reclaimSlice(): boolean {
    const end = host.now() + RECLAIM_SLICE_MS
    while (rows?.reclaim()) if (host.now() >= end) return true
    return false
  }

  const poll = (): void => {
    const reclaiming = pressure !== 'normal' && reclaimSlice()
    cancelPoll = host.wake(host.now() + (reclaiming ? RECLAIM_SLICE_MS : POLL_MS), poll)
    if (reclaiming) return
    memory.trim?.()
    const current = measure()
    update(lowerOf(live, current))
    if (isAtLeast(pressure, 'full') || pressureOf(current) !== pressure) memory.collect()
  }
  let cancelPoll = host.wake(host.now() + POLL_MS, poll)

  let cancelSweep = () => {}
  const unsubscribe = memory.onCollected(() => {
    const collected = measure()
    collectedLogBytes = raftLog().droppedBytes
    cancelSweep()
    if (isAtLeast(pressure, pressureOf(collected))) update(collected)
    else cancelSweep = host.wake(host.now() + SWEEP_MS, () => update(lowerOf(collected, measure())))
  })

  onReload((reloaded) => {
    limit = limitOf(reloaded.memoryLimitMb)
    Object.assign(TRANSFER_LIMITS, transferLimitsOf(limit))
    update(live)
  })
  metrics.gauge('runtime.heap_limit_bytes', () => heapLimit)
  metrics.gauge('runtime.memory_limit_bytes', () => limit)
  metrics.gauge('runtime.cache_bytes', () => caches.bytes)
  metrics.gauge('runtime.memory_utilization', () => shareOf(live))

  return {
    pressure: () => pressure,
    watchRaftLog(size) {
      raftLog = size
    },
    logBytesMax: () => Math.max(limit * LOG_SHARE_MIN, limit * THRESHOLDS.high - live.heapBytes - live.bufferBytes),
    stop() {
      cancelPoll()
      cancelSweep()
      unsubscribe()
    },
  }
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
