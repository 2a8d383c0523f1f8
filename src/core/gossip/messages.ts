/**
 * Types of memberlist's and Serf's messages, and the codec interface. The cores need the codec because they fill
 * packets by encoded size. Fields keep their wire names; addresses are IP strings, normalised by the codec. Source:
 * docs/internals/memberlist.md, docs/internals/serf.md.
 */
import type { Coordinate } from '../../model/catalog/coordinate.ts'
import type { Member } from '../../model/cluster/member.ts'

/** `[protocol min, max, current, delegate min, max, current]`. */
export type Vsn = Uint8Array

export interface Ping {
  type: 'ping'
  SeqNo: number
  /** The intended recipient; other nodes do not reply. "" matches any node. */
  Node: string
  /** "" means to reply to the packet's source address. */
  SourceAddr: string
  SourcePort: number
  SourceNode: string
}

export interface IndirectPing {
  type: 'indirectPing'
  SeqNo: number
  Target: string
  Port: number
  Node: string
  /** Whether the requester wants a nack on failure. */
  Nack: boolean
  SourceAddr: string
  SourcePort: number
  SourceNode: string
}

export interface Ack {
  type: 'ackResp'
  SeqNo: number
  Payload: Uint8Array | null
  /** Our extension, which other implementations ignore. */
  ClusterID?: string
}

export interface Nack {
  type: 'nackResp'
  SeqNo: number
}

export interface Suspect {
  type: 'suspect'
  Incarnation: number
  Node: string
  From: string
}

export interface Dead {
  type: 'dead'
  Incarnation: number
  Node: string
  From: string
}

export interface Alive {
  type: 'alive'
  Incarnation: number
  Node: string
  Addr: string
  Port: number
  Meta: Uint8Array | null
  Vsn: Vsn | null
}

/** Wraps a Serf message, in a packet or alone on a stream. */
export interface UserMessage {
  type: 'user'
  body: Uint8Array
}

export type PacketMessage = Ping | IndirectPing | Ack | Nack | Suspect | Dead | Alive | UserMessage

/** Node states in a push/pull. Suspect (1) and dead (2) are both merged as suspicions and need no constant. */
export const NODE_ALIVE = 0
export const NODE_SUSPECT = 1
export const NODE_DEAD = 2
export const NODE_LEFT = 3

export interface NodeState {
  Name: string
  Addr: string
  Port: number
  Meta: Uint8Array | null
  Incarnation: number
  State: number
  Vsn: Vsn | null
}

export interface PushPull {
  type: 'pushPull'
  Join: boolean
  nodes: NodeState[]
  /** A Serf message, or empty. */
  userState: Uint8Array
}

export interface StreamError {
  type: 'err'
  Error: string
}

export type StreamMessage = PushPull | Ping | Ack | UserMessage | StreamError

export interface LeaveIntent {
  type: 'leave'
  LTime: number
  Node: string
  Prune: boolean
}

export interface JoinIntent {
  type: 'join'
  LTime: number
  Node: string
}

export interface UserEvents {
  LTime: number
  Events: { Name: string; Payload: Uint8Array | null }[]
}

export interface SerfPushPull {
  type: 'pushPull'
  LTime: number
  StatusLTimes: Record<string, number>
  LeftMembers: string[]
  EventLTime: number
  /** The whole ring buffer of recent user events, with null for slots without events. */
  Events: (UserEvents | null)[]
  QueryLTime: number
}

export interface UserEvent {
  type: 'userEvent'
  LTime: number
  Name: string
  Payload: Uint8Array | null
  /** Whether the event may be coalesced with others of the same name before delivery. */
  CC: boolean
}

export interface Query {
  type: 'query'
  LTime: number
  ID: number
  Addr: string
  Port: number
  SourceNode: string
  Filters: Uint8Array[] | null
  Flags: number
  RelayFactor: number
  /** Nanoseconds. */
  Timeout: number
  Name: string
  Payload: Uint8Array | null
}

/** In a query, requests an ack. In a response, marks it as an ack. */
export const FLAG_ACK = 1
export const FLAG_NO_BROADCAST = 2

export interface QueryResponse {
  type: 'queryResponse'
  LTime: number
  ID: number
  From: string
  Flags: number
  Payload: Uint8Array | null
}

/** The response to a name conflict query: the member as the responder knows it. */
export interface ConflictResponse extends Member {
  type: 'conflictResponse'
}

export interface KeyRequest {
  type: 'keyRequest'
  Key: Uint8Array | null
}

export interface KeyResponse {
  type: 'keyResponse'
  Result: boolean
  Message: string
  /** Base64-encoded. */
  Keys: string[] | null
  PrimaryKey: string
}

export interface Relay {
  type: 'relay'
  DestAddr: { IP: string; Port: number }
  DestName: string
  /** The complete message, including its type byte. */
  body: Uint8Array
}

export type SerfMessage =
  | LeaveIntent
  | JoinIntent
  | SerfPushPull
  | UserEvent
  | Query
  | QueryResponse
  | ConflictResponse
  | KeyRequest
  | KeyResponse
  | Relay

export type Filter = { kind: 'nodes'; names: string[] } | { kind: 'tag'; tag: string; expr: string }

/** Encodes and decodes messages. Decoders throw only on malformed input. */
export interface GossipCodec {
  /** Includes the type byte, as needed for a compound packet. */
  encode(message: PacketMessage): Uint8Array
  encodeSerf(message: SerfMessage): Uint8Array
  decodeSerf(bytes: Uint8Array): SerfMessage
  encodeTags(tags: Readonly<Record<string, string>>): Uint8Array
  decodeTags(meta: Uint8Array | null): Record<string, string>
  encodeFilter(filter: Filter): Uint8Array
  /** Returns undefined for an unknown filter type. */
  decodeFilter(bytes: Uint8Array): Filter | undefined
  /** Encodes an ack's payload, including the version byte. */
  encodeCoordinate(coordinate: Coordinate): Uint8Array
  /** Returns undefined for an unknown version. */
  decodeCoordinate(payload: Uint8Array): Coordinate | undefined
}
