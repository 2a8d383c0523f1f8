/**
 * Runs the encoding of a port's replies. One that takes longer than a time slice continues in later ticks, and only one
 * does so at a time, since the budget for unread responses counts a reply only once it is complete.
 */
import type { Activity } from '../../../base/metrics/activity.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Host } from '../../../host/host.ts'
import type { LongClaim } from '../../../host/long-work.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import type { CancelSignal } from '../../../model/rpc.ts'

const SMALL_BYTES_MAX = 64 << 10

/** @returns undefined if the reply is large */
export function encodeIfSmall(slices: Slices<Uint8Array[]>): Uint8Array[] | undefined {
  const { done, value } = slices.next()
  return done === true && value.reduce((sum, { length }) => sum + length, 0) <= SMALL_BYTES_MAX ? value : undefined
}

export class ReplyEncoder {
  readonly #scheduler: Scheduler
  /** The admitted replies, in order. The first is encoded next, and the others count as running. */
  readonly #admitted: object[] = []
  #isEncoding = false
  #isGivingTurn = false

  constructor(host: Pick<Host, 'scheduler'>) {
    this.#scheduler = host.scheduler
  }

  /** @returns undefined if the reply is large and must wait for its turn: start it again in `inTurn` */
  encode<T>(slices: Slices<T>, signal: () => CancelSignal): T | Promise<T> | undefined {
    let step = slices.next()
    if (step.done === true) return step.value
    const isFree = () => !this.#isEncoding && this.#admitted.length === 0 && this.#scheduler.longWork.tryStart()
    if (!(this.#isGivingTurn || isFree())) return undefined
    this.#isGivingTurn = false
    while (this.#scheduler.hasTime()) {
      step = slices.next()
      if (step.done === true) return step.value
    }
    return this.#finish(slices, signal())
  }

  /** Rejects, without calling `run`, if the reply is refused or its caller leaves. */
  async inTurn(activity: Activity | undefined, claim: LongClaim, run: () => void): Promise<void> {
    await this.#scheduler.longWork.wait(activity, claim)
    this.#admitted.push(claim)
    while (this.#isEncoding || this.#admitted[0] !== claim) await this.#scheduler.turn('requests')
    this.#admitted.shift()
    this.#isGivingTurn = true
    try {
      run()
    } finally {
      this.#isGivingTurn = false
    }
  }

  async #finish<T>(slices: Slices<T>, signal: CancelSignal): Promise<T> {
    this.#isEncoding = true
    try {
      await this.#scheduler.turn('requests')
      return await this.#scheduler.run(slices, signal)
    } finally {
      this.#isEncoding = false
    }
  }
}
