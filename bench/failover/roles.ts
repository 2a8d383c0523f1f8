/**
 * Makes sure that a fault hits the server that the client agent uses. Consul chooses the servers for its stream and
 * for its calls separately, and its stream does not leave a server that refuses connections. So the stream decides:
 * leadership and the calls are moved to suit it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Agent, type Agents, call, type Layout, MANAGEMENT_TOKEN } from './cluster.ts'

export interface Cluster extends Agents {
  leader: Agent
  /** The follower that `client` uses, unless it uses the leader. */
  follower: Agent
  otherFollower: Agent
}

const OBSERVE_MS = 3000

/** Call it while the health watch is the client agent's only traffic. */
export async function assignRoles(agents: Agents, via: Layout['via']): Promise<Cluster> {
  const { servers } = agents
  const used = await busiestServer(agents)
  const selves = await Promise.all(servers.map(selfOf))
  const current = servers[selves.findIndex(({ Stats }) => Stats.raft.state === 'Leader')]
  if (current === undefined) throw new Error('the leader was lost during the start')
  const leader = via === 'leader' ? used : [current, ...servers].find((server) => server !== used)!
  if (leader !== current) {
    const id = selves[servers.indexOf(leader)]!.Config.NodeID
    await call(current, 'POST', `operator/raft/transfer-leader?id=${id}`, { token: MANAGEMENT_TOKEN })
    await leader.process.until('leadership', () => isLeader(leader), { pollMs: 250 })
  }
  const [follower, otherFollower] = [...new Set([used, ...servers])].filter((server) => server !== leader)
  return { ...agents, leader, follower: follower!, otherFollower: otherFollower! }
}

/** Call it under the full load. It takes a few seconds, in which the cluster settles. */
export async function checkRoles(cluster: Cluster, via: Layout['via']): Promise<void> {
  const used = await busiestServer(cluster)
  if (used !== cluster[via]) throw new Error(`the client agent moved to ${used.name} before the fault`)
  if (!(await isLeader(cluster.leader))) throw new Error('the leader changed before the fault')
}

export async function highestTerm({ servers }: Agents): Promise<number> {
  return Math.max(...(await Promise.all(servers.map(selfOf))).map(({ Stats }) => Number(Stats.raft.term)))
}

/** The server from which the client agent's connections receive the most. */
async function busiestServer({ network, client, servers }: Agents): Promise<Agent> {
  const received = (server: Agent) =>
    network
      .connections(client)
      .reduce((sum, { peer, bytesReceived }) => sum + (peer === server.address ? bytesReceived : 0), 0)
  const before = servers.map(received)
  await sleep(OBSERVE_MS)
  const bytes = servers.map((server, n) => received(server) - before[n]!)
  return servers[bytes.indexOf(Math.max(...bytes))]!
}

async function isLeader(server: Agent): Promise<boolean> {
  return (await selfOf(server)).Stats.raft.state === 'Leader'
}

async function selfOf(server: Agent) {
  type Self = { Config: { NodeID: string }; Stats: { raft: { state: string; term: string } } }
  return (await call<Self>(server, 'GET', 'agent/self', { token: MANAGEMENT_TOKEN })).value!
}
