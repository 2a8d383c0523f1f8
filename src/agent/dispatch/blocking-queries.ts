/** Blocking queries: reads that are run again whenever their rows change, until their result is new to the caller. */
import { currentActivity, startActivity } from '../../base/activity.ts'
import type { Index, Instant } from '../../base/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import type { FoundOf, Read } from '../../core/methods/table.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { hasChangedRow } from '../../core/store/engine/watch.ts'
import type { Store, WatchSet } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { type Scheduler, schedulerOf } from '../../host/scheduler.ts'
import { isAuthenticated } from '../../model/acl/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import { OUTDATED_INDEX_WAIT_MS, type QueryMeta, type QueryOptions } from '../../model/query.ts'
import type { Args, CancelSignal, Method } from '../../model/rpc.ts'
import type { ResolvedToken } from '../acl/resolved-token.ts'
import { readInSlices, readNow } from './run-read.ts'

/** Woken queries per task. Their responses are sent after it, and may take a millisecond each. */
const RERUNS_MAX = 16

export interface Wait<F> {
  exceedsMinIndex(found: F): boolean
  until: Instant
  signal?: CancelSignal | undefined
}

/** One run of a query: its result (undefined if it needs more than one slice) and its watch set. */
interface TracedResult<F> {
  value: F | undefined
  watchSet: WatchSet
}

export type QueryParams<M extends Method> = [Read<M>, Args<M>, ResolvedToken, Wait<FoundOf<M>>]

interface Blocked {
  run(shares: boolean): void
  stop(): void
}

interface SharedResult {
  definition: unknown
  args: object
  authorizer: Authorizer
  result: TracedResult<unknown>
  unwatch: Cancel
}

export class BlockingQueries {
  readonly host: Pick<Host, 'now' | 'wake'>
  readonly scheduler: Scheduler
  readonly store: Store
  readonly restoredAt: () => Index | undefined
  readonly blocked = new Set<Blocked>()
  stopped = false
  /** Woken queries; those from `#rerunCount` on have not been run again yet. */
  #woken: Blocked[] = []
  #rerunCount = 0
  /** The latest result of a woken query, which identical ones reuse until its rows change. */
  #shared: SharedResult | undefined

  constructor(host: Pick<Host, 'now' | 'wake' | 'soon'>, store: Store, restoredAt: () => Index | undefined) {
    this.host = host
    this.scheduler = schedulerOf(host)
    this.store = store
    this.restoredAt = restoredAt
  }

  /** Blocks until the result is fresh or the wait times out; undefined if the token was revoked. */
  read<M extends Method>(...params: QueryParams<M>): Promise<FoundOf<M> | undefined> {
    return new Promise((resolve, reject) => new BlockingQuery(this, params, resolve, reject).run())
  }

  stop(): void {
    this.stopped = true
    for (const query of [...this.blocked]) query.stop()
    this.#forgetShared()
  }

  scheduleRerun(query: Blocked): void {
    if (this.#woken.push(query) === 1) void Promise.resolve().then(this.#rerunWoken)
  }

  trace<M extends Method>(
    definition: Read<M>,
    args: Args<M>,
    authorizer: Authorizer,
    shares: boolean,
  ): TracedResult<FoundOf<M>> {
    const shared = shares ? this.#shared : undefined
    if (
      shared?.definition === definition &&
      samePermissions(shared.authorizer, authorizer) &&
      sameQuery(shared.args, args)
    )
      return shared.result as TracedResult<FoundOf<M>>
    const result = this.store.trace((txn) => readNow(definition, txn, args, authorizer))
    // The last woken query has no one to share with.
    if (!shares || (this.#rerunCount === this.#woken.length && !this.stopped)) return result
    this.#forgetShared()
    this.#shared = {
      definition,
      args,
      authorizer,
      result,
      unwatch: this.store.watch(result.watchSet, this.#forgetShared),
    }
    return result
  }

  readonly #rerunWoken = (): void => {
    const first = this.#rerunCount
    const end = Math.min(this.#woken.length, first + RERUNS_MAX)
    while (this.#rerunCount < end && (this.scheduler.hasTime() || this.#rerunCount === first))
      this.#woken[this.#rerunCount++]!.run(true)
    if (this.#rerunCount < this.#woken.length) return this.scheduler.defer('watches', this.#rerunWoken)
    this.#forgetShared()
    this.#woken = []
    this.#rerunCount = 0
  }

  readonly #forgetShared = (): void => {
    this.#shared?.unwatch()
    this.#shared = undefined
  }
}

/**
 * A blocking query: reruns whenever its watch set changes, until the result is fresh. Releases its watch, timer and
 * listeners when it finishes.
 */
class BlockingQuery<M extends Method> {
  readonly #queries: BlockingQueries
  readonly #definition: Read<M>
  readonly #args: Args<M>
  readonly #resolved: ResolvedToken
  readonly #authorizer: Authorizer
  readonly #wait: Wait<FoundOf<M>>
  readonly #resolve: (found: FoundOf<M> | undefined) => void
  readonly #reject: (error: unknown) => void
  readonly #replaced: Store['lastRestore']
  readonly #activity = currentActivity()
  #finished = false
  /** The next result is returned even if it is not fresh. */
  #last = false
  #shortened = false
  #slicing = false
  /** The watch set changed during a sliced read. */
  #changed = false
  #unwatch: Cancel | undefined
  #cancelTimer: Cancel | undefined
  #unsubscribeToken: Cancel | undefined

  constructor(
    queries: BlockingQueries,
    [definition, args, resolved, wait]: QueryParams<M>,
    resolve: (found: FoundOf<M> | undefined) => void,
    reject: (error: unknown) => void,
  ) {
    this.#queries = queries
    this.#replaced = queries.store.lastRestore
    this.#definition = definition
    this.#args = args
    this.#resolved = resolved
    this.#authorizer = resolved.authorizer
    this.#wait = wait
    this.#resolve = resolve
    this.#reject = reject
  }

  /** @param shares whether the result may be shared with identical queries; not inside a write batch */
  run(shares = false): void {
    if (this.#finished || this.#slicing) return
    const { store } = this.#queries
    startActivity(this.#activity)
    // After a restore, return the next result unconditionally: the restored state may have lower indexes, which might
    // never reach the awaited one.
    if (store.lastRestore !== this.#replaced) this.#last = true
    try {
      const { value, watchSet } = this.#queries.trace(this.#definition, this.#args, this.#authorizer, shares)
      if (value !== undefined && (this.#last || this.#wait.exceedsMinIndex(value))) return this.#end(value)
      if (!this.#last) this.#unwatch = store.watch(watchSet, () => this.#onChange())
      this.#block()
      if (value === undefined) this.#runSliced()
      else this.#shortenIfOutdated(value)
    } catch (error) {
      this.#fail(error)
    }
  }

  /** Returns the current result, as Consul does at a shutdown. One that needs more than a time slice fails. */
  stop(): void {
    this.#last = true
    this.run(true)
    if (!this.#finished) this.#abort()
  }

  #block(): void {
    if (this.#cancelTimer !== undefined) return
    const { until, signal } = this.#wait
    this.#cancelTimer = this.#queries.host.wake(until, () => this.#onTimeout())
    this.#unsubscribeToken = this.#resolved.onRevoke(() => this.#end(undefined))
    this.#queries.blocked.add(this)
    signal?.addEventListener('abort', this.#abort)
    if (this.#queries.stopped || signal?.aborted) this.#abort()
  }

  /** Shortens the wait of a query that arrives after a restore with an index from before it. */
  #shortenIfOutdated(found: FoundOf<M>): void {
    const { host, restoredAt } = this.#queries
    const restored = restoredAt()
    if (this.#finished || this.#shortened || restored === undefined) return
    const { MinQueryIndex = 0 } = this.#args as QueryOptions
    if (MinQueryIndex >= restored || MinQueryIndex <= Math.max(1, (found as QueryMeta).Index)) return
    this.#shortened = true
    this.#cancelTimer?.()
    this.#cancelTimer = host.wake(Math.min(this.#wait.until, host.now() + OUTDATED_INDEX_WAIT_MS), () =>
      this.#onTimeout(),
    )
  }

  #onChange(): void {
    this.#unwatch = undefined
    if (this.#slicing) this.#changed = true
    else this.#queries.scheduleRerun(this)
  }

  #onTimeout(): void {
    this.#last = true
    this.run()
  }

  #runSliced(): void {
    this.#slicing = true
    readInSlices(this.#queries, this.#definition, this.#args, this.#authorizer, this.#wait.signal, this.#rewatch).then(
      (found) => {
        this.#slicing = false
        if (this.#finished) return
        if (this.#wait.exceedsMinIndex(found) || (this.#last && !this.#changed)) this.#end(found)
        else if (this.#changed) {
          this.#changed = false
          this.run()
        } else this.#shortenIfOutdated(found)
      },
      (error: unknown) => this.#fail(error),
    )
  }

  /** Later slices may have read rows that the first did not. */
  readonly #rewatch = (watchSet: WatchSet, snapshot: ReadTxn): void => {
    if (this.#finished || this.#changed || this.#unwatch === undefined) return
    const { store } = this.#queries
    this.#unwatch()
    this.#changed = store.read((txn) => hasChangedRow(watchSet, snapshot, txn))
    this.#unwatch = this.#changed ? undefined : store.watch(watchSet, () => this.#onChange())
  }

  readonly #abort = (): void => this.#fail(new ConsulError('shutting-down'))

  #end(found: FoundOf<M> | undefined): void {
    this.#release()
    this.#resolve(found)
  }

  #fail(error: unknown): void {
    this.#release()
    this.#reject(error)
  }

  #release(): void {
    this.#finished = true
    this.#unwatch?.()
    this.#cancelTimer?.()
    this.#unsubscribeToken?.()
    this.#queries.blocked.delete(this)
    this.#wait.signal?.removeEventListener('abort', this.#abort)
  }
}

function samePermissions(one: Authorizer, other: Authorizer): boolean {
  return one === other || (one.rules !== undefined && one.rules === other.rules)
}

/** Arguments that may differ between queries that share a result. The token's permissions are compared separately. */
const IGNORED_ARGS = new Set(['MinQueryIndex', 'MaxQueryTime', 'Token'])

function sameQuery(one: object, other: object): boolean {
  // Only authenticated requests get `ResultsFilteredByACLs`.
  const sameAuthentication =
    isAuthenticated((one as QueryOptions).Token) === isAuthenticated((other as QueryOptions).Token)
  return (
    sameAuthentication &&
    covers(one as ArgsRecord, other as ArgsRecord) &&
    covers(other as ArgsRecord, one as ArgsRecord)
  )
}

type ArgsRecord = Record<string, unknown>

/** Whether every argument of `one` is equal in `other`. Nested objects are compared by identity. */
function covers(one: ArgsRecord, other: ArgsRecord): boolean {
  for (const name in one) if (one[name] !== other[name] && !IGNORED_ARGS.has(name)) return false
  return true
}
