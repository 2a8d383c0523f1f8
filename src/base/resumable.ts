/**
 * Runs a long, pure computation over a tree in time slices, so that it does not block the event loop. The computation
 * is ordinary recursive, synchronous code, except that potentially long loops use `loop`. When the slice's budget runs
 * out, the innermost loop throws and each enclosing loop saves its state. The next slice restarts the computation:
 * interrupted loops resume from their saved state, and the rest of the path (proportional to the tree's depth) is
 * recomputed. The computation must therefore be pure apart from its loop states.
 *
 * Outside a `Resumable`, `loop` is a plain loop and gives the same result.
 */

/** Thrown to end a slice. Code that catches errors inside the computation must rethrow it. */
class Pause {}

const PAUSE = new Pause()

/** The computation that is currently running. */
let running: Resumable<unknown> | undefined

export class Resumable<T> {
  /** Set when the computation has finished. */
  result: T | undefined
  readonly #compute: () => T
  /** The state of each loop that the previous slice interrupted, keyed by the node that it iterates over. */
  #savedLoops = new Map<object, unknown>()
  #interruptedLoops = new Map<object, unknown>()
  #steps = 0
  /** Multiplies the budget of a slice. */
  #scale = 1

  /**
   * @param compute must be pure. Two long loops in a row, or one over a node created in the current slice, cannot be
   *   resumed: the slices then double in length until one gets past them
   */
  constructor(compute: () => T) {
    this.#compute = compute
  }

  /**
   * Runs for about this many loop iterations. Errors thrown by the computation propagate.
   * @returns whether the computation has finished
   */
  step(iterations: number): boolean {
    const outer = running
    running = this as Resumable<unknown>
    this.#steps = iterations * this.#scale
    try {
      this.result = this.#compute()
      return true
    } catch (thrown) {
      if (thrown !== PAUSE) throw thrown
      // A loop that was not resumed has lost its work, and would do so in every slice of this length.
      if (this.#savedLoops.size > 0) this.#scale *= 2
      this.#savedLoops = this.#interruptedLoops
      this.#interruptedLoops = new Map()
      return false
    } finally {
      running = outer
    }
  }

  /** Removes and returns the saved state of the loop over `node`. */
  restore(node: object): unknown {
    if (this.#savedLoops.size === 0) return undefined
    const state = this.#savedLoops.get(node)
    this.#savedLoops.delete(node)
    return state
  }

  save(node: object, state: unknown): void {
    this.#interruptedLoops.set(node, state)
  }

  /** Uses one iteration of the budget, or ends the slice if none is left. */
  spend(): void {
    if (this.#steps <= 0) throw PAUSE
    this.#steps -= 1
  }
}

/**
 * A loop that can be interrupted between iterations or inside one.
 * @param node the object being iterated over; identifies this loop
 * @param init creates the loop's state; an iteration must update it only after finishing its work
 * @param iterate runs one iteration and returns whether to continue
 * @returns the final state
 */
export function loop<S>(node: object, init: () => S, iterate: (state: S) => boolean): S {
  const resumable = running
  if (resumable === undefined) {
    const state = init()
    while (iterate(state)) {}
    return state
  }
  const saved = resumable.restore(node) as S | undefined
  const state = saved ?? init()
  try {
    // Resuming a loop uses no budget, so every slice makes progress at any depth.
    if (saved === undefined) resumable.spend()
    while (iterate(state)) resumable.spend()
  } catch (thrown) {
    if (thrown === PAUSE) resumable.save(node, state)
    throw thrown
  }
  return state
}
