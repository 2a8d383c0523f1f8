/**
 * Detects operations that hang on a disk, and tells the operator. A system call cannot be cancelled, so the operation
 * continues: only its callers can stop waiting.
 */
import { InFlightSet } from '../../base/data/in-flight.ts'
import type { Log } from '../../base/logging/log.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { Cancel, Host } from '../host.ts'
import { DiskError } from './error.ts'

/** A busy disk can take seconds for an fsync, and replacing a file needs two. */
export const HUNG_MS: Millis = 10_000
/** The time is counted in steps, so that a pause of the process counts as one step at most. */
const STEP_MS: Millis = 1_000
const REPORT_INTERVAL_MS: Millis = 60_000

export type Clock = Pick<Host, 'now' | 'wake'>

/** For the files that are written outside a `Host`. Its timers do not keep the process alive. */
export const SYSTEM_CLOCK: Clock = {
  now: () => performance.now(),
  wake(at, run) {
    const timer = setTimeout(run, at - performance.now()).unref()
    return () => clearTimeout(timer)
  },
}

/** The caller has stopped waiting. The operation may still take effect. */
export class DiskHung extends DiskError {
  /** Settles as the operation does, unless a later change of its file replaces it. Undefined if it was refused. */
  readonly outcome: Promise<unknown> | undefined

  constructor(path: string, outcome?: Promise<unknown>) {
    super('io', `the disk of "${path}" has not responded for ${HUNG_MS / 1000}s`)
    this.outcome = outcome
  }
}

interface Pending {
  startedAt: Instant
  stepAt: Instant
  waitedMs: Millis
  onHung: (() => void) | undefined
}

export class HangWatch {
  readonly #clock: Clock
  readonly #log: Log
  readonly #path: string
  readonly #pending = new InFlightSet<Pending>()
  /** All operations share one timer, which outlasts them, so that an append to the Raft log sets none. */
  #cancelTimer: Cancel | undefined
  #hung = 0
  /** When the hang that was reported began. */
  #reportedSince: Instant | undefined
  #quietUntil: Instant = Number.NEGATIVE_INFINITY

  /** @param path the directory or file to name in the log */
  constructor(clock: Clock, log: Log, path: string) {
    this.#clock = clock
    this.#log = log
    this.#path = path
  }

  /** @param onHung called every second from `HUNG_MS` on. @returns `operation` */
  track<T>(operation: Promise<T>, onHung?: () => void): Promise<T> {
    const startedAt = this.#clock.now()
    const pending = { startedAt, stepAt: startedAt + STEP_MS, waitedMs: 0, onHung }
    this.#pending.add(pending)
    this.#arm(pending.stepAt)
    const end = () => {
      if (this.#pending.delete(pending) && pending.waitedMs >= HUNG_MS && --this.#hung === 0) this.#recovered()
    }
    operation.then(end, end)
    return operation
  }

  /** Stops watching the pending operations. */
  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    this.#pending.clear()
  }

  #arm(at: Instant): void {
    this.#cancelTimer ??= this.#clock.wake(at, () => this.#onTimer(Math.max(at, this.#clock.now())))
  }

  #onTimer(now: Instant): void {
    const hung: Pending[] = []
    let nextAt = Number.POSITIVE_INFINITY
    for (const pending of this.#pending) {
      if (pending.stepAt <= now) {
        pending.stepAt = now + STEP_MS
        pending.waitedMs += STEP_MS
        if (pending.waitedMs === HUNG_MS) this.#hung += 1
        if (pending.waitedMs >= HUNG_MS) hung.push(pending)
      }
      nextAt = Math.min(nextAt, pending.stepAt)
    }
    this.#cancelTimer = undefined
    if (this.#pending.size > 0) this.#arm(nextAt)
    for (const { startedAt, onHung } of hung) {
      this.#report(startedAt)
      onHung?.()
    }
  }

  #report(since: Instant): void {
    const now = this.#clock.now()
    if (this.#reportedSince !== undefined || now < this.#quietUntil) return
    this.#reportedSince = since
    this.#quietUntil = now + REPORT_INTERVAL_MS
    this.#log.error('a disk is not responding; check its device or mount', { path: this.#path })
  }

  #recovered(): void {
    if (this.#reportedSince === undefined) return
    const duration = `${Math.round((this.#clock.now() - this.#reportedSince) / 1000)}s`
    this.#reportedSince = undefined
    this.#log.warn('the disk responds again', { path: this.#path, duration })
  }
}
