/**
 * Wire format of stored peerings and resources. In the Raft log they are protobuf after the command type; in a
 * snapshot, protobuf inside a byte string.
 */

import type { Resource, ResourceId, ResourceRequest } from '../../model/cluster/resource.ts'
import type {
  Locality,
  Peering,
  PeeringNameRequest,
  PeeringSecrets,
  PeeringSecretsRequest,
  PeeringTrustBundle,
  PeeringWriteRequest,
  RemoteCluster,
  StreamStatus,
} from '../../model/peering/peering.ts'
import { MsgpackError } from '../msgpack/msgpack.ts'
import {
  decode,
  encode,
  type Message,
  map,
  maybe,
  message,
  openMessage,
  optional,
  ProtobufError,
  SPAN,
  text,
  texts,
  uint,
} from '../protobuf/protobuf.ts'
import { bytes, type Codec } from '../schema.ts'

export const remoteCluster = openMessage<RemoteCluster>({
  Partition: text(1),
  Datacenter: text(2),
  Locality: optional(3, message<Locality>({ Region: text(1), Zone: text(2) })),
})

export const peering = openMessage<Peering>({
  ID: text(1),
  Name: text(2),
  Partition: text(3),
  DeletedAt: optional(4, SPAN),
  Meta: map(5, text(2)),
  State: uint(6),
  PeerID: text(7),
  PeerCAPems: texts(8),
  PeerServerName: text(9),
  PeerServerAddresses: texts(10),
  CreateIndex: uint(11),
  ModifyIndex: uint(12),
  StreamStatus: optional(
    13,
    openMessage<StreamStatus>({
      ImportedServices: texts(1),
      ExportedServices: texts(2),
      LastHeartbeat: optional(3, SPAN),
      LastReceive: optional(4, SPAN),
      LastSend: optional(5, SPAN),
      FailingSince: maybe(1000, SPAN),
      LastError: { ...text<string>(1001), zero: () => undefined },
    }),
  ),
  Remote: optional(17, remoteCluster),
  ManualServerAddresses: texts(18),
})

const peeringSecrets = openMessage<PeeringSecrets>({
  PeerID: text(1),
  Establishment: optional(2, message<{ SecretID: string }>({ SecretID: text(1) })),
  Stream: optional(
    3,
    message<{ ActiveSecretID: string; PendingSecretID: string }>({ ActiveSecretID: text(1), PendingSecretID: text(2) }),
  ),
})

export const trustBundle = openMessage<PeeringTrustBundle>({
  TrustDomain: text(1),
  PeerName: text(2),
  Partition: text(3),
  RootPEMs: texts(4),
  ExportedPartition: text(5),
  CreateIndex: uint(6),
  ModifyIndex: uint(7),
})

const active = message<{ ActiveStreamSecret: string }>({ ActiveStreamSecret: text(1) })
const secretsRequest = message<PeeringSecretsRequest>({
  PeerID: text(1),
  GenerateToken: optional(2, message<{ EstablishmentSecret: string }>({ EstablishmentSecret: text(1) })),
  ExchangeSecret: optional(
    3,
    message<{ EstablishmentSecret: string; PendingStreamSecret: string }>({
      EstablishmentSecret: text(1),
      PendingStreamSecret: text(2),
    }),
  ),
  PromotePending: optional(4, active),
  Establish: optional(5, active),
})

const resourceId = openMessage<ResourceId>({
  Uid: text(1),
  Name: text(2),
  Type: optional(
    3,
    openMessage<NonNullable<ResourceId['Type']>>({ Group: text(1), GroupVersion: text(2), Kind: text(3) }),
  ),
  Tenancy: optional(
    4,
    openMessage<NonNullable<ResourceId['Tenancy']>>({ Partition: text(1), Namespace: text(2), PeerName: text(3) }),
  ),
})
const resource = openMessage<Resource>({ ID: optional(1, resourceId), Version: text(3) })

/** A message that is the whole body of a command. */
function body<T extends object>(type: Message<T>): Codec<T> {
  return {
    write: (w, value = type.zero()) => w.append(encode(type, value)),
    read: (r) => guarded(r.at, () => decode(type, r.rest())),
    zero: type.zero,
    fields: 0,
    shape: { kind: 'opaque' },
  }
}

/** A message as a snapshot record. */
function record<T extends object>(type: Message<T>): Codec<T> {
  return {
    write: (w, value = type.zero()) => w.bytes(encode(type, value)),
    read: (r) => guarded(r.at, () => decode(type, bytes.read(r) ?? new Uint8Array())),
    zero: type.zero,
    fields: 0,
    shape: { kind: 'opaque' },
  }
}

/** Converts protobuf errors to `MsgpackError`, the only one that readers of logs and snapshots handle. */
function guarded<T>(at: number, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof ProtobufError) throw new MsgpackError('malformed', error.message, at)
    throw error
  }
}

export const peeringWrite = message<PeeringWriteRequest>({
  Peering: optional(1, peering),
  SecretsRequest: optional(2, secretsRequest),
})
export const peeringWriteRequest = body(peeringWrite)
export const peeringNameRequest = body(message<PeeringNameRequest>({ Name: text(1), Partition: text(2) }))
export const peeringIdRequest = body(message<{ ID: string }>({ ID: text(1) }))
export const trustBundleWriteRequest = body(
  message<{ PeeringTrustBundle: PeeringTrustBundle | null }>({ PeeringTrustBundle: optional(1, trustBundle) }),
)
export const peeringSecretsRequest = body(secretsRequest)
export const resourceRequest = body(
  message<ResourceRequest>({
    Type: uint(1),
    Write: optional(2, message<{ Resource: Resource | null }>({ Resource: optional(1, resource) })),
    Delete: optional(
      3,
      message<{ ID: ResourceId | null; Version: string }>({ ID: optional(1, resourceId), Version: text(2) }),
    ),
  }),
)

export const peeringRecord = record(peering)
export const trustBundleRecord = record(trustBundle)
export const peeringSecretsRecord = record(peeringSecrets)
export const resourceRecord = record(resource)
