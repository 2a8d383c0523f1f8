/**
 * Calls the listeners and watches of a store. One that throws has missed a change, and what it derives from the state,
 * such as a cache of tokens, can no longer be trusted. The others still run. Then all are notified as if the state had
 * been replaced, which makes them discard what they derived.
 */
import type { Change } from './engine/rows.ts'
import { Watches } from './engine/watch.ts'

export class Listeners<Commit extends { changes: readonly Change[] }> {
  readonly watches = new Watches()
  readonly ofCommits = new Set<(commit: Commit) => void>()
  readonly ofReplacements = new Set<() => void>()
  /** Without any, an exception reaches the store's caller. */
  readonly ofErrors = new Set<(error: unknown) => void>()
  #batchDepth = 0
  #hasFailed = false

  committed(commit: Commit): void {
    for (const listener of this.ofCommits) {
      try {
        listener(commit)
      } catch (error) {
        this.#failed(error)
      }
    }
    this.changed(commit.changes)
  }

  changed(changes: readonly Change[]): void {
    try {
      if (this.watches.size > 0) this.watches.touch(changes)
    } catch (error) {
      this.#failed(error)
    }
    this.#wake()
  }

  replaced(): void {
    for (const listener of this.ofReplacements) {
      try {
        listener()
      } catch (error) {
        this.#failed(error)
      }
    }
    this.watches.touchAll()
    this.watches.wake(true, this.#failed)
    this.#hasFailed = false
  }

  batch<T>(run: () => T): T {
    this.#batchDepth += 1
    try {
      return run()
    } finally {
      this.#batchDepth -= 1
      this.#wake()
    }
  }

  #wake(): void {
    if (this.#batchDepth > 0) return
    this.watches.wake(false, this.#failed)
    if (this.#hasFailed) this.replaced()
  }

  readonly #failed = (error: unknown): void => {
    if (this.ofErrors.size === 0) throw error
    this.#hasFailed = true
    for (const listener of this.ofErrors) listener(error)
  }
}
