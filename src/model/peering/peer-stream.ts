/**
 * The messages of the stream between the leaders of two peered clusters (docs/internals/peering.md). Source: Consul's
 * proto/private/pbpeerstream.
 */
import type { CheckServiceNode } from '../catalog/health-methods.ts'
import type { PeeringTrustBundle, RemoteCluster } from './peering.ts'

/** What one cluster replicates to another. Each replaces the previous version of the same resource as a whole. */
export type PeerResource =
  | { type: 'service-list'; Services: string[] }
  /** `Name` is the message's `ResourceID`. */
  | { type: 'service'; Name: string; Nodes: CheckServiceNode[] }
  | { type: 'trust-bundle'; Bundle: PeeringTrustBundle }
  | { type: 'server-addresses'; Addresses: string[] }

export type PeerResourceType = PeerResource['type']

const TYPE_PREFIX = 'type.googleapis.com/hashicorp.consul.internal'

export const RESOURCE_URLS: Readonly<Record<PeerResourceType, string>> = {
  service: `${TYPE_PREFIX}.peerstream.ExportedService`,
  'service-list': `${TYPE_PREFIX}.peerstream.ExportedServiceList`,
  'trust-bundle': `${TYPE_PREFIX}.peering.PeeringTrustBundle`,
  'server-addresses': `${TYPE_PREFIX}.peering.PeeringServerAddresses`,
}

const TYPES = new Map(Object.entries(RESOURCE_URLS).map(([type, url]) => [url, type as PeerResourceType]))

export const resourceTypeOf = (url: string): PeerResourceType | undefined => TYPES.get(url)

const FIXED_IDS = {
  'service-list': 'exported-service-list',
  'trust-bundle': 'roots',
  'server-addresses': 'server-addrs',
}

export const resourceIdOf = (resource: PeerResource): string =>
  resource.type === 'service' ? resource.Name : FIXED_IDS[resource.type]

/** The largest message in either direction: what Consul's dialers accept. */
export const PEER_MESSAGE_BYTES_MAX = 8 << 20

/** The only operation. */
export const UPSERT = 1

/** The dialer's first message. `PeerID` is the acceptor's ID of the peering. */
export interface PeerOpen {
  PeerID: string
  StreamSecretID: string
  Remote: RemoteCluster | null
}

export interface PeerStatus {
  Code: number
  Message: string
}

/** Without a nonce, a subscription to a resource type. With one, an acknowledgement, or with `Error` a rejection. */
export interface PeerRequest {
  PeerID: string
  ResponseNonce: string
  ResourceURL: string
  Error: PeerStatus | null
}

/** `google.protobuf.Any`. */
export interface EncodedResource {
  TypeUrl: string
  Value: Uint8Array
}

export interface PeerResponse {
  Nonce: string
  ResourceURL: string
  ResourceID: string
  Resource: EncodedResource | null
  Operation: number
}

export type PeerMessage =
  | ({ type: 'open' } & PeerOpen)
  | ({ type: 'request' } & PeerRequest)
  | ({ type: 'response' } & PeerResponse)
  /** The sender has deleted the peering. */
  | { type: 'terminated' }
  /** `IntervalMs` says when the next is due. Consul leaves it 0, and ignores it. */
  | { type: 'heartbeat'; IntervalMs: number }
  /** Empty, or of a later version. It is ignored. */
  | { type: 'unknown' }
