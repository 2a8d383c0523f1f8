/**
 * Virtual time: an event queue ordered by time, then by insertion. Pending promise callbacks are drained between
 * instants. Time stands still during real I/O (`outside`), so their order also depends only on the seed.
 */

import type { Instant, Millis } from '../base/text/units.ts'
import { TimerQueue } from '../base/time/timer-queue.ts'

/**
 * Node's HTTP/2 client continues in later ticks of the event loop. After this many it is idle, however many a real task
 * adds.
 */
const QUIET_TICKS = 8

interface Event {
  /** Undefined once cancelled. */
  run: (() => void) | undefined
}

export class World {
  now: Instant = 0
  events = 0
  /** Set to end the run early, after an invariant is violated. */
  halted = false
  /** Handles an error thrown by an event. By default it ends the run. */
  onError: (error: unknown) => void = (error) => {
    throw error
  }
  private readonly timers = new TimerQueue<Event>()
  private readonly realTasks: (() => Promise<void>)[] = []

  /** @returns a function that cancels the event */
  at(at: Instant, run: () => void): () => void {
    const event: Event = { run }
    this.timers.add(Math.max(at, this.now), event)
    return () => {
      event.run = undefined
    }
  }

  after(delayMs: Millis, run: () => void): () => void {
    return this.at(this.now + delayMs, run)
  }

  /** Runs a task that takes real time, such as one on the thread pool. Its outcome is an event of this instant. */
  outside<T>(task: () => Promise<T>): Promise<T> {
    return new Promise((resolve) => {
      this.realTasks.push(async () => {
        const outcome = task()
        await outcome.catch(() => {})
        this.after(0, () => resolve(outcome))
      })
    })
  }

  private async runRealTasks(): Promise<void> {
    for (let tick = 0; tick < QUIET_TICKS; tick++) await settled()
    for (const task of this.realTasks.splice(0)) await task()
    await settled()
  }

  /**
   * Runs events until the given time, or until `done` returns true.
   * @returns whether `done` returned true
   */
  async run(until: Instant, done: () => boolean = () => false): Promise<boolean> {
    while (!this.halted) {
      await settled()
      if (this.realTasks.length > 0) await this.runRealTasks()
      if (done()) return true
      const next = this.timers.next()
      if (next === undefined || next > until) break
      this.now = next
      // Run all events of this instant before any promise callbacks.
      while (!this.halted) {
        const event = this.timers.takeDue(next)
        if (event === undefined) break
        if (event.run === undefined) continue
        this.events++
        try {
          event.run()
        } catch (error) {
          this.onError(error)
        }
      }
    }
    if (!this.halted) this.now = Math.max(this.now, until)
    return false
  }
}

/** Resolves after all pending microtasks have run. */
function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
