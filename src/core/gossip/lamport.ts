/** Bound on plausible Lamport times: half of the largest exact integer. No real pool counts this far. */
const PLAUSIBLE_MAX = 2 ** 52
const STEP_MAX = 2 ** 20

/** Serf's Lamport clock: messages carry its value, and witnessing a later time advances the clock past it. */
export class LamportClock {
  #time = 0

  get time(): number {
    return this.#time
  }

  increment(): number {
    this.#time += 1
    return this.#time
  }

  /**
   * False for a time too large to have been reached by counting. It would saturate the clock, and its message could
   * never be superseded. A clock that is already at the bound still accepts small steps beyond it.
   */
  isPlausible(time: number): boolean {
    return time < PLAUSIBLE_MAX || time < this.#time + STEP_MAX
  }

  witness(time: number): void {
    if (time >= this.#time && this.isPlausible(time)) this.#time = time + 1
  }
}
