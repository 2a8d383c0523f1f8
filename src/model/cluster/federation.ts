/**
 * The response of `/v1/operator/federation`: what a datacenter's leader observes of the other datacenters, and of its
 * replication from the primary. It has facts and no secrets, and api/overview/federation.ts judges them.
 */
import type { TokenState } from './diagnostics.ts'

export interface RemoteDatacenter {
  Name: string
  /**
   * `leaderless`: a server responds, but no leader. `blocked`: its servers respond to gossip, but not on their RPC
   * port. `down`: none responds. `left`: all have left the WAN pool, or were removed from it.
   */
  State: 'reachable' | 'leaderless' | 'blocked' | 'down' | 'left'
  /** Why requests to it fail; "" if they do not, or if none was tried. */
  Error: string
  /** The names in the WAN pool of up to 16 of its servers that have not left. */
  Servers: string[]
  /** The primary datacenter that its servers name; "" if that is unknown. */
  Primary: string
  /** Whether it has neither ACLs nor a `primary_datacenter`, and so expects to share nothing. */
  IsStandalone: boolean
}

export type ReplicatedData =
  | 'ACL policies'
  | 'ACL roles'
  | 'ACL tokens'
  | 'config entries'
  | 'intentions'
  | 'federation states'
  /** Of failovers and replicated prefixes. */
  | 'declarations'
  /** This datacenter's, which it publishes in the primary. */
  | 'mesh gateways'
  /** The primary's root, and the intermediate certificate that it signs. */
  | 'mesh CA'
  /** Policies, roles or tokens, where a Consul leader does not say which. */
  | 'ACLs'

export interface ReplicationFailure {
  Data: ReplicatedData
  Error: string
  /** RFC 3339; "" if it is unknown. */
  Since: string
}

export interface FederationReport {
  Datacenter: string
  /** The leader's `primary_datacenter`, which by default is its own datacenter. */
  Primary: string
  /** See `RemoteDatacenter`. */
  IsStandalone: boolean
  /** The live servers of this datacenter that name another primary than the leader. */
  Dissenters: { Node: string; Primary: string }[]
  /** The other datacenters, by name. Beyond 64, only the primary is added. */
  Datacenters: RemoteDatacenter[]
  /** Whether a secondary with ACLs has its own copy of the tokens. Absent elsewhere. */
  ReplicatesTokens?: boolean
  /** What a secondary fails to replicate. */
  Failures: ReplicationFailure[]
  /** The leader's replication token as the primary sees it. It is examined only if it is not set, or something fails. */
  Token?: TokenState
}
