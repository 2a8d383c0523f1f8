/**
 * Finds the servers in the WAN pool that share a datacenter's name, but not its data: one that has lost its disk and
 * founded a cluster of its own at its old address, for example. It would refuse all tokens, and replicate an empty state.
 * The pool itself admits it, since it cannot tell it from the first server of a datacenter that is being rebuilt.
 */
import { maxOf } from '../../base/data/lists.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { ServerInfo } from './servers.ts'

/** A failed server counts for its data this long, so that a reboot of the majority does not hand over the datacenter. */
const FAILED_COUNTS_MS: Millis = 300_000

/**
 * Leaves out the servers whose data ID fewer servers have than another. A server without an ID is never left out.
 * @param servers those of one datacenter
 */
export function withoutStrays(servers: readonly ServerInfo[], now: Instant): readonly ServerInfo[] {
  const first = servers.find(({ dataId }) => dataId !== undefined)?.dataId
  if (servers.every(({ dataId = first }) => dataId === first)) return servers
  const counts = new Map<string, number>()
  for (const { dataId, failedAt = now } of servers) {
    if (dataId !== undefined && now - failedAt < FAILED_COUNTS_MS) counts.set(dataId, (counts.get(dataId) ?? 0) + 1)
  }
  const most = maxOf([...counts.values()], 0)
  return servers.filter(({ dataId }) => dataId === undefined || (counts.get(dataId) ?? 0) === most)
}
