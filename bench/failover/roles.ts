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
  const leader = via === 'leader' ? used : [await leaderOf(servers), ...servers].find((one) => one && one !== used)!
  const transfer = `operator/raft/transfer-leader?id=${(await selfOf(leader)).Config.NodeID}`
  // Another server may win the election that a transfer starts.
  const leads = async () => {
    const current = await leaderOf(servers)
    if (current && current !== leader) await call(current, 'POST', transfer, { token: MANAGEMENT_TOKEN })
    return current === leader
  }
  await leader.process.until('leadership', leads, { pollMs: 1000 })
  const [follower, otherFollower] = [...new Set([used, ...servers])].filter((server) => server !== leader)
  return { ...agents, leader, follower: follower!, otherFollower: otherFollower! }
}

/** Call it under the full load. It takes a few seconds, in which the cluster settles. */
export async function checkRoles(cluster: Cluster, via: Layout['via']): Promise<void> {
  const used = await busiestServer(cluster)
  if (used !== cluster[via]) throw new Error(`the client agent moved to ${used.name} before the fault`)
  if ((await leaderOf(cluster.servers)) !== cluster.leader) throw new Error('the leader changed before the fault')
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

export async function leaderOf(servers: Agent[]): Promise<Agent | undefined> {
  const selves = await Promise.all(servers.map(selfOf))
  return servers.find((_, n) => selves[n]!.Stats.raft.state === 'Leader')
}

async function selfOf(server: Agent) {
  type Self = { Config: { NodeID: string }; Stats: { raft: { state: string; term: string } } }
  return (await call<Self>(server, 'GET', 'agent/self', { token: MANAGEMENT_TOKEN })).value!
}
