/** The interface of an in-memory table or index, and its default implementation: an ordered map of row objects. */
import { type Cursor, OrderedMap, type OrderedSnapshot, type OrderedView } from '../../../base/data/ordered-map.ts'
import type { DeletedRange } from './rows.ts'

export interface RowMapView<R> {
  get(key: string): R | undefined
  /** Rows whose key starts with `prefix`, in key order. @param after see `ReadTxn.prefix` */
  under(prefix: string, after?: string): Iterable<R>
  /** KV entries and tombstones only: see `ReadTxn.highestUnder`. */
  highestUnder?(prefix: string, known: number): number | undefined
}

export interface RowMapSnapshot<R> extends RowMapView<R> {
  release(): void
}

export interface RowMap<R> extends RowMapView<R> {
  readonly size: number
  /** True if rows are stored as copies, so a read returns a different object than was written. */
  readonly copies: boolean
  /** @returns the previous row, if any */
  set(key: string, row: R): R | undefined
  delete(key: string): R | undefined
  /** Deletes all rows whose key starts with `prefix`, calling `onDelete` for each. */
  deleteUnder(prefix: string, onDelete: (key: string, row: R) => void): void
  /**
   * Detaches all rows under `prefix` in one step; `reclaim` frees them later. Returns undefined if there are few rows
   * or they cannot be deleted in bulk.
   */
  deleteRange?(prefix: string): DeletedRange | undefined
  /** Frees some of the rows that `deleteRange` detached. @returns whether more remain */
  reclaim?(): boolean
  /** Gives up some of the memory that freed rows have left. @returns whether more may remain */
  compact?(): boolean
  /** The memory that the table holds outside the heap. */
  readonly packedBytes?: number
  snapshot(): RowMapSnapshot<R>
}

/** Iterates over a cursor's values. Each loop gets its own iterator. */
class Values<R> implements Iterable<R>, Iterator<R> {
  private readonly view: OrderedView<R>
  private readonly prefix: string
  private readonly after: string | undefined
  private cursor: Cursor<R> | undefined = undefined

  constructor(view: OrderedView<R>, prefix: string, after: string | undefined) {
    this.view = view
    this.prefix = prefix
    this.after = after
  }

  [Symbol.iterator](): Iterator<R> {
    return new Values(this.view, this.prefix, this.after)
  }

  next(): IteratorResult<R> {
    this.cursor ??= this.view.cursor(this.prefix, this.after)
    return this.cursor.next() ? { done: false, value: this.cursor.value! } : { done: true, value: undefined }
  }
}

export class ObjectRows<R> implements RowMap<R> {
  readonly copies = false
  private readonly map = new OrderedMap<R>()

  get size(): number {
    return this.map.size
  }

  get(key: string): R | undefined {
    return this.map.get(key)
  }

  under(prefix: string, after?: string): Iterable<R> {
    return new Values(this.map, prefix, after)
  }

  set(key: string, row: R): R | undefined {
    return this.map.set(key, row)
  }

  delete(key: string): R | undefined {
    return this.map.delete(key)
  }

  deleteUnder(prefix: string, onDelete: (key: string, row: R) => void): void {
    const cursor = this.map.cursor(prefix)
    while (cursor.next()) onDelete(cursor.key, cursor.value!)
    this.map.deleteUnder(prefix)
  }

  snapshot(): RowMapSnapshot<R> {
    return new ObjectRowsSnapshot(this.map.snapshot())
  }
}

class ObjectRowsSnapshot<R> implements RowMapSnapshot<R> {
  private readonly view: OrderedSnapshot<R>

  constructor(view: OrderedSnapshot<R>) {
    this.view = view
  }

  get(key: string): R | undefined {
    return this.view.get(key)
  }

  under(prefix: string, after?: string): Iterable<R> {
    return new Values(this.view, prefix, after)
  }

  release(): void {
    this.view.release()
  }
}
