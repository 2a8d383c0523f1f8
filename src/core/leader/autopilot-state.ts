/**
 * Builds the autopilot state of later Consul versions from the reply of `Operator.ServerHealth` and the servers' node
 * data. Source: github.com/hashicorp/raft-autopilot, types.go and state.go.
 */
import type {
  AutopilotServer,
  AutopilotState,
  OperatorHealthReply,
  ServerHealth,
} from '../../model/cluster/operator.ts'

/** Indexed by Serf status. A leaving server counts as alive, and one unknown to gossip as left. */
const NODE_STATUSES = ['left', 'alive', 'alive', 'left', 'failed']

/** Server data that the health reply lacks. */
export interface ServerDetails {
  raftVersion: number
  meta: Record<string, string> | null
}

export function autopilotState(health: OperatorHealthReply, detailsOf: (id: string) => ServerDetails): AutopilotState {
  const servers = health.Servers ?? []
  return {
    Healthy: health.Healthy,
    FailureTolerance: health.FailureTolerance,
    Servers: Object.fromEntries(servers.map((server) => [server.ID, stateOf(server, detailsOf(server.ID))])),
    Leader: servers.find(({ Leader }) => Leader)?.ID ?? '',
    Voters: servers
      .filter(({ Voter }) => Voter)
      .sort(compareVoters)
      .map(({ ID }) => ID),
    ...(health.Missing && { Missing: health.Missing }),
  }
}

function stateOf(server: ServerHealth, { raftVersion, meta }: ServerDetails): AutopilotServer {
  const { ID, Name, Address, Version, Leader, Voter, Healthy, StableSince, LastContact, LastTerm, LastIndex } = server
  return {
    Server: {
      ID,
      Name,
      Address,
      NodeStatus: NODE_STATUSES[server.SerfStatus] ?? 'unknown',
      Version,
      Meta: meta,
      RaftVersion: raftVersion,
      IsLeader: Leader,
      NodeType: 'voter',
    },
    State: Leader ? 'leader' : Voter ? 'voter' : 'non-voter',
    Stats: { LastContact, LastTerm, LastIndex },
    Health: { Healthy, StableSince, ...(server.Problem && { Problem: server.Problem }) },
  }
}

/** Orders the leader first, then healthy servers by longest stable, then unhealthy ones by most recent change. */
function compareVoters(a: ServerHealth, b: ServerHealth): number {
  if (a.Leader !== b.Leader) return a.Leader ? -1 : 1
  if (a.Healthy !== b.Healthy) return a.Healthy ? -1 : 1
  const age = since(a) - since(b)
  return (a.Healthy ? age : -age) || (a.ID < b.ID ? -1 : 1)
}

function since({ StableSince }: ServerHealth): number {
  return StableSince === null ? 0 : StableSince.seconds * 1000 + StableSince.nanos / 1e6
}
