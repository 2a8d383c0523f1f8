/** Exactly the running agents are alive at every other, and the running servers vote under their own names. */
import type { Agent } from '../model.ts'
import { nodeIdOf, raftServers } from '../operator.ts'
import type { Judge, Walk } from '../walk.ts'
import { difference } from './difference.ts'

const [ALIVE, LEAVING] = [1, 2]

export async function aliveAt(walk: Walk, agent: Agent, query = ''): Promise<string[]> {
  const members = await walk.list<{ Name: string; Addr: string; Status: number }>(agent, `/v1/agent/members${query}`)
  return members
    .filter(({ Status }) => Status === ALIVE || Status === LEAVING)
    .map(({ Name, Addr, Status }) => `${Name} at ${Addr}${Status === LEAVING ? ' (leaving)' : ''}`)
}

export const judgeMembers: Judge = async (walk) => {
  const agents = walk.model.reachable('server', 'client')
  const expected = agents.map(({ name, address }) => `${name} at ${address}`)
  for (const agent of agents) {
    const complaint = difference(`the live members at ${agent.id}`, await aliveAt(walk, agent), expected)
    if (complaint !== undefined) return complaint
    agent.peers = agents
      .filter(({ readyAt }) => Math.max(readyAt, agent.readyAt) <= walk.now)
      .map(({ process }) => process!)
  }
  return undefined
}

export const judgeVoters: Judge = async (walk) => {
  const voters = (await raftServers(walk)).filter(({ Voter }) => Voter)
  const expected: string[] = []
  for (const agent of walk.model.reachable('server'))
    expected.push(`${agent.name} at ${agent.address}:8300 (${await nodeIdOf(walk, agent)})`)
  return difference(
    'the voters',
    voters.map(({ Node, Address, ID }) => `${Node} at ${Address} (${ID})`),
    expected,
  )
}
