/**
 * The client agents that wait for their TLS handshake on the server port. Those that have sent the preamble
 * (queued-dial.ts) get notices meanwhile, so that they keep their place, and their connections for calls go before those
 * for streams. Waiting is their best choice only while the other servers are busy too; otherwise they are sent away.
 */
import { InFlightSet } from '../../../base/data/in-flight.ts'
import type { Limit, ReportLimit } from '../../../base/limits/limits.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import { Deadlines } from '../../../base/time/deadlines.ts'
import { Admission, HANDSHAKES, type Leave } from '../../../host/admission.ts'
import type { Cancel, Conn, Host } from '../../../host/host.ts'
import { NOTICE_MS_MAX, NOTICE_UNIT_MS, REPLY } from './queued-dial.ts'

/**
 * While connections wait in the kernel's queue, nothing tells another server's from a client's, or sends a notice. An
 * election needs such a connection, so the thread accepts first, which takes a tenth of the time of a handshake.
 */
export const SLOTS_WHILE_ACCEPTING = 1
/**
 * Most of a handshake's work is done as its client's bytes arrive, outside of time slices. So each admission in a long
 * tick takes a slot away, down to this many, and the agents that are connected still get responses in time.
 */
export const SLOTS_MIN = 2
/**
 * A client turns to another server only after a notice is overdue. So they are frequent for calls that will soon be
 * served, and rarer in a long queue, where they would take the time of the handshakes.
 */
export const NOTICE_MS_MIN: Millis = 500
const NOTICE_MS_PER_WAITER: Millis = 5
/** Notices are sent in rounds, each up to this much early. */
export const ROUND_MS: Millis = 250
/** While clients wait, the other servers may be asked after each such time. */
export const COMPARISON_MS: Millis = 500
/** Clients that will be served within this time, at the recent rate, gain nothing elsewhere. */
const SHORT_WAIT_MS: Millis = 2_000
/** Half of the others are sent away at a time, since all of them would only move the backlog; but at least so many. */
const SENT_AWAY_MIN = 32

const ADMITTED = Uint8Array.of(REPLY.admitted)
const BUSY = Uint8Array.of(REPLY.busy)

const BACKLOG: Limit = {
  name: 'rpc_handshake_backlog',
  message: 'closed RPC connection: too many clients wait for a TLS handshake; they will connect again',
}

export type Purpose = keyof typeof NOTICE_MS_MAX

export interface HandshakeQueueDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  reportLimit: ReportLimit
  /** Whether another server of this datacenter is healthy, and has a far shorter queue. It must not reject. */
  hasIdleServer(): Promise<boolean>
}

interface Waiter {
  readonly conn: Conn
  readonly purpose: Purpose
  readonly stays: boolean
  leave: Leave
}

/** For a client that has sent the preamble. */
export function admitNow(conn: Conn, start: () => void): void {
  conn.write(ADMITTED)
  start()
}

export class HandshakeQueue extends Admission {
  readonly #deps: HandshakeQueueDeps
  readonly #limits: { slots: number }
  /** Without a backlog in the kernel. */
  #slots = HANDSHAKES.slots
  #hasAcceptBacklog = false
  /** Those that get notices, in order of arrival. */
  readonly #waiters = new InFlightSet<Waiter>()
  /** The same with the time of the next notice. */
  readonly #notices = new Deadlines<Waiter>()
  #cancelRound: Cancel | undefined
  /** The admissions since the last comparison, or since clients began to wait. Undefined during a comparison. */
  #progress: { since: Instant; admissions: number } | undefined = { since: 0, admissions: 0 }

  constructor(deps: HandshakeQueueDeps) {
    const limits = { ...HANDSHAKES, lane: 'reconnects' as const }
    super(deps.host, limits)
    this.#deps = deps
    this.#limits = limits
  }

  /** Reports whether connections wait to be accepted. */
  onAcceptBacklog(exists: boolean): void {
    this.#hasAcceptBacklog = exists
    this.#setSlots(this.#slots)
    this.onLimitsChanged()
  }

  /**
   * For a client that has sent its hello. Nothing tells what it is for, so it waits with the connections for calls.
   * @returns a function to call when the handshake has ended, or the client has left
   */
  add(conn: Conn, start: () => void, purpose: Purpose = 'calls'): Leave {
    const client = conn.remote.host
    const refuse = () => {
      this.#deps.reportLimit(BACKLOG, { client })
      return new Error(BACKLOG.message)
    }
    const onTurn = () => {
      if (this.#progress !== undefined) this.#progress.admissions += 1
      const isBusy = this.#deps.host.scheduler.isCatchingUp
      this.#setSlots(this.waiting === 0 ? HANDSHAKES.slots : this.#slots + (isBusy ? -1 : 1))
      start()
    }
    return this.enter(onTurn, { source: client, isUrgent: purpose === 'calls', refuse }, () => conn.destroy())
  }

  /** Like `add`, for a client that has sent the preamble. @param stays whether it must not be sent away */
  addWithNotices(conn: Conn, start: () => void, purpose: Purpose, stays = false): Leave {
    const admit = () => admitNow(conn, start)
    const leave = this.tryEnter()
    if (leave !== undefined) {
      admit()
      return leave
    }
    const onTurn = () => {
      this.#forget(waiter)
      admit()
    }
    const waiter: Waiter = { conn, purpose, stays, leave: this.add(conn, onTurn, purpose) }
    this.#waiters.add(waiter)
    this.#notify(waiter)
    if (this.#waiters.size === 1) {
      this.#progress &&= { since: this.#deps.host.now(), admissions: 0 }
      this.#scheduleRound()
    }
    return () => this.#remove(waiter)
  }

  #setSlots(slots: number): void {
    this.#slots = Math.min(Math.max(slots, SLOTS_MIN), HANDSHAKES.slots)
    this.#limits.slots = this.#hasAcceptBacklog ? SLOTS_WHILE_ACCEPTING : this.#slots
  }

  #notify(waiter: Waiter): void {
    const ofCalls = Math.min(Math.max(NOTICE_MS_PER_WAITER * this.waiting, NOTICE_MS_MIN), NOTICE_MS_MAX.calls)
    const nextMs = waiter.purpose === 'calls' ? ofCalls : NOTICE_MS_MAX.streams
    this.#notices.set(waiter, this.#deps.host.now() + nextMs - ROUND_MS)
    waiter.conn.write(Uint8Array.of(REPLY.admitted + Math.ceil(nextMs / NOTICE_UNIT_MS)))
  }

  #remove(waiter: Waiter): void {
    this.#forget(waiter)
    waiter.leave()
  }

  #forget(waiter: Waiter): void {
    this.#notices.delete(waiter)
    if (!this.#waiters.delete(waiter) || this.#waiters.size > 0) return
    this.#cancelRound?.()
    this.#cancelRound = undefined
  }

  #scheduleRound(): void {
    const { host } = this.#deps
    this.#cancelRound?.()
    this.#cancelRound = this.#waiters.size === 0 ? undefined : host.wake(host.now() + ROUND_MS, this.#runRound)
  }

  /** It continues in the lane of refusals, since that of the handshakes is long when notices are needed. */
  readonly #runRound = (): void => {
    const { host } = this.#deps
    const now = host.now()
    for (let due = this.#notices.takeDue(now); due !== undefined; due = this.#notices.takeDue(now)) {
      this.#notify(due)
      if (!host.scheduler.hasTime()) return host.scheduler.defer('refusals', this.#runRound)
    }
    this.#scheduleRound()
    const progress = this.#progress
    if (progress === undefined || now < progress.since + COMPARISON_MS) return
    this.#progress = undefined
    void this.#sendAwayBeyond((progress.admissions * SHORT_WAIT_MS) / (now - progress.since)).then(() => {
      this.#progress = { since: host.now(), admissions: 0 }
    })
  }

  /** @param servedSoon the length of the queue that may stay in any case */
  async #sendAwayBeyond(servedSoon: number): Promise<void> {
    const { host, hasIdleServer } = this.#deps
    if (this.#waiters.size === 0 || this.waiting <= servedSoon || !(await hasIdleServer())) return
    const movable = [...this.#waiters].filter(({ stays }) => !stays)
    const excess = Math.min(movable.length, Math.ceil(this.waiting - servedSoon))
    const count = Math.min(excess, Math.max(SENT_AWAY_MIN, Math.ceil(excess / 2)))
    for (const waiter of movable.slice(movable.length - count)) {
      if (!host.scheduler.hasTime()) await host.scheduler.turn('refusals')
      if (!this.#waiters.has(waiter)) continue
      this.#remove(waiter)
      waiter.conn.write(BUSY)
      waiter.conn.destroy()
    }
  }
}
