/**
 * The protobuf messages of `PeerStreamService`. They come from another organization, and two bytes of protobuf can
 * decode to an object of hundreds, so each decoder limits the number of fields as well.
 */
import { unreachable } from '../../base/assert.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import {
  type EncodedResource,
  type PeerMessage,
  type PeerOpen,
  type PeerRequest,
  type PeerResource,
  type PeerResourceType,
  type PeerResponse,
  type PeerStatus,
  RESOURCE_URLS,
} from '../../model/peering/peer-stream.ts'
import {
  bytes,
  decode,
  encode,
  int,
  message,
  messages,
  optional,
  ProtobufError,
  text,
  texts,
  uint,
} from '../protobuf/protobuf.ts'
import { BYTES, Reader } from '../protobuf/reader.ts'
import { remoteCluster, trustBundle } from '../structs/peering.ts'
import { peerInstance } from './subscribe.ts'

const LEADER_ADDRESS_URL = 'type.googleapis.com/hashicorp.consul.internal.peerstream.LeaderAddress'

/** Of a message without its resource. */
const ENVELOPE_FIELDS_MAX = 64
/** Of one instance, a trust bundle or a list of addresses. */
const ITEM_FIELDS_MAX = 4_096
export const EXPORTED_SERVICES_MAX = 100_000
/**
 * Instances, checks, upstreams, paths and extensions of one service. A full message of real instances has about 60,000.
 */
const SERVICE_OBJECTS_MAX = 100_000

/** Each takes about a millisecond to encode. */
const STEP_INSTANCES = 256
const STEP_NAMES = 4_096

const any = message<EncodedResource>({ TypeUrl: text(1), Value: bytes(2) })
const empty = message<object>({})

interface Envelope {
  open?: PeerOpen | null
  request?: PeerRequest | null
  response?: PeerResponse | null
  terminated?: object | null
  heartbeat?: { IntervalMs: number } | null
}

const envelope = message<Envelope>({
  open: optional(
    1,
    message<PeerOpen>({ PeerID: text(1), StreamSecretID: text(2), Remote: optional(3, remoteCluster) }),
  ),
  request: optional(
    2,
    message<PeerRequest>({
      PeerID: text(1),
      ResponseNonce: text(2),
      ResourceURL: text(3),
      Error: optional(5, message<PeerStatus>({ Code: int(1), Message: text(2) })),
    }),
  ),
  response: optional(
    3,
    message<PeerResponse>({
      Nonce: text(1),
      ResourceURL: text(2),
      ResourceID: text(3),
      Resource: optional(4, any),
      Operation: uint(5),
    }),
  ),
  terminated: optional(4, empty),
  heartbeat: optional(5, message<{ IntervalMs: number }>({ IntervalMs: uint(1000) })),
})

export function encodePeerMessage(value: PeerMessage): Uint8Array {
  return encode(envelope, { [value.type]: value })
}

/** Leaves a response's resource encoded. @throws ProtobufError */
export function decodePeerMessage(encoded: Uint8Array): PeerMessage {
  const { open, request, response, terminated, heartbeat } = decode(envelope, encoded, ENVELOPE_FIELDS_MAX)
  if (open) return { type: 'open', ...open }
  if (request) return { type: 'request', ...request }
  if (response) return { type: 'response', ...response }
  if (heartbeat) return { type: 'heartbeat', ...heartbeat }
  return { type: terminated ? 'terminated' : 'unknown' }
}

const names = message<{ items: string[] | null }>({ items: texts(1) })
const exportedService = message<{ Nodes: CheckServiceNode[] }>({ Nodes: messages(1, peerInstance) })

export function encodeResource(resource: PeerResource): EncodedResource {
  return { TypeUrl: RESOURCE_URLS[resource.type], Value: resourceBytes(resource) }
}

/** Like `encodeResource`, but yields between the parts of a long service or list. */
export function* encodeResourceInSteps(resource: PeerResource): Generator<void, EncodedResource> {
  const parts: Uint8Array[] = []
  // Concatenated messages read as one, with their repeated fields joined.
  for (const part of partsOf(resource)) {
    if (parts.length > 0) yield
    parts.push(resourceBytes(part))
  }
  return { TypeUrl: RESOURCE_URLS[resource.type], Value: parts.length === 1 ? parts[0]! : Buffer.concat(parts) }
}

function* partsOf(resource: PeerResource): Generator<PeerResource> {
  if (resource.type === 'service') {
    for (let at = 0; at < resource.Nodes.length; at += STEP_INSTANCES) {
      yield { ...resource, Nodes: resource.Nodes.slice(at, at + STEP_INSTANCES) }
    }
  } else if (resource.type === 'service-list') {
    for (let at = 0; at < resource.Services.length; at += STEP_NAMES) {
      yield { ...resource, Services: resource.Services.slice(at, at + STEP_NAMES) }
    }
  } else yield resource
}

function resourceBytes(resource: PeerResource): Uint8Array {
  switch (resource.type) {
    case 'service':
      return encode(exportedService, resource)
    case 'service-list':
      return encode(names, { items: resource.Services })
    case 'trust-bundle':
      return encode(trustBundle, resource.Bundle)
    case 'server-addresses':
      return encode(names, { items: resource.Addresses })
    default:
      return unreachable(resource)
  }
}

/**
 * Yields after each instance or name, so that a large resource can be decoded in time slices. Each step yields the
 * number of objects that it made, whose memory the size of the message does not tell.
 * @throws ProtobufError
 */
export function* decodeResource(
  type: PeerResourceType,
  id: string,
  value: Uint8Array,
): Generator<number, PeerResource> {
  switch (type) {
    case 'service':
      return { type, Name: id, Nodes: yield* decodeInstances(value) }
    case 'service-list':
      return { type, Services: yield* decodeNames(value) }
    case 'trust-bundle':
      return { type, Bundle: decode(trustBundle, value, ITEM_FIELDS_MAX) }
    case 'server-addresses':
      return { type, Addresses: decode(names, value, ITEM_FIELDS_MAX).items ?? [] }
    default:
      return unreachable(type)
  }
}

function* decodeNames(value: Uint8Array): Generator<number, string[]> {
  const found: string[] = []
  for (const r = new Reader(value, 0, { fields: EXPORTED_SERVICES_MAX }); !r.done; yield 0) {
    const tag = r.tag()
    if (tag === 1 * 8 + BYTES) found.push(r.text())
    else r.skip(tag % 8)
  }
  return found
}

function* decodeInstances(value: Uint8Array): Generator<number, CheckServiceNode[]> {
  const instances: CheckServiceNode[] = []
  let objects = 0
  for (const r = new Reader(value); !r.done;) {
    const [tag, before] = [r.tag(), objects]
    objects += 1
    if (tag === 1 * 8 + BYTES) {
      const found = peerInstance.read(r.message({ fields: ITEM_FIELDS_MAX }))
      const { Upstreams, Expose, EnvoyExtensions } = found.Service.Proxy
      for (const list of [found.Checks, Upstreams, Expose.Paths, EnvoyExtensions]) objects += list?.length ?? 0
      instances.push(found)
    } else r.skip(tag % 8)
    if (objects > SERVICE_OBJECTS_MAX) {
      throw new ProtobufError(`a service may have at most ${SERVICE_OBJECTS_MAX} instances and checks`)
    }
    yield objects - before
  }
  return instances
}

const statusDetails = message<PeerStatus & { Details: EncodedResource[] }>({
  Code: int(1),
  Message: text(2),
  Details: messages(3, any),
})
const leaderAddress = message<{ Address: string }>({ Address: text(1) })

/** The `google.rpc.Status` with which a follower refuses a stream: the value of `grpc-status-details-bin`. */
export function encodeLeaderHint(status: PeerStatus, Address: string): Uint8Array {
  const Details = [{ TypeUrl: LEADER_ADDRESS_URL, Value: encode(leaderAddress, { Address }) }]
  return encode(statusDetails, { ...status, Details })
}

/** @returns the leader's address, or "" if the details are malformed or have none */
export function decodeLeaderHint(details: Uint8Array): string {
  try {
    const hint = decode(statusDetails, details, ENVELOPE_FIELDS_MAX).Details.find(
      (d) => d.TypeUrl === LEADER_ADDRESS_URL,
    )
    return hint === undefined ? '' : decode(leaderAddress, hint.Value, ENVELOPE_FIELDS_MAX).Address
  } catch (error) {
    if (error instanceof ProtobufError) return ''
    throw error
  }
}
