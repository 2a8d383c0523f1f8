/**
 * Shares the event loop among all work that may be too long for one tick: large requests, woken queries, streams.
 * However many tasks wait, together they run for one time slice per tick, so Raft, gossip and new input never wait for
 * longer. Raft's apply loop does not queue here: it has a slice of its own in every tick.
 *
 * The events of thousands of sockets make a tick long, and cannot be sliced. One slice would then be a small share of the
 * thread, and clients that wait for a task would fill the rest with pings and new connections. So tasks that have waited
 * long run for as long again.
 */

import type { OnException } from '../base/containment.ts'
import { type Activity, currentActivity, startActivity } from '../base/metrics/activity.ts'
import type { Slices } from '../base/slices.ts'
import type { Instant, Millis } from '../base/text/units.ts'
import { ConsulError } from '../model/errors.ts'
import type { CancelSignal } from '../model/rpc.ts'
import { threadClock } from './clock.ts'
import { LongWork } from './long-work.ts'

export const SLICE_MS: Millis = 4
/**
 * A request takes several ticks, and in each would wait for a slice of background work. So that lane runs only for as
 * long as it has waited, from this minimum up to a whole slice on a busy thread.
 */
const BACKGROUND_SLICE_MS_MIN: Millis = 0.25
/** Requests that wait less than this to be read are a batch, not a backlog. */
export const LAG_MS_MAX: Millis = 25
/** The longest that the slices of one tick take together. */
export const CATCH_UP_MS_MAX: Millis = 50
/** Ends a slice where the clock stands still, as in simulations. */
const SLICE_STEPS = 4096

/** Waiters that one task resumes. Each goes on to encode a response, which counts as the time of that task. */
const WAKE_SLICE = 16

/** Lanes take turns by time slice, so that a crowd in one does not delay the others by its size. */
export type Lane =
  | 'http'
  | 'grpc'
  | 'rpc'
  | 'input'
  | 'requests'
  | 'watches'
  | 'streams'
  | 'admission'
  /** The handshakes and subscriptions of client agents. Among the admissions, each would delay a call that waits. */
  | 'reconnects'
  | 'refusals'
  | 'xds'
  | 'peering'
  | 'workers'
  | 'background'

export interface EventLoop {
  now(): Instant
  soon(run: () => void): void
  /** Calls `run` after the pending promise jobs. Without it, those that a task causes do not count as its time. */
  afterJobs?(run: () => void): void
}

interface Task {
  run(): void
  since: Instant
  next: Task | undefined
}

const FINISHED = () => {}

export class Scheduler {
  readonly longWork: LongWork
  readonly #loop: EventLoop
  /** The lanes that have tasks, in the order of their turns. The first is empty while its last task runs. */
  readonly #lanes = new Map<Lane, { first: Task | undefined; last: Task; size: number }>()
  #isScheduled = false
  /** What waits for the end of this tick's tasks; undefined while none run. */
  #flushes: (() => void)[] | undefined
  /** The end of the current slice; undefined if none has begun. */
  #endsAt: Instant | undefined
  #steps = 0
  #scheduledAt: Instant = 0
  /** Until when one slice follows another in this tick. */
  #catchesUpUntil: Instant = 0
  /** When the input of the running task arrived; outside tasks, the start of the slice. */
  #since: Instant = 0
  /** Since when the background lane has waited for its turn; undefined during that. */
  #backgroundSince: Instant | undefined

  constructor(loop: EventLoop) {
    this.#loop = loop
    const running = () => this.#lanes.get('requests')?.size ?? 0
    this.longWork = new LongWork({ now: () => loop.now(), scheduler: this }, running)
  }

  get hasTasks(): boolean {
    return this.#lanes.size > 0
  }

  /** In a task: whether this tick has been so long that its tasks get further slices. */
  get isCatchingUp(): boolean {
    return this.#catchesUpUntil > 0
  }

  /** Whether the request that is being read has waited so long for this thread that there is a backlog. */
  isBehind(): boolean {
    return this.#endsAt !== undefined && this.#loop.now() - this.#since > LAG_MS_MAX
  }

  /** Whether the caller may do another step now. Outside tasks, all callers of a tick share one further slice. */
  hasTime(): boolean {
    if (this.#endsAt !== undefined) return ++this.#steps < SLICE_STEPS && this.#loop.now() < this.#endsAt
    this.#beginSlice()
    this.#schedule()
    return true
  }

  /**
   * Runs a task after those that wait in its lane. It should do one short step, or more while `hasTime`.
   * @param since for a task that reads requests: when they arrived
   */
  defer(lane: Lane, run: () => void, since: Instant = Number.POSITIVE_INFINITY): void {
    const task = { run, since, next: undefined }
    const tasks = this.#lanes.get(lane)
    if (tasks === undefined && lane === 'background') this.#backgroundSince = this.#loop.now()
    if (tasks === undefined) this.#lanes.set(lane, { first: task, last: task, size: 1 })
    else {
      tasks.last.next = task
      tasks.first ??= task
      tasks.last = task
      tasks.size++
    }
    this.#schedule()
  }

  /**
   * Like `soon`, for sending what has been batched. Tasks already run at the end of a tick, where `soon` means the next
   * one, so a lone request would wait a tick for each layer that batches. Their flushes run right after them instead.
   * This does not yield to the event loop, so `run` must not pass itself again.
   */
  readonly flushSoon = (run: () => void): void => {
    if (this.#flushes === undefined) this.#loop.soon(run)
    else this.#flushes.push(run)
  }

  /**
   * @returns a `defer` for the tasks of one connection. They hold one place in the lane, so that connections take turns
   */
  deferInTurns(lane: Lane): (run: () => void, since: Instant) => void {
    let first: Task | undefined
    let last: Task | undefined
    const runFirst = () => {
      const { run, next } = first!
      first = next
      if (next === undefined) last = undefined
      else this.defer(lane, runFirst, next.since)
      run()
    }
    return (run, since) => {
      const task = { run, since, next: undefined }
      if (last === undefined) {
        first = task
        this.defer(lane, runFirst, since)
      } else last.next = task
      last = task
    }
  }

  /** `defer` for an async function. The work of a request continues as its activity. */
  turn(lane: Lane): Promise<void> {
    const activity = lane === 'requests' ? currentActivity() : undefined
    return new Promise((resolve) => this.defer(lane, () => resolve(startActivity(activity))))
  }

  /** Runs all steps, each as a task. @param activity the request that they serve, unless they are shared */
  start(lane: Lane, steps: Iterator<unknown>, onException: OnException, activity?: Activity): void {
    const step = () => {
      startActivity(activity)
      try {
        if (steps.next().done !== true) this.defer(lane, step)
      } catch (error) {
        onException(error)
      }
    }
    this.defer(lane, step)
  }

  /** Resumes a crowd of waiters: the first few at once, and the others in later tasks. */
  wakeAll<T>(waiters: readonly T[], wake: (waiter: T) => void, perTask = WAKE_SLICE): void {
    const wakeFrom = (first: number) => {
      const end = first + perTask
      for (const waiter of waiters.slice(first, end)) wake(waiter)
      if (end < waiters.length) this.defer('watches', () => wakeFrom(end))
    }
    wakeFrom(0)
  }

  /** Runs the work of a request to its end, the first step at once. Rejects if `signal` is aborted between steps. */
  run<T>(slices: Slices<T>, signal?: Pick<CancelSignal, 'aborted'>, lane: Lane = 'requests'): Promise<T> {
    const activity = currentActivity()
    return new Promise((resolve, reject) => {
      const step = () => {
        try {
          const { done, value } = slices.next()
          if (done === true) resolve(value)
          else this.defer(lane, resume)
        } catch (error) {
          reject(error)
        }
      }
      const resume = () => {
        startActivity(activity)
        if (signal?.aborted) reject(new ConsulError('shutting-down'))
        else step()
      }
      step()
    })
  }

  #beginSlice(): void {
    this.#since = this.#loop.now()
    this.#endsAt = this.#since + SLICE_MS
    this.#steps = 0
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#scheduledAt = this.#endsAt === undefined ? this.#loop.now() : this.#since
    if (this.#scheduledAt < this.#catchesUpUntil && this.#loop.afterJobs) this.#loop.afterJobs(this.#nextSlice)
    else this.#loop.soon(this.#tick)
  }

  readonly #nextSlice = (): void => {
    this.#beginSlice()
    this.#runTasks()
  }

  readonly #tick = (): void => {
    this.#beginSlice()
    const waitedMs = this.#since - this.#scheduledAt
    this.#catchesUpUntil = waitedMs > LAG_MS_MAX ? this.#since + Math.min(waitedMs, CATCH_UP_MS_MAX) - SLICE_MS : 0
    if (this.#lanes.size > 0) this.#runTasks()
    else this.#endSlice()
  }

  /** An exception of a task is uncaught, like that of any callback of the event loop, and the other tasks run on. */
  #runTasks(): void {
    this.#flushes ??= []
    try {
      do this.#take()()
      while (this.#loop.afterJobs === undefined && this.#mayContinue())
    } catch (error) {
      this.#endSlice()
      throw error
    }
    if (this.#loop.afterJobs === undefined) this.#endSlice()
    else this.#loop.afterJobs(this.#continue)
  }

  readonly #continue = (): void => {
    if (this.#mayContinue()) this.#runTasks()
    else this.#endSlice()
  }

  #mayContinue(): boolean {
    if (!this.hasTime()) return false
    const [lane, tasks] = this.#lanes.entries().next().value!
    if (tasks.first === undefined) this.#lanes.delete(lane)
    return this.#lanes.size > 0
  }

  #take(): Task['run'] {
    const tasks = this.#lanes.values().next().value!
    const task = tasks.first!
    tasks.first = task.next
    tasks.size--
    this.#since = Math.min(task.since, this.#endsAt! - SLICE_MS)
    if (this.#backgroundSince !== undefined && tasks === this.#lanes.get('background')) {
      const now = this.#loop.now()
      this.#endsAt = Math.min(this.#endsAt!, now + Math.max(BACKGROUND_SLICE_MS_MIN, now - this.#backgroundSince))
      this.#backgroundSince = undefined
    }
    // From V8's old generation, a finished task would keep its request and all later tasks alive.
    const { run } = task
    task.run = FINISHED
    task.next = undefined
    return run
  }

  /** The lane that ran last goes to the end. */
  #endSlice(): void {
    for (const [lane, tasks] of this.#lanes) {
      this.#lanes.delete(lane)
      if (tasks.first !== undefined) this.#lanes.set(lane, tasks)
      if (lane === 'background') this.#backgroundSince = this.#loop.now()
      break
    }
    this.#endsAt = undefined
    this.#isScheduled = false
    if (this.#lanes.size > 0) this.#schedule()
    else this.#catchesUpUntil = 0
    if (this.#flushes !== undefined) this.#flush(this.#flushes)
  }

  /** After an exception, the remaining flushes run in the next tick. */
  #flush(flushes: (() => void)[]): void {
    let next = 0
    try {
      while (next < flushes.length) flushes[next++]!()
    } finally {
      this.#flushes = undefined
      while (next < flushes.length) this.#loop.soon(flushes[next++]!)
    }
  }
}

/** The timers of a component whose `soon` only sends a batch (`Scheduler.flushSoon`). */
export function flushingTimers<Wake>(host: { now(): Instant; wake: Wake; scheduler: Scheduler }) {
  return { now: host.now, wake: host.wake, soon: host.scheduler.flushSoon }
}

/** The event loop of this thread. */
export const NODE_LOOP = {
  now: threadClock.now,
  soon: (run) => void setImmediate(run),
  // Node.js runs a callback that a promise job passes to `nextTick` once no job is left.
  afterJobs: (run) => void RESOLVED.then(() => process.nextTick(run)),
} satisfies EventLoop

const RESOLVED = Promise.resolve()

export const threadScheduler = new Scheduler(NODE_LOOP)

/** Gives a simulated host the scheduler of its event loop. */
export function withScheduler<Loop extends EventLoop>(loop: Loop): Loop & { scheduler: Scheduler } {
  return Object.assign(loop, { scheduler: new Scheduler(loop) })
}
