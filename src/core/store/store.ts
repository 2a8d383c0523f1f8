/**
 * The state store: applies commands and publishes commits. Applying is a pure function of the rows and the command,
 * without clock, randomness or ACL checks. Pending writes, blocking queries and the leader's duties all learn of
 * changes from the commits.
 */

import { assert } from '../../base/assert.ts'
import type { Index } from '../../base/units.ts'
import type { Command, Result } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import { applyCommand } from './apply.ts'
import type { Change, ReadTxn, Rows, RowsSnapshot, TableName, WriteTxn } from './engine/rows.ts'
import { drain, type Slices } from './engine/slices.ts'
import { tableIndexKey } from './engine/tables.ts'
import { TracingTxn, Watches, type WatchSet } from './engine/watch.ts'
import { mayReleaseManyLocks, releaseLocksInSlices, withoutLocks } from './kv/lock-release.ts'
import {
  type Applied,
  applyHistoryCommand,
  applyRestore,
  applyStamp,
  needsSlices,
  recordChanges,
  recordInSlices,
  type SlicedCommand,
} from './kv-history/apply.ts'
import { raiseDroppedIndexes } from './kv-history/dropped.ts'
import type { History } from './kv-history/history.ts'
import { applyLargeEntry, concernsManyServices } from './mesh/sliced-entries.ts'
import { raiseReadIndexes } from './read-indexes.ts'

export type { Change, DeletedRange } from './engine/rows.ts'
export type { WatchSet } from './engine/watch.ts'

export interface Commit {
  index: Index
  changes: Change[]
  result: Result
}

export interface Store {
  /** Index of the last command applied. */
  readonly applied: Index
  /** The latest restore of the whole state: a new object for each restore, undefined before the first. */
  readonly lastRestore: { readonly at: Index } | undefined
  /** Does not throw on an invalid command: it returns a failed result and changes only `applied`. */
  apply(index: Index, command: Command): Commit
  /**
   * Like `apply`, in time slices, for a command that can touch any number of keys; undefined for other commands. Until
   * the last slice, reads and snapshots see the state before it, and no other command may be applied. Ending the
   * slices early leaves a state that must be replaced.
   */
  applyInSlices(index: Index, command: Command): Slices<Commit> | undefined
  /** For the leader's decisions. Reads use their transaction's. */
  readonly history: Pick<History, 'applied' | 'loadedIndex' | 'retention' | 'isOn' | 'isCompactionDue'>
  /** Advances `applied` past log entries that have no command (no-op, configuration). */
  advance(index: Index): void
  /**
   * Defers watch notifications until `run` returns, for entries that Raft commits together. Commit listeners are still
   * called once per commit.
   */
  batch<T>(run: () => T): T
  /** Runs a read without recording a watch set. */
  read<T>(query: (txn: ReadTxn) => T): T
  /** Returns the number of rows in a table. */
  count(table: TableName): number
  /** Runs a read and records its watch set, for a blocking query. */
  trace<T>(query: (txn: ReadTxn) => T): { value: T; watchSet: WatchSet }
  /** Calls `wake` once, on the first commit that matches the watch set or when the state is replaced. */
  watch(watchSet: WatchSet, wake: (replaced: boolean) => void): () => void
  /** Wakes the reads of a table index that has no row, because it stands for something outside the state. */
  notify(index: string): void
  /** Calls the listener for every commit, in order, once its rows are readable. */
  onCommit(listener: (commit: Commit) => void): () => void
  /** Calls the listener when the whole state is replaced, before the watches fire. A restore produces no commit. */
  onReplace(listener: () => void): () => void
  snapshot(): { applied: Index; rows: RowsSnapshot }
  /** Replaces the whole state with the loaded rows and fires all watches. */
  restore(applied: Index, load: (put: WriteTxn) => void): void
  /** Incremental `restore`: rows can be loaded over several ticks. `commit` swaps them in and fires all watches. */
  replace(): StateReplacement
  close(): void
}

export interface StateReplacement {
  readonly txn: WriteTxn
  commit(applied: Index): void
}

/** Thrown inside a write transaction to roll it back. Not an `Error`, to avoid the cost of capturing a stack trace. */
class Rollback {
  readonly result: Result
  constructor(result: Result) {
    this.result = result
  }
}

/** Whether the command must be rolled back. */
function needsRollback(result: Result): boolean {
  return result.kind === 'failed' || (result.kind === 'txn' && result.response.Errors !== null)
}

const lastKvIndex = (txn: ReadTxn): Index => txn.tableIndex('kvs')

class RowsStore implements Store {
  private readonly rows: Rows
  private readonly watches = new Watches()
  private readonly listeners = new Set<(commit: Commit) => void>()
  private readonly replaceListeners = new Set<() => void>()
  lastRestore: Store['lastRestore']
  private batchDepth = 0

  constructor(rows: Rows) {
    this.rows = rows
  }

  get applied(): Index {
    return this.rows.history.applied
  }

  apply(index: Index, command: Command): Commit {
    const slices = this.applyInSlices(index, command)
    if (slices !== undefined) return drain(slices)
    const { history } = this.rows
    this.start(index, command)
    const changes: Change[] = []
    const result = this.write(index, command, changes)
    if (history.isOn) recordChanges(history, index, command.stamp, changes)
    return this.publish(index, changes, result)
  }

  applyInSlices(index: Index, command: Command): Slices<Commit> | undefined {
    const { rows } = this
    const isLong =
      needsSlices(rows.history, command) ||
      concernsManyServices(rows, command) ||
      (rows.count('sessions') > 0 && rows.read((txn) => mayReleaseManyLocks(txn, command)))
    return isLong ? this.slicesOf(index, command) : undefined
  }

  get history(): History {
    return this.rows.history
  }

  private start(index: Index, { stamp }: Command): void {
    assert(index > this.applied, 'entries are applied once, in order')
    if (stamp !== undefined) applyStamp(this.rows.history, this.rows.read(lastKvIndex), index, stamp)
  }

  private *slicesOf(index: Index, command: Command): Slices<Commit> {
    const { rows } = this
    const { before, current, thaw, release } = rows.freeze()
    try {
      this.start(index, command)
      const write = (run: (txn: WriteTxn) => void) => {
        const changes: Change[] = []
        rows.write(run, changes)
        return changes
      }
      const { result, changes } = yield* this.writeInSlices(
        { index, history: rows.history, before, current, write },
        command,
      )
      thaw()
      return this.publish(index, changes, result)
    } finally {
      release()
    }
  }

  private *writeInSlices(sliced: SlicedCommand, command: Command): Slices<Applied> {
    if (command.type === 'ConfigEntry') return yield* applyLargeEntry(sliced, command.body)
    if (command.type === 'KVRestore') return yield* applyRestore(sliced, command.body, command.stamp)
    if (command.type === 'KVHistory') return yield* applyHistoryCommand(sliced, command.body, command.stamp)
    const changes: Change[] = []
    const releasesLocks = mayReleaseManyLocks(sliced.before, command)
    const result = this.write(sliced.index, command, changes, releasesLocks)
    if (releasesLocks) yield* releaseLocksInSlices(sliced, changes)
    if (sliced.history.isOn) yield* recordInSlices(sliced, command.stamp, changes)
    return { result, changes }
  }

  private publish(index: Index, changes: Change[], result: Result): Commit {
    if (this.rows.history.droppedKeys.length > 0) {
      const raised: Change[] = []
      this.rows.write((txn) => raiseDroppedIndexes(txn, index), raised)
      changes.push(...raised)
    }
    this.rows.history.applied = index
    const commit: Commit = { index, changes, result }
    if (this.listeners.size > 0) for (const listener of this.listeners) listener(commit)
    if (this.watches.size > 0) {
      this.watches.touch(changes)
      if (this.batchDepth === 0) this.watches.wake()
    }
    return commit
  }

  private write(index: Index, command: Command, changes: Change[], keepsLocks = false): Result {
    try {
      return this.rows.write((txn) => {
        const result = applyCommand(keepsLocks ? withoutLocks(txn) : txn, index, command)
        if (needsRollback(result) && changes.length > 0) throw new Rollback(result)
        raiseReadIndexes(txn, index, changes)
        return result
      }, changes)
    } catch (error) {
      if (error instanceof Rollback) return error.result
      if (error instanceof ConsulError) return { kind: 'failed', message: error.message }
      throw error
    }
  }

  advance(index: Index): void {
    assert(index >= this.applied, 'the applied index must not decrease')
    this.rows.history.applied = index
  }

  batch<T>(run: () => T): T {
    this.batchDepth += 1
    try {
      return run()
    } finally {
      this.batchDepth -= 1
      if (this.batchDepth === 0) this.watches.wake()
    }
  }

  read<T>(query: (txn: ReadTxn) => T): T {
    return this.rows.read(query)
  }

  count(table: TableName): number {
    return this.rows.count(table)
  }

  trace<T>(query: (txn: ReadTxn) => T): { value: T; watchSet: WatchSet } {
    return this.rows.read((txn) => {
      const tracing = new TracingTxn(txn)
      return { value: query(tracing), watchSet: tracing.watchSet }
    })
  }

  watch(watchSet: WatchSet, wake: (replaced: boolean) => void): () => void {
    return this.watches.add(watchSet, wake)
  }

  notify(index: string): void {
    this.watches.touch([{ table: 'index', key: tableIndexKey(index) }])
    if (this.batchDepth === 0) this.watches.wake()
  }

  onCommit(listener: (commit: Commit) => void): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }

  onReplace(listener: () => void): () => void {
    this.replaceListeners.add(listener)
    return () => this.replaceListeners.delete(listener)
  }

  snapshot(): { applied: Index; rows: RowsSnapshot } {
    return { applied: this.applied, rows: this.rows.snapshot() }
  }

  restore(applied: Index, load: (put: WriteTxn) => void): void {
    const replacement = this.replace()
    load(replacement.txn)
    replacement.commit(applied)
  }

  replace(): StateReplacement {
    const replacement = this.rows.replace()
    return {
      txn: replacement.txn,
      commit: (applied) => {
        replacement.commit()
        this.rows.history.finishLoading(applied)
        this.lastRestore = { at: applied }
        for (const listener of this.replaceListeners) listener()
        this.watches.touchAll()
        this.watches.wake(true)
      },
    }
  }

  close(): void {
    this.listeners.clear()
    this.replaceListeners.clear()
    const { applied } = this
    this.rows.clear()
    this.rows.history.applied = applied
  }
}

export function makeStore(rows: Rows): Store {
  return new RowsStore(rows)
}
