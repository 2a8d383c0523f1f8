/**
 * Lifeguard's local health multiplier. The score rises when this node's probes fail or it has to refute suspicions, and
 * lengthens its probe timeouts. Source: Dadgar, Phillips, Currey 2018, section "LHA-Probe".
 */
export class Awareness {
  #score = 0
  readonly #max: number

  /** @param max exclusive upper bound of the score */
  constructor(max: number) {
    this.#max = max
  }

  get score(): number {
    return this.#score
  }

  add(delta: number): void {
    this.#score = Math.min(this.#max - 1, Math.max(0, this.#score + delta))
  }

  /** Scales a timeout by the score. A healthy node has a score of 0. */
  scale(ms: number): number {
    return ms * (this.#score + 1)
  }
}
