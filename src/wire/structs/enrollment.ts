/** Wire structs of the methods of enrollment (docs/reference/enrollment.md). */
import type * as model from '../../model/cluster/enrollment.ts'
import type { ToDatacenter } from '../../model/query.ts'
import { bool, type Codec, filled, int, list, pointer, sparse, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'

const listOf = <T>(element: Codec<T>) => filled(list(element), () => [])
const texts = listOf(text)
const role = textOf<model.NodeRole>()
const step = textOf<model.Trust['Step']>()
const voucher = struct<model.Voucher>({ JoinedAt: int, Signature: text })

const ADDRESSES = { Node: text, RPC: text, Gossip: text }
const addresses = struct<model.ServerAddresses>(ADDRESSES)
const advertised = struct<Omit<model.ServerAddresses, 'Node'>>({ RPC: text, Gossip: text })

const nodeRecord = struct<model.NodeRecord>({
  Node: text,
  Role: role,
  Datacenter: text,
  CredentialHash: text,
  JoinedAt: int,
  From: text,
  TokenID: text,
  RemovedAt: sparse(int),
  KeyHash: sparse(text),
  KeyConfirmations: sparse(int),
  SafeVersion: sparse(int),
  KeyChanges: sparse(int),
  ExpireAfterMillis: sparse(int),
  Addresses: sparse(pointer(addresses)),
  IsFounder: sparse(bool),
})

const ledger = struct<model.Ledger>({
  ServerRecords: listOf(nodeRecord),
  SafeVersion: sparse(int),
  RemovedHashes: texts,
  EndedTokens: listOf(struct<model.EndedToken>({ ID: text, ExpiresAt: text, IsRevoked: bool })),
  Archive: listOf(struct<model.ArchivedIds>({ Kind: textOf<model.ArchivedIds['Kind']>(), Day: text, IDs: text })),
})

const grant = struct<model.Grant>({
  Trust: struct<model.Trust>({
    Version: int,
    Nonce: text,
    Step: step,
    Roots: texts,
    Chain: texts,
    FormerRoots: texts,
    GossipKeyHash: text,
  }),
  CAKeys: texts,
  LANKeys: texts,
  WANKeys: texts,
  Voucher: voucher,
  Servers: listOf(addresses),
  IsConnected: bool,
  PrimaryDatacenter: text,
  Ledger: pointer(ledger),
  WANServers: listOf(struct<model.WanServer>({ ...ADDRESSES, Datacenter: text })),
  VoucherScope: text,
})

const CLAIM = {
  Node: text,
  Role: role,
  Credential: text,
  Voucher: pointer(voucher),
  Home: text,
  Keys: texts,
  HeldRoots: texts,
}
const JOIN_TOKEN = {
  ID: text,
  Role: role,
  Node: text,
  ExpiresAt: text,
  Uses: int,
  UsesMax: int,
  CreatedBy: text,
  Datacenter: sparse(text),
  ExpireAfterMillis: sparse(int),
}

export const joinToken = struct<model.JoinToken>(JOIN_TOKEN)
export const createdJoinToken = struct<model.CreatedJoinToken>({ ...JOIN_TOKEN, Token: text, Servers: texts })

export const enrollmentStatus = struct<model.EnrollmentStatus>({
  Step: step,
  CAExpiresAt: text,
  Nodes: listOf(
    struct<model.EnrolledNode>({
      Node: text,
      Role: role,
      JoinedAt: text,
      From: text,
      TokenID: text,
      Status: text,
      IsCurrent: bool,
      RefusedFrom: sparse(text),
    }),
  ),
})

export const rotationProgress = struct<model.RotationProgress>({
  Version: int,
  Step: step,
  Agents: int,
  LaggingCount: int,
  Lagging: listOf(struct<model.LaggingAgent>({ Node: text, Reason: text })),
  Unenrolled: int,
  Removed: texts,
  LaggingDatacenters: texts,
  AbsentCount: int,
  Absent: texts,
  RemovedWithCAKey: texts,
})

export const confirmation = struct<model.Confirmation>({
  Confirmed: texts,
  Unconfirmed: texts,
  ExposedTokens: listOf(struct<model.Confirmation['ExposedTokens'][number]>({ AccessorID: text, Description: text })),
})

const operatorRequest = struct<Omit<model.NamedRequest, 'Name'>>(WRITE_REQUEST)
const namedRequest = struct<model.NamedRequest>({ ...WRITE_REQUEST, Name: text })

export const ENROLLMENT_CODECS = {
  'Enrollment.Describe': {
    args: struct<ToDatacenter & { Wanted?: string }>({ Datacenter: text, Wanted: text }),
    reply: struct<model.ClusterDescription>({
      Datacenter: text,
      PrimaryDatacenter: text,
      Domain: text,
      Roots: texts,
      Time: int,
      Referrals: texts,
      LAN: pointer(advertised),
      WAN: pointer(advertised),
      From: text,
    }),
  },
  'Enrollment.Join': {
    args: struct<model.JoinRequest>({ ...CLAIM, TokenID: text, TokenSecret: text, Addresses: pointer(addresses) }),
    reply: struct<model.JoinResponse>({ Leader: text, Grant: pointer(grant) }),
  },
  'Enrollment.Refresh': {
    args: struct<model.NodeRequest>(CLAIM),
    reply: struct<model.RefreshResponse>({
      Membership: textOf<model.Membership>(),
      Grant: pointer(grant),
      LacksAgentToken: bool,
      LacksNewestKey: bool,
    }),
  },
  'Operator.JoinTokenCreate': {
    args: struct<model.CreateJoinTokenRequest>({
      ...WRITE_REQUEST,
      Role: role,
      Node: text,
      TTLMillis: int,
      UsesMax: int,
      Home: text,
      ExpireAfterMillis: int,
    }),
    reply: createdJoinToken,
  },
  'Operator.JoinTokenList': {
    args: operatorRequest,
    reply: struct<{ Tokens: model.JoinToken[] }>({ Tokens: listOf(joinToken) }),
  },
  'Operator.JoinTokenRevoke': { args: namedRequest, reply: struct<{ Found: boolean }>({ Found: bool }) },
  'Operator.EnrolledNodes': { args: operatorRequest, reply: enrollmentStatus },
  'Operator.RemoveNode': {
    args: namedRequest,
    reply: struct<{ Role: model.NodeRole | '' }>({ Role: textOf<model.NodeRole | ''>() }),
  },
  'Operator.Rotate': {
    args: struct<model.RotateRequest>({
      ...WRITE_REQUEST,
      Kind: textOf<model.RotationKind>(),
      After: int,
      Force: bool,
    }),
    reply: rotationProgress,
  },
  'Operator.RotationStatus': {
    args: struct<model.RotationStatusRequest>({ ...WRITE_REQUEST, Trust: text }),
    reply: rotationProgress,
  },
  'Operator.ConfirmNodes': {
    args: struct<model.ConfirmRequest>({ ...WRITE_REQUEST, Codes: texts, Exclusive: bool }),
    reply: confirmation,
  },
}
