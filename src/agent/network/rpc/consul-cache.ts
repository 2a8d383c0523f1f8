/**
 * The cache of a Consul agent, which feeds its proxies, passes a result on only if its index has risen. So it never
 * gets the lower index that a restore has left. Other callers need that index: it tells our own agents, and Consul's
 * replication between datacenters, that the state was replaced.
 */
import type { Nanos } from '../../../base/text/units.ts'
import type { Store } from '../../../core/store/store.ts'
import type { QueryMeta, QueryOptions } from '../../../model/query.ts'

/** The wait that the cache asks for. Replication names none. */
const CACHE_WAIT: Nanos = 600e9

/** Sets `NoLowerIndex` in the arguments of an RPC. The first server must do that, since forwarding changes the wait. */
export function recognizeConsulCache(options: QueryOptions): void {
  if (options.AllowNotModifiedResponse === undefined) return
  // A Consul server would otherwise omit its result from a forwarded call.
  delete options.AllowNotModifiedResponse
  if (options.MaxQueryTime === CACHE_WAIT) options.NoLowerIndex = true
}

/**
 * The snapshot that was loaded at startup counts as a restore too, since the servers may have been recovered from it.
 * @returns the result of a blocking query, or a copy with a higher index, since other reads share it
 */
export function withIndexForConsulCache<T>(
  found: T,
  options: QueryOptions,
  { applied, lastRestore }: Pick<Store, 'applied' | 'lastRestore'>,
): T {
  const { MinQueryIndex = 0, NoLowerIndex } = options
  // A server that lags behind the caller must admit that its result is older.
  const isLowered = (found as QueryMeta).Index < MinQueryIndex && MinQueryIndex <= applied
  if (!isLowered || !NoLowerIndex) return found
  return { ...found, Index: Math.max(MinQueryIndex, lastRestore?.at ?? 0) }
}
