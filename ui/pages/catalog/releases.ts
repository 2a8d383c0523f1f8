/** Which product and version a node's agent runs. The catalog has only the Consul version that the agent implements. */
import { useMemo } from 'preact/hooks'
import type { AgentMember } from '../../../src/api/index.ts'
import { releaseName, releaseOf } from '../../../src/model/cluster/release.ts'
import { useLive } from '../../live.ts'
import { settings } from '../../settings.ts'
import { versionOf } from './filters.ts'

interface CatalogNode {
  Node: string
  PeerName?: string | undefined
  Meta: Record<string, string> | null
}

export const releaseOfMember = ({ Tags }: AgentMember) => releaseName(releaseOf(Tags))

/**
 * Gossip covers only the agent's own datacenter. Other nodes get the catalog's version, without a product.
 * @param only the name of the one node that is needed
 */
export function useReleases(datacenter: string, only?: string): (node: CatalogNode) => string {
  const isLocal = datacenter === settings.datacenter
  const query = only === undefined ? '' : `?${new URLSearchParams({ filter: `Name == ${JSON.stringify(only)}` })}`
  const { value, failure } = useLive<AgentMember[]>(isLocal ? `/v1/agent/members${query}` : undefined)
  return useMemo(() => {
    const isLoading = isLocal && value === undefined && failure === undefined
    const byName = new Map(value?.map((member) => [member.Name, releaseOfMember(member)]))
    return (node) => (node.PeerName ? versionOf(node) : (byName.get(node.Node) ?? (isLoading ? '' : versionOf(node))))
  }, [isLocal, value, failure])
}
