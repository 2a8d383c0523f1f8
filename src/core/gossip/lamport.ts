/** Half of the largest exact integer. No pool counts this far. */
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
   * Rejects times that counting cannot reach. They would saturate the clock, and their messages could never be
   * superseded. A clock that was already pushed that far still accepts small steps.
   */
  isPlausible(time: number): boolean {
    return time < PLAUSIBLE_MAX || time < this.#time + STEP_MAX
  }

  witness(time: number): void {
    if (time >= this.#time && this.isPlausible(time)) this.#time = time + 1
  }
}
