/**
 * The in-memory storage engine. Each table and secondary index is an ordered map of row objects, except the KV table,
 * which may hold millions of entries and stores them as bytes. Writes happen in place, with copy-on-write while a
 * snapshot is open. Nothing is persisted here: a server recovers from its last snapshot and the Raft log.
 */

import { assert } from '../../../base/assert.ts'
import { drain, SliceCounter, type Slices } from '../../../base/slices.ts'
import { RowInterner } from '../catalog/intern.ts'
import { type BulkDeleteLimits, PackedEntries } from '../kv/packed-entries.ts'
import { TombstoneRows } from '../kv/tombstone-rows.ts'
import { History, type HistoryView } from '../kv-history/history.ts'
import { RowCounts } from './row-counts.ts'
import { ObjectRows, type RowMap, type RowMapView } from './row-map.ts'
import type {
  Change,
  CountName,
  EntriesView,
  Freeze,
  Indexes,
  IndexName,
  ReadTxn,
  Replacement,
  Rows,
  RowsSnapshot,
  TableName,
  Tables,
  WriteTxn,
} from './rows.ts'
import { INDEX_NAMES, TABLE_NAMES, TABLES, tableIndexKey } from './tables.ts'

/** Rolling back a row. */
const UNDO_UNITS = 3

type RowMaps = { [T in TableName]: RowMap<Tables[T]> }
type RowMapViews = { [T in TableName]: RowMapView<Tables[T]> }
type IndexMaps = { [I in IndexName]: RowMap<Tables[Indexes[I]]> }
type IndexViews = { [I in IndexName]: RowMapView<Tables[Indexes[I]]> }
type Counts = ReadonlyMap<CountName, number>

function newTables(bulkDelete: BulkDeleteLimits | undefined): RowMaps {
  const plain = TABLE_NAMES.map((name) => [name, new ObjectRows()])
  return {
    ...Object.fromEntries(plain),
    kvs: new PackedEntries(bulkDelete),
    tombstones: new TombstoneRows(),
  } as RowMaps
}

function newIndexes(): IndexMaps {
  return Object.fromEntries(INDEX_NAMES.map((name) => [name, new ObjectRows()])) as unknown as IndexMaps
}

class Reader<H extends HistoryView> implements ReadTxn {
  protected readonly tables: RowMapViews
  protected readonly indexes: IndexViews
  private readonly kvHistory: H
  private readonly totals: Counts

  constructor(tables: RowMapViews, indexes: IndexViews, history: H, totals: Counts) {
    this.totals = totals
    this.tables = tables
    this.indexes = indexes
    this.kvHistory = history
  }

  counts(): Counts {
    return this.totals
  }

  history(): H {
    return this.kvHistory
  }

  get<T extends TableName>(table: T, key: string): Tables[T] | undefined {
    return this.tables[table].get(key)
  }

  prefix<T extends TableName>(table: T, prefix: string, behind?: string): Iterable<Tables[T]> {
    return this.tables[table].under(prefix, behind)
  }

  highestUnder(prefix: string, known: number, table: 'kvs' | 'tombstones' = 'kvs'): number | undefined {
    return this.tables[table].highestUnder?.(prefix, known)
  }

  entries(): EntriesView {
    return this.tables.kvs as RowMapViews['kvs'] & EntriesView
  }

  by<I extends IndexName>(index: I, prefix: string, after?: string): Iterable<Tables[Indexes[I]]> {
    return this.indexes[index].under(prefix, after)
  }

  tableIndex(name: string): number {
    const row = this.tables.index.get(tableIndexKey(name))
    return row === undefined ? 0 : row.Value
  }
}

class Writer extends Reader<History> implements WriteTxn {
  private readonly maps: RowMaps
  private readonly indexMaps: IndexMaps
  private readonly rowCounts: RowCounts
  private readonly interner = new RowInterner()
  /** Changes of the current write; undefined when they are not recorded and cannot be rolled back. */
  changes: Change[] | undefined = undefined
  slice = new SliceCounter()
  /** The row of the index table that the current write has put last, unless it has deleted any since. */
  lastIndex: Tables['index'] | undefined = undefined

  constructor(maps: RowMaps, indexMaps: IndexMaps) {
    const rowCounts = new RowCounts()
    super(maps, indexMaps, new History(), rowCounts.totals)
    this.rowCounts = rowCounts
    this.maps = maps
    this.indexMaps = indexMaps
  }

  put<T extends TableName>(table: T, row: Tables[T]): void {
    if (table === 'index' && this.repeatsLastIndex(row as Tables['index'])) return
    const key = TABLES[table].key(row)
    const before = this.set(table, key, row)
    this.changes?.push({ table, key, before, after: row })
    if (table === 'index' && this.changes !== undefined) this.lastIndex = row as Tables['index']
  }

  /** A transaction sets the same table index for each of its keys. */
  private repeatsLastIndex({ Key, Value }: Tables['index']): boolean {
    return this.lastIndex?.Value === Value && this.lastIndex.Key === Key
  }

  delete<T extends TableName>(table: T, key: string): void {
    const before = this.remove(table, key)
    if (before !== undefined) this.changes?.push({ table, key, before, after: undefined })
  }

  deleteUnder(table: TableName, prefix: string): void {
    const { changes } = this
    if (table === 'index') this.lastIndex = undefined
    const { indexes } = TABLES[table] as unknown as {
      indexes: { name: IndexName; key(row: unknown): string | undefined }[]
    }
    const rows = this.maps[table] as unknown as RowMap<Tables[TableName]>
    const range = rows.deleteRange?.(prefix)
    if (range !== undefined) {
      const restoreIndexes = this.removeFromIndexes(table, prefix)
      const restore = function* () {
        yield* range.restore()
        restoreIndexes()
      }
      changes?.push({ table, key: prefix, range: { ...range, restore } })
      return
    }
    rows.deleteUnder(prefix, (key, before) => {
      this.rowCounts.replace(table, before, undefined)
      for (const index of indexes) {
        const oldKey = index.key(before)
        if (oldKey !== undefined) this.indexMaps[index.name].delete(oldKey)
      }
      this.relist(table, before, undefined)
      changes?.push({ table, key, before, after: undefined })
    })
  }

  /**
   * Removes the rows under a prefix from the secondary indexes, which hold few rows.
   * @returns a function that restores them
   */
  private removeFromIndexes(table: TableName, prefix: string): () => void {
    const { indexes, key: keyOf } = TABLES[table] as unknown as {
      indexes: { name: IndexName; key(row: unknown): string | undefined }[]
      key(row: unknown): string
    }
    const removed: { index: RowMap<unknown>; key: string; row: unknown }[] = []
    for (const { name, key } of indexes) {
      const index = this.indexMaps[name] as unknown as RowMap<unknown>
      for (const row of index.under('')) {
        if (keyOf(row).startsWith(prefix)) removed.push({ index, key: key(row)!, row })
      }
    }
    for (const { index, key } of removed) index.delete(key)
    return () => {
      for (const { index, key, row } of removed) index.set(key, row)
    }
  }

  /** Rolls back all changes in reverse order. */
  *undo(changes: Change[]): Slices<void> {
    const slice = new SliceCounter()
    this.lastIndex = undefined
    for (let change = changes.pop(); change !== undefined; change = changes.pop()) {
      if (slice.full(UNDO_UNITS)) yield
      if (change.range !== undefined) yield* change.range.restore()
      else if (change.before === undefined) this.remove(change.table, change.key)
      else this.set(change.table, change.key, change.before as Tables[TableName])
    }
  }

  private set<T extends TableName>(table: T, key: string, given: Tables[T]): Tables[T] | undefined {
    const row = this.intern(table, given)
    const rows = this.maps[table]
    const before = rows.set(key, row)
    this.rowCounts.replace(table, before, row)
    for (const index of TABLES[table].indexes) {
      const map = this.indexMaps[index.name] as unknown as RowMap<Tables[T]>
      const newKey = index.key(row)
      const oldKey = before === undefined ? undefined : index.key(before)
      if (oldKey !== undefined && oldKey !== newKey) map.delete(oldKey)
      if (newKey !== undefined) map.set(newKey, rows.copies ? rows.get(key)! : row)
    }
    this.relist(table, before, row)
    return before
  }

  private relist<T extends TableName>(table: T, before: Tables[T] | undefined, after: Tables[T] | undefined): void {
    const index = TABLES[table].listIndex
    if (index === undefined) return
    const map = this.indexMaps[index.name] as unknown as RowMap<Tables[T]>
    if (before !== undefined) for (const key of index.keys(before)) map.delete(key)
    if (after !== undefined) for (const key of index.keys(after)) map.set(key, after)
  }

  private intern<T extends TableName>(table: T, row: Tables[T]): Tables[T] {
    if (table === 'services' || table === 'imported-services')
      return this.interner.service(row as Tables['services']) as Tables[T]
    if (table === 'checks' || table === 'imported-checks')
      return this.interner.check(row as Tables['checks']) as Tables[T]
    return row
  }

  private remove<T extends TableName>(table: T, key: string): Tables[T] | undefined {
    if (table === 'index') this.lastIndex = undefined
    const before = this.maps[table].delete(key)
    if (before === undefined) return undefined
    this.rowCounts.replace(table, before, undefined)
    for (const index of TABLES[table].indexes) {
      const oldKey = index.key(before)
      if (oldKey !== undefined) this.indexMaps[index.name].delete(oldKey)
    }
    this.relist(table, before, undefined)
    return before
  }
}

/** Immutable views of all tables. They are released with the last snapshot that shares them. */
interface Views {
  tables: RowMapViews
  indexes: IndexViews
  history: HistoryView
  counts: Counts
  parts: { release(): void }[]
  snapshots: number
}

class Snapshot extends Reader<HistoryView> implements RowsSnapshot {
  private views: Views | undefined

  constructor(views: Views) {
    super(views.tables, views.indexes, views.history, views.counts)
    this.views = views
    views.snapshots += 1
  }

  /** Another snapshot of the same state, which is released separately. */
  share(): Snapshot {
    return new Snapshot(this.views!)
  }

  release(): void {
    const { views } = this
    this.views = undefined
    if (views !== undefined && --views.snapshots === 0) for (const part of views.parts) part.release()
  }
}

class MemoryRows implements Rows {
  private readonly bulkDelete: BulkDeleteLimits | undefined
  private tables: RowMaps
  private indexes = newIndexes()
  private writer: Writer
  private writing = false
  /** What readers see during a freeze. */
  private frozen: Snapshot | undefined = undefined
  /** Records the changes for rollback when the caller passes no list. */
  private readonly scratch: Change[] = []

  constructor(bulkDelete: BulkDeleteLimits | undefined) {
    this.bulkDelete = bulkDelete
    this.tables = newTables(bulkDelete)
    this.writer = new Writer(this.tables, this.indexes)
  }

  read<T>(run: (txn: ReadTxn) => T): T {
    return run(this.frozen ?? this.writer)
  }

  get history(): History {
    return this.writer.history()
  }

  write<T>(run: (txn: WriteTxn) => T, changes: Change[] = this.scratch): T {
    assert(!this.writing, 'write transactions cannot be nested')
    assert(changes.length === 0, 'the list of changes must start empty')
    const { writer } = this
    this.freeDeadRows()
    this.writing = true
    writer.changes = changes
    try {
      return run(writer)
    } catch (error) {
      drain(writer.undo(changes))
      throw error
    } finally {
      writer.changes = undefined
      writer.lastIndex = undefined
      this.writing = false
      this.scratch.length = 0
    }
  }

  count(table: TableName): number {
    return this.tables[table].size
  }

  packedBytes(): number {
    return (this.tables.kvs.packedBytes ?? 0) + this.history.versions.records.packedBytes
  }

  reclaim(): boolean {
    assert(!this.writing, 'cannot reclaim during a write')
    return this.freeDeadRows() || (this.tables.kvs.compact?.() ?? false) || this.history.versions.compact()
  }

  /** @returns whether more remain */
  private freeDeadRows(): boolean {
    // The ranges in the changes of a frozen command must stay readable until it is published.
    if (this.frozen !== undefined) return false
    const hasMoreRecords = this.history.reclaim()
    return (this.tables.kvs.reclaim?.() ?? false) || hasMoreRecords
  }

  snapshot(): Snapshot {
    assert(!this.writing, 'cannot take a snapshot during a write')
    if (this.frozen !== undefined) return this.frozen.share()
    const history = this.history.snapshot()
    const parts: Views['parts'] = [history]
    const freeze = (map: RowMap<unknown>) => {
      const part = map.snapshot()
      parts.push(part)
      return part
    }
    const views = (maps: object) =>
      Object.fromEntries(Object.entries(maps).map(([name, map]) => [name, freeze(map as RowMap<unknown>)]))
    const tables = views(this.tables) as unknown as RowMapViews
    const indexes = views(this.indexes) as unknown as IndexViews
    const counts = new Map(this.writer.counts())
    return new Snapshot({ tables, indexes, history: history.view, counts, parts, snapshots: 0 })
  }

  get isFrozen(): boolean {
    return this.frozen !== undefined
  }

  freeze(): Freeze {
    assert(this.frozen === undefined, 'freezes cannot be nested')
    const before = this.snapshot()
    this.frozen = before
    const thaw = () => {
      if (this.frozen === before) this.frozen = undefined
    }
    const release = () => {
      thaw()
      before.release()
    }
    const { writer } = this
    return { before, current: writer, undo: (changes) => writer.undo(changes), thaw, release }
  }

  replace(): Replacement {
    const tables = newTables(this.bulkDelete)
    const indexes = newIndexes()
    const txn = new Writer(tables, indexes)
    return {
      txn,
      commit: () => {
        assert(!this.writing, 'cannot replace the rows during a write')
        this.tables = tables
        this.indexes = indexes
        this.writer = txn
        this.frozen = undefined
      },
    }
  }

  clear(): void {
    this.replace().commit()
  }
}

/** @param bulkDelete overrides the limits of bulk KV deletion, for tests */
export function memoryRows(bulkDelete?: BulkDeleteLimits): Rows {
  return new MemoryRows(bulkDelete)
}
