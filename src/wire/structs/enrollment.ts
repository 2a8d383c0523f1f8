/** Wire structs of the methods of enrollment (docs/reference/enrollment.md). */
import type * as model from '../../model/cluster/enrollment.ts'
import type { ToDatacenter } from '../../model/query.ts'
import { bool, type Codec, filled, int, list, pointer, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'

const listOf = <T>(element: Codec<T>) => filled(list(element), () => [])
const texts = listOf(text)
const role = textOf<model.NodeRole>()
const step = textOf<model.Trust['Step']>()
const voucher = struct<model.Voucher>({ JoinedAt: int, Signature: text })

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
  Servers: listOf(struct<model.ServerAddresses>({ Node: text, RPC: text, Gossip: text })),
  IsConnected: bool,
})

const CLAIM = { Node: text, Role: role, Credential: text, Voucher: pointer(voucher) }
const JOIN_TOKEN = { ID: text, Role: role, Node: text, ExpiresAt: text, Uses: int, UsesMax: int, CreatedBy: text }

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
})

const operatorRequest = struct<Omit<model.NamedRequest, 'Name'>>(WRITE_REQUEST)
const namedRequest = struct<model.NamedRequest>({ ...WRITE_REQUEST, Name: text })

export const ENROLLMENT_CODECS = {
  'Enrollment.Describe': {
    args: struct<ToDatacenter>({ Datacenter: text }),
    reply: struct<model.ClusterDescription>({ Datacenter: text, Domain: text, Roots: texts, Time: int }),
  },
  'Enrollment.Join': {
    args: struct<model.JoinRequest>({ ...CLAIM, TokenID: text, TokenSecret: text }),
    reply: struct<model.JoinResponse>({ Leader: text, Grant: pointer(grant) }),
  },
  'Enrollment.Refresh': {
    args: struct<model.NodeClaim>(CLAIM),
    reply: struct<model.RefreshResponse>({
      Membership: textOf<model.Membership>(),
      Grant: pointer(grant),
      LacksAgentToken: bool,
    }),
  },
  'Operator.JoinTokenCreate': {
    args: struct<model.CreateJoinTokenRequest>({
      ...WRITE_REQUEST,
      Role: role,
      Node: text,
      TTLMillis: int,
      UsesMax: int,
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
}
