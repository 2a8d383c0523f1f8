/** Finds the failovers that have no target although their federation is healthy. */
import type { AgentMember, Consul, RequestOptions } from '../../../api/index.ts'
import { serverLacking } from '../../../core/gossip/feature-support.ts'
import type { FederationReport } from '../../../model/cluster/federation.ts'
import { listOf } from '../wording.ts'
import type { FederationStatus } from './federation.ts'

/** @param members undefined for another datacenter than the agent's */
export async function readIdleFailovers(
  { failover }: Consul,
  { Datacenters }: FederationReport,
  members: (() => Promise<AgentMember[]>) | undefined,
  options: RequestOptions,
): Promise<FederationStatus['Problems'][number] | undefined> {
  // An agent or a leader without the feature has none.
  const { value: declared } = await failover.list(options).catch(() => ({ value: [] }))
  const up = Datacenters.flatMap(({ Name, State }) => (State === 'reachable' ? Name : []))
  const idle = declared.filter(
    ({ Nearest, Datacenters: named, Reachable }) =>
      Reachable.length === 0 && up.some((name) => Nearest || named.includes(name)),
  )
  if (idle.length === 0) return undefined
  const older = serverLacking((await members?.()) ?? [], 'service-failover')
  const reason = older ? `the server ${older.name} lacks the feature` : 'none has its declaration or the feature'
  return {
    Severity: 'warning',
    Cause: `the failover of ${listOf(idle.map(({ Service }) => Service))} has no target, because ${reason}`,
    Effect: 'its lookups get only local instances',
  }
}
