/**
 * Types of the Raft core: log entries, RPC messages, inputs and effects. Messages have the fields of hashicorp/raft's
 * structs (docs/internals/raft.md) under our own names, and wire/raft encodes them. The core treats `data` as
 * opaque.
 */
import type { Tick } from '../../base/core.ts'
import type { Index, Instant, Millis, ServerId, Term } from '../../base/text/units.ts'
import type { DelayReport } from './vitals.ts'

/** Wire codes of the entry types (docs/internals/raft.md). */
export const ENTRY_TYPES = {
  command: 0,
  noop: 1,
  'add-peer': 2,
  'remove-peer': 3,
  barrier: 4,
  configuration: 5,
} as const
export type EntryType = keyof typeof ENTRY_TYPES

export interface Entry {
  index: Index
  term: Term
  type: EntryType
  data: Uint8Array
  /** Chunking metadata; null for an unchunked command. */
  extensions: Uint8Array | null
}

/**
 * `certain`: the two histories differ in a committed entry. `possible`: they do if the leader is of another cluster.
 */
export type Conflict = 'certain' | 'possible'

export type Suffrage = 'voter' | 'nonvoter' | 'staging'
export interface Server {
  id: ServerId
  /** Advertised RPC address, such as `10.0.0.1:8300`. Messages identify leaders and candidates by it. */
  address: string
  suffrage: Suffrage
}
export interface Configuration {
  servers: Server[]
}

/** Injected into the core, which must read and write configuration entries but cannot import the wire layer. */
export interface ConfigurationCodec {
  encode(configuration: Configuration): Uint8Array
  /** Also decodes the legacy peer entries, which hold the full peer list after the change. Throws on malformed data. */
  decode(type: 'configuration' | 'add-peer' | 'remove-peer', data: Uint8Array): Configuration
}

export interface AppendRequest {
  type: 'append'
  term: Term
  /** Address of the leader. */
  leader: string
  prevIndex: Index
  prevTerm: Term
  /** null for a heartbeat, which the wire format distinguishes from an empty append. */
  entries: Entry[] | null
  commit: Index
  /** Absent from Consul. */
  status?: LeaderStatus
}
/** The times are those of the leader's clock. */
export interface LeaderStatus {
  sentAt: Instant
  /** A quorum has responded to requests sent at this time or later; null if no quorum has responded yet. */
  quorumAt: Instant | null
  /** How long the leader serves reads at most after a quorum has responded; 0 if it has given up its lease. */
  leaseMs: Millis
  /** How much shorter than `leaseMs` the current lease is, since voters promised less (`Progress.promisedUntil`). */
  leaseCutMs?: Millis | undefined
  /** No acknowledged write has a higher index. */
  commit: Index
  /** Set in heartbeats: the round trip time to the receiver, which bounds the transit time of the fastest message. */
  roundTripMs?: Millis | undefined
}
export interface FollowerReport extends DelayReport {
  mayLead: boolean
  /** The follower has recently handed leadership over, and asks not to get it back (handover.ts). */
  holdsOff: boolean
  /** The longest lease for which the follower withholds its vote even if it restarts. Without it, none. */
  leaseMs?: Millis | undefined
}
export interface AppendReply {
  type: 'append'
  term: Term
  lastIndex: Index
  success: boolean
  noRetryBackoff: boolean
  /** In the response to a heartbeat that has a `status`. */
  report?: FollowerReport
  /** Readers of the follower wait for these entries, so the leader should report their commit without delay. */
  awaitsCommit?: true
}
export interface VoteRequest {
  type: 'vote'
  term: Term
  candidate: string
  lastIndex: Index
  lastTerm: Term
  leadershipTransfer: boolean
}
export interface VoteReply {
  type: 'vote'
  term: Term
  granted: boolean
}
/** Precedes a real vote request. The transport sends it only to peers that support it; Consul 1.8.7 does not. */
export interface PreVoteRequest {
  type: 'pre-vote'
  term: Term
  candidate: string
  lastIndex: Index
  lastTerm: Term
}
export interface PreVoteReply {
  type: 'pre-vote'
  term: Term
  granted: boolean
  /** Set by a Proconsul leader. */
  leading?: true
}
/** Sent during a leadership transfer to make the target start an election immediately. */
export interface TimeoutNowRequest {
  type: 'timeout-now'
  /**
   * A lower bound on the sender's term. Consul servers omit it, so the highest term seen on their connection is used,
   * or null if there was none.
   */
  term: Term | null
  /**
   * The sender may accept writes again as soon as it gets the response, as Consul up to 1.16.4 does. Not on the wire.
   */
  resumesOnReply?: boolean
}
export interface TimeoutNowReply {
  type: 'timeout-now'
}
/**
 * The driver streams the snapshot data alongside this message. In a `send` effect `size` is 0, and the driver fills it
 * in. The driver may send a newer snapshot instead, with that snapshot's index, term and configuration.
 */
export interface InstallRequest {
  type: 'install'
  term: Term
  leader: string
  lastIndex: Index
  lastTerm: Term
  configuration: Configuration
  configurationIndex: Index
  size: number
}
export interface InstallReply {
  type: 'install'
  term: Term
  success: boolean
}

export type RaftRequest = AppendRequest | VoteRequest | PreVoteRequest | TimeoutNowRequest | InstallRequest
export type RaftReply = AppendReply | VoteReply | PreVoteReply | TimeoutNowReply | InstallReply

/** Persistent state other than the log. */
export interface HardState {
  term: Term
  /** The term in which `votedFor` was granted our vote. */
  votedTerm: Term
  /** Address of the candidate, or "". */
  votedFor: string
  /**
   * The vote floor: where our log ended before we lost entries (agent/raft/lost-log.ts), or before we asked for a
   * snapshot to replace a diverged state (`rejectDiverged` in follower.ts); null if neither happened.
   *
   * Raft assumes that a server never forgets an entry that it has acknowledged. We may have been part of the majority
   * that committed a lost entry, and the only member of it that a candidate asks. Voting by our shortened log could
   * then elect a leader without that entry. So we vote only for candidates whose log reaches the floor, and do not
   * campaign until ours does. Committing an entry of a later term clears the floor (`RaftState.advance`).
   *
   * The index is `UNKNOWN_INDEX` while only the term is known.
   */
  floor: LogEnd | null
}

/** Greater than any real index, so a floor with it requires a log that ends in a later term. */
export const UNKNOWN_INDEX: Index = Number.MAX_SAFE_INTEGER

/** The hard state of a new server. */
export const NO_HARD_STATE: HardState = { term: 0, votedTerm: 0, votedFor: '', floor: null }

/** The last entry of a log. */
export interface LogEnd {
  index: Index
  term: Term
}

export interface SnapshotMeta {
  index: Index
  term: Term
  configuration: Configuration
  configurationIndex: Index
}

export type Role = 'follower' | 'candidate' | 'leader' | 'shutdown'

export type RaftInput =
  | Tick
  /** A peer's request. The response, if any, is a `respond` effect with the same ID. */
  | { kind: 'request'; id: number; body: RaftRequest }
  /** A peer's response to the `send` effect with the same ID. */
  | { kind: 'reply'; id: number; body: RaftReply }
  /**
   * The `send` effect with this ID will get no response. `unknownType` means that the peer is alive but does not
   * support the message, and `refused` that its host refused the connection. `error` is for the log.
   */
  | { kind: 'lost'; id: number; unknownType?: boolean; refused?: boolean; error?: string }
  /** The `persist` effect with this number, and all earlier ones, are durable. */
  | { kind: 'persisted'; write: number }
  /**
   * The `persist` effect with this number failed without writing anything, as on a full disk. A leader steps down or
   * retries.
   */
  | { kind: 'persist-failed'; write: number; why: string }
  /** The result of a `read` effect: one or more entries from the start of its range, or none if it has failed. */
  | { kind: 'entries-read'; id: number; entries: Entry[] }
  | { kind: 'propose'; ticket: number; data: Uint8Array; extensions?: Uint8Array | null }
  /** An entry that is committed but changes no state. Resolves once all earlier entries are applied. */
  | { kind: 'barrier'; ticket: number }
  /** Confirms leadership with a quorum, for a `?consistent` read. */
  | { kind: 'verify'; ticket: number }
  | { kind: 'change-servers'; ticket: number; change: ServerChange }
  /** `to: null` picks the most up-to-date voter. */
  | { kind: 'transfer-leadership'; ticket: number; to: ServerId | null }
  /**
   * Requests that a user-supplied snapshot, taken at `index`, replace the state. The leader emits `replace` or
   * `refused`.
   */
  | { kind: 'restore-snapshot'; ticket: number; index: Index }
  /** The result of a `replace` effect. */
  | { kind: 'replaced'; ticket: number; ok: boolean }
  /**
   * The driver has a snapshot of the state at `meta.index`, so the log may be compacted. `trailingLogs`, if set,
   * overrides `RaftOptions.trailingLogs`.
   */
  | { kind: 'snapshot-taken'; meta: SnapshotMeta; trailingLogs?: number }
  /** Compacts the log further, without a new snapshot. */
  | { kind: 'compact'; trailingLogs: number }
  /** Sets the bound on the compacted entries that a leader keeps on disk for followers. */
  | { kind: 'limit-retention'; bytesMax: number }
  /** The result of a `restore` effect. */
  | { kind: 'restored'; id: number; ok: boolean }
  /** All entries up to `index` have been applied. */
  | { kind: 'applied'; index: Index }
  /**
   * While `on`, the state machine cannot, or may be unable to, apply the log. We step down, do not campaign and do not
   * count as caught up, because we would serve outdated state as current. We keep replicating and voting, which need
   * only the log, so the cluster does not lose a member of its quorum.
   */
  | { kind: 'abstain'; on: boolean }
  /**
   * Some server's state machine has reached this entry, so it is committed. If our log has it, log matching makes all
   * our earlier entries committed too, and we commit them without waiting for a leader.
   */
  | { kind: 'committed'; entry: LogEnd }
  /** All servers have agreed not to apply this entry. Followers that lack it get a no-op in its place. */
  | { kind: 'skip'; entry: LogEnd }
  /** Writes the initial configuration of a new cluster as entry 1. Fails if the server has any state. */
  | { kind: 'bootstrap'; configuration: Configuration }
  /** Starts a new cluster from a snapshot that is stored and has replaced the state. The log must be empty. */
  | { kind: 'bootstrap-from'; meta: SnapshotMeta }
  | { kind: 'shutdown' }

export type ServerChange =
  | { kind: 'add-voter'; id: ServerId; address: string }
  | { kind: 'add-nonvoter'; id: ServerId; address: string }
  /** Updates addresses without changing IDs. It covers several servers, because they may have swapped addresses. */
  | { kind: 're-address'; servers: readonly { id: ServerId; address: string }[] }
  | { kind: 'demote'; id: ServerId }
  | { kind: 'remove'; id: ServerId }

export type RefusalReason =
  | 'not-leader'
  | 'lost-leadership'
  | 'transfer-in-progress'
  /** A user-supplied snapshot is being restored; retry later. */
  | 'restore-in-progress'
  /** A snapshot restore discarded the pending proposal. */
  | 'restored'
  | 'shutdown'
  | 'disk'
  | 'invalid'

export type RaftEffect =
  /** Send the request, then report `reply` or `lost`. Heartbeats use a separate connection. */
  | { kind: 'send'; id: number; peer: ServerId; address: string; body: RaftRequest; heartbeat: boolean }
  | { kind: 'respond'; id: number; body: RaftReply }
  /**
   * Persist in this order: truncate from `truncateFrom`, append the entries, save the hard state, compact up to
   * `compactTo`. Then report `persisted`. The core holds back responses that depend on the write.
   */
  | {
      kind: 'persist'
      write: number
      truncateFrom: Index | null
      entries: Entry[]
      hardState: HardState | null
      compactTo: Index | null
    }
  /** Read the durable entries in [from, to] from disk, then report `entries-read`. */
  | { kind: 'read'; id: number; from: Index; to: Index }
  /** Apply these committed entries. Each is emitted once per process, in order. */
  | { kind: 'commit'; entries: Entry[] }
  /** The proposal was appended at this index. A `commit` or `refused` effect follows. */
  | { kind: 'accepted'; ticket: number; index: Index; term: Term }
  | { kind: 'refused'; ticket: number; why: RefusalReason; message?: string }
  /** A barrier, verify, change or transfer is done. */
  | { kind: 'resolved'; ticket: number }
  | { kind: 'role'; role: Role; term: Term; leader: Server | null }
  /** This server tries to become the leader. Unless it wins the pre-vote, its role and term do not change. */
  | { kind: 'campaign'; isTransfer: boolean }
  /**
   * Replace the state with the snapshot of request `id`, then report `restored`. If `alone` is set, all existing
   * snapshots, even newer ones, belong to a diverged history and must not survive a restart. `conflicts` is set if the
   * snapshot contradicts committed state although no append has.
   */
  | { kind: 'restore'; id: number; meta: SnapshotMeta; alone: boolean; conflicts?: true }
  /**
   * Store the ticket's user-supplied snapshot with `meta`, replace the state with it, then report `replaced`. Nothing
   * is appended meanwhile. The ticket is `resolved` once a quorum has the snapshot, or `refused`. If it is refused
   * first, remove the snapshot from disk before reporting `replaced`.
   */
  | { kind: 'replace'; ticket: number; meta: SnapshotMeta }
  /** Write a log line. Messages match Consul's where it has one. */
  | {
      kind: 'log'
      level: 'debug' | 'info' | 'warn' | 'error'
      message: string
      fields: Record<string, string | number>
    }

export interface RaftTiming {
  /** A follower starts an election after one to two times this long without a heartbeat. */
  heartbeatTimeoutMs: number
  electionTimeoutMs: number
  /** A leader that cannot reach a quorum for this long steps down. */
  leaderLeaseTimeoutMs: number
  /** An idle leader sends its commit index after one to two times this long. */
  commitTimeoutMs: number
}
