/** The messages between the benchmark (fleet.ts) and its generator processes (agents/shard.ts). */
import type { Counts } from './counts.ts'
import type { Size, Stage } from './workload.ts'

/** `patient`: Proconsul's, but they never take a server for silent. */
export type AgentKind = 'proconsul' | 'patient' | 'consul'

export interface ServerPorts {
  rpc: number
  gossip: number
}

export interface ShardSettings {
  size: Size
  /** The catalog has the instances already, and the agents behave as if they had run for a long time. */
  isPreloaded: boolean
  /** Whose client agents are simulated. */
  agentKind: AgentKind
  /** The servers are Proconsul's, which have leases. */
  hasLeases: boolean
  /** This process runs the agents whose index modulo `shards` is `shard`. */
  shard: number
  shards: number
  /** The servers listen on 127.0.0.1. */
  servers: ServerPorts[]
  /** Of every simulated agent, on its own address. */
  gossipPort: number
  /** In Base64. */
  gossipKey: string
  /** In PEM. */
  tls: { cert: string; key: string }
}

/** A member's state, as memberlist numbers it in a push/pull. */
export const STATE = { alive: 0, suspect: 1, dead: 2 } as const

export interface Member {
  name: string
  address: string
  port: number
  incarnation: number
  state: number
  /** Serf's encoded tags, and memberlist's protocol versions. */
  meta: Uint8Array | null
  versions: Uint8Array | null
}

export interface ShardStatus {
  /** Running agents that have not yet registered all their instances. */
  unsynced: number
  /** Views of running agents that differ from the stage, or have no snapshot. */
  wrongViews: number
  /** Describes one of them. */
  wrongView: string | undefined
  /** Views that showed, since the last `stage` command, what neither that stage nor the one before has. */
  strayViews: number
  /** When a view last changed (clock.ts). */
  changedAtMs: number
  /** Probes of real agents that got no ack in time, since the start. */
  missedProbes: number
  /** Since the start. */
  counts: Counts
  lastError: string | undefined
}

export type ShardCommand =
  | { kind: 'configure'; settings: ShardSettings }
  | { kind: 'join' }
  | { kind: 'subscribe' }
  | { kind: 'begin-scenario' }
  | { kind: 'stage'; stage: Stage }
  | { kind: 'status' }
  | { kind: 'members'; members: Member[] }

/** Each command but `members` gets a status in reply. Changed members are passed on to the other shards. */
export type ShardMessage = { kind: 'status'; status: ShardStatus } | { kind: 'members'; members: Member[] }
