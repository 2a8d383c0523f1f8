/**
 * Identical reads with identical permissions. However many wait, the group has one watch, runs once per change, and has
 * at most one sliced run in progress. Its reads sleep through changes that leave the result equal (last-results.ts).
 */
import { startActivity } from '../../../base/metrics/activity.ts'
import type { Index, Nanos } from '../../../base/text/units.ts'
import { comparedOf, type FoundOf, type Read } from '../../../core/methods/table.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { hasChangedRow } from '../../../core/store/engine/watch.ts'
import type { Store, WatchSet } from '../../../core/store/store.ts'
import type { Cancel } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import type { LastResults } from './last-results.ts'
import { readInSlices, readNow } from './run-read.ts'
import { indexOf, type WaitDeps, type WaitingRead, type WaitOwner } from './waiting-read.ts'

export interface GroupDeps extends WaitDeps {
  readonly scheduler: Scheduler
  readonly lastResults: LastResults
  stateAge(): Nanos
  /** Runs a short task in its turn. */
  enqueue(task: () => void): void
  /** The group must be closed, now or later. */
  onEmpty(group: ReadGroup): void
}

type StateVersion = Pick<Store, 'applied' | 'lastRestore'>

interface Watch {
  cancel: Cancel
  /** Its keys and prefixes. */
  size: number
}

type State =
  /** No result is known. */
  | { kind: 'idle' }
  /**
   * The latest result has this index, until the watch fires. `readAt` is the last log entry that it reflects, and
   * undefined if it needed several slices.
   */
  | { kind: 'watching'; watch: Watch; index: Index; readAt: Index | undefined }
  /** The result has changed, and a run waits for its turn. */
  | { kind: 'woken' }
  /** A sliced run reads the state `from`. It has no watch if the reads do not block, or the group was closed. */
  | { kind: 'running'; from: StateVersion; watch: Watch | undefined }
  /** The same, but what it reads has changed since, so another run follows. */
  | { kind: 'outdated'; from: StateVersion }

const IDLE: State = { kind: 'idle' }
const WOKEN: State = { kind: 'woken' }

/** The most keys and prefixes that a group may watch without a read. */
const IDLE_WATCHES_MAX = 64

export class ReadGroup implements WaitOwner {
  readonly key: string
  readonly #deps: GroupDeps
  readonly #definition: Read<Method>
  /** False for reads that do not block, and that are known to need several slices. */
  readonly #blocks: boolean
  readonly #reads = new Set<WaitingRead>()
  #state: State = IDLE
  /** Ends the sliced run in progress. */
  #run: Cancellation | undefined

  constructor(deps: GroupDeps, key: string, definition: Read<Method>, blocks: boolean) {
    this.#deps = deps
    this.key = key
    this.#definition = definition
    this.#blocks = blocks
  }

  get isCurrent(): boolean {
    return this.#state.kind === 'watching'
  }

  /** Whether it can spare the reads that come back after its last result a sliced run, at little cost. */
  get isWorthKeeping(): boolean {
    const state = this.#state
    return state.kind === 'watching' && state.readAt === undefined && state.watch.size <= IDLE_WATCHES_MAX
  }

  join(read: WaitingRead): void {
    const { applied, lastRestore } = this.#deps.store
    const state = this.#state
    this.#reads.add(read)
    if (isRunning(state)) {
      read.isLate = applied !== state.from.applied || lastRestore !== state.from.lastRestore
      return read.block()
    }
    // An empty result has the index of its whole table, which is not watched.
    const isCurrent = state.kind === 'watching' && (state.readAt ?? applied) === applied
    if (isCurrent && !read.accepts(state.index, lastRestore)) read.blockAfter(state.index)
    else this.#runFor(read)
  }

  onTimeout(read: WaitingRead): void {
    if (!isRunning(this.#state)) this.#runFor(read)
  }

  onEnd(read: WaitingRead): void {
    this.#reads.delete(read)
    if (this.#reads.size > 0) return
    this.#run?.abort()
    this.#deps.onEmpty(this)
  }

  /** Returns the current result, as Consul does at a shutdown. One that needs more than a time slice fails. */
  stop(): void {
    const [first] = this.#reads
    const found = first && !isRunning(this.#state) ? this.#trace(first)?.value : undefined
    for (const read of this.#reads) {
      if ((found ?? read.result) === undefined) read.abort()
      else read.end(found ?? read.result)
    }
  }

  close(): void {
    this.#deps.lastResults.delete(this.key)
    const state = this.#state
    if (state.kind === 'watching') this.#enter(IDLE)
    else if (state.kind === 'running') this.#enter({ ...state, watch: undefined })
  }

  /** Ends the watch, unless the next state keeps it. */
  #enter(next: State): void {
    const watch = watchOf(this.#state)
    if (watch !== watchOf(next)) watch?.cancel()
    this.#state = next
  }

  /** A short run on behalf of one read leaves the others to the watch. */
  #runFor(read: WaitingRead): void {
    if (!this.#blocks) return this.#runSliced(read)
    const traced = this.#trace(read)
    if (traced === undefined) return
    const { value, watchSet } = traced
    if (value === undefined) return this.#runSliced(read, watchSet)
    const { applied, lastRestore } = this.#deps.store
    this.#skipIfUnchanged(value, read.args, lastRestore)
    if (read.accepts(indexOf(value), lastRestore)) return read.end(value)
    if (this.#state.kind !== 'woken') {
      const watch = watchOf(this.#state) ?? this.#watch(watchSet)
      this.#enter({ kind: 'watching', watch, index: indexOf(value), readAt: applied })
    }
    read.blockAfter(indexOf(value))
  }

  readonly #rerun = (): void => {
    if (this.#state.kind !== 'woken') return
    this.#enter(IDLE)
    const read = this.#firstBlocked()
    if (read === undefined) return
    if (!this.#blocks) return this.#runSliced(read)
    const traced = this.#trace(read)
    if (traced === undefined) return this.#wake()
    const { value, watchSet } = traced
    if (value === undefined) return this.#runSliced(read, watchSet)
    const { applied, lastRestore } = this.#deps.store
    this.#skipIfUnchanged(value, read.args, lastRestore)
    if (this.#reads.size > 1 || !read.accepts(indexOf(value), lastRestore))
      this.#enter({ kind: 'watching', watch: this.#watch(watchSet), index: indexOf(value), readAt: applied })
    this.#offer(value, lastRestore, this.#deps.stateAge(), false)
  }

  /** @returns undefined if the read has failed. The others do not share its error, which may name its token */
  #trace(read: WaitingRead): { value: unknown; watchSet: WatchSet } | undefined {
    startActivity(read.activity)
    const { args, token } = read
    try {
      return this.#deps.store.trace((txn) => readNow(this.#definition, txn, args as Args<Method>, token.authorizer))
    } catch (error) {
      read.fail(error)
      return undefined
    }
  }

  /** @param watchSet that of the first slice */
  #runSliced(first: WaitingRead, watchSet?: WatchSet): void {
    const { applied, lastRestore } = this.#deps.store
    const age = this.#deps.stateAge()
    const reads = this.#reads
    const signal = new Cancellation()
    // A watch is not refused: only a change has caused its run.
    const claim = { signal, refuse: this.#blocks ? undefined : first.refuse }
    this.#run = signal
    this.#enter({ kind: 'running', from: { applied, lastRestore }, watch: watchSet && this.#watch(watchSet) })
    for (const read of reads) read.isLate = false
    startActivity(first.activity)
    const { args, token } = first
    const rewatch = this.#blocks ? this.#rewatch : undefined
    readInSlices(this.#deps, this.#definition, args as Args<Method>, token.authorizer, claim, rewatch).then(
      (found) => {
        this.#run = undefined
        const isOutdated = this.#state.kind === 'outdated'
        const watch = watchOf(this.#state)
        this.#enter(watch ? { kind: 'watching', watch, index: indexOf(found), readAt: undefined } : IDLE)
        if (this.#blocks && this.#reads.size > 0) this.#skipIfUnchanged(found, args, lastRestore)
        this.#offer(found, lastRestore, age, isOutdated)
      },
      (error: unknown) => {
        const shares = (read: WaitingRead) => read.token.authorizer === token.authorizer && !read.isLate
        if (!signal.aborted) for (const read of reads) if (shares(read)) read.fail(error)
        this.#enter(IDLE)
        this.#wake()
      },
    )
    first.block()
  }

  /** Later slices may have read rows that the first did not. */
  readonly #rewatch = (watchSet: WatchSet, snapshot: ReadTxn): void => {
    const state = this.#state
    if (state.kind !== 'running' || state.watch === undefined) return
    const hasChanged = this.#deps.store.read((txn) => hasChangedRow(watchSet, snapshot, txn))
    this.#enter(hasChanged ? { kind: 'outdated', from: state.from } : { ...state, watch: this.#watch(watchSet) })
  }

  /**
   * Lets the reads that hold the previous result wait beyond an equal one. A read with any other index may hold a result
   * that this group has never seen, from another server or from between two runs.
   */
  #skipIfUnchanged(found: unknown, args: object, lastRestore: Store['lastRestore']): void {
    const compared = comparedOf(this.#definition, found as FoundOf<Method>, args as Args<Method>)
    if (compared === undefined) return
    const index = indexOf(found)
    const previous = this.#deps.lastResults.replace(this.key, { index, compared, lastRestore })
    if (previous !== undefined) for (const read of this.#reads) read.skip(previous, index)
  }

  /** Gives a result to the reads that accept it. The first returns at once, and the others in their turn. */
  #offer(found: unknown, lastRestore: Store['lastRestore'], age: Nanos, isOutdated: boolean): void {
    const index = indexOf(found)
    let first: WaitingRead | undefined
    let needsRerun = isOutdated
    for (const read of this.#reads) {
      const isLate = read.isLate
      read.isLate = false
      if (!isLate) read.resultAge = age
      if (!read.accepts(index, lastRestore)) read.blockAfter(index)
      else if (isLate) needsRerun = true
      else if (read.result !== undefined) read.result = found
      else if (first === undefined) first = read
      else {
        read.result = found
        this.#deps.enqueue(() => read.end(read.result))
      }
    }
    if (needsRerun) this.#wake()
    first?.end(found)
  }

  #firstBlocked(): WaitingRead | undefined {
    for (const read of this.#reads) if (read.result === undefined) return read
    return undefined
  }

  #watch(watchSet: WatchSet): Watch {
    const cancel = this.#deps.store.watch(watchSet, () => this.#wake())
    return { cancel, size: watchSet.keys.size + watchSet.prefixes.size }
  }

  #wake(): void {
    const state = this.#state
    if (isRunning(state)) this.#enter({ kind: 'outdated', from: state.from })
    else this.#enter(this.#reads.size === 0 ? IDLE : WOKEN)
    if (this.#reads.size === 0) this.#deps.onEmpty(this)
    else if (!isRunning(state)) this.#deps.enqueue(this.#rerun)
  }
}

const isRunning = (state: State) => state.kind === 'running' || state.kind === 'outdated'
const watchOf = (state: State): Watch | undefined => ('watch' in state ? state.watch : undefined)
