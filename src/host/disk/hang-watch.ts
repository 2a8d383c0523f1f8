/**
 * Detects operations that hang on a disk, and tells the operator. A system call cannot be cancelled, so the operation
 * continues: only its callers can stop waiting.
 */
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
  constructor(path: string) {
    super('io', `the disk of "${path}" has not responded for ${HUNG_MS / 1000}s`)
  }
}

export class HangWatch {
  readonly #clock: Clock
  readonly #log: Log
  readonly #path: string
  readonly #timers = new Set<{ cancel: Cancel }>()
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
    const clock = this.#clock
    const startedAt = clock.now()
    let waitedMs = 0
    const step = () => {
      timer.cancel = clock.wake(clock.now() + STEP_MS, step)
      waitedMs += STEP_MS
      if (waitedMs < HUNG_MS) return
      if (waitedMs === HUNG_MS) this.#hung += 1
      this.#report(startedAt)
      onHung?.()
    }
    const timer = { cancel: clock.wake(startedAt + STEP_MS, step) }
    this.#timers.add(timer)
    const end = () => {
      timer.cancel()
      if (this.#timers.delete(timer) && waitedMs >= HUNG_MS && --this.#hung === 0) this.#recovered()
    }
    operation.then(end, end)
    return operation
  }

  /** Stops watching the pending operations. */
  stop(): void {
    for (const { cancel } of this.#timers) cancel()
    this.#timers.clear()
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
