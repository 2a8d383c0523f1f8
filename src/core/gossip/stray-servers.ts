/**
 * Finds the servers in the WAN pool that share a datacenter's name, but not its data: one that has lost its disk and
 * founded a cluster of its own at its old address, for example. It would refuse all tokens, and replicate an empty state.
 * The pool itself admits it, since it cannot tell it from the first server of a datacenter that is being rebuilt.
 */
import { maxOf } from '../../base/data/lists.ts'
import type { ServerInfo } from './servers.ts'

/**
 * Leaves out the servers whose data ID fewer live servers have than another, as long as one of those can be reached. A
 * server without an ID is never left out.
 * @param servers those of one datacenter
 */
export function withoutStrays(
  servers: readonly ServerInfo[],
  isUnreachable: (server: ServerInfo) => boolean,
): readonly ServerInfo[] {
  const first = servers.find(({ dataId }) => dataId !== undefined)?.dataId
  if (servers.every(({ dataId = first }) => dataId === first)) return servers
  const live = servers.filter(({ dataId, failed }) => dataId !== undefined && !failed)
  const clusters = Map.groupBy(live, ({ dataId }) => dataId)
  const reachable = [...clusters.values()].filter((cluster) => !cluster.every(isUnreachable))
  const most = maxOf(
    reachable.map(({ length }) => length),
    0,
  )
  return servers.filter(({ dataId }) => dataId === undefined || (clusters.get(dataId)?.length ?? 0) >= most)
}
