/** What `CarryOver.save` returns: each component's state by name, as plain data, maps, sets, dates and typed arrays. */
export type CarriedState = Record<string, unknown>

/**
 * The state that an agent keeps only in memory, on its way through `consul restart` to the next program. It never
 * reaches a disk, so it may hold secrets.
 *
 * The next program may be another version. A component that changes the shape of its state incompatibly must therefore
 * use a new name, and every component must be able to start without its state.
 */
export class CarryOver {
  /** Whether this agent continues one that has restarted. */
  readonly isRestart: boolean
  readonly #received: Map<string, unknown>
  readonly #savers = new Map<string, () => unknown>()

  constructor(received?: CarriedState) {
    this.isRestart = received !== undefined
    this.#received = new Map(Object.entries(received ?? {}))
  }

  /**
   * Registers a component's state, and returns what the previous program saved under that name.
   * @param save is called after the last request has finished, and before any component stops
   */
  keep<State>(name: string, save: () => State): State | undefined {
    this.#savers.set(name, save)
    const received = this.#received.get(name)
    this.#received.delete(name)
    return received as State | undefined
  }

  save(): CarriedState {
    return Object.fromEntries([...this.#savers].map(([name, save]) => [name, save()]))
  }
}
