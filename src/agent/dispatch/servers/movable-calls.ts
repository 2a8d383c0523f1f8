/** Blocking queries that wait on the present leader, and must be sent to the next one when that changes. */
import { InFlightSet } from '../../../base/data/in-flight.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { CallContext } from '../../../model/rpc.ts'

/** Ends an attempt whose leader has changed. */
export class LeaderChanged extends ConsulError {
  constructor() {
    super('no-leader')
  }
}

export class MovableCalls {
  readonly #attempts = new InFlightSet<Cancellation>()

  get size(): number {
    return this.#attempts.size
  }

  /** @throws LeaderChanged after `abortAll` */
  async run<R>(context: CallContext, attempt: (context: CallContext) => R | Promise<R>): Promise<R> {
    const signal = new Cancellation()
    const unfollow = signal.follow(context.signal)
    this.#attempts.add(signal)
    try {
      return await attempt({ ...context, signal })
    } catch (error) {
      throw this.#attempts.has(signal) ? error : new LeaderChanged()
    } finally {
      unfollow()
      this.#attempts.delete(signal)
    }
  }

  abortAll(): void {
    const attempts = [...this.#attempts]
    this.#attempts.clear()
    for (const attempt of attempts) attempt.abort()
  }
}
