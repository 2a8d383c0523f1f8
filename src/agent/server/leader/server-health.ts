/**
 * Collects the Raft stats of all servers, from which core/leader/health.ts computes their health. `Status.RaftStats`
 * needs no token, so a follower can do this too.
 */
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { type Peer, serverOf } from '../../../core/leader/autopilot.ts'
import { assess, type HealthSummary, type ServerSample } from '../../../core/leader/health.ts'
import type { Host } from '../../../host/host.ts'
import type { AutopilotConfig } from '../../../model/cluster/autopilot.ts'
import type { ServerStats } from '../../../model/cluster/status.ts'

/** Resolves with the error of a server that refuses, and with undefined if it does not respond in time. */
export type StatsOf = (id: string, address: string) => Promise<ServerStats | Error | undefined>

export interface SampleDeps {
  datacenter: string
  peers: readonly Peer[]
  members: readonly SerfMember[]
  statsOf: StatsOf
}

export function sampleServers({ datacenter, peers, members, statsOf }: SampleDeps): Promise<ServerSample[]> {
  return Promise.all(
    peers.map(async (peer) => {
      const member = members.find((each) => each.status !== 'left' && serverOf(each, datacenter)?.id === peer.id)
      const identity = member && serverOf(member, datacenter)
      const stats = identity?.alive ? await statsOf(peer.id, peer.address) : undefined
      if (stats instanceof Error) return { peer, member, identity, stats: undefined, error: stats }
      return { peer, member, identity, stats }
    }),
  )
}

/**
 * The cluster's health as a follower sees it. Servers are compared with the leader, so without a leader that responds
 * none is healthy, as in Consul.
 */
export async function healthFromFollower(
  deps: SampleDeps & { leader: string; config: AutopilotConfig; host: Pick<Host, 'now' | 'date'> },
): Promise<HealthSummary> {
  const { leader, config, host } = deps
  const servers = leader === '' ? [] : await sampleServers(deps)
  const stats = servers.find(({ peer }) => peer.address === leader)?.stats
  if (stats === undefined) return { Healthy: false, FailureTolerance: 0 }
  const criteria = { lastIndex: stats.LastIndex, lastTerm: stats.LastTerm, config }
  const { reply } = assess({ servers, leader, criteria, before: null, now: host.now(), date: host.date() })
  return { Healthy: reply.Healthy, FailureTolerance: reply.FailureTolerance }
}
