/** One request's wait for a read: its index, timeout, token and cancellation. The read itself is in read-group.ts. */
import { currentActivity } from '../../../base/metrics/activity.ts'
import type { Index, Instant, Nanos } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { ConsulError } from '../../../model/errors.ts'
import { OUTDATED_INDEX_WAIT_MS, type QueryMeta, type QueryOptions } from '../../../model/query.ts'
import type { CancelSignal } from '../../../model/rpc.ts'
import type { ResolvedToken } from '../../acl/resolved-token.ts'

export interface Wait {
  /** The result must have a higher index; with 0, any result will do. */
  minIndex: Index
  /** Absent for a read that does not block. */
  until?: Instant
  signal?: CancelSignal | undefined
  /** See `Claim`. */
  refuse?: (() => Error) | undefined
  /** Set by the read that serves it. */
  read?: Pick<WaitingRead, 'isCurrent' | 'resultAge'>
}

export type ReadToken = Pick<ResolvedToken, 'authorizer' | 'onRevoke'> &
  Partial<Pick<ResolvedToken, 'token' | 'changedAt'>>

export interface WaitDeps {
  readonly host: Pick<Host, 'now' | 'wake'>
  readonly store: Store
  readonly restoredAt: () => Index | undefined
  readonly stopped: boolean
}

export interface WaitOwner {
  /** Whether its latest result is that of the present state. */
  readonly isCurrent: boolean
  onTimeout(read: WaitingRead): void
  onEnd(read: WaitingRead): void
}

export const indexOf = (found: unknown): Index => Math.max(1, (found as QueryMeta).Index)

/** A token keeps its authorizer until it changes. */
const firstSeenAt = new WeakMap<Authorizer, Index>()

/** The indexes of a token from the primary datacenter mean nothing here, so it counts as changed when it is first seen. */
function changedAt({ authorizer, token, changedAt: known }: ReadToken, store: Store): Index {
  if (known !== undefined || token === undefined) return known ?? 0
  if (!firstSeenAt.has(authorizer)) firstSeenAt.set(authorizer, store.applied + 1)
  return firstSeenAt.get(authorizer)!
}

/** Releases its timer and listeners when it ends. */
export class WaitingRead {
  readonly args: object
  readonly token: ReadToken
  readonly activity = currentActivity()
  /** The response, until it is this read's turn to be sent. */
  result: unknown
  /** The age of the state when the run began that gave the response, unless this read had one of its own. */
  resultAge: Nanos = 0
  /** It arrived during a sliced run, after the state had changed, so that run's result is too old for it. */
  isLate = false
  readonly #deps: WaitDeps
  readonly #owner: WaitOwner
  readonly #wait: Wait
  readonly #resolve: (found: unknown) => void
  readonly #reject: (error: unknown) => void
  readonly #lastRestore: Store['lastRestore']
  readonly #tokenChangedAt: Index
  #state: 'new' | 'blocked' | 'shortened' | 'timed-out' | 'ended' = 'new'
  #cancelTimer: Cancel | undefined
  #unsubscribeToken: Cancel | undefined

  constructor(
    deps: WaitDeps,
    owner: WaitOwner,
    [args, token, wait]: [object, ReadToken, Wait],
    resolve: (found: unknown) => void,
    reject: (error: unknown) => void,
  ) {
    this.#deps = deps
    this.#owner = owner
    this.#lastRestore = deps.store.lastRestore
    this.#tokenChangedAt = changedAt(token, deps.store)
    this.args = args
    this.token = token
    this.#wait = wait
    this.#resolve = resolve
    this.#reject = reject
    wait.read = this
  }

  /** Whether it waits for a change, and not for its turn or for a run. */
  get isCurrent(): boolean {
    return this.#state !== 'new' && this.#state !== 'ended' && this.result === undefined && this.#owner.isCurrent
  }

  get refuse(): Wait['refuse'] {
    return this.#wait.refuse
  }

  /**
   * Whether a result ends the wait. Any result does after a restore, whose indexes might never reach the awaited one.
   * @param lastRestore that of the state which was read
   */
  accepts(index: Index, lastRestore: Store['lastRestore']): boolean {
    const { minIndex } = this.#wait
    return minIndex === 0 || index > minIndex || this.#state === 'timed-out' || lastRestore !== this.#lastRestore
  }

  /** The results with these two indexes are equal. If its token has changed since, the client may hold another. */
  skip(from: Index, to: Index): void {
    if (this.#wait.minIndex === from && this.#tokenChangedAt <= from) this.#wait.minIndex = to
  }

  block(): void {
    if (this.#state !== 'new') return
    this.#state = 'blocked'
    const { until, signal } = this.#wait
    if (until !== undefined) this.#wakeAt(until)
    this.#unsubscribeToken = this.token.onRevoke(() => this.end(undefined))
    signal?.addEventListener('abort', this.abort)
    if (this.#deps.stopped || signal?.aborted) this.abort()
  }

  /** Blocks beyond a result. The wait is short if the read arrived after a restore with an index from before it. */
  blockAfter(index: Index): void {
    this.block()
    const { host, store, restoredAt } = this.#deps
    const { minIndex, until } = this.#wait
    if (this.#state !== 'blocked' || minIndex <= index || until === undefined) return
    const replacedAt = (this.args as QueryOptions).NoLowerIndex ? store.lastRestore?.at : restoredAt()
    if (minIndex >= (replacedAt ?? 0)) return
    this.#state = 'shortened'
    this.#cancelTimer?.()
    this.#wakeAt(Math.min(until, host.now() + OUTDATED_INDEX_WAIT_MS))
  }

  /** @param found undefined if the token was revoked */
  end(found: unknown): void {
    if (this.#release()) this.#resolve(found)
  }

  fail(error: unknown): void {
    if (this.#release()) this.#reject(error)
  }

  readonly abort = (): void => this.fail(new ConsulError('shutting-down'))

  #wakeAt(at: Instant): void {
    this.#cancelTimer = this.#deps.host.wake(at, () => {
      this.#state = 'timed-out'
      if (this.result === undefined) this.#owner.onTimeout(this)
      else this.end(this.result)
    })
  }

  #release(): boolean {
    if (this.#state === 'ended') return false
    this.#state = 'ended'
    this.result = undefined
    this.#cancelTimer?.()
    this.#unsubscribeToken?.()
    this.#wait.signal?.removeEventListener('abort', this.abort)
    this.#owner.onEnd(this)
    return true
  }
}
