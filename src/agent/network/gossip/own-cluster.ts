/** Connects RPC with gossip's boundary between clusters (docs/internals/cluster-identity.md). */
import { serverInfo } from '../../../core/gossip/servers.ts'
import { qualifyId } from '../../../model/cluster/identity.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { OwnCluster } from '../rpc/call-stream.ts'
import type { GossipPool } from './gossip.ts'

export function ownCluster(
  lan: Pick<GossipPool, 'serf' | 'recheck'>,
  { datacenter }: Pick<RuntimeConfig, 'datacenter'>,
): OwnCluster {
  const { serf } = lan
  let last = { clusterId: '', qualified: '' }
  return {
    qualifiedId() {
      const { clusterId } = serf
      if (clusterId !== last.clusterId) last = { clusterId, qualified: qualifyId(datacenter, clusterId) }
      return last.qualified
    },
    onOtherCluster(address) {
      for (const server of serf.roster.servers()) if (serverInfo(server)?.address === address) lan.recheck(server.name)
    },
  }
}
