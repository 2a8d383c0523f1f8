/**
 * The timers of leases. A renewal only notes the time; a timer that fires early is set again. A timer stays set until
 * the stored row shows its expiry, so a write that fails is repeated. An expiry is decided only when it can soon be
 * written: until then, a late renewal still saves its lease, and needs no write.
 *
 * A lease is live, expired and awaiting its deregistration, or expired for good. Only the last has no timer.
 */

import { assert } from '../../base/assert.ts'
import { countOf, isScannable } from '../../base/invariants.ts'
import type { Index, Millis } from '../../base/text/units.ts'
import { Deadlines } from '../../base/time/deadlines.ts'
import { type CheckStatus, type HealthCheck, hasTtlExpired, TTL_EXPIRED } from '../../model/catalog/health.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { checkOwner } from '../methods/catalog/acl.ts'
import { accessorOf, Backlogs, type Renewer } from './backlogs.ts'
import type { Change, MonitorContext, MonitorTime, Watched } from './messages.ts'
import { type Origin, Reaper } from './reaper.ts'
import { nextOutputAt, watch } from './watched.ts'
import type { Writes } from './writes.ts'

const STATUSES = ['passing', 'warning', 'critical'] as const
const RETRY_MS: Millis = 500
/** Timers per tick, which then takes about 1 ms. */
const SLICE_TIMERS = 512

export interface Lease extends Watched {
  /** The TTL counts from here. */
  startedAt: MonitorTime
  /** The accessor ID of its last renewal, if this leader has served one. */
  renewedBy: string | undefined
  /** The stored status, unless the lease has expired. It spares a renewal the cache misses of reading the row. */
  liveStatus: CheckStatus | undefined
  /** Its service, or else its node, as of that number of renames. */
  ownerKind: 'service' | 'node'
  owner: string
  ownerAsOf: number
}

export interface Renewal {
  status: string
  output: string
  renewer: Renewer
}

export class Leases {
  readonly reaper: Reaper
  readonly #context: MonitorContext
  readonly #writes: Writes
  readonly #leases = new Map<string, Lease>()
  readonly #timers = new Deadlines<Lease>()
  readonly #backlogs = new Backlogs()
  #renames = 0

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

  keys(): Iterable<string> {
    return this.#leases.keys()
  }

  add(now: MonitorTime, key: string, check: HealthCheck, origin: Origin): void {
    const lease: Lease = {
      ...watch(now, key, check, this.#context.settings),
      startedAt: now,
      renewedBy: undefined,
      liveStatus: liveStatusOf(check),
      ownerKind: 'service',
      owner: '',
      ownerAsOf: -1,
    }
    this.#leases.set(key, lease)
    this.reaper.counted(origin)
    this.reaper.observe(now, lease, origin)
    this.#schedule(lease)
  }

  /** The row has changed, but not its definition. */
  update(now: MonitorTime, key: string, check: HealthCheck): void {
    const lease = this.#leases.get(key)!
    lease.check = check
    lease.liveStatus = liveStatusOf(check)
    if (!hasTtlExpired(check)) lease.startedAt = now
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

  /** A service or a node has a new name, which the rows of its checks need not show. */
  renamed(): void {
    this.#renames += 1
  }

  /**
   * Serves the usual renewal: one that is permitted and needs no write.
   * @returns false, without effect, for any other
   */
  renewSteady(now: MonitorTime, key: string, renewal: Renewal): boolean {
    const lease = this.#leases.get(key)
    if (lease === undefined) return false
    return this.#mayWrite(renewal.renewer.authorizer, lease) && this.extend(now, lease, renewal)
  }

  /** @returns the index of the row of an expired lease, if the renewer may write it and no write is pending */
  expiredAt(key: string, { authorizer }: Renewer): Index | undefined {
    const lease = this.#leases.get(key)
    if (lease === undefined || lease.liveStatus !== undefined || this.#writes.isPending(key)) return undefined
    return this.#mayWrite(authorizer, lease) ? lease.check.ModifyIndex : undefined
  }

  /** Serves a renewal that writes nothing. @returns false, without effect, for any other */
  extend(now: MonitorTime, lease: Lease, { status, output, renewer }: Renewal): boolean {
    const isOutputDue = now >= lease.outputAt
    if (this.#mustWait(lease, status) || (isOutputDue && lease.check.Output !== output)) return false
    if (isOutputDue) lease.outputAt = nextOutputAt(now, lease.key, this.#context.settings)
    this.#onRenewal(now, lease, renewer)
    return true
  }

  /** @returns false if the renewal is answered later, by its ticket */
  renew(now: MonitorTime, lease: Lease, { status, output, renewer }: Renewal, ticket: number): boolean {
    const { check, key } = lease
    this.#onRenewal(now, lease, renewer)
    if (this.#mustWait(lease, status)) {
      this.#writes.add(lease, { kind: 'status', status, output }, ticket)
      this.#schedule(lease)
      return false
    }
    if (now >= lease.outputAt) {
      lease.outputAt = nextOutputAt(now, key, this.#context.settings)
      if (check.Output !== output) this.#writes.add(lease, { kind: 'status', status, output })
    }
    return true
  }

  /** @returns undefined if it has expired */
  expiresAt(lease: Lease): MonitorTime | undefined {
    return hasTtlExpired(lease.check) ? undefined : lease.startedAt + lease.periodMs
  }

  nextAt(): MonitorTime | null {
    return this.#writes.hasRoomForTimeout ? this.#timers.next() : null
  }

  tick(now: MonitorTime): void {
    this.reaper.assess(now, this.#leases.size)
    this.#backlogs.prune(now)
    for (let count = 0; count < SLICE_TIMERS && this.#writes.hasRoomForTimeout; count++) {
      const lease = this.#timers.due(now)
      if (lease === undefined) return
      const hasExpired = now >= (this.expiresAt(lease) ?? Infinity)
      if (!hasExpired && now < (this.reaper.removalAt(lease) ?? Infinity)) {
        this.#schedule(lease)
        continue
      }
      this.#timers.set(lease, now + RETRY_MS)
      if (this.#writes.isPending(lease.key) || this.#mayBeInBacklog(now, lease)) continue
      const { Output } = lease.check
      const output = Output === '' ? TTL_EXPIRED : `${TTL_EXPIRED} (last output before timeout follows): ${Output}`
      const change: Change = hasExpired ? { kind: 'status', status: 'critical', output } : { kind: 'deregister' }
      this.#writes.addTimeout(lease, change)
    }
  }

  check(): void {
    if (!isScannable(this.#leases.size)) return
    const hasTimer = (lease: Lease) => this.#timers.at(lease) !== undefined
    const isCritical = (lease: Lease) => lease.check.Status === 'critical'
    for (const lease of this.#leases.values()) {
      assert(hasTimer(lease) === Number.isFinite(this.#dueAt(lease)), 'a lease has a timer while its row may change')
      assert(lease.liveStatus === liveStatusOf(lease.check), 'the cached status is that of the row')
      assert(isCritical(lease) === (lease.criticalSince !== undefined), 'only critical time counts towards a removal')
    }
    assert(this.#timers.size === countOf(this.#leases.values(), hasTimer), 'a deleted lease has no timer')
    assert(this.reaper.recentlyFailed <= countOf(this.#leases.values(), isCritical), 'recent failures are critical')
  }

  #onRenewal(now: MonitorTime, lease: Lease, renewer: Renewer): void {
    const endsAt = lease.startedAt + lease.periodMs
    // A new leader does not know when an expired lease was last renewed.
    const isRevival = lease.liveStatus === undefined && !this.#writes.isPending(lease.key)
    if (isRevival || now >= endsAt)
      this.#backlogs.onLateRenewal(now, { dueAt: Math.min(endsAt, now), ttlMs: lease.periodMs }, renewer)
    lease.startedAt = now
    lease.lastAt = now
    lease.renewedBy = accessorOf(renewer)
  }

  #mayBeInBacklog(now: MonitorTime, lease: Lease): boolean {
    const overdue = { dueAt: this.#dueAt(lease), ttlMs: lease.periodMs }
    return this.#backlogs.mayHold(now, overdue, lease.renewedBy, (authorizer) => this.#mayWrite(authorizer, lease))
  }

  #mayWrite(authorizer: Authorizer, lease: Lease): boolean {
    if (lease.ownerAsOf !== this.#renames) {
      const [kind, , name] = this.#context.state.read((txn) => checkOwner(txn, lease.check))
      lease.ownerKind = kind
      lease.owner = name
      lease.ownerAsOf = this.#renames
    }
    return authorizer.allowed(lease.ownerKind, 'write', lease.owner)
  }

  /** Whether a renewal with this status needs a write first. An expiry in flight would otherwise follow it. */
  #mustWait({ liveStatus, key }: Lease, status: string): boolean {
    return liveStatus !== status || this.#writes.isPending(key)
  }

  #dueAt(lease: Lease): MonitorTime {
    return Math.min(this.expiresAt(lease) ?? Infinity, this.reaper.removalAt(lease) ?? Infinity)
  }

  #schedule(lease: Lease): void {
    const at = this.#dueAt(lease)
    if (at === Infinity) this.#timers.delete(lease)
    else this.#timers.set(lease, at)
  }
}

function liveStatusOf(check: HealthCheck): CheckStatus | undefined {
  return hasTtlExpired(check) ? undefined : STATUSES.find((status) => status === check.Status)
}
