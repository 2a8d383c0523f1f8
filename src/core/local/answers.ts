/**
 * Decides when a request is answered: once its files are stored, and the run of anti-entropy that includes its changes
 * has ended. It does not wait long for the servers, since an application must be able to start without them.
 *
 * A request awaits its files, the servers, or both. Whichever ends last answers it, exactly once.
 */

import { assert } from '../../base/assert.ts'
import { isScannable } from '../../base/invariants.ts'
import { fold } from '../../base/text/text.ts'
import type { Instant } from '../../base/text/units.ts'
import { earliest } from './checks.ts'
import type { LocalContext, Refusal } from './messages.ts'
import { type Ids, overlap } from './state.ts'
import type { UndoLog } from './undo.ts'

/** The longest wait for servers that respond, but slowly. */
const WAIT_MS_MAX = 5_000
/** Servers that have responded to no call for this long count as unreachable, and requests stop waiting. */
const SILENCE_MS = 3_000
/** They may be back at any time, so requests wait this long for each new attempt. */
const ATTEMPT_MS = 500

interface Request {
  changed: Ids
  deadline: Instant
  isStored: boolean
  /** It registers an instance that the agent did not have. */
  addsService: boolean
  /** Whether the current run includes its changes. */
  isPlanned: boolean
  refusal?: Refusal
}

export class Answers {
  readonly #context: LocalContext
  readonly #undo: UndoLog
  readonly #rollBack: (ticket: number) => Ids
  readonly #requests = new Map<number, Request>()
  /** Those that wait for the servers, in the order of their deadlines. */
  readonly #waiting = new Map<number, Request>()
  #silentSince: Instant | null = null
  #calledAt: Instant = 0

  /** @param rollBack undoes a request, and returns the entries that this changed */
  constructor(context: LocalContext, undo: UndoLog, rollBack: (ticket: number) => Ids) {
    this.#context = context
    this.#undo = undo
    this.#rollBack = rollBack
  }

  add(
    now: Instant,
    { ticket, addsService }: { ticket: number; addsService: boolean },
    changed: Ids,
    waits: boolean,
  ): void {
    const request = { changed, deadline: now + WAIT_MS_MAX, isStored: false, addsService, isPlanned: false }
    this.#requests.set(ticket, request)
    if (waits) this.#waiting.set(ticket, request)
  }

  /** The driver itself fails a request whose files were not stored. */
  written(ticket: number, ok: boolean): void {
    const request = this.#requests.get(ticket)
    if (request === undefined) return
    request.isStored = true
    if (!ok) {
      this.#requests.delete(ticket)
      this.#waiting.delete(ticket)
      this.#rollBack(ticket)
    } else if (!this.#waiting.has(ticket)) this.#release(ticket, request)
  }

  /** The waiting request that last defined an entry. */
  author(table: keyof Ids, id: string): number | undefined {
    const ticket = this.#undo[table].lastTicket(id)
    return ticket !== undefined && this.#waiting.has(ticket) ? ticket : undefined
  }

  /**
   * Rolls a request back. It waits for one more run, which takes any accepted part of it out of the catalog.
   * @returns the entries concerned, or undefined if it no longer waits or is kept
   */
  refuse(ticket: number, { code, message }: Refusal): Ids | undefined {
    const request = this.#waiting.get(ticket)
    if (request === undefined) return undefined
    // A reload, maintenance mode, a lost role or a failing check must take effect although the servers are full.
    if (code === 'memory-full' && !request.addsService) return undefined
    request.refusal ??= { code: code === 'too-large' || code === 'memory-full' ? code : 'bad-request', message }
    request.isPlanned = false
    const { services, checks } = this.#rollBack(ticket)
    for (const id of services) request.changed.services.add(id)
    for (const id of checks) request.changed.checks.add(id)
    return request.changed
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0
  }

  runPlanned(): void {
    for (const request of this.#waiting.values()) request.isPlanned = true
  }

  /** @param postponed what the next run writes; undefined if this one failed */
  runEnded(postponed: Ids | undefined): void {
    const rows = postponed && folded(postponed)
    for (const [ticket, request] of this.#waiting) {
      if (request.isPlanned && !(rows && overlap(folded(request.changed), rows))) this.#release(ticket, request)
      request.isPlanned = false
    }
  }

  called(now: Instant): void {
    this.#silentSince ??= now
    this.#calledAt = now
  }

  /** @param isIdle no other call is pending */
  serversResponded(now: Instant, isIdle: boolean): void {
    this.#silentSince = isIdle ? null : now
  }

  isOutage(now: Instant): boolean {
    return now >= (this.outageAt() ?? Number.POSITIVE_INFINITY)
  }

  /** When the present silence of the servers begins to count as an outage. */
  outageAt(): Instant | null {
    return this.#silentSince === null ? null : this.#silentSince + SILENCE_MS
  }

  releaseAll(): void {
    for (const [ticket, request] of this.#waiting) this.#release(ticket, request)
  }

  tick(now: Instant): void {
    for (const [ticket, request] of this.#waiting) {
      if (now < this.#dueAt(request)) return
      this.#release(ticket, request)
    }
  }

  wakeAt(): Instant | null {
    for (const request of this.#waiting.values()) return this.#dueAt(request)
    return null
  }

  check(): void {
    if (!isScannable(this.#requests.size)) return
    let previous = Number.NEGATIVE_INFINITY
    for (const [ticket, request] of this.#waiting) {
      assert(this.#requests.get(ticket) === request, 'an answered request does not wait')
      assert(request.deadline >= previous, 'requests wait in the order of their deadlines')
      previous = request.deadline
    }
    for (const [ticket, { isStored }] of this.#requests)
      assert(!isStored || this.#waiting.has(ticket), 'an unanswered request awaits its files or the servers')
  }

  #dueAt({ deadline }: Request): Instant {
    const since = this.#silentSince
    return earliest(deadline, since === null ? null : Math.max(since + SILENCE_MS, this.#calledAt + ATTEMPT_MS))!
  }

  #release(ticket: number, { isStored, refusal }: Request): void {
    this.#waiting.delete(ticket)
    if (!isStored) return
    this.#requests.delete(ticket)
    this.#undo.settle(ticket, true)
    this.#context.emit({ kind: 'answer', ticket, refusal })
  }
}

/** A later request may have taken over a row under another spelling of its ID. */
function folded({ services, checks }: Ids): Ids {
  return { services: new Set(Array.from(services, fold)), checks: new Set(Array.from(checks, fold)) }
}
