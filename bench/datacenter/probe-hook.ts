/**
 * Preloaded into Proconsul's agents (products.ts). It records the main thread's longest pause, as the CPU time between
 * two firings of a timer, counts full garbage collections, dials and subscriptions, and runs V8's profiler on request.
 * The benchmark asks over IPC.
 */
import { subscribe } from 'node:diagnostics_channel'
import { writeFileSync } from 'node:fs'
import type { Session } from 'node:inspector/promises'
import type { Socket } from 'node:net'
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'

export interface Pause {
  /** On the monotonic clock that all processes share. */
  fromMs: number
  toMs: number
  cpuMs: number
}

/** About the time since the previous command. */
export interface ProbeReply {
  pause: Pause
  /** The part of that pause's elapsed time that garbage collections took. */
  collectingShare: number
  fullCollections: number
  /** On the main thread's heap. */
  allocatedBytes: number
  /** Counted from the first `start` with `rpcPorts` on. */
  dials: number
  subscriptions: number
}

/** `stop` writes the profile, if one was started. */
export type ProbeCommand =
  { kind: 'start'; profiles?: boolean; isIdle?: boolean; rpcPorts?: number[] } | { kind: 'stop'; profileFile?: string }

/** A pause is overstated by up to this much. */
const TICK_MS = 10
/** The short interval would be a large share of an idle server's wake-ups and CPU time, which Consul is spared. */
const IDLE_TICK_MS = 250
const NO_PAUSE: Pause = { fromMs: 0, toMs: 0, cpuMs: 0 }

let longest = NO_PAUSE
let fullCollections = 0
let allocatedBefore = 0
let requests = { dials: 0, subscriptions: 0 }
let isCounting = false
/** The garbage collections since the previous command. */
let collections: { atMs: number; ms: number }[] = []
/** Unset until the event loop runs, so that loading the program is no pause. */
let last: { clockMs: number; cpuMs: number } | undefined
let session: Session | undefined
let timer: NodeJS.Timeout | undefined

function tickEvery(ms: number): void {
  clearInterval(timer)
  timer = setInterval(tick, ms).unref()
}

function tick(): void {
  const { user, system } = process.threadCpuUsage()
  const now = { clockMs: Number(process.hrtime.bigint()) / 1e6, cpuMs: (user + system) / 1000 }
  if (last !== undefined && now.cpuMs - last.cpuMs > longest.cpuMs) {
    longest = { fromMs: last.clockMs, toMs: now.clockMs, cpuMs: now.cpuMs - last.cpuMs }
  }
  last = now
}

function countRequests(rpcPorts: number[]): void {
  isCounting = true
  subscribe('net.client.socket', (message) => {
    const { socket } = message as { socket: Socket }
    socket.once('connect', () => {
      // The TLS socket around it is announced too.
      if (!('encrypted' in socket) && rpcPorts.includes(socket.remotePort ?? 0)) requests.dials += 1
    })
  })
  subscribe('http2.client.stream.created', () => {
    requests.subscriptions += 1
  })
}

async function handle(command: ProbeCommand): Promise<ProbeReply> {
  tick()
  const { fromMs, toMs } = longest
  const inPause = collections.filter(({ atMs }) => atMs >= fromMs && atMs < toMs)
  const collectingShare = inPause.reduce((share, { ms }) => share + ms / (toMs - fromMs), 0)
  const allocatedBytes = getHeapStatistics().total_allocated_bytes - allocatedBefore
  const reply = { pause: longest, collectingShare, fullCollections, allocatedBytes, ...requests }
  allocatedBefore += allocatedBytes
  if (command.kind === 'start' && command.rpcPorts !== undefined && !isCounting) countRequests(command.rpcPorts)
  if (command.kind === 'start') tickEvery(command.isIdle ? IDLE_TICK_MS : TICK_MS)
  if (command.kind === 'start' && command.profiles) {
    session = new (await import('node:inspector/promises')).Session()
    session.connect()
    await session.post('Profiler.enable')
    await session.post('Profiler.start')
  } else if (command.kind === 'stop' && session !== undefined) {
    const { profile } = await session.post('Profiler.stop')
    if (command.profileFile !== undefined) writeFileSync(command.profileFile, JSON.stringify(profile))
    session.disconnect()
    session = undefined
  }
  // The profiler's own pauses do not count.
  tick()
  longest = NO_PAUSE
  fullCollections = 0
  requests = { dials: 0, subscriptions: 0 }
  collections = []
  return reply
}

// Threads and child processes may inherit the hook.
if (isMainThread && process.argv.includes('agent') && process.send !== undefined) {
  tickEvery(TICK_MS)
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind } = (entry as unknown as { detail: { kind: number } }).detail
      if (kind === constants.NODE_PERFORMANCE_GC_MAJOR) fullCollections += 1
      const atMs = entry.startTime + Number(process.hrtime.bigint()) / 1e6 - performance.now()
      collections.push({ atMs, ms: entry.duration })
    }
  }).observe({ type: 'gc' })
  process.on('message', async (command: ProbeCommand) => process.send?.(await handle(command)))
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
}
