/**
 * The timers of leases. A renewal only notes the time; a timer that fires early is set again. A timer stays set until
 * the stored row shows its expiry, so a write that fails is repeated.
 */
import { Deadlines } from '../../base/deadlines.ts'
import type { Millis } from '../../base/units.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { MonitorContext, MonitorTime, Watched } from './messages.ts'
import { type Origin, Reaper } from './reaper.ts'
import { nextOutputAt, watch } from './watched.ts'
import type { Writes } from './writes.ts'

const EXPIRED = 'TTL expired'
const RETRY_MS: Millis = 500
/** Timers per tick, which then takes about 1 ms. */
const SLICE_TIMERS = 1_024

export interface Lease extends Watched {
  /** The TTL counts from here. */
  startedAt: MonitorTime
}

export class Leases {
  readonly reaper: Reaper
  readonly #context: MonitorContext
  readonly #writes: Writes
  readonly #leases = new Map<string, Lease>()
  readonly #timers = new Deadlines<Lease>()

  constructor(context: MonitorContext, writes: Writes) {
    this.#context = context
    this.#writes = writes
    this.reaper = new Reaper(context, 'lease')
  }

  get size(): number {
    return this.#leases.size
  }

  get(key: string): Lease | undefined {
    return this.#leases.get(key)
  }

  add(now: MonitorTime, key: string, check: HealthCheck, origin: Origin): void {
    const lease = { ...watch(now, key, check, this.#context.settings), startedAt: now }
    this.#leases.set(key, lease)
    this.reaper.observe(now, lease, origin)
    this.#schedule(lease)
  }

  /** The row has changed, but not its definition. */
  update(now: MonitorTime, key: string, check: HealthCheck): void {
    const lease = this.#leases.get(key)!
    lease.check = check
    if (!isExpired(check)) lease.startedAt = now
    this.reaper.observe(now, lease, 'changed')
    this.#schedule(lease)
  }

  delete(key: string): void {
    const lease = this.#leases.get(key)
    if (lease === undefined) return
    this.#leases.delete(key)
    this.#timers.delete(lease)
    this.reaper.forget(lease)
  }

  /** A registration restarts the timers, even if it changes nothing. */
  restart(now: MonitorTime, lease: Lease): void {
    lease.startedAt = now
    lease.criticalSince &&= now
    this.#schedule(lease)
  }

  /** @returns false if the renewal is answered later, by its ticket */
  renew(now: MonitorTime, lease: Lease, status: string, output: string, ticket: number): boolean {
    const { check, key } = lease
    lease.startedAt = now
    lease.lastAt = now
    // An expiry in flight would follow this renewal.
    if (check.Status !== status || this.#writes.isPending(key) || isExpired(check)) {
      this.#writes.add(lease, { kind: 'status', status, output }, ticket)
      this.#schedule(lease)
      return false
    }
    if (now >= lease.outputAt && check.Output !== output) {
      lease.outputAt = nextOutputAt(now, key, this.#context.settings)
      this.#writes.add(lease, { kind: 'status', status, output })
    }
    return true
  }

  /** @returns undefined if it has expired */
  expiresAt(lease: Lease): MonitorTime | undefined {
    return isExpired(lease.check) ? undefined : lease.startedAt + lease.periodMs
  }

  nextAt(): MonitorTime | null {
    return this.#timers.next()
  }

  tick(now: MonitorTime): void {
    this.reaper.assess(now, this.#leases.size)
    for (let count = 0; count < SLICE_TIMERS; count++) {
      const lease = this.#timers.takeDue(now)
      if (lease === undefined) return
      const hasExpired = now >= (this.expiresAt(lease) ?? Infinity)
      if (!hasExpired && now < (this.reaper.removalAt(lease) ?? Infinity)) {
        this.#schedule(lease)
        continue
      }
      this.#timers.set(lease, now + RETRY_MS)
      if (this.#writes.isPending(lease.key)) continue
      const { Output } = lease.check
      const output = Output === '' ? EXPIRED : `${EXPIRED} (last output before timeout follows): ${Output}`
      this.#writes.add(lease, hasExpired ? { kind: 'status', status: 'critical', output } : { kind: 'deregister' })
    }
  }

  #schedule(lease: Lease): void {
    const at = Math.min(this.expiresAt(lease) ?? Infinity, this.reaper.removalAt(lease) ?? Infinity)
    if (at === Infinity) this.#timers.delete(lease)
    else this.#timers.set(lease, at)
  }
}

function isExpired({ Status, Output }: HealthCheck): boolean {
  return Status === 'critical' && Output.startsWith(EXPIRED)
}
