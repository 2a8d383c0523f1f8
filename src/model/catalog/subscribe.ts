/** Types of the event streams that client agents since Consul 1.10 use instead of blocking health queries. */
import type { Index, Millis } from '../../base/text/units.ts'
import type { CheckServiceNode } from './health-methods.ts'

/** Topics: instances by service name, or by the service for which they accept mesh connections. */
export const SERVICE_HEALTH = 1
export const SERVICE_HEALTH_CONNECT = 2
export type HealthTopic = typeof SERVICE_HEALTH | typeof SERVICE_HEALTH_CONNECT

/** The topic of the names of all services. */
export const SERVICE_LIST = 7

/** The kind of the config entries in each topic; null for the kinds of Consul Enterprise. */
export const ENTRY_TOPICS: ReadonlyMap<number, string | null> = new Map([
  [3, 'mesh'],
  [4, 'service-resolver'],
  [5, 'ingress-gateway'],
  [6, 'service-intentions'],
  [8, 'service-defaults'],
  [9, 'api-gateway'],
  [10, 'tcp-route'],
  [11, 'http-route'],
  [12, 'inline-certificate'],
  [13, 'bound-api-gateway'],
  [14, null],
  [15, null],
  [16, 'jwt-provider'],
])

export interface NamedSubject {
  Key: string
  Namespace: string
  Partition: string
  /** The peer from which the service is imported. */
  PeerName: string
}

export interface SubscribeRequest {
  Topic: number
  Token: string
  /** Index of the last event the subscriber received, or 0. */
  Index: Index
  Datacenter: string
  WildcardSubject: boolean
  NamedSubject: NamedSubject | null
  /** The service name, from senders that predate `NamedSubject`. */
  Key: string
  PeerName: string
  /** Proconsul only: a random number by which the subscriber asks for the stream's age; 0 for none. */
  WatchID?: number
  /** Proconsul only: the subscriber's qualified cluster ID. */
  Cluster?: string
  /** Proconsul only, with `Index`: the time since a server last served that view. */
  ViewAgeMs?: number
}

export const REGISTER = 0
export const DEREGISTER = 1

export interface ServiceHealthUpdate {
  Op: typeof REGISTER | typeof DEREGISTER
  /** For a deregistration: the service as it was, only the name of its node, and no checks. */
  CheckServiceNode: CheckServiceNode
}

/** Exactly one of the optional fields is set, besides Proconsul's own. */
export interface SubscribeEvent {
  Index: Index
  EndOfSnapshot?: boolean
  NewSnapshotToFollow?: boolean
  /** The changes made by one log entry. */
  EventBatch?: { Events: SubscribeEvent[] | null } | null
  ServiceHealth?: ServiceHealthUpdate | null
  /** Proconsul only, in the event that resumes a view: for how long the server has been running. */
  UptimeMs?: Millis
  /** Proconsul only, with `EndOfSnapshot`: the service has a failover. The subscription is reset when that changes. */
  HasFailover?: boolean
}
