/**
 * Computes each server's health from its `Status.RaftStats` reply, and the cluster's failure tolerance. Source:
 * Consul's agent/consul/autopilot/autopilot.go (`updateClusterHealth`).
 */
import { parseGoDuration } from '../../base/go/duration.ts'
import type { Instant, WallMs } from '../../base/text/units.ts'
import type { OperatorHealthReply, ServerHealth } from '../../model/cluster/operator.ts'
import type { Rejection, ServerStats } from '../../model/cluster/status.ts'
import {
  type Health,
  type HealthCriteria,
  isHealthy,
  type Peer,
  type PoolMember,
  type ServerIdentity,
} from './autopilot.ts'
import { problemOf } from './server-problem.ts'

const STATUS_NUMBERS: Record<PoolMember['status'], number> = { none: 0, alive: 1, leaving: 2, left: 3, failed: 4 }

/** The data collected about one server. */
export interface ServerSample {
  peer: Peer
  /** Its gossip member; undefined if it is unknown or has left. */
  member: PoolMember | undefined
  identity: ServerIdentity | undefined
  /** Undefined if it did not respond. */
  stats: ServerStats | undefined
  /** Its response, if that had no stats. */
  error?: Error | undefined
  rejection?: Rejection | undefined
  exceededLogBytes?: number | undefined
}

export interface HealthInputs {
  servers: readonly ServerSample[]
  /** Address of the leader. */
  leader: string
  criteria: HealthCriteria
  /** The previous result; null the first time. */
  before: ClusterHealth | null
  now: Instant
  date: WallMs
}

export interface ClusterHealth {
  reply: OperatorHealthReply
  /** By server ID. */
  health: Map<string, Health>
}

export type HealthSummary = Pick<OperatorHealthReply, 'Healthy' | 'FailureTolerance'>

export function assess({ servers, leader, criteria, before, now, date }: HealthInputs): ClusterHealth {
  const health = new Map<string, Health>()
  const mostHave = (delay: 'DiskMs' | 'CpuMs') =>
    2 * servers.filter(({ stats }) => stats?.Condition?.[delay]).length > servers.length
  const shared = { disk: mostHave('DiskMs'), cpu: mostHave('CpuMs') }
  const listed = servers.map(({ peer, member, identity, stats, error, rejection, exceededLogBytes }): ServerHealth => {
    const last = before?.health.get(peer.id)
    const contact = stats === undefined ? undefined : parseGoDuration(stats.LastContact)
    const isAlive = identity?.alive === true
    const Problem = problemOf({
      isAlive,
      stats: stats ?? error,
      isHealthy: isHealthy(isAlive, stats, contact, criteria),
      isOutOfContact: contact === undefined || contact > criteria.config.LastContactThreshold,
      shared,
      rejection,
      exceededLogBytes,
      before: before?.reply.Servers?.find(({ ID }) => ID === peer.id)?.Problem,
    })
    const healthy = Problem === undefined
    const changed = last === undefined || last.healthy !== healthy
    // A server that does not respond has no known state, and so no stable time.
    const stableSince = stats === undefined ? null : changed ? date : last.stableSince
    health.set(peer.id, { healthy, since: changed ? now : last.since, stableSince })
    return {
      ID: peer.id,
      Name: identity?.name ?? '',
      Address: peer.address,
      SerfStatus: member === undefined ? 0 : STATUS_NUMBERS[member.status],
      Version: versionOf(member),
      Leader: peer.address === leader,
      LastContact: contact ?? -1,
      LastTerm: stats?.LastTerm ?? 0,
      LastIndex: stats?.LastIndex ?? 0,
      Healthy: healthy,
      Voter: peer.suffrage === 'voter',
      StableSince: stableSince === null ? null : timeOf(stableSince),
      ...(Problem && { Problem }),
    }
  })
  const voters = listed.filter(({ Voter }) => Voter)
  const quorum = Math.floor(voters.length / 2) + 1
  const healthyVoters = voters.filter(({ Healthy }) => Healthy).length
  return {
    reply: {
      Healthy: listed.every(({ Healthy }) => Healthy),
      FailureTolerance: Math.max(0, healthyVoters - quorum),
      Servers: listed,
    },
    health,
  }
}

/** Converts wall-clock milliseconds to the timestamp type of the reply. */
function timeOf(ms: WallMs): ServerHealth['StableSince'] {
  const seconds = Math.floor(ms / 1000)
  return { seconds, nanos: Math.floor(ms - seconds * 1000) * 1e6, offsetMin: null, offsetSec: 0 }
}

/** Returns the version from the member's `build` tag, which has the form `version:revision`. */
function versionOf(member: PoolMember | undefined): string {
  return member?.tags.build?.split(':')[0] ?? ''
}
