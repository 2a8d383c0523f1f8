/**
 * The state store: applies commands and publishes commits. Applying is a pure function of the rows and the command,
 * without clock, randomness or ACL checks. Pending writes, blocking queries and the leader's duties all learn of
 * changes from the commits.
 */

import { assert } from '../../base/assert.ts'
import { pushAll } from '../../base/data/lists.ts'
import { drain, firstSlice, SliceCounter, type Slices, UNITS_PER_SLICE } from '../../base/slices.ts'
import type { Index } from '../../base/text/units.ts'
import type { Command, Result } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import { commandSteps, startCommand } from './apply.ts'
import { copyState } from './engine/copy.ts'
import type { Change, ReadTxn, Rows, RowsSnapshot, TableName, WriteTxn } from './engine/rows.ts'
import { tableIndexKey } from './engine/tables.ts'
import { TracingTxn, type WatchSet } from './engine/watch.ts'
import { ROW_WRITE } from './engine/write-costs.ts'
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
import type { History, HistoryView } from './kv-history/history.ts'
import { Listeners } from './listeners.ts'
import { raiseReadIndexes } from './read-indexes.ts'
import { needsRollback, writeInSlices } from './sliced-write.ts'

export type { Change, DeletedRange } from './engine/rows.ts'
export type { WatchSet } from './engine/watch.ts'

export interface Commit {
  index: Index
  changes: Change[]
  result: Result
  /** What was applied. */
  command?: Command
}

/** What commands would do: the changes of all, and the result of the last. */
export type Trial = Omit<Commit, 'index'> | 'too-long' | 'busy'

export interface Store {
  /** Index of the last command applied. */
  readonly applied: Index
  /** The latest restore of the whole state: a new object for each restore, undefined before the first. */
  readonly lastRestore: { readonly at: Index } | undefined
  /**
   * Does not throw on an invalid command: it returns a failed result and changes only `applied`.
   * @throws on a bug, after the command has been rolled back
   */
  apply(index: Index, command: Command): Commit
  /**
   * Like `apply`, but returns the time slices of a command that takes long. Until the last slice, reads and snapshots
   * see the state before it, and no other command may be applied. Ending the slices early leaves a state that must be
   * replaced.
   */
  start(index: Index, command: Command): Commit | Slices<Commit>
  /**
   * Runs commands and rolls them back, unseen by readers and listeners. All get the next index.
   * @returns `too-long` if they need more than one tick, and `busy` while a command is applied in slices
   */
  tryOut(commands: readonly Command[]): Trial
  /** For the leader's decisions. Reads use their transaction's. */
  readonly history: Pick<History, 'loadedIndex' | 'retention' | 'isOn' | 'isCompactionDue'>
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
  /** Like `onCommit`, for the commits that change one of these tables. The listener gets all their changes. */
  onChange(tables: readonly TableName[], listener: (commit: Commit) => void): () => void
  /**
   * Calls the listener when the whole state is replaced, before the watches fire. A restore produces no commit. It is
   * also called after another listener has thrown (listeners.ts).
   */
  onReplace(listener: () => void): () => void
  /** Calls the listener with the rows that are about to replace the state, which reads still see. */
  beforeReplace(listener: (next: ReadTxn) => void): () => void
  /** Contains the exceptions of listeners and watches, and reports them. */
  onListenerError(listener: (error: unknown) => void): () => void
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
  /** Undefined if the command takes too long for one tick. */
  readonly result: Result | undefined
  constructor(result: Result | undefined) {
    this.result = result
  }
}

/** A command that has not finished after this much work is rolled back, and starts again in time slices. */
export const UNITS_AT_ONCE_MAX = 4096

/** Where work is split. It affects neither the state nor any result. */
export interface Slicing {
  unitsAtOnceMax: number
  unitsPerSlice: number
}

const SLICING: Slicing = { unitsAtOnceMax: UNITS_AT_ONCE_MAX, unitsPerSlice: UNITS_PER_SLICE }

/** The work of a trial, which is done in one tick and then rolled back. A command costs at least a row's write. */
const TRIAL_UNITS_MAX = 4 * UNITS_AT_ONCE_MAX

const isDevStart = ({ stamp }: Command) => stamp?.devRetention !== undefined
const lastKvIndex = (txn: ReadTxn): Index => txn.tableIndex('kvs')

class RowsStore implements Store {
  private readonly rows: Rows
  private readonly slicing: Slicing
  private readonly listeners = new Listeners<Commit>()
  private readonly replacing = new Set<(next: ReadTxn) => void>()
  /** A rollback has failed. Readers keep the frozen state from before its command. */
  private isDamaged = false
  applied: Index = 0
  lastRestore: Store['lastRestore']

  constructor(rows: Rows, slicing: Slicing) {
    this.rows = rows
    this.slicing = slicing
  }

  apply(index: Index, command: Command): Commit {
    const outcome = this.start(index, command)
    return 'result' in outcome ? outcome : drain(outcome)
  }

  start(index: Index, command: Command): Commit | Slices<Commit> {
    assert(index > this.applied, 'entries are applied once, in order')
    assert(!this.isDamaged, 'an earlier entry could not be rolled back: restart this server')
    const { rows } = this
    const { history } = rows
    if (needsSlices(history, command)) return this.slicesOf(index, command, false)
    // The history of the catalog has commands stamped too, which means nothing to keys that never had retention.
    const stamp = history.retention === undefined && !isDevStart(command) ? undefined : command.stamp
    const lastChange = stamp === undefined ? 0 : rows.read(lastKvIndex)
    const changes: Change[] = []
    const result = this.write(index, command, changes, new SliceCounter(this.slicing.unitsAtOnceMax))
    if (result === undefined) return this.slicesOf(index, command, true)
    if (stamp === undefined && !history.isOn) return this.publish(index, command, changes, result)
    const past = history.snapshot()
    try {
      if (stamp !== undefined) applyStamp(history, lastChange, index, stamp)
      if (history.isOn) recordChanges(history, index, stamp, changes)
      this.raiseDropped(index, changes)
    } catch (error) {
      return this.failAfterWrite(changes, past.view, error)
    }
    past.release()
    return this.publish(index, command, changes, result)
  }

  tryOut(commands: readonly Command[]): Trial {
    if (this.rows.isFrozen) return 'busy'
    const slice = new SliceCounter(TRIAL_UNITS_MAX)
    const { undo, release } = this.rows.freeze()
    const changes: Change[] = []
    try {
      let result: Result | undefined
      for (const command of commands) {
        if (command.type === 'KVHistory' || command.type === 'KVRestore' || slice.full(ROW_WRITE)) return 'too-long'
        const own: Change[] = []
        result = this.write(this.applied + 1, command, own, slice)
        pushAll(changes, own)
        if (result === undefined) return 'too-long'
      }
      return { changes: [...changes], result: result ?? { kind: 'done' } }
    } finally {
      drain(undo(changes))
      release()
    }
  }

  get history(): History {
    return this.rows.history
  }

  /** @param isRestart whether the command has already used this tick */
  private *slicesOf(index: Index, command: Command, isRestart: boolean): Slices<Commit> {
    const { rows } = this
    const { before, current, undo, thaw, release } = rows.freeze()
    const write = (run: (txn: WriteTxn) => void) => {
      const changes: Change[] = []
      rows.write(run, changes)
      return changes
    }
    try {
      if (isRestart) yield
      if (command.stamp !== undefined) applyStamp(rows.history, lastKvIndex(before), index, command.stamp)
      const sliced = { index, history: rows.history, before, current, write, undo }
      const { result, changes } = yield* this.applySliced(sliced, command)
      this.raiseDropped(index, changes)
      thaw()
      return this.publish(index, command, changes, result)
    } catch (error) {
      if (this.applied < index) yield* this.revertTo(before)
      throw error
    } finally {
      if (!this.isDamaged) release()
    }
  }

  private *failAfterWrite(changes: Change[], past: HistoryView, error: unknown): Slices<never> {
    const written = this.rows.freeze()
    drain(written.undo(changes))
    written.release()
    const { before, release } = this.rows.freeze()
    yield* this.revertTo(before, past)
    release()
    throw error
  }

  private *revertTo(before: ReadTxn, past = before.history()): Slices<void> {
    this.isDamaged = true
    const replacement = this.rows.replace()
    yield* copyState(before, past, replacement.txn)
    replacement.commit()
    this.isDamaged = false
  }

  private *applySliced(sliced: SlicedCommand, command: Command): Slices<Applied> {
    if (command.type === 'KVRestore') return yield* applyRestore(sliced, command.body, command.stamp)
    if (command.type === 'KVHistory') return yield* applyHistoryCommand(sliced, command.body, command.stamp)
    const applied = yield* writeInSlices(sliced, this.slicing.unitsPerSlice, (txn) =>
      commandSteps(txn, sliced.index, command),
    )
    if (sliced.history.isOn) yield* recordInSlices(sliced, command.stamp, applied.changes)
    return applied
  }

  private raiseDropped(index: Index, changes: Change[]): void {
    if (this.rows.history.droppedKeys.length === 0) return
    const raised: Change[] = []
    this.rows.write((txn) => raiseDroppedIndexes(txn, index), raised)
    pushAll(changes, raised)
  }

  private publish(index: Index, command: Command, changes: Change[], result: Result): Commit {
    this.advance(index)
    const commit: Commit = { index, changes, result, command }
    this.listeners.committed(commit)
    return commit
  }

  /** @returns undefined if the command must restart in time slices */
  private write(index: Index, command: Command, changes: Change[], slice: SliceCounter): Result | undefined {
    try {
      return this.rows.write((txn) => {
        txn.slice = slice
        const outcome = startCommand(txn, index, command)
        const result = 'kind' in outcome ? outcome : firstSlice(outcome)
        if (result === undefined || (needsRollback(result) && changes.length > 0)) throw new Rollback(result)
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
    this.applied = index
    // A view of the history may outlive this index, so it carries its own.
    this.rows.history.applied = index
  }

  batch<T>(run: () => T): T {
    return this.listeners.batch(run)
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
    return this.listeners.watches.add(watchSet, wake)
  }

  notify(index: string): void {
    this.listeners.changed([{ table: 'index', key: tableIndexKey(index) }])
  }

  onCommit(listener: (commit: Commit) => void): () => void {
    return this.listeners.subscribe(undefined, listener)
  }

  onChange(tables: readonly TableName[], listener: (commit: Commit) => void): () => void {
    return this.listeners.subscribe(tables, listener)
  }

  onReplace(listener: () => void): () => void {
    return subscribe(this.listeners.ofReplacements, listener)
  }

  beforeReplace(listener: (next: ReadTxn) => void): () => void {
    return subscribe(this.replacing, listener)
  }

  onListenerError(listener: (error: unknown) => void): () => void {
    return subscribe(this.listeners.ofErrors, listener)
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
        for (const listener of this.replacing) listener(replacement.txn)
        replacement.commit()
        this.applied = applied
        this.rows.history.finishLoading(applied)
        this.lastRestore = { at: applied }
        this.isDamaged = false
        this.listeners.replaced()
      },
    }
  }

  close(): void {
    this.listeners.close()
    this.replacing.clear()
    this.rows.clear()
    this.rows.history.applied = this.applied
  }
}

function subscribe<T>(listeners: Set<T>, listener: T): () => void {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

export function makeStore(rows: Rows, slicing = SLICING): Store {
  return new RowsStore(rows, slicing)
}
