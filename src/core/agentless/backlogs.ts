/**
 * Tells from late renewals which expiries must wait. While many arrive after their TTL, others are probably queued
 * behind them at the client. The renewal of an expired lease takes a write, so if those leases expired, the client
 * might never catch up.
 *
 * A lease waits only for a backlog that its own renewal may be in, and only until that backlog has passed it:
 *
 * | backlog | exists while many renewals are late | may hold the renewal of |
 * |---|---|---|
 * | a token's | and some are its own | a lease that it renewed last, or may write if none has under this leader |
 * | the common one | and are of many tokens | any lease |
 */

import { setNewest } from '../../base/data/recent.ts'
import type { Millis } from '../../base/text/units.ts'
import { Decaying } from '../../base/time/decaying.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import type { MonitorTime } from './messages.ts'

/** The longest that a backlog delays an expiry. */
const DELAY_MS_MAX: Millis = 60_000
/** A backlog is over about 45 late renewals a second. */
const LATE_HALF_LIFE_MS: Millis = 1_000
const LATE_RENEWALS_MAX = 64
/** How many of those one token adds to the common backlog, which so takes nine tokens. */
const COMMON_RENEWALS_PER_TOKEN_MAX = 8
/** Retries and parallel connections reorder a queue, by up to this share of its delay. */
const REORDERING = 0.25
/** Late renewals within this time share a record, so that a backlog has at most 240. */
const SPAN_MS: Millis = 250
/** With more tokens that are late, the common backlog covers those that are forgotten. */
const TOKENS_MAX = 256
/** A count that has decayed below this is as good as none. */
const FADED_RENEWALS = 0.5

/** The resolved token of a renewal. Without ACLs, all callers are one. */
export interface Renewer {
  readonly authorizer: Authorizer
  readonly token?: { readonly AccessorID: string } | undefined
}

export function accessorOf({ token }: Renewer): string {
  return token?.AccessorID ?? ''
}

/** A lease whose time is up. */
export interface Overdue {
  dueAt: MonitorTime
  ttlMs: Millis
}

interface LateToken {
  readonly backlog: Backlog
  /** Its part of `Backlogs.#commonRenewals`. */
  readonly commonRenewals: Decaying
  authorizer: Authorizer
}

export class Backlogs {
  /** By accessor ID. The token whose last late renewal is oldest comes first. */
  readonly #tokens = new Map<string, LateToken>()
  readonly #common = new Backlog()
  readonly #lateRenewals = new Decaying(LATE_HALF_LIFE_MS)
  /** The late renewals that count towards the common backlog. */
  readonly #commonRenewals = new Decaying(LATE_HALF_LIFE_MS)

  onLateRenewal(now: MonitorTime, lease: Overdue, renewer: Renewer): void {
    const { backlog, commonRenewals } = this.#touch(renewer)
    increment(this.#lateRenewals, now)
    if (this.#lateRenewals.at(now) > LATE_RENEWALS_MAX) backlog.add(now, lease)
    if (commonRenewals.at(now) + 1 > COMMON_RENEWALS_PER_TOKEN_MAX) return
    increment(commonRenewals, now)
    increment(this.#commonRenewals, now)
    if (this.#commonRenewals.at(now) > LATE_RENEWALS_MAX) this.#common.add(now, lease)
  }

  /**
   * Whether the renewal of this lease may still be waiting in a backlog.
   * @param renewedBy the accessor ID of its last renewal, if this leader has served one
   */
  mayHold(
    now: MonitorTime,
    lease: Overdue,
    renewedBy: string | undefined,
    mayWrite: (authorizer: Authorizer) => boolean,
  ): boolean {
    if (now >= lease.dueAt + DELAY_MS_MAX) return false
    if (this.#common.isAhead(now, lease)) return true
    if (renewedBy !== undefined) return this.#tokens.get(renewedBy)?.backlog.isAhead(now, lease) ?? false
    for (const { backlog, authorizer } of this.#tokens.values())
      if (backlog.isAhead(now, lease) && mayWrite(authorizer)) return true
    return false
  }

  /** Forgets the late renewals that can delay nothing any more. */
  prune(now: MonitorTime): void {
    this.#common.prune(now)
    for (const [accessor, { backlog, commonRenewals }] of this.#tokens) {
      backlog.prune(now)
      if (backlog.isEmpty && commonRenewals.at(now) < FADED_RENEWALS) this.#tokens.delete(accessor)
    }
  }

  /** Makes this the token that was late last. */
  #touch(renewer: Renewer): LateToken {
    const { authorizer } = renewer
    const accessor = accessorOf(renewer)
    const known = this.#tokens.get(accessor)
    const token = known ?? { backlog: new Backlog(), commonRenewals: new Decaying(LATE_HALF_LIFE_MS), authorizer }
    token.authorizer = authorizer
    setNewest(this.#tokens, accessor, token, TOKENS_MAX)
    return token
  }
}

function increment(count: Decaying, now: MonitorTime): void {
  count.set(now, count.at(now) + 1)
}

/** The late renewals that arrived within `SPAN_MS` of the first. */
interface Span {
  readonly firstAt: MonitorTime
  lastAt: MonitorTime
  /** Leases that are due from then on may be queued behind them. */
  aheadOf: MonitorTime
  /** The longest of their TTLs. */
  ttlMs: Millis
}

class Backlog {
  /** The oldest comes first. */
  readonly #spans: Span[] = []

  get isEmpty(): boolean {
    return this.#spans.length === 0
  }

  add(now: MonitorTime, { dueAt, ttlMs }: Overdue): void {
    const aheadOf = dueAt - REORDERING * (now - dueAt)
    const last = this.#spans.at(-1)
    if (last === undefined || now - last.firstAt >= SPAN_MS) {
      this.#spans.push({ firstAt: now, lastAt: now, aheadOf, ttlMs })
      return
    }
    last.lastAt = now
    last.aheadOf = Math.min(last.aheadOf, aheadOf)
    last.ttlMs = Math.max(last.ttlMs, ttlMs)
  }

  /** After the last late renewal that was due before a lease, a client needs up to one TTL to reach that lease. */
  isAhead(now: MonitorTime, { dueAt, ttlMs }: Overdue): boolean {
    const isAhead = (span: Span) => span.aheadOf <= dueAt && now < span.lastAt + Math.min(span.ttlMs, ttlMs)
    return this.#spans.findLast(isAhead) !== undefined
  }

  prune(now: MonitorTime): void {
    const isOver = ({ lastAt, ttlMs }: Span) => now >= lastAt + Math.min(ttlMs, DELAY_MS_MAX)
    while (this.#spans.length > 0 && isOver(this.#spans[0]!)) this.#spans.shift()
  }
}
