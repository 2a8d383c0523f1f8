/**
 * Steps of the wall clock against `Host.now`. A virtual machine that was frozen, or whose host slept, shows the gap on
 * no other clock, and meanwhile certificates and tokens have expired. A step may also be a mere correction, so leases
 * and TTLs ignore it. Only what expires by date follows it, and ages that must be upper bounds.
 */
import type { Instant, Millis, WallMs } from '../base/text/units.ts'

/** Smaller differences add up until they reach this. */
const STEP_MS_MIN: Millis = 1_000
const STEPS_MAX = 64
/** A machine that was frozen for this long has been declared failed by the others. */
const FREEZE_MS_MIN: Millis = 30_000

export interface WallSteps {
  /** Calls `listener` soon after each step, with its size, which is negative for a step back. */
  onStep(listener: (stepMs: Millis) => void): () => void
  /** How much further than `Host.now` the wall clock has moved since then; 0 if it has moved less. */
  gainedSince(at: Instant): Millis
}

/** A host without `wallSteps` has clocks that stay together. */
export interface Clocks {
  now(): Instant
  date(): WallMs
  wake(at: Instant, run: () => void): () => void
  wallSteps?: WallSteps
}

/** An upper bound of the time since `at`, by either clock. */
export function ageOf(host: Pick<Clocks, 'now' | 'wallSteps'>, at: Instant): Millis {
  return host.now() - at + (host.wallSteps?.gainedSince(at) ?? 0)
}

/**
 * Calls `run` once, when the wall clock has reached `date`, however it gets there.
 * @returns a function that cancels that
 */
export function wakeAtDate(host: Clocks, date: WallMs, run: () => void): () => void {
  if (date === Number.POSITIVE_INFINITY) return () => {}
  const arm = (): (() => void) =>
    host.wake(host.now() + date - host.date(), () => {
      if (host.date() < date) cancel = arm()
      else {
        unsubscribe?.()
        run()
      }
    })
  let cancel = arm()
  const unsubscribe = host.wallSteps?.onStep(() => {
    cancel()
    cancel = arm()
  })
  return () => {
    cancel()
    unsubscribe?.()
  }
}

/** Calls `run` after each step that may be the end of a freeze. @returns a function that ends this */
export function onThaw(host: Pick<Clocks, 'wallSteps'>, run: () => void): () => void {
  return host.wallSteps?.onStep((stepMs) => stepMs >= FREEZE_MS_MIN && run()) ?? (() => {})
}

export class StepLog implements WallSteps {
  readonly #listeners = new Set<(stepMs: Millis) => void>()
  /** Oldest first, each with the offset before it. */
  readonly #steps: { at: Instant; offsetMs: Millis }[] = []
  readonly #soon: (run: () => void) => void
  /** The wall clock minus `Host.now`. */
  #offsetMs: Millis

  constructor(offsetMs: Millis, soon: (run: () => void) => void) {
    this.#offsetMs = offsetMs
    this.#soon = soon
  }

  onStep(listener: (stepMs: Millis) => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  gainedSince(at: Instant): Millis {
    let offsetMs = this.#offsetMs
    for (let i = this.#steps.length - 1; i >= 0 && this.#steps[i]!.at > at; i--) offsetMs = this.#steps[i]!.offsetMs
    return Math.max(0, this.#offsetMs - offsetMs)
  }

  /** For a change of the offset that is no step. */
  restart(offsetMs: Millis): void {
    this.#offsetMs = offsetMs
    this.#steps.length = 0
  }

  /** @param offsetMs the wall clock minus `now` */
  observe(now: Instant, offsetMs: Millis): void {
    const stepMs = offsetMs - this.#offsetMs
    if (Math.abs(stepMs) < STEP_MS_MIN) return
    const steps = this.#steps
    if (steps.push({ at: now, offsetMs: this.#offsetMs }) > STEPS_MAX) {
      const dropped = steps.shift()!
      steps[0]!.offsetMs = Math.min(steps[0]!.offsetMs, dropped.offsetMs)
    }
    this.#offsetMs = offsetMs
    // Not within the caller's reading of the clock.
    for (const listener of this.#listeners) this.#soon(() => this.#listeners.has(listener) && listener(stepMs))
  }
}
