/**
 * The entries of an agent's table of results, by policy and key, and the rule of eviction. It bounds them by their
 * policy (entry-policies.ts) and by the budget of all caches, and closes an entry exactly once when it leaves.
 */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { CACHES } from '../../base/cache/cache-budget.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Instant } from '../../base/text/units.ts'
import { ENTRY_POLICIES, type EntryPolicy, type PolicyName } from './entry-policies.ts'

/** The work of sweeping an entry, which may close its stream. */
const SWEEP_UNITS = 64

export type Removal = 'evicted' | 'idle' | 'revoked' | 'dropped'

export interface Entry {
  /** Identifies the method, the arguments and the token. */
  readonly key: string
  readonly policy: PolicyName
  /** Whether a caller is waiting for it. It is then neither evicted nor swept. */
  readonly inUse?: boolean
  /** Called once in each `sweepMs` of its policy. */
  sweep?(now: Instant): 'keep' | 'drop'
  close(removal: Removal): void
}

export interface ResultsOptions {
  policies?: Readonly<Record<PolicyName, EntryPolicy>>
  /** The policy has refused an entry, or has lost one although it was not idle. */
  onFull?(policy: EntryPolicy, entries: number): void
}

export class Results {
  readonly #policies: Readonly<Record<PolicyName, EntryPolicy>>
  readonly #onFull: ResultsOptions['onFull']
  /** Those of each policy, in the order of their eviction. */
  readonly #entries = {} as Record<PolicyName, BoundedCache<Entry>>

  constructor({ policies = ENTRY_POLICIES, onFull }: ResultsOptions = {}) {
    this.#policies = policies
    this.#onFull = onFull
    for (const [name, policy] of Object.entries(policies) as [PolicyName, EntryPolicy][]) {
      const onEvict = (entry: Entry) => {
        if (policy.whenFull === 'evict') onFull?.(policy, this.size(name) + 1)
        entry.close('evicted')
      }
      this.#entries[name] = new BoundedCache({}, { isInUse: ({ inUse }) => inUse === true, onEvict })
    }
  }

  size(policy: PolicyName): number {
    return this.#entries[policy].size
  }

  bytes(policy: PolicyName): number {
    return this.#entries[policy].bytes
  }

  /** All entries of a policy are of one class, `E`. */
  get<E extends Entry>(policy: E['policy'], key: string): E | undefined {
    return this.#entries[policy].get(key) as E | undefined
  }

  /** A copy, so entries may be removed meanwhile. */
  all<E extends Entry>(policy: E['policy']): E[] {
    return this.#entries[policy].entries().map(([, entry]) => entry as E)
  }

  /**
   * Adds an entry, or records its new size. Another entry under its key is overwritten, without being closed.
   * @param bytes the size of its query and result
   * @returns false if it does not fit; nothing has then changed
   */
  put(entry: Entry, bytes: number): boolean {
    const policy = this.#policies[entry.policy]
    const cost = policy.entryBytes + bytes
    const fits = this.#makeRoom(entry, cost)
    if (fits) this.#entries[entry.policy].set(entry.key, entry, cost)
    else this.#onFull?.(policy, this.size(entry.policy))
    return fits
  }

  /** Takes an entry out without closing it, so that it can be put under another policy. @returns whether it was in */
  take(entry: Entry): boolean {
    const entries = this.#entries[entry.policy]
    if (entries.peek(entry.key) !== entry) return false
    entries.delete(entry.key)
    return true
  }

  drop(entry: Entry, removal: Removal = 'dropped'): void {
    if (this.take(entry)) entry.close(removal)
  }

  clear(policy: PolicyName): void {
    for (const entry of this.all(policy)) this.drop(entry)
  }

  *sweep(policy: PolicyName, now: Instant): Slices<void> {
    const slice = new SliceCounter()
    for (const entry of this.all(policy)) {
      if (slice.full(SWEEP_UNITS)) yield
      const isPresent = this.#entries[policy].peek(entry.key) === entry
      if (isPresent && !entry.inUse && entry.sweep?.(now) === 'drop') this.drop(entry, 'idle')
    }
  }

  #makeRoom({ policy, key }: Entry, cost: number): boolean {
    const { whenFull, entriesMax = Number.POSITIVE_INFINITY, bytesMax } = this.#policies[policy]
    const entries = this.#entries[policy]
    const limit = bytesMax === undefined ? Number.POSITIVE_INFINITY : Math.min(bytesMax, CACHES.bytesMax)
    if (cost > limit) return false
    for (;;) {
      const before = entries.bytesOf(key)
      const hasBytes = entries.bytes - (before ?? 0) + cost <= limit
      if (hasBytes && (before !== undefined || entries.size < entriesMax)) return true
      if (whenFull === 'refuse') return false
      // Entries in use may exceed the limits: their callers hold them anyway.
      if (!entries.evictOne(key)) return true
    }
  }
}
