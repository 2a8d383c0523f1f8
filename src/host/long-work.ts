/**
 * Starts the reads and responses that take several time slices, a few at a time. If all shared the thread, none would
 * finish before its client gives up. Only work that can run counts, so a client that reads slowly keeps nobody waiting.
 */
import { type Activity, startActivity } from '../base/metrics/activity.ts'
import type { Instant, Millis } from '../base/text/units.ts'
import { Admission, type AdmissionHost, type Claim } from './admission.ts'

export const RUNNING_MAX = 4
/** Behind very long work, one more starts at this interval, up to the second limit. */
const EXTRA_INTERVAL_MS: Millis = 1_000
const WITH_EXTRAS_MAX = 16

export interface LongClaim extends Pick<Claim, 'signal' | 'refuse'> {
  /** The work finishes a request that is partly done, and so goes before its tenant's other work. */
  readonly isContinued?: boolean
}

export class LongWork {
  readonly #admission: Admission
  readonly #now: () => Instant
  /** The requests that were admitted before, whose further work is continued. */
  readonly #begun = new WeakSet<Activity>()
  #startedAt: Instant = 0

  /** @param running the number of requests that wait for their next time slice */
  constructor(host: AdmissionHost, running: () => number) {
    this.#now = () => host.now()
    const hasRoom = () =>
      running() < RUNNING_MAX || (running() < WITH_EXTRAS_MAX && host.now() - this.#startedAt >= EXTRA_INTERVAL_MS)
    this.#admission = new Admission(host, { slots: Number.POSITIVE_INFINITY, lane: 'requests', hasRoom })
  }

  get waiting(): number {
    return this.#admission.waiting
  }

  /** Whether this caller's requests of this kind are being refused. */
  isCongested(activity: Activity | undefined): boolean {
    if (this.waiting === 0 || activity === undefined) return false
    const { identity: { tenant, verify } = {}, source } = activity
    if (verify !== undefined) return false
    return [false, true].some((isUrgent) => this.#admission.isCongested({ tenant, source, isUrgent }))
  }

  /** @returns false if the work must `wait` */
  tryStart(): boolean {
    const leave = this.#admission.tryEnter()
    if (leave !== undefined) this.#start(leave)
    return leave !== undefined
  }

  /** Resolves in a later task. Rejects as `Admission.wait` does. */
  async wait(activity: Activity | undefined, { signal, refuse, isContinued }: LongClaim): Promise<void> {
    const isUrgent = isContinued || (activity !== undefined && this.#begun.has(activity))
    const { identity, source } = activity ?? {}
    this.#start(await this.#admission.wait({ ...identity, source, isUrgent, signal, refuse }))
    if (activity !== undefined) this.#begun.add(activity)
    startActivity(activity)
  }

  #start(leave: () => void): void {
    this.#startedAt = this.#now()
    leave()
  }
}
