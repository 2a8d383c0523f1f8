/** Types of a Serf pool's options, inputs and effects. */

import type { Core } from '../../base/core.ts'
import type { Metrics } from '../../base/metrics/metrics.ts'
import type { Random } from '../../base/random.ts'
import type { Instant } from '../../base/text/units.ts'
import type { Coordinate } from '../../model/catalog/coordinate.ts'
import type { ClientRecord } from '../../model/cluster/client-record.ts'
import type { ClientStart } from './cluster-memory.ts'
import type { MemberlistConfig, SerfConfig } from './config.ts'
import type { ConflictState } from './conflict.ts'
import type { TransportEffect } from './effects.ts'
import type { KeyOutcome, KeyRequestParams } from './key-manager.ts'
import type { GossipKeyring } from './keyring.ts'
import type { GossipCodec, PacketMessage, PushPull, Query, StreamMessage } from './messages.ts'
import type { GossipAddress, GossipTarget } from './nodes.ts'
import type { QueryParams } from './queries.ts'
import type { MemberEventKind, Roster, SerfMember } from './roster.ts'
import type { BroadcastKind } from './serf-broadcasts.ts'
import type { Clocks } from './snapshot.ts'

/** A node that wants to join, as described by its alive message. */
export interface Candidate {
  name: string
  addr: string
  port: number
  tags: Record<string, string>
  /** Whether it has left or died. */
  left: boolean
}

/** A member known before a restart. `text` is its address for log messages. */
export interface PreviousAddress {
  name: string
  text: string
  address: GossipAddress
}

/** Who has named the addresses of a join. `memory` means that the agent has known servers there. */
export type JoinOrigin = 'configuration' | 'operator' | 'memory'

export interface SerfOptions {
  name: string
  /** The advertised address. */
  address: GossipAddress
  tags: Record<string, string>
  /** See `set-unsynced-tag`. */
  unsyncedTag?: string | undefined
  /** Set on a client agent, which chooses its cluster (cluster-choice.ts). A server's is among its tags. */
  client?: ClientStart | undefined
  /** See `firstIncarnation`; 1 by default. */
  incarnation?: number
  memberlist: MemberlistConfig
  serf: SerfConfig
  codec: GossipCodec
  random: Random
  now: Instant
  /** Returns a reason to reject these candidates, or undefined to admit them. */
  rejectionReason?(candidates: readonly Candidate[], members: readonly SerfMember[]): string | undefined
  /** The encryption keys, which key queries modify. */
  keyring?: GossipKeyring
  /** Whether a member may have this address. By default all are allowed. */
  allowed?(address: string): boolean
  /** Encryption overhead per packet in bytes. */
  encryptionOverhead?(): number
  /** The Lamport clocks saved before a restart, which prevent duplicate delivery. */
  clocks?: Clocks
  metrics?: Metrics
  /** Called after each gossip round with its start time, so that the driver can measure its duration. */
  gossiped?(startedAt: Instant): void
}

export type SerfInput =
  | { kind: 'packet'; from: GossipAddress; messages: readonly PacketMessage[] }
  /** A peer opened a stream and sent this message. It gets one `answer-stream`. */
  | { kind: 'stream-request'; id: number; from: GossipAddress; message: StreamMessage }
  | { kind: 'stream-reply'; id: number; message: StreamMessage }
  | { kind: 'stream-failed'; id: number; error: string }
  /** Tries all addresses. `unresolved` has the errors of those that could not be resolved. */
  | {
      kind: 'join'
      ticket: number
      addresses: readonly GossipAddress[]
      unresolved?: readonly string[]
      ignoreOldEvents: boolean
      /** `operator` by default. */
      origin?: JoinOrigin | undefined
    }
  /** What the configured join addresses resolve to now. See `Serf.needsLookups`. */
  | { kind: 'join-addresses'; addresses: readonly GossipAddress[]; unresolved: readonly string[] }
  /** Tries the nodes known before a restart in order until one responds. */
  | { kind: 'rejoin'; previous: readonly PreviousAddress[] }
  /** Tells the others that this member is about to be absent for a restart, or that it no longer is. */
  | { kind: 'announce-restart'; ticket: number; isRestarting: boolean }
  /** Continues with the result of `save`. */
  | { kind: 'restore'; ticket: number; state: PushPull }
  /** Contacts the servers now. */
  | { kind: 'reconnect' }
  /** Another cluster may have taken this member's address. */
  | { kind: 'recheck'; name: string }
  | { kind: 'leave'; ticket: number }
  | { kind: 'force-leave'; ticket: number; name: string; prune: boolean }
  | { kind: 'user-event'; ticket: number; name: string; payload: Uint8Array | null; coalesce: boolean }
  | ({ kind: 'query'; ticket: number } & QueryParams)
  | { kind: 'respond'; query: Query; payload: Uint8Array }
  | { kind: 'set-tags'; ticket: number; tags: Record<string, string> }
  /** Sets or removes the tag of an agent that cannot sync, which `set-tags` leaves alone. */
  | { kind: 'set-unsynced-tag'; text: string | undefined }
  | ({ kind: 'keys'; ticket: number } & KeyRequestParams)

export type SerfEffect =
  | TransportEffect
  | { kind: 'member'; event: MemberEventKind; member: SerfMember }
  | { kind: 'user-event'; name: string; payload: Uint8Array | null; time: number }
  | { kind: 'query'; query: Query }
  | { kind: 'query-ack'; ticket: number; from: string }
  | { kind: 'query-response'; ticket: number; from: string; payload: Uint8Array | null }
  /** The operation with this ticket has finished. `joined` is the number of addresses that responded. */
  | { kind: 'done'; ticket: number; joined: number }
  | { kind: 'refused'; ticket: number; message: string }
  /** The result of a `keys` input. */
  | { kind: 'keys'; ticket: number; outcome: KeyOutcome }
  /** This node's keyring has changed. */
  | { kind: 'keys-changed' }
  /** A member had this node as left or at another address, or did not know it; or its former name has gone. */
  | { kind: 'readmitted' }
  /** A client agent must remember this across a restart. */
  | { kind: 'identity'; record: ClientRecord }
  /** A client agent has left its cluster for another, and must not rejoin the members that it knew. */
  | { kind: 'changed-cluster' }
  /** A live agent of another cluster is in contact with this pool. */
  | { kind: 'other-cluster'; clusterId: string; agent: Required<GossipTarget> }
  /** The pool knows this node's name at another address. A node that has lost must shut down. */
  | { kind: 'name-conflict'; state: ConflictState; other: GossipAddress }

export interface Serf extends Core<SerfInput, SerfEffect> {
  /** A copy of the whole list. What runs for each event or request uses `roster`. */
  members(): SerfMember[]
  /** The length that the text of `set-unsynced-tag` may have. */
  unsyncedTagRoom(): number
  readonly roster: Pick<Roster, 'size' | 'upCount' | 'servers' | 'named' | 'reportedGoneAt'>
  member(name: string): SerfMember | undefined
  /** "" while this node has none. */
  readonly clusterId: string
  /** See `ClusterChoice.isStranded`. */
  readonly isStranded: boolean
  /** See `AddressWatch.needsLookups`. */
  readonly needsLookups: boolean
  /** This node's network coordinate. */
  coordinate(): Coordinate
  /** The coordinate in another node's last ack. */
  coordinateOf(name: string): Coordinate | undefined
  stats(): Record<string, string>
  /** The last Lamport times handled, to be saved across a restart. */
  clocks(): Clocks
  /** The members and recent events, for the next program of a restart. */
  save(): PushPull
  /** Length of a broadcast queue. */
  queued(kind: BroadcastKind | 'broadcast'): number
  /** Lifeguard's local health score; 0 is healthy. See awareness.ts. */
  healthScore(): number
}
