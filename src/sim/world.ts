/**
 * Virtual time: an event queue ordered by time, then by insertion. Pending promise callbacks are drained between
 * instants. Nothing in a simulation waits for real I/O, so their order also depends only on the seed.
 */
import { TimerQueue } from '../base/timer-queue.ts'
import type { Instant, Millis } from '../base/units.ts'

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

  /**
   * Runs events until the given time, or until `done` returns true.
   * @returns whether `done` returned true
   */
  async run(until: Instant, done: () => boolean = () => false): Promise<boolean> {
    while (!this.halted) {
      await settled()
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
