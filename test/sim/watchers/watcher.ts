/** A client that follows one read with blocking queries, and checks that none of them would sleep through a change. */
import { isDeepStrictEqual } from 'node:util'
import type { Authorizer } from '../../../src/core/acl/authorizer.ts'
import { DenialTracker } from '../../../src/core/acl/denial-tracker.ts'
import type { Read } from '../../../src/core/methods/table.ts'
import type { Change, IndexName, ReadTxn, TableName } from '../../../src/core/store/engine/rows.ts'
import { INDEX_TABLES, TABLE_NAMES } from '../../../src/core/store/engine/tables.ts'
import type { Store, WatchSet } from '../../../src/core/store/store.ts'
import { ConsulError } from '../../../src/model/errors.ts'
import type { IndexedKeyChanges } from '../../../src/model/kv/history.ts'
import type { QueryMeta } from '../../../src/model/query.ts'
import type { Args, Method } from '../../../src/model/rpc.ts'

const CATALOG_TABLES = TABLE_NAMES.filter((table) => /^(imported-)?(nodes|services|checks)$/.test(table))

/**
 * Checks that a result has a higher index than all different results before it, since a client may hold any of them.
 */
export class IndexOrder {
  /** The highest index so far, and the highest of those with an earlier result. */
  #highest = 0
  #outdated = 0

  /** @returns the violation, if any */
  next(index: number, hasChanged: boolean): string | undefined {
    if (hasChanged) this.#outdated = this.#highest
    this.#highest = Math.max(this.#highest, index)
    if (index > this.#outdated) return undefined
    return `the index is ${index}, but ${hasChanged ? 'the last' : 'an earlier'} result had ${this.#outdated}`
  }

  /** From now on, no client holds an earlier result. */
  forget(): void {
    this.#highest = 0
    this.#outdated = 0
  }
}

export interface Query {
  method: Method
  definition: Read<Method>
  args: object
  authorizer: Authorizer
}

interface Outcome {
  index: number
  result: object
  watchSet: WatchSet
}

/** Modifies the transaction rather than wrapping it, because reads recognize a tracing one by its class. */
function noteTables(txn: ReadTxn, tables: Set<TableName>): ReadTxn {
  const { get, prefix, by, history } = txn
  const note = <T>(table: TableName, result: T) => {
    tables.add(table)
    return result
  }
  return Object.assign(txn, {
    // The catalog's caches are keyed by rows of the index table.
    get(table: TableName, key: string) {
      if (table === 'index') for (const each of CATALOG_TABLES) tables.add(each)
      return note(table === 'index' ? 'nodes' : table, get.call(txn, table, key))
    },
    prefix: (table: TableName, start: string, after?: string) => note(table, prefix.call(txn, table, start, after)),
    by: (index: IndexName, start: string, after?: string) =>
      note(INDEX_TABLES[index], by.call(txn, index, start, after)),
    history: () => note('kvs', history.call(txn)),
  })
}

export class Watcher {
  readonly order = new IndexOrder()
  changes = 0
  readonly #store: Store
  readonly #query: Query
  /** The tables that the last read accessed. A commit that changes none of them cannot change the result. */
  readonly #tables = new Set<TableName>()
  #args: object
  #result: object | undefined
  #state: 'woken' | 'blocked' | 'failed' = 'woken'

  constructor(store: Store, query: Query) {
    this.#store = store
    this.#query = query
    this.#args = query.args
    this.check()
  }

  /** Call after each commit. @returns the violation, if any */
  check(changes?: readonly Change[]): string | undefined {
    const isUnaffected = changes?.every(({ table }) => !this.#tables.has(table))
    if (isUnaffected && this.#state !== 'woken') return undefined
    const found = this.#read()
    if (found instanceof ConsulError) {
      // A query need not end when it would be denied now: it reveals nothing until it runs again.
      if (this.#state === 'blocked' && found.code !== 'permission-denied') return `no wake-up for "${found.message}"`
      if (this.#state === 'woken') this.#state = 'failed'
      return undefined
    }
    const { index, result, watchSet } = found
    if (this.#query.method === 'KVS.Changes') return this.#checkFeed(result as IndexedKeyChanges, index)
    const hasChanged = this.#result !== undefined && !isDeepStrictEqual(result, this.#result)
    this.#result = result
    if (hasChanged) this.changes += 1
    if (hasChanged && this.#state === 'blocked') return 'the watch did not fire'
    this.#block(watchSet)
    return this.order.next(index, hasChanged)
  }

  /** The change feed blocks on its position, and continues from that of each batch. */
  #checkFeed(batch: IndexedKeyChanges, index: number): string | undefined {
    const { After } = this.#args as Args<'KVS.Changes'>
    if (batch.Changes !== null) {
      this.changes += 1
      if (this.#state === 'blocked') return 'the watch did not fire'
      if (index <= After) return `the index is ${index}, but the position is ${After}`
    }
    this.#args = { ...this.#args, After: batch.Through, Now: batch.Gone !== null }
    this.#block((this.#read() as Outcome).watchSet)
    return undefined
  }

  /** A query that is not woken keeps its first watch set. */
  #block(watchSet: WatchSet): void {
    if (this.#state === 'blocked') return
    this.#state = 'blocked'
    this.#store.watch(watchSet, () => {
      this.#state = 'woken'
    })
  }

  #read(): Outcome | ConsulError {
    const { definition, authorizer } = this.#query
    const tracker = authorizer.all ? undefined : new DenialTracker(authorizer)
    const args = this.#args as Args<Method>
    this.#tables.clear()
    try {
      const { value, watchSet } = this.#store.trace((txn) =>
        definition.run(noteTables(txn, this.#tables), args, tracker ?? authorizer),
      )
      const { Index, ...result } = value as QueryMeta & { Gone?: object | null }
      // The point from which the history can be read moves with every commit.
      if (result.Gone) result.Gone = {}
      return { index: Math.max(1, Index), result: { ...result, isFiltered: tracker?.denied }, watchSet }
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
      return error
    }
  }
}
