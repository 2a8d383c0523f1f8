/**
 * Gossip defaults, as Consul 1.8.7 sets them for its pools (docs/internals/memberlist.md, docs/internals/serf.md).
 * `gossip_lan` and `gossip_wan` override them.
 */
import type { Millis } from '../../base/text/units.ts'

export interface MemberlistConfig {
  tcpTimeoutMs: Millis
  indirectChecks: number
  retransmitMult: number
  suspicionMult: number
  suspicionMaxTimeoutMult: number
  /** 0 disables push/pull. */
  pushPullIntervalMs: Millis
  probeIntervalMs: Millis
  probeTimeoutMs: Millis
  gossipIntervalMs: Millis
  gossipNodes: number
  gossipToTheDeadMs: Millis
  awarenessMax: number
  udpBytesMax: number
  /** Time after which another address may reclaim a dead node's name; 0 means never. */
  deadNodeReclaimMs: Millis
  tcpPings: boolean
  /** Whether a node must also fail a last probe of this member before it counts as failed here. */
  confirmsFailures: boolean
}

export const LAN: MemberlistConfig = {
  tcpTimeoutMs: 10_000,
  indirectChecks: 3,
  retransmitMult: 4,
  suspicionMult: 4,
  suspicionMaxTimeoutMult: 6,
  pushPullIntervalMs: 30_000,
  probeIntervalMs: 1000,
  probeTimeoutMs: 500,
  gossipIntervalMs: 200,
  gossipNodes: 3,
  gossipToTheDeadMs: 30_000,
  awarenessMax: 8,
  udpBytesMax: 1400,
  deadNodeReclaimMs: 30_000,
  tcpPings: true,
  confirmsFailures: false,
}

export const WAN: MemberlistConfig = {
  ...LAN,
  tcpTimeoutMs: 30_000,
  suspicionMult: 6,
  pushPullIntervalMs: 60_000,
  probeIntervalMs: 5000,
  probeTimeoutMs: 3000,
  gossipIntervalMs: 500,
  gossipToTheDeadMs: 60_000,
}

/** Overrides for both pools in dev mode. */
export const DEV = {
  suspicionMult: 3,
  probeIntervalMs: 100,
  probeTimeoutMs: 100,
  gossipIntervalMs: 100,
} satisfies Partial<MemberlistConfig>

export interface SerfConfig {
  reapIntervalMs: Millis
  reconnectIntervalMs: Millis
  /** Time after which a failed member is reaped. */
  reconnectTimeoutMs: Millis
  /** Time after which a member that left is reaped. */
  tombstoneTimeoutMs: Millis
  intentTimeoutMs: Millis
  broadcastTimeoutMs: Millis
  /** How long a leaving node keeps gossiping after broadcasting its leave. */
  leavePropagateMs: Millis
  eventRing: number
  queryRing: number
  queueMin: number
  userEventBytesMax: number
  queryBytesMax: number
  queryResponseBytesMax: number
  queryTimeoutMult: number
  /**
   * On a name conflict, query the pool and shut down if most members know another node under this name. Servers only
   * log conflicts.
   */
  resolveConflicts: boolean
}

const HOUR_MS = 3_600_000

export const SERF: SerfConfig = {
  reapIntervalMs: 15_000,
  reconnectIntervalMs: 30_000,
  reconnectTimeoutMs: 72 * HOUR_MS,
  tombstoneTimeoutMs: 24 * HOUR_MS,
  intentTimeoutMs: 300_000,
  broadcastTimeoutMs: 5000,
  leavePropagateMs: 3000,
  eventRing: 512,
  queryRing: 512,
  queueMin: 4096,
  userEventBytesMax: 512,
  queryBytesMax: 1024,
  queryResponseBytesMax: 1024,
  queryTimeoutMult: 16,
  resolveConflicts: true,
}
