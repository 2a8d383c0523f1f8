/**
 * Tracks which blocking queries watch which rows. For each changed key, a commit looks up the key itself and its
 * prefixes of every watched length. The cost is changes times distinct prefix lengths, regardless of the number of
 * watchers, and zero when there are none.
 */
import type { HistoryView } from '../kv-history/history.ts'
import type { Change, DeletedRange, EntriesView, Indexes, IndexName, ReadTxn, TableName, Tables } from './rows.ts'
import { tableIndexKey } from './tables.ts'

/**
 * The rows that a read depended on. Only `kvs`, `index` and `read-indexes` are recorded: every other row changes
 * together with an index that its readers access (docs/internals/fsm-and-snapshots.md). The table indexes `kvs` and
 * `tombstones` are excluded, because they change with every key and their readers already watch the exact keys. The
 * same goes for config entries after `watchOnlyEntriesRead`.
 */
export interface WatchSet {
  /** `table \0 key` of each single row read, present or not. */
  keys: Set<string>
  /** `table \0 prefix` of each range read. */
  prefixes: Set<string>
}

/** Table indexes that change with every key; see `WatchSet`. */
const UNWATCHED_INDEXES = new Set(['kvs', 'tombstones'])

/** A read transaction that records its watch set. */
export class TracingTxn implements ReadTxn {
  readonly watchSet: WatchSet = { keys: new Set(), prefixes: new Set() }
  /** See `watchOnlyEntriesRead`. */
  watchesEntries = false
  private readonly txn: ReadTxn

  constructor(txn: ReadTxn) {
    this.txn = txn
  }

  get<T extends TableName>(table: T, key: string): Tables[T] | undefined {
    if (table === 'kvs' ? !this.isUnderPrefix(key) : table === 'read-indexes' || this.isWatchedByRow(table))
      this.watchSet.keys.add(`${table}\0${key}`)
    return this.txn.get(table, key)
  }

  prefix<T extends TableName>(table: T, prefix: string, after?: string): Iterable<Tables[T]> {
    if (table === 'kvs' || table === 'index' || this.isWatchedByRow(table))
      this.watchSet.prefixes.add(`${table}\0${prefix}`)
    return this.txn.prefix(table, prefix, after)
  }

  highestUnder(prefix: string, known: number, table?: 'kvs' | 'tombstones'): number | undefined {
    this.watchSet.prefixes.add(`kvs\0${prefix}`)
    return this.txn.highestUnder(prefix, known, table)
  }

  counts(): ReturnType<ReadTxn['counts']> {
    return this.txn.counts()
  }

  entries(): EntriesView {
    return this.txn.entries()
  }

  by<I extends IndexName>(index: I, prefix: string, after?: string): Iterable<Tables[Indexes[I]]> {
    return this.txn.by(index, prefix, after)
  }

  /** See the exported `watchNearestPrefix`. */
  watchNearestPrefix(prefix: string): void {
    const isEmpty = (length: number) => {
      return this.txn.prefix('kvs', prefix.slice(0, length))[Symbol.iterator]().next().done === true
    }
    let shared = 0
    let empty = prefix.length
    while (empty - shared > 1) {
      const middle = (shared + empty) >> 1
      if (isEmpty(middle)) empty = middle
      else shared = middle
    }
    this.watchSet.prefixes.add(`kvs\0${prefix.slice(0, shared)}`)
  }

  tableIndex(name: string): number {
    const key = tableIndexKey(name)
    if (!UNWATCHED_INDEXES.has(key) && !this.isWatchedByRow(key)) this.watchSet.keys.add(`index\0${key}`)
    return this.txn.tableIndex(name)
  }

  history(): HistoryView {
    return this.txn.history()
  }

  /** A read that gets each key of a tree would otherwise watch them all. */
  private isUnderPrefix(key: string): boolean {
    for (const prefix of this.watchSet.prefixes) if (`kvs\0${key}`.startsWith(prefix)) return true
    return false
  }

  private isWatchedByRow(table: string): boolean {
    return this.watchesEntries && table === 'config-entries'
  }
}

/**
 * Makes the rest of a read watch the config entries that it gets by key or prefix, instead of their table's index,
 * which every entry raises. Each proxy has several such reads open. It must not use the table's secondary indexes.
 */
export function watchOnlyEntriesRead(txn: ReadTxn): void {
  if (txn instanceof TracingTxn) txn.watchesEntries = true
}

/**
 * Widens the watch on an empty range to the longest prefix that it shares with an existing key. Consul does the same by
 * watching the radix tree node where the search ends (go-immutable-radix: SeekPrefixWatch). Clients that block on
 * several prefixes in turn, such as Spring Cloud Consul, rely on these extra wake-ups.
 */
export function watchNearestPrefix(txn: ReadTxn, prefix: string): void {
  if (txn instanceof TracingTxn) txn.watchNearestPrefix(prefix)
}

/**
 * Whether a watched row differs between two states. It completes the watch on the first slice of a read, which has
 * covered all prefixes and KV entries (slices.ts).
 */
export function hasChangedRow({ keys }: WatchSet, before: ReadTxn, after: ReadTxn): boolean {
  for (const part of keys) {
    const separator = part.indexOf('\0')
    const [table, key] = [part.slice(0, separator) as TableName, part.slice(separator + 1)]
    if (table !== 'kvs' && before.get(table, key) !== after.get(table, key)) return true
  }
  return false
}

class Watcher {
  readonly watchSet: WatchSet
  readonly wake: (replaced: boolean) => void
  /** Whether it watches a single key or prefix, and so needs no removal from other groups when it fires. */
  readonly single: boolean
  ended = false

  constructor(watchSet: WatchSet, wake: (replaced: boolean) => void) {
    this.watchSet = watchSet
    this.wake = wake
    this.single = watchSet.keys.size + watchSet.prefixes.size === 1
  }
}

/** The watchers of one key or prefix. */
type WatcherGroup = Set<Watcher>

/** Watchers of one table. */
class TableWatchers {
  private readonly keys = new Map<string, WatcherGroup>()
  private readonly prefixes = new Map<string, WatcherGroup>()
  /** The lengths of the watched prefixes in ascending order, with the number of prefixes of each length. */
  private readonly lengths: { length: number; prefixes: number }[] = []

  add(watcher: Watcher, text: string, isPrefix: boolean): void {
    const groups = isPrefix ? this.prefixes : this.keys
    const group = groups.get(text)
    if (group !== undefined) {
      group.add(watcher)
      return
    }
    groups.set(text, new Set([watcher]))
    if (!isPrefix) return
    const at = this.lengths.findIndex((entry) => entry.length >= text.length)
    if (at >= 0 && this.lengths[at]!.length === text.length) this.lengths[at]!.prefixes += 1
    else this.lengths.splice(at < 0 ? this.lengths.length : at, 0, { length: text.length, prefixes: 1 })
  }

  remove(watcher: Watcher, text: string, isPrefix: boolean): void {
    const group = (isPrefix ? this.prefixes : this.keys).get(text)
    if (group?.delete(watcher) && group.size === 0) this.removeGroup(text, isPrefix)
  }

  /**
   * Removes the groups affected by a bulk deletion. Scans the watched keys and prefixes, which are fewer than the
   * deleted rows.
   */
  takeRange(range: DeletedRange, into: WatcherGroup[]): void {
    for (const key of this.keys.keys()) if (range.has(key)) this.take(key, false, into)
    for (const prefix of this.prefixes.keys()) if (range.hasUnder(prefix)) this.take(prefix, true, into)
  }

  /** Removes the groups that watch the key or one of its prefixes. */
  takeKey(key: string, into: WatcherGroup[]): void {
    if (this.keys.size > 0) this.take(key, false, into)
    // Iterate backwards, because `take` may remove the current element.
    for (let i = this.lengths.length - 1; i >= 0; i--) {
      const { length } = this.lengths[i]!
      if (length <= key.length) this.take(key.slice(0, length), true, into)
    }
  }

  takeAll(into: WatcherGroup[]): void {
    for (const groups of [this.keys, this.prefixes]) for (const group of groups.values()) into.push(group)
    this.keys.clear()
    this.prefixes.clear()
    this.lengths.length = 0
  }

  private take(text: string, isPrefix: boolean, into: WatcherGroup[]): void {
    const group = (isPrefix ? this.prefixes : this.keys).get(text)
    if (group === undefined) return
    into.push(group)
    this.removeGroup(text, isPrefix)
  }

  private removeGroup(text: string, isPrefix: boolean): void {
    if (!isPrefix) {
      this.keys.delete(text)
      return
    }
    this.prefixes.delete(text)
    const at = this.lengths.findIndex((entry) => entry.length === text.length)
    this.lengths[at]!.prefixes -= 1
    if (this.lengths[at]!.prefixes === 0) this.lengths.splice(at, 1)
  }
}

export class Watches {
  private readonly tables = new Map<string, TableWatchers>()
  /** Number of active watchers, including those in `touched` that have not been woken yet. */
  private watching = 0
  /** Groups waiting to be woken. They are moved here whole, so a commit does no work per watcher. */
  private touched: WatcherGroup[] = []

  get size(): number {
    return this.watching
  }

  /** @returns a function that cancels the watch and is safe to call at any time */
  add(watchSet: WatchSet, wake: (replaced: boolean) => void): () => void {
    const watcher = new Watcher(watchSet, wake)
    this.watching += 1
    this.eachPart(watcher, (table, text, isPrefix) => {
      let watchers = this.tables.get(table)
      if (watchers === undefined) {
        watchers = new TableWatchers()
        this.tables.set(table, watchers)
      }
      watchers.add(watcher, text, isPrefix)
    })
    return () => {
      if (!watcher.ended) this.unregister(watcher)
    }
  }

  /** Marks the watchers affected by these changes. */
  touch(changes: readonly Change[]): void {
    for (const { table, key, range } of changes) {
      const watchers = this.tables.get(table)
      if (range === undefined) watchers?.takeKey(key, this.touched)
      else watchers?.takeRange(range, this.touched)
    }
  }

  touchAll(): void {
    for (const watchers of this.tables.values()) watchers.takeAll(this.touched)
  }

  /**
   * Wakes each marked watcher once.
   * @param replaced whether the whole state was replaced, which invalidates anything derived from it
   * @param onError gets what a watcher throws
   */
  wake(replaced: boolean, onError: (error: unknown) => void): void {
    if (this.touched.length === 0) return
    const { touched } = this
    this.touched = []
    for (const group of touched) {
      for (const watcher of group) {
        if (watcher.ended) continue
        if (watcher.single) this.end(watcher)
        else this.unregister(watcher)
        try {
          watcher.wake(replaced)
        } catch (error) {
          onError(error)
        }
      }
    }
  }

  private end(watcher: Watcher): void {
    watcher.ended = true
    this.watching -= 1
  }

  /** Ends the watcher and removes it from all groups that are still registered. */
  private unregister(watcher: Watcher): void {
    this.end(watcher)
    this.eachPart(watcher, (table, text, isPrefix) => this.tables.get(table)?.remove(watcher, text, isPrefix))
  }

  private eachPart(watcher: Watcher, run: (table: string, text: string, isPrefix: boolean) => void): void {
    for (const part of watcher.watchSet.keys) {
      const separator = part.indexOf('\0')
      run(part.slice(0, separator), part.slice(separator + 1), false)
    }
    for (const part of watcher.watchSet.prefixes) {
      const separator = part.indexOf('\0')
      run(part.slice(0, separator), part.slice(separator + 1), true)
    }
  }
}
