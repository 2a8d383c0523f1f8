/** Tells the callers of other clusters from a server's own (docs/internals/cluster-identity.md). */
import type { OwnCluster } from '../network/rpc/call-stream.ts'
import { expectedServers, type FoundingSettings } from '../raft/founding-settings.ts'
import type { Replica } from '../raft/replica.ts'

/** @returns whether a caller with that qualified ID is of another cluster with this datacenter's name */
export function otherClusterCheck(
  settings: FoundingSettings,
  cluster: Pick<OwnCluster, 'qualifiedId'>,
  replica: Pick<Replica, 'status'>,
): (callerId: string) => boolean {
  const prefix = `${settings.config.datacenter}/`
  const foundsAlone = !settings.config.dev && expectedServers(settings) === 1
  return (callerId) => {
    const ownId = cluster.qualifiedId()
    if (callerId === ownId || !callerId.startsWith(prefix)) return false
    // A lone server is about to draw an ID, and would hold the call until it leads. Any other may never get one.
    return ownId !== '' || (foundsAlone && replica.status().configuration.servers.length <= 1)
  }
}
