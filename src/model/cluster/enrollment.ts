/**
 * Enrollment: machines join with a token, and then keep their certificates, CAs and gossip keys current by themselves
 * (docs/reference/enrollment.md). Consul does not have it.
 */
import type { Millis, WallMs } from '../../base/text/units.ts'
import type { ToDatacenter, WriteRequest } from '../query.ts'

export type NodeRole = 'server' | 'client'
export type RotationKind = 'ca' | 'gossip'

/** Every agent first accepts the new CA or key (`add`), then uses it, and then drops the old one (`retire`). */
export type RotationStep = `${RotationKind}-${'add' | 'use' | 'retire'}`

/** The gossip tag in which an enrolled agent reports the version of its `Trust`. */
export const ENROLLMENT_TAG = 'proconsul_trust'

/** What all agents must agree on. It has no secrets. The leader makes a new version for each step of a rotation. */
export interface Trust {
  Version: number
  /** Random. It decides between two leaders that made the same version, one just before it failed. */
  Nonce: string
  Step: RotationStep | 'idle'
  /**
   * The trusted CAs, as PEM. The first signs the servers' certificates. In the step `ca-add`, the last is the new one.
   */
  Roots: string[]
  /** What servers send after their own certificate: each CA signed by its predecessor, newest first. */
  Chain: string[]
  /** The CAs that rotations have replaced, newest first. A join token may still pin one of them. */
  FormerRoots: string[]
  /** During a gossip rotation, the hash of the new key. */
  GossipKeyHash: string
}

/** A `Trust` with the secrets that belong to it. Keyrings list base64 keys, the primary one first. */
export interface TrustWithKeys {
  Trust: Trust
  /** The private keys of the CAs, as PEM, in the order of `Roots`. Empty for a client agent. */
  CAKeys: string[]
  LANKeys: string[]
  /** Empty for a client agent. */
  WANKeys: string[]
}

export interface ServerAddresses {
  Node: string
  /** Both as `host:port`. */
  RPC: string
  Gossip: string
}

/**
 * A server's statement that a node has joined. It lets the node register where its record is missing, as after a
 * restore.
 */
export interface Voucher {
  JoinedAt: WallMs
  Signature: string
}

/** How a node identifies itself. */
export interface NodeClaim {
  Node: string
  Role: NodeRole
  /** A secret that the node has generated. Servers store only its hash. */
  Credential: string
  Voucher: Voucher | null
}

export interface JoinRequest extends NodeClaim {
  /** "" if the voucher authorizes the request. */
  TokenID: string
  TokenSecret: string
}

/** What a server gives to an enrolled node. */
export interface Grant extends TrustWithKeys {
  Voucher: Voucher
  Servers: ServerAddresses[]
  /** Whether the server gossips with a majority of the servers. If not, its keys may be out of date. */
  IsConnected: boolean
}

export interface JoinResponse {
  /** Set instead of the grant by a server that does not lead: the RPC address to repeat the request at. */
  Leader: string
  Grant: Grant | null
}

export type Membership = 'registered' | 'unregistered' | 'removed'

export interface RefreshResponse {
  Membership: Membership
  /** Null for a removed node. */
  Grant: Grant | null
  /** An operator has deleted it. That is a revocation, so it is not created again. */
  LacksAgentToken: boolean
}

/** What a joining machine needs to verify the servers. It must check one of the CAs against its token. */
export interface ClusterDescription {
  Datacenter: string
  Domain: string
  Roots: string[]
  Time: WallMs
}

export interface JoinToken {
  ID: string
  Role: NodeRole
  /** The only node name that it is valid for; "" for any. */
  Node: string
  /** In RFC 3339. */
  ExpiresAt: string
  Uses: number
  UsesMax: number
  /** The accessor ID of the ACL token that created it. */
  CreatedBy: string
}

export interface CreatedJoinToken extends JoinToken {
  /** The text for `consul cluster join`. It cannot be read again. */
  Token: string
  /** The RPC addresses of the servers. */
  Servers: string[]
}

export interface EnrolledNode {
  Node: string
  Role: NodeRole
  /** In RFC 3339. */
  JoinedAt: string
  /** The IP address that it joined from. */
  From: string
  /** The join token that it used; "" if it registered with a voucher, as the first server does. */
  TokenID: string
  /**
   * Its status in gossip, such as "alive"; "" if gossip does not know it, and "removed" if it runs despite its removal.
   */
  Status: string
  /** Whether it last reported the leader's CAs and gossip keys. */
  IsCurrent: boolean
}

export interface EnrollmentStatus {
  /** The step of an unfinished rotation, or "idle". */
  Step: Trust['Step']
  /** When the signing CA expires, in RFC 3339. */
  CAExpiresAt: string
  Nodes: EnrolledNode[]
}

export interface LaggingAgent {
  Node: string
  Reason: string
}

export interface RotationProgress {
  /** Pass it as `After` in the next request. */
  Version: number
  /** "idle" once the rotation has ended; it is complete when nothing lags. */
  Step: Trust['Step']
  /** The number of running agents. */
  Agents: number
  /** The agents that the step waits for, of which `Lagging` names the first hundred. */
  LaggingCount: number
  Lagging: LaggingAgent[]
  /** The number of running agents that have not enrolled. They receive a new gossip key through gossip itself. */
  Unenrolled: number
  /** The running agents that were removed, and that the rotation shuts out; at most a hundred. */
  Removed: string[]
}

type OperatorRequest = WriteRequest & ToDatacenter

export interface CreateJoinTokenRequest extends OperatorRequest {
  Role: NodeRole
  Node: string
  TTLMillis: Millis
  UsesMax: number
}

export interface RotateRequest extends OperatorRequest {
  Kind: RotationKind
  /** The `Version` of the previous response; 0 starts a rotation, or resumes the unfinished one. */
  After: number
  /** Ends the step of version `After` although agents lag. */
  Force: boolean
}

export interface NamedRequest extends OperatorRequest {
  /** The ID of a join token, or the name of a node. */
  Name: string
}

/** The `Enrollment` methods are served on bootstrap connections, whose clients need no certificate. */
export interface EnrollmentMethods {
  'Enrollment.Describe': { args: ToDatacenter; reply: ClusterDescription }
  'Enrollment.Join': { args: JoinRequest; reply: JoinResponse }
  'Enrollment.Refresh': { args: NodeClaim; reply: RefreshResponse }
  'Operator.JoinTokenCreate': { args: CreateJoinTokenRequest; reply: CreatedJoinToken }
  'Operator.JoinTokenList': { args: OperatorRequest; reply: { Tokens: JoinToken[] } }
  'Operator.JoinTokenRevoke': { args: NamedRequest; reply: { Found: boolean } }
  'Operator.EnrolledNodes': { args: OperatorRequest; reply: EnrollmentStatus }
  'Operator.RemoveNode': { args: NamedRequest; reply: { Role: NodeRole | '' } }
  'Operator.Rotate': { args: RotateRequest; reply: RotationProgress }
}

/** The name becomes part of ACL rules and certificates, so only characters of host names are allowed. */
export function nodeNameProblem(name: string): string | undefined {
  if (/^[a-z0-9][\w.-]{0,127}$/i.test(name)) return undefined
  return 'a node name must start with a letter or digit, and consist of at most 128 letters, digits, dots, dashes and underscores'
}
