/**
 * How many certificates are signed: so many a second, or so many at once. Whoever would have to wait for long is sent away,
 * and comes again at a moment of its own choosing. Source: Consul's agent/consul/leader_connect_ca.go (SignCertificate).
 */
import { IGNORE_LIMITS, type Limit } from '../../base/limits.ts'
import type { Instant, Millis } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'

const WAIT_MS_MAX: Millis = 500
const SIGNING: Limit = {
  name: 'csr_rate',
  message:
    'rejected CSR: signing limit reached; raise csr_max_per_second or csr_max_concurrent in the CA configuration',
}

export interface Limits {
  /** 0: no limit. */
  perSecondMax: number
  /** Heeded where there is no limit of the other kind. */
  atOnceMax: number
}

export interface Pace {
  /** Runs it when its turn has come. @throws ConsulError when that would take too long */
  run<T>(limits: Limits, task: () => Promise<T>): Promise<T>
}

export function makePace(host: Pick<Host, 'now' | 'wake'>, reportLimit = IGNORE_LIMITS): Pace {
  /** When the next may begin. */
  let next: Instant = 0
  let busy = 0
  const waiting: (() => void)[] = []

  const until = (at: Instant) => new Promise<void>((done) => host.wake(at, done))
  const tooMany = () => {
    reportLimit(SIGNING)
    return new ConsulError('refused', 'Rate limit reached, try again later')
  }

  async function takePlace(atOnceMax: number): Promise<void> {
    if (busy < atOnceMax) {
      busy += 1
      return
    }
    await new Promise<void>((resolve, reject) => {
      const mine = () => {
        cancel()
        resolve()
      }
      const cancel = host.wake(host.now() + WAIT_MS_MAX, () => {
        waiting.splice(waiting.indexOf(mine), 1)
        reject(tooMany())
      })
      waiting.push(mine)
    })
  }

  function leavePlace(): void {
    const first = waiting.shift()
    // Whoever waits takes it over.
    if (first === undefined) busy -= 1
    else first()
  }

  return {
    async run({ perSecondMax, atOnceMax }, task) {
      if (perSecondMax > 0) {
        const now = host.now()
        const mine = Math.max(now, next)
        if (mine - now > WAIT_MS_MAX) throw tooMany()
        next = mine + 1000 / perSecondMax
        if (mine > now) await until(mine)
        return task()
      }
      if (atOnceMax <= 0) return task()
      await takePlace(atOnceMax)
      try {
        return await task()
      } finally {
        leavePlace()
      }
    },
  }
}
