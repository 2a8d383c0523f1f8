/**
 * The methods that Consul agents call only over gRPC: cluster peering and leadership transfer. Query options and
 * metadata travel in headers. Source: Consul's proto/private/pbpeering, pboperator and agent/grpc-external (options.go,
 * querymeta.go).
 */

import { formatGoDuration, parseGoDuration } from '../../base/go/duration.ts'
import type { Empty } from '../../model/catalog/catalog.ts'
import type { ErrorCode } from '../../model/errors.ts'
import type { Peering, PeeringMethods, PeeringTrustBundle } from '../../model/peering/peering.ts'
import type { QueryMeta, QueryOptions } from '../../model/query.ts'
import type { Args, Method, Reply } from '../../model/rpc.ts'
import { GRPC } from '../grpc/frames.ts'
import { bool, type Message, map, message, messages, optional, text, texts } from '../protobuf/protobuf.ts'
import { peering, peeringWrite, trustBundle } from '../structs/peering.ts'

/** Methods without a MessagePack codec. */
export type GrpcOnlyMethod = keyof PeeringMethods
export type GrpcMethod = GrpcOnlyMethod | 'Operator.TransferLeader'
export type Headers = Readonly<Record<string, string | string[] | undefined>>

interface Shape<M extends GrpcMethod> {
  path: string
  args: Message<Request<M>>
  reply: Message<Omit<Reply<M>, keyof QueryMeta>>
}

const SERVICE = '/hashicorp.consul.internal.peering.PeeringService/'

/** The methods that peers may call. */
export const PEER_STREAM_SERVICE = '/hashicorp.consul.internal.peerstream.PeerStreamService/'
export const STREAM_RESOURCES_PATH = `${PEER_STREAM_SERVICE}StreamResources`

type Request<M extends GrpcMethod> = Omit<Args<M>, keyof QueryOptions>

export const GRPC_METHODS: { readonly [M in GrpcMethod]: Shape<M> } = {
  'Peering.List': {
    path: `${SERVICE}PeeringList`,
    args: message<Empty>({}),
    reply: message<{ Peerings: Peering[] }>({ Peerings: messages(1, peering) }),
  },
  'Peering.Read': {
    path: `${SERVICE}PeeringRead`,
    args: message<{ Name: string }>({ Name: text(1) }),
    reply: message<{ Peering: Peering | null }>({ Peering: optional(1, peering) }),
  },
  'Peering.GenerateToken': {
    path: `${SERVICE}GenerateToken`,
    args: message<Request<'Peering.GenerateToken'>>({
      PeerName: text(1),
      Partition: text(2),
      Meta: map(5, text(2)),
      ServerExternalAddresses: texts(6),
    }),
    reply: message<Reply<'Peering.GenerateToken'>>({ PeeringToken: text(1), Warnings: texts(1000) }),
  },
  'Peering.Establish': {
    path: `${SERVICE}Establish`,
    args: message<Request<'Peering.Establish'>>({
      PeerName: text(1),
      PeeringToken: text(2),
      Partition: text(3),
      Meta: map(4, text(2)),
    }),
    reply: message<Empty>({}),
  },
  'Peering.ExchangeSecret': {
    path: `${PEER_STREAM_SERVICE}ExchangeSecret`,
    args: message<Request<'Peering.ExchangeSecret'>>({ PeerID: text(1), EstablishmentSecret: text(2) }),
    reply: message<Reply<'Peering.ExchangeSecret'>>({ StreamSecret: text(1) }),
  },
  'Peering.Write': { path: `${SERVICE}PeeringWrite`, args: peeringWrite, reply: message<Empty>({}) },
  'Peering.Delete': {
    path: `${SERVICE}PeeringDelete`,
    args: message<{ Name: string }>({ Name: text(1) }),
    reply: message<Empty>({}),
  },
  'Peering.TrustBundleRead': {
    path: `${SERVICE}TrustBundleRead`,
    args: message<{ Name: string }>({ Name: text(1) }),
    reply: message<{ Bundle: PeeringTrustBundle | null }>({ Bundle: optional(2, trustBundle) }),
  },
  'Peering.TrustBundleListByService': {
    path: `${SERVICE}TrustBundleListByService`,
    args: message<{ ServiceName: string; Kind: string }>({ ServiceName: text(1), Kind: text(4) }),
    reply: message<{ Bundles: PeeringTrustBundle[] }>({ Bundles: messages(2, trustBundle) }),
  },
  'Operator.TransferLeader': {
    path: '/hashicorp.consul.internal.operator.OperatorService/TransferLeader',
    args: message<{ ID: string }>({ ID: text(1) }),
    reply: message<{ Success: boolean }>({ Success: bool(1) }),
  },
}

/** The errors of a secret exchange have no fixed text, so they are identified by their status. */
export const PEER_STATUSES: readonly [status: number, code: ErrorCode][] = [
  [GRPC.permissionDenied, 'permission-denied'],
  [GRPC.unavailable, 'unavailable'],
]

export function hasPeerStatus(method: GrpcMethod): boolean {
  return method === 'Peering.Establish' || method === 'Peering.ExchangeSecret'
}

export function isGrpcMethod(method: Method): method is GrpcMethod {
  return Object.hasOwn(GRPC_METHODS, method)
}

/** @returns undefined for an unknown path */
export function grpcMethodAt(path: string): GrpcMethod | undefined {
  return (Object.keys(GRPC_METHODS) as GrpcMethod[]).find((method) => GRPC_METHODS[method].path === path)
}

export function optionHeaders(options: QueryOptions): Record<string, string> {
  return {
    'x-consul-token': options.Token ?? '',
    'min-query-index': String(options.MinQueryIndex ?? 0),
    'max-query-time': formatGoDuration(options.MaxQueryTime ?? 0),
    'allow-stale': String(options.AllowStale ?? false),
    'require-consistent': String(options.RequireConsistent ?? false),
  }
}

export function optionsOf(headers: Headers): QueryOptions {
  const header = (name: string) => String(headers[name] ?? '')
  return {
    Token: header('x-consul-token'),
    MinQueryIndex: Number(header('min-query-index')) || 0,
    MaxQueryTime: parseGoDuration(header('max-query-time')) ?? 0,
    AllowStale: header('allow-stale') === 'true',
    RequireConsistent: header('require-consistent') === 'true',
  }
}

export function metaHeaders(meta: Partial<QueryMeta>): Record<string, string> {
  if (meta.Index === undefined) return {}
  const { Index, LastContact = 0, KnownLeader = true } = meta
  return { index: String(Index), lastcontact: formatGoDuration(LastContact), knownleader: String(KnownLeader) }
}

export function metaOf(headers: Headers): QueryMeta {
  return {
    Index: Number(headers.index) || 0,
    LastContact: parseGoDuration(String(headers.lastcontact)) ?? 0,
    KnownLeader: headers.knownleader === 'true',
  }
}
