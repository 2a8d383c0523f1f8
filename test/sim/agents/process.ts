/**
 * The event loop of a simulated process, which can be paused, suspended or starved of CPU. Every event of an agent
 * passes it.
 */
import type { Millis } from '../../../src/base/text/units.ts'
import type { World } from '../../../src/sim/world.ts'

/**
 * The cost of an event in a starved process; in any other it is free. With this, a busy leader that runs for 20 ms a
 * second falls ever further behind, as a real one does.
 */
const EVENT_MS: Millis = 0.4

export class SimProcess {
  isAlive = true
  readonly onExit = new Set<() => void>()
  readonly #world: World
  /** How many more events may run. */
  #budget = Number.POSITIVE_INFINITY
  readonly #dueTimers: (() => void)[] = []
  readonly #input: (() => void)[] = []
  /** For how long the monotonic clock has stood still, without the present suspend. */
  #stoppedMs: Millis = 0
  /** The timers have their times on the monotonic clock, and are set again on waking. */
  #suspend: { since: number; timers: (() => void)[] } | undefined

  constructor(world: World) {
    this.#world = world
  }

  /** Handles an event now, or when the process next runs. */
  readonly run = (event: () => void): void => this.#runOrQueue(event, this.#input)

  /** Passes on the outcome of I/O as an event. */
  completed<T>(outcome: Promise<T>): Promise<T> {
    return outcome.finally(() => new Promise<void>(this.run))
  }

  monotonic(): number {
    return Math.min(this.#world.now, this.#suspend?.since ?? Number.POSITIVE_INFINITY) - this.#stoppedMs
  }

  /** @param at on the monotonic clock. @returns a function that cancels the timer, also if it is overdue */
  timer(at: number, event: () => void): () => void {
    let isCancelled = false
    const fire = () => {
      if (this.#suspend !== undefined) this.#suspend.timers.push(fire)
      // In the world's time: after years, rounding can keep the monotonic clock just short of `at` for good.
      else if (this.#world.now < at + this.#stoppedMs) cancel = this.#world.at(at + this.#stoppedMs, fire)
      else this.#runOrQueue(() => isCancelled || event(), this.#dueTimers)
    }
    let cancel = this.#world.at(at + this.#stoppedMs, fire)
    return () => {
      isCancelled = true
      cancel()
    }
  }

  pause(): void {
    this.#budget = 0
  }

  /** As in Node, overdue timers run before the input that has arrived meanwhile. */
  resume(events = Number.POSITIVE_INFINITY): void {
    this.#budget = events
    for (const queue of [this.#dueTimers, this.#input])
      for (const event of queue.splice(0)) this.#runOrQueue(event, queue)
  }

  /** As in a kernel, the monotonic clock stops a moment after the process. */
  suspend(): void {
    this.pause()
    this.#suspend ??= { since: this.#world.now + 1, timers: [] }
  }

  wake(): void {
    if (this.#suspend === undefined) return
    const { since, timers } = this.#suspend
    this.#suspend = undefined
    this.#stoppedMs += Math.max(0, this.#world.now - since)
    for (const fire of timers) fire()
    this.resume()
  }

  /** From now on, the process runs only at the end of each second. */
  starve(msPerSecond: Millis): void {
    if (!this.isAlive) return
    this.pause()
    this.#world.after(1000 - msPerSecond, () => this.resume(Math.ceil(msPerSecond / EVENT_MS)))
    this.#world.after(1000, () => this.starve(msPerSecond))
  }

  exit(): void {
    this.isAlive = false
    for (const run of this.onExit) run()
    this.onExit.clear()
  }

  #runOrQueue(event: () => void, queue: (() => void)[]): void {
    if (!this.isAlive) return
    if (this.#budget === 0 || this.#suspend !== undefined) queue.push(event)
    else {
      this.#budget--
      event()
    }
  }
}
