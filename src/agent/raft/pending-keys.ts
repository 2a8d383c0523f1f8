/** The commands that are proposed but not yet applied, by opaque keys. */
import { InFlightMap } from '../../base/data/in-flight.ts'

export class PendingKeys {
  /** No set is empty. */
  readonly #pending = new InFlightMap<string, Set<Promise<void>>>()

  get isEmpty(): boolean {
    return this.#pending.size === 0
  }

  hold(keys: readonly string[], outcome: Promise<unknown>): void {
    if (keys.length === 0) return
    const pending = this.#pending
    const release = () => {
      for (const key of keys) {
        const holders = pending.get(key)
        if (holders?.delete(settled) && holders.size === 0) pending.delete(key)
      }
    }
    const settled = outcome.then(release, release)
    for (const key of keys) pending.set(key, (pending.get(key) ?? new Set()).add(settled))
  }

  /** @returns a promise that resolves when a command that holds one of the keys is applied or has failed */
  find(keys: readonly string[]): Promise<void> | undefined {
    const key = keys.find((each) => this.#pending.has(each))
    return key === undefined ? undefined : this.#pending.get(key)!.values().next().value
  }
}
