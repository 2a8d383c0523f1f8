/** Counts the proxies and the servers among which their xDS streams are spread. */
import { isServer } from '../../../core/gossip/pools.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { ClusterSize } from './capacity.ts'

export interface ClusterSizeDeps {
  datacenter: string
  caller: Pick<Caller, 'call'>
  token: string
  lanMembers(): readonly SerfMember[]
  /** If false, this server counts as the only one, and so takes every stream. */
  balances: boolean
}

export function clusterSize({ datacenter, caller, token, lanMembers, balances }: ClusterSizeDeps): ClusterSize {
  return {
    async proxies() {
      const { Usage, Index } = await caller.call('Operator.Usage', {
        Datacenter: datacenter,
        AllowStale: true,
        Token: token,
      })
      const kinds = Object.entries(Usage?.[datacenter]?.ConnectServiceInstances ?? {})
      const count = kinds.reduce((sum, [kind, instances]) => sum + (kind === 'connect-native' ? 0 : instances), 0)
      return { count, index: Index }
    },
    // Servers of versions without the public gRPC ports cannot take a share.
    servers: () =>
      !balances
        ? 1
        : lanMembers().filter(
            ({ status, tags }) =>
              status === 'alive' && isServer(tags) && ('grpc_port' in tags || 'grpc_tls_port' in tags),
          ).length,
  }
}
