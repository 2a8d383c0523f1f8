/**
 * Why an agent keeps a result in its table (results.ts), and how many it keeps for that reason. Each policy has bounds
 * of its own, and all share the budget of all caches. agent/reads/table/table.ts has the rules.
 */
import type { Limit } from '../../base/limits/limits.ts'
import { ANSWER_BYTES_MAX, CACHE_ENTRIES_MAX, SUBSCRIPTIONS_MAX, VIEW_BYTES_MAX } from '../../base/limits/table.ts'
import type { Millis } from '../../base/text/units.ts'

export interface EntryPolicy {
  readonly entriesMax?: number
  readonly bytesMax?: number
  /** The heap cost of an entry and its pending read, besides its query and result. */
  readonly entryBytes: number
  /** Whether a new or growing entry displaces those that were not read recently. */
  readonly whenFull: 'evict' | 'refuse'
  /** What is reported when that happens. */
  readonly limit?: Limit & { readonly max: number }
  /** How often idle entries are removed. Absent if entries do not expire. */
  readonly sweepMs?: Millis
  /** Whether its entries hold reads open on the servers, which must end before the listeners can close. */
  readonly isLive?: true
}

export type PolicyName = 'cache' | 'watch' | 'view' | 'answer' | 'new-answer' | 'conditional'

const ANSWER = {
  entryBytes: 512,
  whenFull: 'evict',
  limit: {
    name: 'max_last_known_bytes',
    max: ANSWER_BYTES_MAX,
    message: 'last known answers are too large: forgetting some; spread the lookups over more agents, or add memory',
  },
  sweepMs: 600_000,
} as const

export const ENTRY_POLICIES: Readonly<Record<PolicyName, EntryPolicy>> = {
  /** A caller has asked for `?cached`. */
  cache: {
    entriesMax: CACHE_ENTRIES_MAX,
    entryBytes: 4 << 10,
    whenFull: 'evict',
    limit: {
      name: 'cache_max_entries',
      max: CACHE_ENTRIES_MAX,
      message:
        'agent cache is full: evicting the least recently used entry; spread cached queries over more agents, or add memory',
    },
    sweepMs: 60_000,
    isLive: true,
  },
  /** Blocking queries wait on the stream of a service. */
  watch: {
    entriesMax: SUBSCRIPTIONS_MAX,
    entryBytes: 8 << 10,
    whenFull: 'refuse',
    limit: {
      name: 'max_subscriptions',
      max: SUBSCRIPTIONS_MAX,
      message: 'too many subscriptions: falling back to blocking queries; spread watches over more agents',
    },
    sweepMs: 60_000,
    isLive: true,
  },
  /** A stale read is repeated. A view in use is never evicted for a new one. */
  view: {
    bytesMax: VIEW_BYTES_MAX,
    entryBytes: 4 << 10,
    whenFull: 'refuse',
    limit: {
      name: 'max_view_bytes',
      max: VIEW_BYTES_MAX,
      message: 'views of stale reads are too large: sending further reads to the servers; spread them over more agents',
    },
    sweepMs: 10_000,
    isLive: true,
  },
  /** A lookup needs its last known answer in an outage. */
  answer: { ...ANSWER, bytesMax: 0.8 * ANSWER_BYTES_MAX },
  /** Once half of that is used, a name waits here until it is looked up again, so that it displaces no other. */
  'new-answer': { ...ANSWER, bytesMax: 0.2 * ANSWER_BYTES_MAX },
  /** A server need not send an unchanged result again. Bytes are those of the keys and the encoded results. */
  conditional: { entriesMax: 8_192, bytesMax: 32 << 20, entryBytes: 0, whenFull: 'evict' },
}
