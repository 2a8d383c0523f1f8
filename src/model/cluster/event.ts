/** User events, which are broadcast by gossip to all agents of a datacenter and buffered by each. */
import type { QueryMeta, QueryOptions, ToDatacenter } from '../query.ts'

export interface UserEvent {
  /** A UUID. */
  ID: string
  Name: string
  Payload: Uint8Array | null
  /** The filters are regular expressions; "" matches everything. */
  NodeFilter: string
  ServiceFilter: string
  /** Requires a service filter. */
  TagFilter: string
  Version: number
  /** Serf's Lamport time; 0 until the event is received by gossip. */
  LTime: number
}

export const EVENT_VERSION = 1

export interface EventFireRequest extends QueryOptions, ToDatacenter {
  Name: string
  /** The encoded event, including its name. */
  Payload: Uint8Array | null
}

export interface EventMethods {
  /** Served by any server, not only the leader. */
  'Internal.EventFire': { args: EventFireRequest; reply: QueryMeta }
}
