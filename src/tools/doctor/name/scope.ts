/** Whether a lookup concerns the agent's own datacenter, so that the agent's state can explain its result. */
import type { DnsExplanation } from '../../../api/index.ts'

type Lookup = DnsExplanation['Lookup']
type Agent = DnsExplanation['Agent']

export function isLocal(lookup: Lookup, agent: Agent): boolean {
  return lookup.Datacenter === agent.Datacenter && lookup.Peer === ''
}

export function isLocalService(lookup: Lookup, agent: Agent): boolean {
  return lookup.Kind === 'service' && isLocal(lookup, agent)
}
