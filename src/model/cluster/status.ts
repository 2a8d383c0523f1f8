/** Types of the `Status` RPC methods. */
import type { Index, Millis, Term } from '../../base/text/units.ts'
import type { QueryOptions, ToDatacenter } from '../query.ts'

/** Stats that autopilot fetches from each server to determine its health. */
export interface ServerStats {
  /** A Go duration; "0" on the leader, "never" if no leader has contacted the server. */
  LastContact: string
  LastTerm: Term
  LastIndex: Index
  /** Proconsul only: why the server cannot write its Raft log. */
  DiskError?: string | undefined
  /** Proconsul only: why its connections to the leader fail, if a certificate is the cause. */
  CertificateError?: string | undefined
  /** Proconsul only. */
  Condition?: ServerCondition | undefined
  /** Proconsul only. */
  WatchAges?: WatchAges | undefined
  /** Proconsul only: the seed that the server holds, or from which its cluster was founded. */
  Seed?: string | undefined
  /** Proconsul only: it claims the turn to restart, or has not recovered from its restart. */
  Restarting?: boolean | undefined
  /** Proconsul only: its own Raft configuration does not have it as a voter. */
  NonVoter?: boolean | undefined
  /** Proconsul only: the number of clients that wait for their TLS handshake. */
  WaitingHandshakes?: number | undefined
}

/** Why connections to a server fail over a certificate: the dialed peer's, or the dialing agent's own. */
export interface Rejection {
  whose: 'peer' | 'own'
  /** Undefined if the peer only keeps closing the connection after the handshake. */
  reason: string | undefined
}

/** The watches whose ages the caller wants to know (agent/network/rpc/watch-probes.ts). Other servers ignore them. */
export interface WatchProbe {
  /** The sequence numbers of blocking queries on the same connection. */
  Watches?: number[] | null
  /** The `WatchID` of subscriptions. */
  Streams?: number[] | null
}

/** In the order of the probe. An age is negative if it is unknown. */
export interface WatchAges {
  WatchesMs: number[] | null
  /** Each holds once the subscriber's view has reached the index at the same position. */
  StreamsMs: number[] | null
  StreamIndexes: number[] | null
}

/** What a server knows about its own fitness. An age is null if it is unknown. */
export interface ServerCondition {
  /** An upper bound of the age of its state. */
  AgeMs: Millis | null
  /** The time since it last knew and reached a leader with a quorum. */
  QuorumAgeMs: Millis | null
  KnownLeader: boolean
  /** The leader's Raft messages arrive, but its RPC port or its gossip cannot be reached. */
  LeaderUnreachable: boolean
  /** Why agents should prefer another server, or "". An election that affects all servers is no reason. */
  Degraded: '' | 'link' | 'lag'
  /** How long it waits for its disk and for the CPU; 0 unless that has been long for some seconds. */
  DiskMs: Millis
  CpuMs: Millis
}

export interface StatusMethods {
  'Status.Ping': { args: Record<string, never>; reply: Record<string, never> }
  /** `ip:port` of the leader's RPC address, or "". */
  'Status.Leader': { args: QueryOptions & ToDatacenter; reply: string }
  /** Addresses of all servers in the Raft configuration. */
  'Status.Peers': { args: QueryOptions & ToDatacenter; reply: string[] }
  'Status.RaftStats': { args: WatchProbe; reply: ServerStats }
}
