/**
 * Runs read methods against the state store: synchronously, in time slices that yield to the event loop, or as blocking
 * queries that rerun until the result changes. A sliced read uses one snapshot, so concurrent writes do not affect it.
 * The methods are defined in core/methods; routing and token resolution are in dispatch.ts.
 */
import { currentActivity, startActivity } from '../../base/activity.ts'
import type { Index, Instant } from '../../base/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { DenialTracker } from '../../core/acl/denial-tracker.ts'
import type { FoundOf, Read } from '../../core/methods/table.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { firstSlice } from '../../core/store/engine/slices.ts'
import { hasChangedRow, TracingTxn } from '../../core/store/engine/watch.ts'
import type { Store, WatchSet } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { isAuthenticated } from '../../model/acl/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import { OUTDATED_INDEX_WAIT_MS, type QueryMeta, type QueryOptions } from '../../model/query.ts'
import type { Args, CancelSignal, Method } from '../../model/rpc.ts'
import type { ResolvedToken } from '../acl/resolved-token.ts'

/** Time slice after which a large read, or a batch of woken blocking queries, yields to the event loop. */
const SLICE_MS = 4
/**
 * Maximum number of woken queries rerun per event loop tick. Their responses are sent in the same tick, outside the
 * time slice. The limit is low enough that their allocations are collected in V8's young generation.
 */
const RERUNS_MAX = 128

export interface Reads {
  /** Runs the read synchronously; undefined if it needs more than one slice. */
  peek<M extends Method>(definition: Read<M>, args: Args<M>, authorizer: Authorizer): FoundOf<M> | undefined
  /** Reads the current state. @param signal aborts the read, which then rejects */
  read<M extends Method>(
    definition: Read<M>,
    args: Args<M>,
    authorizer: Authorizer,
    signal?: CancelSignal,
  ): Promise<FoundOf<M>>
  /** Blocks until the result is `fresh` or the wait times out; undefined if the token was revoked. */
  blockingRead<M extends Method>(
    definition: Read<M>,
    args: Args<M>,
    resolved: ResolvedToken,
    wait: Wait<FoundOf<M>>,
  ): Promise<FoundOf<M> | undefined>
  /** Fails all blocked queries. */
  stop(): void
}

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

/**
 * @returns a function that gives the index of the latest restore from now on. The snapshot loaded at startup does not
 *   count, because no index goes backwards then
 */
export function trackRestores(store: Store): () => Index | undefined {
  const atStart = store.lastRestore
  return () => (store.lastRestore === atStart ? undefined : store.lastRestore?.at)
}

export function makeReads(
  host: Pick<Host, 'now' | 'wake' | 'soon'>,
  store: Store,
  restoredAt = trackRestores(store),
): Reads {
  let stopped = false
  const blocked = new Set<{ stop(): void }>()
  /** Woken queries that have not been rerun yet. */
  let woken: { run(shares: boolean): void }[] = []
  let rerunCount = 0
  /** The latest result, reused by identical queries within the same tick. */
  let shared: { definition: unknown; args: object; authorizer: Authorizer; seen: TracedResult<unknown> } | undefined

  function scheduleRerun(waiting: { run(shares: boolean): void }): void {
    if (woken.push(waiting) === 1) void Promise.resolve().then(rerunWoken)
  }

  function rerunWoken(): void {
    const until = host.now() + SLICE_MS
    const end = Math.min(woken.length, rerunCount + RERUNS_MAX)
    do woken[rerunCount++]!.run(true)
    while (rerunCount < end && host.now() < until)
    shared = undefined
    if (rerunCount < woken.length) {
      host.soon(rerunWoken)
      return
    }
    woken = []
    rerunCount = 0
  }

  function runNow<M extends Method>(
    definition: Read<M>,
    txn: ReadTxn,
    args: Args<M>,
    authorizer: Authorizer,
  ): FoundOf<M> | undefined {
    const tracker = authorizer.all ? undefined : new DenialTracker(authorizer)
    const params = tracker ?? authorizer
    const found =
      definition.slices === undefined
        ? definition.run(txn, args, params)
        : firstSlice(definition.slices(txn, args, params))
    return found === undefined ? undefined : markFiltered(found, tracker, args)
  }

  /**
   * Yields to the event loop. Also needed before the first slice: the caller may be inside a write batch, where no
   * snapshot can be taken.
   */
  async function nextTick(signal: CancelSignal | undefined): Promise<void> {
    await new Promise<void>((done) => host.soon(done))
    if (stopped || signal?.aborted) throw new ConsulError('shutting-down')
  }

  async function inSlices<M extends Method>(
    { slices }: Read<M>,
    args: Args<M>,
    authorizer: Authorizer,
    signal: CancelSignal | undefined,
    onTraced?: (watchSet: WatchSet, snapshot: ReadTxn) => void,
  ): Promise<FoundOf<M>> {
    const activity = currentActivity()
    await nextTick(signal)
    const { rows } = store.snapshot()
    try {
      const tracker = authorizer.all ? undefined : new DenialTracker(authorizer)
      const tracing = onTraced && new TracingTxn(rows)
      const iterator = slices!(tracing ?? rows, args, tracker ?? authorizer)
      for (;;) {
        startActivity(activity)
        const until = host.now() + SLICE_MS
        do {
          const step = iterator.next()
          if (step.done !== true) continue
          if (tracing !== undefined) onTraced?.(tracing.watchSet, rows)
          return markFiltered(step.value, tracker, args)
        } while (host.now() < until)
        await nextTick(signal)
      }
    } finally {
      rows.release()
    }
  }

  const read: Reads['read'] = async (definition, args, authorizer, signal) =>
    store.read((txn) => runNow(definition, txn, args, authorizer)) ??
    (await inSlices(definition, args, authorizer, signal))

  /**
   * A blocking query: reruns whenever its watch set changes, until the result is fresh. Releases its watch, timer and
   * listeners when it finishes.
   */
  class BlockingQuery<M extends Method> {
    readonly #definition: Read<M>
    readonly #args: Args<M>
    readonly #resolved: ResolvedToken
    readonly #authorizer: Authorizer
    readonly #wait: Wait<FoundOf<M>>
    readonly #resolve: (found: FoundOf<M> | undefined) => void
    readonly #reject: (error: unknown) => void
    readonly #replaced = store.lastRestore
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
      [definition, args, resolved, wait]: Parameters<typeof blockingRead<M>>,
      resolve: (found: FoundOf<M> | undefined) => void,
      reject: (error: unknown) => void,
    ) {
      this.#definition = definition
      this.#args = args
      this.#resolved = resolved
      this.#authorizer = resolved.authorizer
      this.#wait = wait
      this.#resolve = resolve
      this.#reject = reject
    }

    /**
     * @param shares whether the result may be shared with identical queries, which requires that no write happens
     *   between them
     */
    run(shares = false): void {
      if (this.#finished || this.#slicing) return
      startActivity(this.#activity)
      // After a restore, return the next result unconditionally: the restored state may have lower indexes, which might
      // never reach the awaited one.
      if (store.lastRestore !== this.#replaced) this.#last = true
      try {
        const { value, watchSet } = shares ? this.#share() : this.#trace()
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

    #trace(): TracedResult<FoundOf<M>> {
      return store.trace((txn) => runNow(this.#definition, txn, this.#args, this.#authorizer))
    }

    #share(): TracedResult<FoundOf<M>> {
      const [definition, args, authorizer] = [this.#definition, this.#args, this.#authorizer]
      if (
        shared?.definition !== definition ||
        !samePermissions(shared.authorizer, authorizer) ||
        !sameQuery(shared.args, args)
      ) {
        shared = { definition, args, authorizer, seen: this.#trace() }
      }
      return shared.seen as TracedResult<FoundOf<M>>
    }

    #block(): void {
      if (this.#cancelTimer !== undefined) return
      const { until, signal } = this.#wait
      this.#cancelTimer = host.wake(until, () => this.#onTimeout())
      this.#unsubscribeToken = this.#resolved.onRevoke(() => this.#end(undefined))
      blocked.add(this)
      signal?.addEventListener('abort', this.#abort)
      if (stopped || signal?.aborted) this.#abort()
    }

    /** Shortens the wait of a query that arrives after a restore with an index from before it. */
    #shortenIfOutdated(found: FoundOf<M>): void {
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
      else scheduleRerun(this)
    }

    #onTimeout(): void {
      this.#last = true
      this.run()
    }

    #runSliced(): void {
      this.#slicing = true
      inSlices(this.#definition, this.#args, this.#authorizer, this.#wait.signal, this.#rewatch).then(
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
      blocked.delete(this)
      this.#wait.signal?.removeEventListener('abort', this.#abort)
    }
  }

  const blockingRead: Reads['blockingRead'] = (...params) =>
    new Promise((resolve, reject) => new BlockingQuery(params, resolve, reject).run())

  return {
    peek: (definition, args, authorizer) => store.read((txn) => runNow(definition, txn, args, authorizer)),

    read,

    blockingRead,

    stop() {
      stopped = true
      shared = undefined
      for (const query of [...blocked]) query.stop()
      shared = undefined
    },
  }
}

/**
 * Sets `ResultsFilteredByACLs` if rows were filtered out. Not for anonymous requests, which could combine the flag with
 * a filter to probe whether a name exists.
 */
function markFiltered<F>(found: F, tracker: DenialTracker | undefined, { Token }: QueryOptions): F {
  if (tracker?.denied === true && isAuthenticated(Token)) (found as Partial<QueryMeta>).ResultsFilteredByACLs = true
  return found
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
