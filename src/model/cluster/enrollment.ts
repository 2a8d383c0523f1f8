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

/** A CA is backdated, so that a machine whose clock is behind accepts it. */
export const CA_BACKDATING_MS: Millis = 3_600_000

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

export interface NodeRequest extends NodeClaim {
  /** The node's datacenter, which may differ from that of the server that it calls. */
  Home?: string
  /** Its node keys, newest first. It draws one at each rotation, so an earlier copy of its files lacks the newest. */
  Keys?: string[]
  /** The fingerprints of the CAs whose private keys it has already. */
  HeldRoots?: string[]
}

export interface JoinRequest extends NodeRequest {
  /** "" if the node has joined before. */
  TokenID: string
  TokenSecret: string
  /** Of a server that joins through another datacenter, which passes them on to the next one. */
  Addresses?: ServerAddresses | null
}

/** An enrolled node. It outlasts the node's removal, so that the node's voucher cannot register it again. */
export interface NodeRecord {
  Node: string
  Role: NodeRole
  /** Absent in the records that a datacenter's state has of its own nodes. */
  Datacenter?: string
  CredentialHash: string
  JoinedAt: WallMs
  From: string
  TokenID: string
  RemovedAt?: WallMs
  /** Of its newest node key. Without one, the credential suffices. */
  KeyHash?: string
  /** How often an operator has set `KeyHash`, and how often the node has. They order two versions of the record. */
  KeyConfirmations?: number
  KeyChanges?: number
  /** That of the ledger when the server joined or was confirmed. With an earlier one, it gets no secrets. */
  SafeVersion?: number
  /** Of a short-lived client agent: how long it may be absent before the record is deleted. */
  ExpireAfterMillis?: Millis
  /** Of a server that another datacenter has admitted: its addresses, and whether it starts its own datacenter. */
  Addresses?: ServerAddresses | null
  IsFounder?: boolean
}

/** A join token that was revoked or spent before it expired. */
export interface EndedToken extends Pick<JoinToken, 'ID' | 'ExpiresAt'> {
  IsRevoked: boolean
}

/** Entries of one kind that no longer fit the lists of a ledger. */
export interface ArchivedIds {
  Kind: 'removed' | 'revoked' | 'spent'
  /** The day on which these join tokens expire, as YYYY-MM-DD; "" for removals. */
  Day: string
  /** The hashes of the credentials, or the IDs of the tokens (core/enrollment/id-set.ts). */
  IDs: string
}

/** What a restore must not undo. Each server keeps it in its folder, and passes it on with its secrets. */
export interface Ledger {
  /** Of all datacenters, including removed servers. */
  ServerRecords: NodeRecord[]
  /** The credentials of this datacenter's removed nodes, oldest first. */
  RemovedHashes: string[]
  EndedTokens: EndedToken[]
  Archive?: ArchivedIds[]
  /** The version of the trust that ends the rotation after the latest leak. Earlier tokens for servers are void. */
  SafeVersion?: number
}

/** `Gossip` is its address in the WAN pool. */
export interface WanServer extends ServerAddresses {
  Datacenter: string
}

/** What a server gives to an enrolled node. */
export interface Grant extends TrustWithKeys {
  Voucher: Voucher
  Servers: ServerAddresses[]
  /** Whether the server gossips with a majority of the servers. If not, its keys may be out of date. */
  IsConnected: boolean
  PrimaryDatacenter: string
  /** The remaining fields are only for servers. */
  Ledger: Ledger | null
  WANServers: WanServer[]
  /** What binds a voucher to its datacenter: "" in that of `consul cluster init`, and otherwise its name. */
  VoucherScope: string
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
  /** The node's record lacks its newest key, as after a restore. */
  LacksNewestKey: boolean
}

/** What a joining machine needs to verify the servers. It must check one of the CAs against its token. */
export interface ClusterDescription {
  Datacenter: string
  PrimaryDatacenter: string
  Domain: string
  Roots: string[]
  Time: WallMs
  /** The RPC addresses of the servers of the datacenter that the request names, if that is another one. */
  Referrals: string[]
  /** What the server advertises in each pool, and the caller's IP address as it sees it. */
  LAN?: Omit<ServerAddresses, 'Node'> | null
  WAN?: Omit<ServerAddresses, 'Node'> | null
  From?: string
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
  /** The datacenter that it admits machines to. A list has it only if that is not the one that stores the token. */
  Datacenter?: string
  /** Set if it admits short-lived client agents: how long one may be absent before its record expires. */
  ExpireAfterMillis?: Millis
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
  /** The address from which the leader has lately refused its credential, because of an outdated node key. */
  RefusedFrom?: string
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
  /** The other datacenters that do not follow the step, as a whole or in part. */
  LaggingDatacenters?: string[]
  /** At the end: the enrolled machines that are off, of which `Absent` names the first hundred. */
  AbsentCount?: number
  Absent?: string[]
  /** The removed servers that have the current CA's key, as DATACENTER/NODE; at most a hundred. */
  RemovedWithCAKey?: string[]
}

export interface Confirmation {
  /** Each as DATACENTER/NODE. */
  Confirmed: string[]
  /** The servers that get no further secret until they are confirmed. */
  Unconfirmed: string[]
  /** The ACL tokens that a copy of a server's configuration directory may hold. */
  ExposedTokens: { AccessorID: string; Description: string }[]
}

type OperatorRequest = WriteRequest & ToDatacenter

export interface CreateJoinTokenRequest extends OperatorRequest {
  Role: NodeRole
  Node: string
  TTLMillis: Millis
  UsesMax: number
  /** The datacenter that the machine joins, which need not exist yet; "" for that of the request. */
  Home?: string
  ExpireAfterMillis?: Millis
}

export interface ConfirmRequest extends OperatorRequest {
  /** From `consul cluster code`. */
  Codes: string[]
  /** Withholds further secrets from all other servers. */
  Exclusive: boolean
}

export interface RotationStatusRequest extends OperatorRequest {
  /** The version that the datacenter should have, as in `ENROLLMENT_TAG`. */
  Trust: string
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
  'Enrollment.Describe': { args: ToDatacenter & { Wanted?: string }; reply: ClusterDescription }
  'Enrollment.Join': { args: JoinRequest; reply: JoinResponse }
  'Enrollment.Refresh': { args: NodeRequest; reply: RefreshResponse }
  'Operator.JoinTokenCreate': { args: CreateJoinTokenRequest; reply: CreatedJoinToken }
  'Operator.JoinTokenList': { args: OperatorRequest; reply: { Tokens: JoinToken[] } }
  'Operator.JoinTokenRevoke': { args: NamedRequest; reply: { Found: boolean } }
  'Operator.EnrolledNodes': { args: OperatorRequest; reply: EnrollmentStatus }
  'Operator.RemoveNode': { args: NamedRequest; reply: { Role: NodeRole | '' } }
  'Operator.Rotate': { args: RotateRequest; reply: RotationProgress }
  'Operator.RotationStatus': { args: RotationStatusRequest; reply: RotationProgress }
  'Operator.ConfirmNodes': { args: ConfirmRequest; reply: Confirmation }
}

/** The name becomes part of ACL rules and certificates, so only characters of host names are allowed. */
export function nodeNameProblem(name: string): string | undefined {
  if (/^[a-z0-9][\w.-]{0,127}$/i.test(name)) return undefined
  return 'a node name must start with a letter or digit, and consist of at most 128 letters, digits, dots, dashes and underscores'
}

/** A confirmation code names a node and the hash of a key that it has just drawn. It is no secret. */
export interface NodeCode {
  datacenter: string
  node: string
  role: NodeRole
  keyHash: string
}

export const formatCode = ({ datacenter, node, role, keyHash }: NodeCode): string =>
  `${datacenter}/${node}/${role}/${keyHash}`

export function parseCode(text: string): NodeCode | undefined {
  const [, datacenter = '', node = '', role, keyHash] =
    /^([\w-]+)\/([\w.-]+)\/(server|client)\/([0-9a-f]{64})$/.exec(text.trim()) ?? []
  return keyHash === undefined ? undefined : { datacenter, node, role: role as NodeRole, keyHash }
}

export const CONFIRM_REMEDY =
  'if the machine is genuine, run consul cluster code on it, and pass the output to consul cluster confirm'
