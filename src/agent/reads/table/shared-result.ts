/** A result that a live query keeps current, and the requests that block on it. */

import type { Index, Instant } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { OUTDATED_INDEX_WAIT_MS } from '../../../model/query.ts'
import type { CancelSignal } from '../../../model/rpc.ts'
import type { Watch } from '../../dispatch/live/watch.ts'

/** Why a wait ended. After `replaced`, the result is new whatever its index. */
export type Outcome = 'changed' | 'replaced' | 'timeout' | 'canceled' | 'closed' | { error: unknown }

interface Waiter {
  after: Index
  settle(outcome: Outcome): void
}

/** A result that one watch keeps current for any number of requests. */
export abstract class SharedResult<R> {
  readonly key: string
  abstract readonly watch: Watch
  /** Undefined before the first reply. */
  result: R | undefined
  index: Index = 0
  usedAt: Instant
  closed = false
  protected readonly host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  #waiters: Set<Waiter> | undefined

  constructor(host: Pick<Host, 'now' | 'wake' | 'scheduler'>, key: string) {
    this.host = host
    this.key = key
    this.usedAt = host.now()
  }

  get inUse(): boolean {
    return this.#waiters !== undefined && this.#waiters.size > 0
  }

  /** Waits for the next result whose index exceeds `after`. @param until null for no timeout */
  wait(after: Index, until: Instant | null, signal: CancelSignal | undefined): Promise<Outcome> {
    if (this.closed || signal?.aborted) return Promise.resolve(this.closed ? 'closed' : 'canceled')
    const { host } = this
    const shortened = this.watch.isOutdated(after) ? host.now() + OUTDATED_INDEX_WAIT_MS : null
    const deadline = shortened === null ? until : Math.min(shortened, until ?? shortened)
    return new Promise((resolve) => {
      const settle = (outcome: Outcome) => {
        this.#waiters?.delete(waiter)
        this.usedAt = host.now()
        cancelTimer?.()
        signal?.removeEventListener('abort', onAbort)
        resolve(outcome)
      }
      const waiter = { after, settle }
      const onAbort = () => settle('canceled')
      const cancelTimer = deadline === null ? undefined : host.wake(deadline, () => settle('timeout'))
      this.#waiters ??= new Set()
      this.#waiters.add(waiter)
      signal?.addEventListener('abort', onAbort)
    })
  }

  close(): void {
    this.closed = true
    this.watch.stop()
    this.release('closed')
  }

  /** @param replaces whether to wake all requests, since their indexes refer to another result */
  protected publish(result: R, index: Index, replaces: boolean): void {
    this.result = result
    this.index = index
    if (!this.inUse) return
    const due = [...this.#waiters!].filter(({ after }) => replaces || after < index)
    for (const waiter of due) this.#waiters!.delete(waiter)
    this.#wake(due, replaces ? 'replaced' : 'changed')
  }

  /** Ends all waits. */
  protected release(outcome: Outcome): void {
    for (const waiter of this.#waiters ?? []) waiter.settle(outcome)
  }

  /** Even a few wait for their turn, because one commit can change thousands of results. */
  #wake(waiters: Waiter[], outcome: Outcome): void {
    if (waiters.length === 0) return
    const { scheduler } = this.host
    scheduler.defer('watches', () => scheduler.wakeAll(waiters, (waiter) => waiter.settle(outcome)))
  }
}
