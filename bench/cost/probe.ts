/**
 * Preloaded into an agent with `node --import`. It records the CPU time that the main thread spends between two firings
 * of a timer, which other programs on the machine do not affect, and measures live memory. The parent asks over IPC.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { isMainThread } from 'node:worker_threads'

export interface Pause {
  /** On the monotonic clock that all processes share. */
  fromMs: number
  toMs: number
  cpuMs: number
}

export interface ProbeReplies {
  /** Those since the previous request for them. */
  pauses: Pause[]
  /** The heap and buffers, after garbage collection. */
  liveBytes: number
  ping: true
  collect: true
  startProfile: true
  /** The call stacks of the longest pause. */
  stopProfile: string[]
}

export interface ProbeRequest {
  id: number
  what: keyof ProbeReplies
}

const TICK_MS = 2
/** Less is the idle agent's own work. */
const RECORDED_MS_MIN = 0.7
/** V8 frees dead buffers on another thread, shortly after a collection. */
const SWEEP_MS = 20

const clockMs = () => Number(process.hrtime.bigint()) / 1e6

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

const NO_PAUSE: Pause = { fromMs: 0, toMs: 0, cpuMs: 0 }

const pauses: Pause[] = []
/** Since the profiler was started. */
let longest = NO_PAUSE
let last = { clockMs: clockMs(), cpuMs: threadCpuMs() }

function tick(): void {
  const now = { clockMs: clockMs(), cpuMs: threadCpuMs() }
  const cpuMs = now.cpuMs - last.cpuMs
  if (cpuMs >= RECORDED_MS_MIN) pauses.push({ fromMs: last.clockMs, toMs: now.clockMs, cpuMs })
  if (cpuMs > longest.cpuMs) longest = { fromMs: last.clockMs, toMs: now.clockMs, cpuMs }
  last = now
}

/** The pause of this collection is the probe's, and is not recorded. */
function collect(): void {
  tick()
  globalThis.gc!()
  last = { clockMs: clockMs(), cpuMs: threadCpuMs() }
}

async function reply(what: keyof ProbeReplies): Promise<ProbeReplies[typeof what]> {
  tick()
  if (what === 'ping') return true
  if (what === 'startProfile') {
    await (await import('./profile.ts')).startProfile()
    // Starting the profiler is a pause of its own.
    tick()
    longest = NO_PAUSE
    return true
  }
  if (what === 'stopProfile') return (await import('./profile.ts')).stopProfile(longest)
  if (what === 'pauses') return pauses.splice(0)
  collect()
  if (what === 'collect') return true
  await delay(SWEEP_MS)
  collect()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

if (isMainThread && process.send !== undefined) {
  setInterval(tick, TICK_MS).unref()
  process.on('message', async ({ id, what }: ProbeRequest) => process.send?.({ id, value: await reply(what) }))
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
}
