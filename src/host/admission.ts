/**
 * Admits work to a resource that can be overloaded: a limited amount at a time, the rest from a fair queue
 * (base/limits/fair-queue.ts), each as a task of the scheduler. Waiting work is dropped when its caller leaves, and
 * refused when it has waited too long. Admitted work is never interrupted (docs/internals/overload.md).
 */
import { InFlightMap, InFlightSet } from '../base/data/in-flight.ts'
import { FairQueue, type Flow, type Identity } from '../base/limits/fair-queue.ts'
import { WAIT_SECONDS_MAX, WAITING_MAX } from '../base/limits/table.ts'
import type { Instant, Millis } from '../base/text/units.ts'
import { callerError } from '../model/errors.ts'
import type { CancelSignal } from '../model/rpc.ts'

/** The longest wait in a congested flow, whose newest go first: what has waited this long would not get a turn. */
export const CONGESTED_WAIT_MS: Millis = 500
/** A caller that leaves sooner was not put off by the backlog. */
const PATIENCE_MS_MIN: Millis = 250

/** Frees the slot, or leaves the queue. Further calls have no effect. */
export type Leave = () => void

export interface AdmissionLimits {
  /** Work starts while the weights of the admitted work sum to less. It may change. */
  readonly slots: number
  /** After this long, a slot goes to the next in line, so that a stalled peer keeps nobody out. Its work continues. */
  readonly leaseMs?: Millis
  readonly waitMsMax?: Millis
  /** The same in a congested flow; by default `CONGESTED_WAIT_MS`. */
  readonly congestedWaitMsMax?: Millis
  /** While the weights of the waiting work sum to more, the oldest is refused. It may change. */
  readonly waitingWeightMax?: number
  /** Where work is started; by default `admission`. */
  readonly lane?: 'requests' | 'reconnects'
  /** A further condition, which is polled. It may be false only while that lane has other tasks. */
  hasRoom?(): boolean
}

/**
 * The TLS handshakes in progress on a port. Each takes about a millisecond when its client's bytes arrive, and those of
 * a crowd would arrive in one event loop tick. A refused agent dials again at once, and thousands of those would leave
 * the thread no time for handshakes, whereas a waiting one costs nothing.
 */
export const HANDSHAKES = {
  slots: 16,
  leaseMs: 50,
  waitMsMax: 120_000,
  congestedWaitMsMax: 120_000,
} satisfies AdmissionLimits

export interface Claim extends Flow {
  readonly signal?: CancelSignal | undefined
  /** Reports a refusal, and returns its error. Without it, the work waits for as long as it takes. */
  readonly refuse?: (() => Error) | undefined
  /** If it is aborted while the work waits, the work starts at once, and takes a slot beyond the limit. */
  readonly skipQueue?: CancelSignal | undefined
}

export interface AdmissionHost {
  now(): Instant
  /** Without it, leases and deadlines are checked only as work comes and goes. */
  wake?(at: Instant, run: () => void): () => void
  scheduler: { defer(lane: 'admission' | 'requests' | 'reconnects' | 'refusals', run: () => void): void }
}

interface Ticket {
  /** Replaced if its token turns out to be valid. */
  claim: Claim
  readonly arrivedAt: Instant
  readonly refuseAt: Instant
  stopVerifying?: (() => void) | undefined
  start(): void
  fail(error: Error): void
}

export class Admission {
  readonly #host: AdmissionHost
  readonly #limits: AdmissionLimits
  readonly #waiting = new FairQueue<Ticket>()
  /** The waiting work that may be refused, with the long deadline and with the short one, each oldest first. */
  readonly #refusable = [new InFlightSet<Ticket>(), new InFlightSet<Ticket>()] as const
  /** The admitted work with the ends of its leases, earliest first. */
  readonly #admitted = new InFlightMap<{ claim: Pick<Claim, 'weight'> }, Instant>()
  #used = 0
  #isStartScheduled = false
  #isRefusalScheduled = false
  #timer: { at: Instant; cancel(): void } | undefined
  /** No deadline ends before this. */
  #refuseAt: Instant = Number.POSITIVE_INFINITY

  constructor(host: AdmissionHost, limits: AdmissionLimits) {
    this.#host = host
    this.#limits = limits
  }

  get waiting(): number {
    return this.#waiting.size
  }

  get used(): number {
    return this.#used
  }

  /** Admits at once. @returns undefined if that would overtake waiting work, or there is no slot */
  tryEnter(weight = 1): Leave | undefined {
    if (this.#waiting.size > 0 || this.#used >= this.#limits.slots || this.#limits.hasRoom?.() === false)
      return undefined
    const holder = { claim: { weight } }
    this.#admit(holder)
    return () => this.#release(holder)
  }

  /**
   * @param start called in a later task, once there is a slot; it must not throw
   * @param fail called instead if the work is refused
   */
  enter(start: () => void, claim: Omit<Claim, 'signal'> = {}, fail: (error: Error) => void = () => {}): Leave {
    return this.#leaveOf(this.#enqueue(start, claim, fail))
  }

  /** Like `enter`. Rejects if the work is refused, or its signal is aborted first. */
  wait(claim: Claim): Promise<Leave> {
    const { signal } = claim
    if (signal?.aborted) return Promise.reject(callerError('shutting-down'))
    return new Promise((resolve, reject) => {
      const arrivedAt = this.#host.now()
      let startedAt: Instant | undefined
      const start = () => {
        startedAt = this.#host.now()
        if (startedAt - arrivedAt < PATIENCE_MS_MIN) signal?.removeEventListener('abort', abort)
        resolve(leave)
      }
      const abort = () => {
        if (startedAt === undefined) {
          leave()
          return reject(callerError('shutting-down'))
        }
        // Behind a long backlog, work tends to start just before its caller leaves.
        const now = this.#host.now()
        if (now - startedAt < startedAt - arrivedAt) this.#waiting.onGivenUp(now, ticket.claim)
      }
      const ticket = this.#enqueue(start, claim, reject)
      const leave = this.#leaveOf(ticket)
      signal?.addEventListener('abort', abort)
    })
  }

  /** Holds a slot while `work` runs. */
  async run<T>(claim: Claim, work: () => T | Promise<T>): Promise<T> {
    const leave = this.tryEnter(claim.weight) ?? (await this.wait(claim))
    try {
      return await work()
    } finally {
      leave()
    }
  }

  isCongested(flow: Flow): boolean {
    return this.#waiting.isCongested(this.#host.now(), flow)
  }

  /** Whether work of this flow waits, and all waiting work would fill the slots once more. */
  isBackedUp(flow: Flow): boolean {
    return this.#waiting.weight >= this.#limits.slots && this.#waiting.has(flow)
  }

  /** Counts towards congestion: work of this flow has waited in vain, although its signal is not aborted. */
  onGivenUp(flow: Flow): void {
    this.#waiting.onGivenUp(this.#host.now(), flow)
  }

  /** Call it when changed limits may start or refuse waiting work. */
  protected onLimitsChanged(): void {
    this.#continue()
  }

  #enqueue(start: () => void, claim: Claim, fail: (error: Error) => void): Ticket {
    const now = this.#host.now()
    // The short deadline could end before the lookup of a valid token.
    const isCongested = claim.verify === undefined && this.#waiting.isCongested(now, claim)
    const { waitMsMax = 1000 * WAIT_SECONDS_MAX, congestedWaitMsMax = CONGESTED_WAIT_MS } = this.#limits
    const waitMs = isCongested ? congestedWaitMsMax : waitMsMax
    const ticket: Ticket = { claim, arrivedAt: now, refuseAt: now + waitMs, start, fail }
    this.#waiting.push(now, ticket, claim)
    ticket.stopVerifying = claim.verify?.((identity) => this.#onIdentified(ticket, identity))
    claim.skipQueue?.addEventListener('abort', () => this.#waiting.delete(ticket) && this.#start(ticket))
    if (claim.refuse !== undefined) {
      this.#refusable[isCongested ? 1 : 0].add(ticket)
      this.#refuseAt = Math.min(this.#refuseAt, ticket.refuseAt)
      if (this.#refusable[0].size + this.#refusable[1].size > WAITING_MAX) this.#refuse(this.#firstDue()!)
    }
    this.#continue()
    return ticket
  }

  /** Moves waiting work from the turn of the unverified callers to that of its own tenant. */
  #onIdentified(ticket: Ticket, identity: Identity): void {
    if (identity.tenant === undefined || !this.#waiting.delete(ticket)) return
    ticket.claim = { ...ticket.claim, ...identity }
    this.#waiting.push(this.#host.now(), ticket, ticket.claim)
  }

  #leaveOf(ticket: Ticket): Leave {
    return () => (this.#admitted.has(ticket) ? this.#release(ticket) : this.#dequeue(ticket))
  }

  #admit(holder: { claim: Pick<Claim, 'weight'> }): void {
    const { leaseMs } = this.#limits
    this.#admitted.set(holder, leaseMs === undefined ? Number.POSITIVE_INFINITY : this.#host.now() + leaseMs)
    this.#used += holder.claim.weight ?? 1
  }

  #release(holder: { claim: Pick<Claim, 'weight'> }): void {
    if (!this.#admitted.delete(holder)) return
    this.#used -= holder.claim.weight ?? 1
    this.#continue()
  }

  #dequeue(ticket: Ticket): void {
    const now = this.#host.now()
    for (const tickets of this.#refusable) tickets.delete(ticket)
    if (!this.#waiting.delete(ticket)) return
    ticket.stopVerifying?.()
    if (now - ticket.arrivedAt >= PATIENCE_MS_MIN) this.#waiting.onGivenUp(now, ticket.claim)
    if (this.#waiting.size === 0) this.#continue()
  }

  /**
   * Schedules the next start and the next refusal, or sets the timer for them. Each has a lane of its own: a flood can
   * keep work overdue for as long as it lasts, and refusing that must not keep other work from starting.
   */
  #continue(): void {
    if (this.#waiting.size === 0) {
      this.#refuseAt = Number.POSITIVE_INFINITY
      return this.#setTimer(Number.POSITIVE_INFINITY)
    }
    const { scheduler } = this.#host
    const now = this.#host.now()
    if (!this.#isRefusalScheduled && (this.#refuseAt <= now || this.#excess() !== undefined)) {
      this.#isRefusalScheduled = true
      scheduler.defer('refusals', this.#refuseNext)
    }
    if (this.#isStartScheduled) return
    const isStuck = this.#used >= this.#limits.slots && this.#leaseEnd() > now
    if (isStuck) {
      const refuseAt = this.#isRefusalScheduled ? Number.POSITIVE_INFINITY : this.#refuseAt
      return this.#setTimer(Math.min(refuseAt, this.#leaseEnd()))
    }
    this.#isStartScheduled = true
    scheduler.defer(this.#limits.lane ?? 'admission', this.#startNext)
  }

  #leaseEnd(): Instant {
    return (this.#limits.leaseMs && this.#admitted.values().next().value) ?? Number.POSITIVE_INFINITY
  }

  #setTimer(at: Instant): void {
    if (at === (this.#timer?.at ?? Number.POSITIVE_INFINITY)) return
    this.#timer?.cancel()
    const run = () => {
      this.#timer = undefined
      this.#continue()
    }
    const cancel = at === Number.POSITIVE_INFINITY ? undefined : this.#host.wake?.(at, run)
    this.#timer = cancel && { at, cancel }
  }

  readonly #startNext = (): void => {
    if (this.#used >= this.#limits.slots && this.#leaseEnd() <= this.#host.now())
      this.#release(this.#admitted.keys().next().value!)
    const hasSlot = this.#used < this.#limits.slots && this.#limits.hasRoom?.() !== false
    const next = hasSlot ? this.#waiting.take() : undefined
    this.#isStartScheduled = false
    if (next === undefined) this.#continue()
    else this.#start(next)
  }

  /** @param ticket just taken from the queue */
  #start(ticket: Ticket): void {
    for (const tickets of this.#refusable) tickets.delete(ticket)
    this.#admit(ticket)
    ticket.stopVerifying?.()
    this.#continue()
    ticket.start()
  }

  readonly #refuseNext = (): void => {
    const first = this.#firstDue()
    this.#refuseAt = first?.refuseAt ?? Number.POSITIVE_INFINITY
    const refused = first !== undefined && first.refuseAt <= this.#host.now() ? first : this.#excess()
    if (refused !== undefined) this.#refuse(refused)
    this.#isRefusalScheduled = false
    this.#continue()
  }

  #refuse(ticket: Ticket): void {
    this.#dequeue(ticket)
    ticket.fail(ticket.claim.refuse!())
  }

  /** The oldest waiting work, if there is too much. */
  #excess(): Ticket | undefined {
    if (this.#waiting.weight <= (this.#limits.waitingWeightMax ?? Number.POSITIVE_INFINITY)) return undefined
    const [[patient], [congested]] = this.#refusable
    return patient === undefined || (congested && congested.arrivedAt < patient.arrivedAt) ? congested : patient
  }

  /** The waiting work whose deadline ends first. */
  #firstDue(): Ticket | undefined {
    const [[patient], [congested]] = this.#refusable
    return patient === undefined || (congested && congested.refuseAt < patient.refuseAt) ? congested : patient
  }
}
