/**
 * Tracks the callers waiting for Raft requests: by ticket (request ID) until the request is resolved or rejected, and
 * for an accepted proposal also by log index until it is applied.
 */

import { InFlightMap } from '../../base/data/in-flight.ts'
import type { Index, Term } from '../../base/text/units.ts'
import type { Entry, RefusalReason } from '../../core/raft/messages.ts'
import type { Result } from '../../model/command.ts'
import { ConsulError, ERRORS } from '../../model/errors.ts'
import { releaseReads } from '../../model/txn.ts'
import type { ApplyError } from './apply.ts'

export interface Outcome {
  index: Index
  result: Result
}

export interface Waiter {
  resolve(outcome: Outcome): void
  reject(error: Error): void
}

const DONE: Result = { kind: 'done' }

/** @param diskError message of the most recent disk error */
export function diskFull(diskError: string): ConsulError {
  return new ConsulError('disk-full', `${ERRORS['disk-full'].text}: ${diskError}`)
}

const ERROR_BY_REASON: Record<RefusalReason, (diskError: string) => ConsulError> = {
  'not-leader': () => new ConsulError('no-leader'),
  'lost-leadership': () => new ConsulError('leadership-lost'),
  'transfer-in-progress': () => new ConsulError('no-leader'),
  'restore-in-progress': () => new ConsulError('no-leader'),
  restored: () => new ConsulError('refused', 'snapshot restored while committing log'),
  shutdown: () => new ConsulError('shutting-down'),
  disk: diskFull,
  invalid: () => new ConsulError('refused', 'the Raft configuration cannot be changed now'),
}

export class Waiters {
  readonly #tickets = new InFlightMap<number, Waiter>()
  readonly #byIndex = new InFlightMap<Index, { term: Term; ticket: number }>()
  #nextTicket = 1

  /** @returns its ticket */
  add(waiter: Waiter): number {
    const ticket = this.#nextTicket++
    this.#tickets.set(ticket, waiter)
    return ticket
  }

  /** Records the proposal's log index. It can still be rejected until it is applied. */
  accepted(ticket: number, index: Index, term: Term): void {
    if (this.#tickets.has(ticket)) this.#byIndex.set(index, { term, ticket })
  }

  resolved(ticket: number, outcome: Outcome = { index: 0, result: DONE }): void {
    const waiter = this.#take(ticket)
    if (waiter !== undefined) waiter.resolve(outcome)
    else if (outcome.result.kind === 'txn') releaseReads(outcome.result.parts)
  }

  /**
   * @param message overrides the default error for `reason`
   * @param diskError message of the most recent disk error
   */
  refused(ticket: number, reason: RefusalReason, message: string | undefined, diskError: string): void {
    const error = message === undefined ? ERROR_BY_REASON[reason](diskError) : new ConsulError('refused', message)
    this.#take(ticket)?.reject(error)
  }

  /** The followers may have the entry that this server could not store, so the next leader may commit it. */
  deposedByDisk(ticket: number, diskError: string): void {
    const message = `${ERRORS['leadership-lost'].text}: ${diskFull(diskError).message}`
    this.#take(ticket)?.reject(new ConsulError('leadership-lost', message))
  }

  /** Whether a caller waits for this entry's result. */
  awaits({ index, term }: Entry): boolean {
    return this.#byIndex.get(index)?.term === term
  }

  applied({ index, term }: Entry, result: Result | undefined): void {
    const proposal = this.#byIndex.size === 0 ? undefined : this.#byIndex.get(index)
    if (proposal !== undefined) this.#byIndex.delete(index)
    if (proposal?.term === term) return this.resolved(proposal.ticket, { index, result: result ?? DONE })
    if (proposal !== undefined) this.refused(proposal.ticket, 'lost-leadership', undefined, '')
    if (result?.kind === 'txn') releaseReads(result.parts)
  }

  /** Rejects the proposals up to `upTo`, which a snapshot has replaced. */
  replaced(upTo: Index): void {
    for (const [index, { ticket }] of this.#byIndex) {
      if (index > upTo) continue
      this.#byIndex.delete(index)
      this.refused(ticket, 'lost-leadership', undefined, '')
    }
  }

  /** Rejects all accepted proposals. They may still be applied once the server resumes. */
  stalled({ index, message }: ApplyError): void {
    const ticket = this.#byIndex.get(index)?.ticket
    if (ticket !== undefined) this.refused(ticket, 'invalid', `this write has stalled the server: ${message}`, '')
    this.replaced(Number.POSITIVE_INFINITY)
  }

  stop(): void {
    for (const ticket of [...this.#tickets.keys()]) this.refused(ticket, 'shutdown', undefined, '')
    this.#byIndex.clear()
  }

  #take(ticket: number): Waiter | undefined {
    const waiter = this.#tickets.get(ticket)
    this.#tickets.delete(ticket)
    return waiter
  }
}
