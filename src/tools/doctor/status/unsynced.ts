/** Finds the agents that say by gossip that they cannot sync. The agent that is asked needs no server for that. */
import type { AgentMember, Consul, RequestOptions } from '../../../api/index.ts'
import { cannotSync, UNSYNCED_TAG } from '../../../model/cluster/unsynced-report.ts'
import { isAlive } from '../facts.ts'

export const isUnsynced = (member: AgentMember) => isAlive(member) && cannotSync(member.Tags)

export async function readUnsynced(consul: Consul, options: RequestOptions): Promise<string[]> {
  const members = await consul.agent.members({ ...options, filter: `"${UNSYNCED_TAG}" in Tags` }).catch(() => [])
  return members.flatMap((member) => (isUnsynced(member) ? member.Name : [])).sort()
}
