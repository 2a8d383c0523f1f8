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
  /** Saved state of each interrupted loop, keyed by the node that it iterates over. */
  readonly #savedLoops = new Map<object, unknown>()
  #steps = 0

  /** @param compute must be pure, and must not loop over a node twice or over a node created in the current slice */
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
    this.#steps = iterations
    try {
      this.result = this.#compute()
      return true
    } catch (thrown) {
      if (thrown === PAUSE) return false
      throw thrown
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
    this.#savedLoops.set(node, state)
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
