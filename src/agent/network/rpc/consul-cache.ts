/**
 * The cache of a Consul agent, which feeds its proxies, passes a result on only if its index has risen. So after a
 * restore it gets the index of the restore. Other callers need the lower index: it tells our own agents, and Consul's
 * replication between datacenters, that the state was replaced.
 */
import type { Index, Nanos } from '../../../base/text/units.ts'
import type { QueryMeta, QueryOptions } from '../../../model/query.ts'

/** That cache asks for 10 minutes, of which a forwarding server may have used some. Replication names no wait. */
const CACHE_WAIT_MIN: Nanos = 9 * 60e9

/** @returns the result of a blocking query, or a copy with a higher index, since other reads share it */
export function withIndexForConsulCache<T>(found: T, options: QueryOptions, restoredAt: Index | undefined): T {
  const { AllowNotModifiedResponse, MinQueryIndex = 0, MaxQueryTime = 0 } = options
  const isFromConsulCache = AllowNotModifiedResponse !== undefined && MaxQueryTime >= CACHE_WAIT_MIN
  if (!isFromConsulCache || restoredAt === undefined) return found
  const isLoweredByRestore = (found as QueryMeta).Index < MinQueryIndex && MinQueryIndex <= restoredAt
  return isLoweredByRestore ? { ...found, Index: restoredAt } : found
}
