/**
 * An agent's one table of results. An entry is the result of a method, its arguments and a token, and has the policy
 * that says why it is kept (core/live/entry-policies.ts). Four rules apply to the entries, each written once:
 *
 * - Revocation (`authorize`, `revoke`). A `cache` entry is authorized at each use, and an `answer` when its token has
 *   changed. A `view` is revoked with its token. The stream of a `watch` is reset by its server.
 * - One's own writes (own-writes.ts). They hold back a `view` until an RPC has confirmed it, and remove from an `answer`
 *   what they have deleted. As in Consul, a `cache` or `watch` entry catches up by itself.
 * - Age (`ageMs`, `withAge`). Every reply reports it. A `view` stands in for an RPC only up to `STALENESS_MS_MAX`, and an
 *   `answer` is served up to `max_age`.
 * - Eviction (core/live/results.ts). A full policy evicts or refuses, and the budget of all caches evicts from any.
 *
 * A `conditional` entry needs only the last rule, since a server confirms each use of it.
 */
import { limitReporter } from '../../../base/limits/limits.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { ENTRY_POLICIES, type PolicyName } from '../../../core/live/entry-policies.ts'
import { type Entry, Results } from '../../../core/live/results.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { ageOf } from '../../../host/wall-steps.ts'
import { type QueryMeta, UNKNOWN_AGE } from '../../../model/query.ts'
import type { ResolvedToken } from '../../acl/resolved-token.ts'

export type TableHost = Pick<Host, 'now' | 'wake' | 'scheduler' | 'metrics' | 'log' | 'wallSteps'>

/** Identifies the ACL rules of a token. */
export type Rules = object
/** What is known of a token. Without `token`, no server could resolve it, or ACLs are disabled. */
export type Permissions = Pick<ResolvedToken, 'token' | 'authorizer'>

/** An entry that is served without a server's check of its token. */
export interface GrantedEntry extends Entry {
  /** Those under which its result may be served; undefined while they are not known. */
  rules: Rules | undefined
  /** Whether other rules certainly allow all of its result. Absent if it must be read again under them. */
  isReadableBy?(authorizer: Authorizer): boolean
}

/** Stands for the rules of a token that may do everything. */
const NO_RULES: Rules = {}

export const rulesOf = ({ token, authorizer }: Permissions): Rules | undefined =>
  token && (authorizer.rules ?? NO_RULES)

/** A copy of a result that reports this age. */
export function withAge<R extends object>(
  result: R,
  ageMs: Millis,
  KnownLeader: boolean,
): R & Omit<QueryMeta, 'Index'> {
  return { ...result, KnownLeader, LastContact: Math.min(Math.max(0, Math.ceil(ageMs * NANOS_PER_MS)), UNKNOWN_AGE) }
}

export class ResultTable extends Results {
  readonly #host: TableHost
  /** A policy has one timer for all its entries, and none while it has none. */
  readonly #sweeps = new Map<PolicyName, Cancel>()
  readonly #closed = new Set<PolicyName>()

  constructor(host: TableHost) {
    const report = limitReporter(host)
    super({ onFull: ({ limit }, entries) => limit && report(limit, { entries, max: limit.max }) })
    this.#host = host
  }

  /** Whether the agent is stopping, and takes no further entries of this policy. */
  isClosed(policy: PolicyName): boolean {
    return this.#closed.has(policy)
  }

  override put(entry: Entry, bytes: number): boolean {
    if (this.#closed.has(entry.policy)) return false
    if (!this.#sweeps.has(entry.policy)) this.#scheduleSweep(entry.policy)
    return super.put(entry, bytes)
  }

  /**
   * The rule of revocation: an entry ends with the rules under which it was read, unless the new ones allow all of it.
   * While the token cannot be resolved, its last rules apply.
   * @returns whether the entry remains
   */
  authorize(entry: GrantedEntry, permissions: Permissions): boolean {
    const rules = rulesOf(permissions)
    const hasChanged = rules !== undefined && entry.rules !== undefined && rules !== entry.rules
    if (hasChanged && !entry.isReadableBy?.(permissions.authorizer)) {
      this.revoke(entry)
      return false
    }
    entry.rules = rules ?? entry.rules
    return true
  }

  /** Ends an entry whose token is gone, or is known to have changed. */
  revoke(entry: Entry): void {
    this.drop(entry, 'revoked')
  }

  /**
   * The rule of age: an upper bound, by either clock, of the time since a result was known to be current.
   * @param freshAt the result has every write that was acknowledged before; negative infinity if that is unknown
   */
  ageMs(freshAt: Instant): Millis {
    return ageOf(this.#host, freshAt)
  }

  /** Ends the entries that hold reads open, and with them the requests that wait. */
  rejectRequests(): void {
    for (const policy of POLICY_NAMES) if (ENTRY_POLICIES[policy].isLive) this.#close(policy)
  }

  stop(): void {
    for (const policy of POLICY_NAMES) this.#close(policy)
  }

  #close(policy: PolicyName): void {
    this.#closed.add(policy)
    this.#sweeps.get(policy)?.()
    this.clear(policy)
  }

  #scheduleSweep(policy: PolicyName): void {
    const host = this.#host
    const { sweepMs } = ENTRY_POLICIES[policy]
    if (sweepMs === undefined) return
    const sweep = () => {
      this.#sweeps.delete(policy)
      void host.scheduler.run(this.sweep(policy, host.now()), undefined, 'background')
      if (this.size(policy) > 0 && !this.#sweeps.has(policy)) this.#scheduleSweep(policy)
    }
    this.#sweeps.set(policy, host.wake(host.now() + sweepMs, sweep))
  }
}

const POLICY_NAMES = Object.keys(ENTRY_POLICIES) as PolicyName[]
