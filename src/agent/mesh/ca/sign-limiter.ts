/**
 * Limits certificate signing by rate or by concurrency. A request that would wait too long is rejected, and its client
 * retries later. Source: Consul's agent/consul/leader_connect_ca.go (SignCertificate).
 */
import { IGNORE_LIMITS, type Limit } from '../../../base/limits/limits.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import { refused } from '../../../model/errors.ts'

/** Agents match this text, and keep their current certificate until they retry. */
export const RATE_LIMITED = 'Rate limit reached, try again later'

const WAIT_MS_MAX: Millis = 500
const SIGNING: Limit = {
  name: 'csr_rate',
  message:
    'rejected CSR: signing limit reached; raise csr_max_per_second or csr_max_concurrent in the CA configuration',
}

export interface Limits {
  /** 0 disables the rate limit. */
  perSecondMax: number
  /** Applies only without a rate limit. */
  concurrentMax: number
}

export interface SignLimiter {
  /** Runs the task when the limits allow it. @throws ConsulError if the wait would be too long */
  run<T>(limits: Limits, task: () => Promise<T>): Promise<T>
}

export function makeSignLimiter(host: Pick<Host, 'now' | 'wake'>, reportLimit = IGNORE_LIMITS): SignLimiter {
  /** The start of the latest task. The pause after it follows the current limit, so that raising it applies at once. */
  let latest: Instant = Number.NEGATIVE_INFINITY
  let running = 0
  const waiting: (() => void)[] = []

  const tooMany = () => {
    reportLimit(SIGNING)
    return refused(RATE_LIMITED, 'signing-rate-limited')
  }

  async function acquire(atOnceMax: number): Promise<void> {
    if (running < atOnceMax) {
      running += 1
      return
    }
    await new Promise<void>((resolve, reject) => {
      const onSlot = () => {
        cancel()
        resolve()
      }
      const cancel = host.wake(host.now() + WAIT_MS_MAX, () => {
        waiting.splice(waiting.indexOf(onSlot), 1)
        reject(tooMany())
      })
      waiting.push(onSlot)
    })
  }

  function release(): void {
    const first = waiting.shift()
    // Hand the slot to the next waiter, if any.
    if (first === undefined) running -= 1
    else first()
  }

  return {
    async run({ perSecondMax, concurrentMax }, task) {
      if (perSecondMax > 0) {
        const now = host.now()
        const startAt = Math.max(now, latest + 1000 / perSecondMax)
        if (startAt - now > WAIT_MS_MAX) throw tooMany()
        latest = startAt
        if (startAt > now) await sleep(host, startAt - host.now())
        return task()
      }
      if (concurrentMax <= 0) return task()
      await acquire(concurrentMax)
      try {
        return await task()
      } finally {
        release()
      }
    },
  }
}
