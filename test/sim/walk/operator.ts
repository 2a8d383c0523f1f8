/** What a careful operator finds out before acting, from what the cluster itself reports. */
import type { Agent } from './model.ts'
import { Unanswered, type Walk } from './walk.ts'

export interface RaftServer {
  ID: string
  Node: string
  Address: string
  Voter: boolean
  Leader: boolean
}

export async function raftServers(walk: Walk): Promise<RaftServer[]> {
  return (await walk.read<{ Servers: RaftServer[] }>(walk.server, '/v1/operator/raft/configuration')).Servers
}

export async function nodeIdOf(walk: Walk, agent: Agent): Promise<string | undefined> {
  const members = await walk.list<{ Name: string; Tags: { id: string } }>(agent, '/v1/agent/members')
  return members.find(({ Name }) => Name === agent.name)?.Tags.id
}

/** @param id of an agent, or `leader`, or `former-leader` for the server that `leader` last meant */
export async function findAgent(walk: Walk, id: string | undefined): Promise<Agent | undefined> {
  const { model } = walk
  if (id === 'former-leader') return model.formerLeader
  if (id !== 'leader') return model.agents.find((agent) => agent.id === id)
  const leader = (await raftServers(walk).catch(ignoreUnanswered))?.find(({ Leader }) => Leader)
  model.formerLeader = model.reachable('server').find(({ address }) => leader?.Address === `${address}:8300`)
  return model.formerLeader
}

/** Whether a majority remains without these agents, whichever of the new servers autopilot promotes meanwhile. */
export async function keepsQuorum(walk: Walk, lost: Agent[], { areLeaving = false } = {}): Promise<boolean> {
  try {
    const servers = await raftServers(walk)
    const health = await walk.read<{ Servers: { ID: string; Healthy: boolean }[] }>(
      walk.server,
      '/v1/operator/autopilot/health',
      429,
    )
    let margin = 0
    for (const { ID, Address, Voter } of servers) {
      const agent = walk.model.reachable('server').find(({ address }) => Address === `${address}:8300`)
      const isHealthy = health.Servers.some((each) => each.ID === ID && each.Healthy)
      if (agent === undefined || !isHealthy || (await nodeIdOf(walk, agent)) !== ID) margin--
      else if (lost.includes(agent)) margin -= areLeaving ? 0 : 1
      else if (Voter) margin++
    }
    return margin > 0
  } catch (error) {
    return ignoreUnanswered(error) ?? false
  }
}

export function ignoreUnanswered(error: unknown): undefined {
  if (!(error instanceof Unanswered)) throw error
}
