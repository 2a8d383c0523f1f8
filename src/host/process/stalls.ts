/**
 * Detects pauses of this thread's event loop by a timer that fires late, and finds the activity that took the longest
 * since the timer's previous run.
 */
import { performance } from 'node:perf_hooks'
import { type Activity, currentActivity, observeActivities, startActivity } from '../../base/metrics/activity.ts'
import type { Millis } from '../../base/text/units.ts'
import { nextAligned } from '../../base/time/aligned.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'

/** Raft's shortest heartbeat timeout is twice this. */
export const STALL_MS: Millis = 500
/** A pause is overestimated by up to this much on a thread that is never idle. */
const TICK_MS: Millis = 100
/**
 * After a period that was idle for this share. At the shorter interval, half of an idle agent's wake-ups were this
 * timer's.
 */
const IDLE_TICK_MS: Millis = 250
const IDLE_SHARE_MIN = 0.9

export interface Stall {
  pauseMs: Millis
  /** CPU time of the thread. If it is far below `pauseMs`, the thread was blocked or not scheduled. */
  cpuMs: Millis
  /** The number of activities that ran. */
  activities: number
  longest: { activity: Activity; tookMs: Millis } | undefined
}

/** Accumulates the time between two ticks. */
class Period {
  readonly startedAt = performance.now()
  readonly idleMs = performance.nodeTiming.idleTime
  readonly cpuMs = threadCpuMs()
  activities = 0
  longest: Stall['longest']
}

const listeners = new Set<(stall: Stall) => void>()
let timer: Timer | undefined
let dueAt = 0
let period = new Period()
let switchedAt = 0
let isEndScheduled = false

/** The agents of one process share the timer, which does not keep the process alive. */
export function watchStalls(listener: (stall: Stall) => void): () => void {
  if (listeners.size === 0) {
    period = new Period()
    scheduleTick(TICK_MS)
    observeActivities(onSwitch)
  }
  listeners.add(listener)
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return
    clearTimeout(timer)
    observeActivities(undefined)
  }
}

/** Times the activities of a thread whose pauses nobody watches. */
export function timeActivities(): void {
  observeActivities(onSwitch)
}

function scheduleTick(intervalMs: Millis): void {
  dueAt = nextAligned(period.startedAt, intervalMs)
  timer = setTimeout(tick, dueAt - period.startedAt).unref()
}

function tick(): void {
  const ended = period
  period = new Period()
  const elapsedMs = period.startedAt - ended.startedAt
  const idleMs = period.idleMs - ended.idleMs
  // A suspended process may have been waiting for input, which counts as idle time.
  const pauseMs = Math.max(period.startedAt - dueAt, elapsedMs - idleMs)
  scheduleTick(idleMs >= elapsedMs * IDLE_SHARE_MIN ? IDLE_TICK_MS : TICK_MS)
  if (pauseMs <= STALL_MS) return
  const stall = { pauseMs, cpuMs: period.cpuMs - ended.cpuMs, activities: ended.activities, longest: ended.longest }
  for (const listener of listeners) listener(stall)
}

function onSwitch(ended: Activity | undefined): void {
  const now = performance.now()
  const tookMs = now - switchedAt
  switchedAt = now
  if (ended !== undefined) {
    ended.addTime?.(tookMs)
    period.activities += 1
    if (tookMs > (period.longest?.tookMs ?? 0)) period.longest = { activity: ended, tookMs }
  }
  if (isEndScheduled || currentActivity() === undefined) return
  isEndScheduled = true
  void RESOLVED.then(endAfterPromiseJobs)
}

const RESOLVED = Promise.resolve()

/** A tick that a promise job queues runs once no such job is left. */
function endAfterPromiseJobs(): void {
  process.nextTick(endActivity)
}

function endActivity(): void {
  isEndScheduled = false
  startActivity(undefined)
}

function threadCpuMs(): Millis {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}
