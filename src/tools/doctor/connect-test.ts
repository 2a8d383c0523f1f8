/**
 * Connects to the servers' TCP ports in place of an agent that does not report on its links: one of Consul, or one that
 * cannot check the caller's token. It is meaningful only on that agent's machine.
 */
import { NO_RESPONSE, PROBE_MS } from '../../agent/operations/diagnostics/probes.ts'
import type { AgentMember, Consul, LinkReport } from '../../api/index.ts'
import { codeOf } from '../../base/errno.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import type { Address, Host } from '../../host/host.ts'
import { dialErrorMessage } from '../../host/net/dial-error.ts'
import { hasFailed, isAlive, isServer } from './facts.ts'

const SERVERS_MAX = 16
const LIST_MS = 1_500
const DEFAULT_PORTS = { rpc: 8300, gossip: 8301 }

type Server = Pick<LinkReport, 'Node' | 'Address' | 'RpcPort' | 'GossipPort'>

export async function connectToServers(host: Host, consul: Consul, peers: readonly string[]): Promise<LinkReport[]> {
  const connect = (to: Address) =>
    host.dial(to, PROBE_MS).then(
      (conn) => conn.destroy() ?? '',
      (error: unknown) => (codeOf(error) === 'ETIMEDOUT' ? NO_RESPONSE : dialErrorMessage(error, to)),
    )
  const test = async (server: Server): Promise<LinkReport> => {
    const rpc = connect({ host: server.Address, port: server.RpcPort })
    const gossip = server.GossipPort === 0 ? rpc : connect({ host: server.Address, port: server.GossipPort })
    const [Rpc, GossipTcp] = await Promise.all([rpc, gossip])
    // UDP cannot be tested without the gossip key. It counts as failed only if nothing else works either.
    return { ...server, Pool: 'lan', Rpc, GossipTcp, GossipUdp: Rpc && GossipTcp }
  }
  return Promise.all((await serversOf(consul, peers)).slice(0, SERVERS_MAX).map(test))
}

/** Without permission to read the members, the Raft peers do. They have no names, and no gossip port. */
async function serversOf(consul: Consul, peers: readonly string[]): Promise<Server[]> {
  const members = await consul.agent.members({ timeoutMs: LIST_MS }).catch((): AgentMember[] => [])
  const servers = members.filter((member) => isServer(member) && (isAlive(member) || hasFailed(member)))
  if (servers.length > 0)
    return servers.map(({ Name, Addr, Port, Tags }) => ({
      Node: Name,
      Address: Addr,
      RpcPort: Number(Tags.port),
      GossipPort: Port,
    }))
  return peers.map((peer) => {
    const { host, port } = splitHostPort(peer)
    const GossipPort = port === DEFAULT_PORTS.rpc ? DEFAULT_PORTS.gossip : 0
    return { Node: `the server at ${peer}`, Address: host, RpcPort: port, GossipPort }
  })
}
