/**
 * Calls the listeners and watches of a store. One that throws has missed a change, and what it derives from the state,
 * such as a cache of tokens, can no longer be trusted. The others still run. Then all are notified as if the state had
 * been replaced, which makes them discard what they derived.
 */
import type { Change, TableName } from './engine/rows.ts'
import { Watches } from './engine/watch.ts'

interface Subscription<Commit> {
  readonly listener: (commit: Commit) => void
  readonly wantsAll: boolean
  /** The number of the last commit that changed one of its tables. */
  concernedAt: number
}

export class Listeners<Commit extends { changes: readonly Change[] }> {
  readonly watches = new Watches()
  readonly ofReplacements = new Set<() => void>()
  /** Without any, an exception reaches the store's caller. */
  readonly ofErrors = new Set<(error: unknown) => void>()
  /** In the order in which they are called. */
  readonly #subscriptions = new Set<Subscription<Commit>>()
  readonly #byTable = new Map<TableName, Set<Subscription<Commit>>>()
  #commits = 0
  #batchDepth = 0
  #hasFailed = false

  /** @param tables undefined for every commit. @returns a function that ends the subscription */
  subscribe(tables: readonly TableName[] | undefined, listener: (commit: Commit) => void): () => void {
    const subscription = { listener, wantsAll: tables === undefined, concernedAt: 0 }
    this.#subscriptions.add(subscription)
    for (const table of tables ?? [])
      this.#byTable.set(table, (this.#byTable.get(table) ?? new Set()).add(subscription))
    return () => {
      this.#subscriptions.delete(subscription)
      for (const table of tables ?? []) this.#byTable.get(table)?.delete(subscription)
    }
  }

  close(): void {
    this.#subscriptions.clear()
    this.#byTable.clear()
    this.ofReplacements.clear()
  }

  committed(commit: Commit): void {
    const number = ++this.#commits
    let previous: TableName | undefined
    for (const { table } of commit.changes) {
      if (table === previous) continue
      previous = table
      const concerned = this.#byTable.get(table)
      if (concerned !== undefined) for (const subscription of concerned) subscription.concernedAt = number
    }
    for (const { listener, wantsAll, concernedAt } of this.#subscriptions) {
      if (!wantsAll && concernedAt < number) continue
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
