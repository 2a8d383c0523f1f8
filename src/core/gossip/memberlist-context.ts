/** Types shared by the components of memberlist: its delegate, options and common operations. */
import type { Metrics } from '../../base/metrics/metrics.ts'
import type { Random } from '../../base/random.ts'
import type { Slices } from '../../base/slices.ts'
import type { Instant } from '../../base/text/units.ts'
import type { Awareness } from './awareness.ts'
import type { MemberlistConfig } from './config.ts'
import type { LogEffect } from './effects.ts'
import type { Alive, Dead, GossipCodec, NodeState, PacketMessage, StreamMessage, Suspect } from './messages.ts'
import type { MemberlistMeters } from './meters.ts'
import type { GossipAddress, GossipTarget, Node, NodeTable } from './nodes.ts'
import type { GossipTimers } from './timers.ts'

/** Why a peer's state is not merged. */
export interface Refusal {
  clusterId: string
  /** The live servers of that cluster. */
  servers: (Required<GossipTarget> & { tags: Record<string, string> })[]
  message: string
}

/** @param error "" on success */
export type ExchangeDone = (error: string, refusal?: Refusal) => void
/** @param clusterId that of the node which has responded, if it has one */
export type PingDone = (isAcked: boolean, clusterId?: string) => void

/** Tells this cluster's members from those of others (boundary.ts). */
export interface Boundary {
  /** "" while this node has none. */
  readonly clusterId: string
  /** What a peer of another cluster gets in place of the state, if not the state itself. */
  readonly replyToForeign: NodeState[] | undefined
  admits(claim: Alive): boolean
  /** Whether this sender's packets and pings are dropped. */
  shuns(sender: GossipAddress): boolean
  /** A node has itself said which cluster it belongs to. */
  onResponse(from: GossipTarget, clusterId: string): void
  /** A state is of another cluster if its live servers are, or for lack of servers, its live client agents. */
  refusal(nodes: readonly NodeState[], peer?: GossipTarget): Slices<Refusal | undefined>
  /** An agent of another cluster joins a client agent, which may go over to that cluster before it replies. */
  onIncomingJoin(other: Refusal, reply: () => void): void
}

/** Memberlist's callbacks, implemented by Serf. */
export interface Delegate {
  readonly boundary?: Boundary
  /** This node's encoded tags. */
  meta(): Uint8Array
  user(body: Uint8Array, from: GossipAddress): void
  /** Returns the Serf messages to piggyback, without the type byte that marks them as memberlist user messages. */
  broadcasts(cost: number, budget: number): Uint8Array[]
  localState(join: boolean): Uint8Array
  /** @param refused the peer's live members that were not admitted */
  mergeState(state: Uint8Array, join: boolean, refused: ReadonlySet<string>): Slices<void>
  joined(node: Node): void
  left(node: Node): void
  updated(node: Node): void
  conflict(known: Node, claim: Alive): void
  /** Whether these tags belong to the same agent, rather than to two that share a name. */
  sameAgent(a: Uint8Array | null, b: Uint8Array | null): boolean
  /** Whether these tags announce a restart. */
  isRestarting?(meta: Uint8Array | null): boolean
  /** Whether an operator or autopilot has removed this failed node. */
  isNameFree(name: string): boolean
  /** A peer has this node at its own address, after one had it at another. */
  admitted(): void
  /** Called for each ping that this node answers by UDP. */
  pinged(source: GossipTarget): void
  ackPayload(): Uint8Array | null
  /** Called for an ack of a direct ping. */
  acked(node: Node, rttMs: number, payload: Uint8Array | null): void
  /** Returns a reason to reject an alive message or a join, or undefined to accept it. */
  rejectionReason(nodes: readonly NodeState[], isJoin?: boolean): Slices<string | undefined>
}

export interface MemberlistOptions {
  name: string
  address: GossipAddress
  /** This node's first incarnation number; 1 by default. */
  incarnation?: number | undefined
  config: MemberlistConfig
  codec: GossipCodec
  random: Random
  /** Encryption overhead per packet in bytes. It is a function because the keyring can change. */
  encryptionOverhead: () => number
  /** Whether a member may have this address. By default all are allowed. */
  allowed?: ((address: string) => boolean) | undefined
  metrics: Metrics
  gossiped?: ((began: Instant) => void) | undefined
  /** The initial node table; empty by default. */
  nodes?: NodeTable
}

/** Receives the peer's reply, or null and an error message. */
export type StreamDone = (reply: StreamMessage | null, error: string) => void

/** The interface of memberlist that its components use. */
export interface MemberlistContext {
  readonly options: MemberlistOptions
  readonly timers: GossipTimers
  readonly nodes: NodeTable
  readonly awareness: Awareness
  readonly meters: MemberlistMeters
  readonly leaving: boolean
  openStream(to: GossipTarget, message: StreamMessage, timeoutMs: number, done: StreamDone): void
  /** Sends a message with as many piggybacked broadcasts as fit. */
  send(to: GossipTarget, message: PacketMessage): void
  /** Sends a message without broadcasts, which would be wasted on an address that may be dead. */
  sendAlone(to: GossipTarget, message: PacketMessage): void
  /** Sends exactly these messages to a known node. */
  sendTo(node: Node, messages: readonly PacketMessage[]): void
  /**
   * Queues a broadcast.
   * @param done called when the retransmit limit is reached or the message is replaced
   */
  broadcast(message: Alive | Suspect | Dead, done?: () => void): void
  /** Sends this node's current alive message. */
  introduceTo(node: Node): void
  onProbeFailed(node: Node): void
  /** See `Prober.confirm`. */
  confirmFailure(node: Node, done: (hasFailed: boolean) => void): void
  /** Starts probing and push/pull once another node is known. */
  startPeriodicTasks(): void
  /** Removes nodes that died or left long ago. */
  reapOld(): void
  log(level: LogEffect['level'], message: string, fields?: LogEffect['fields']): void
}
