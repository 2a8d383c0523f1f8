/** The history of the catalog, and its notifications (docs/reference/history.md). Consul has neither. */
import type { Index, Millis, WallMs } from '../../base/text/units.ts'
import type { Imported, QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from '../query.ts'
import type { Cause } from './origin.ts'

/** Files store the position in this list, so a new type goes at the end. */
export const EVENT_TYPES = [
  'instance-registered',
  'instance-deregistered',
  'node-registered',
  'node-deregistered',
  'health',
  'check-removed',
  'maintenance-started',
  'maintenance-ended',
  'drain-started',
  'drain-ended',
  'leader',
  'gap',
  'tag-added',
  'tag-removed',
  'failover-started',
  'failover-ended',
] as const

export type EventType = (typeof EVENT_TYPES)[number]

/** Why a server lacks a part of the history. */
export type GapCause = 'not-recorded' | 'snapshot' | 'lost' | 'retention'

/** Orders events, and is the same on all servers: the index of the log entry, and the place among its events. */
export interface EventPosition {
  Index: Index
  Position: number
}

/** A field that does not apply to the type is empty. */
interface EventFields {
  Type: EventType
  /** The node, or the new leader. */
  Node: string
  ServiceName: string
  ServiceID: string
  /** Of the instance, with its port, or of the node. */
  Address: string
  CheckID: string
  CheckName: string
  /** The check's status from now on; "" if it was removed. */
  Status: string
  /** The check's status before; "" if it was added. */
  Previous: string
  Output: string
  Cause: Cause | GapCause | ''
  /** The token of the request. */
  AccessorID: string
  TokenDescription: string
  /** The address from which the request came. */
  CallerAddress: string
  /** If an agent has reported `AccessorID`: the token with which it did so, which the servers have verified. */
  ReportedBy: string
  /** Of a drain. Maintenance has only a reason. */
  Author: string
  Reason: string
  /** For an event of a whole node: the services that it affects. */
  Services: readonly string[]
  /** The instance or check was removed because its node was. */
  WithNode: boolean
  /** The number of earlier changes of a flapping check that this event stands for. */
  Repeats: number
  /** The leader gave no time, so `Time` is when this server applied the change. */
  Approximate: boolean
  PeerName: string
}

export interface StoredEvent extends EventPosition, EventFields {
  Time: WallMs
  /** When the gap or the repeats began; 0 if that is unknown or does not apply. */
  Since: WallMs
  /** For a check or drain of a whole node: the instances that it affects. Only filters use them. */
  Instances: readonly (readonly [service: string, id: string])[]
  Tags: readonly string[]
  /** Who had logged in for the token `AccessorID`. */
  Identity: string
  /** The datacenter of a failover. */
  Target: string
}

/** An event in the HTTP API and in notifications, with RFC 3339 times. */
export interface HistoryEvent extends EventFields {
  ID: string
  Time: string
  Since: string | null
  /** The tags that were added or removed, or those of an instance that was registered or deregistered. */
  Tags?: readonly string[]
  /** Who had logged in for the token of the request. Absent for other tokens, and if the reader may not see it. */
  Identity?: string
  /** The datacenter that a name has failed over to, or is no longer answered from. */
  Target?: string
}

/** Files store the fields in this order, so a new field goes at the end. */
export const NO_EVENT: StoredEvent = {
  Index: 0,
  Position: 0,
  Time: 0,
  Type: 'gap',
  Node: '',
  ServiceName: '',
  ServiceID: '',
  Address: '',
  AccessorID: '',
  CheckID: '',
  CheckName: '',
  Status: '',
  Previous: '',
  Output: '',
  Cause: '',
  TokenDescription: '',
  CallerAddress: '',
  ReportedBy: '',
  WithNode: false,
  Services: [],
  Author: '',
  Reason: '',
  Repeats: 0,
  Since: 0,
  Approximate: false,
  PeerName: '',
  Instances: [],
  Tags: [],
  Identity: '',
  Target: '',
}

/** The first result of a check that was registered as critical, if that is a failure. It changes no status. */
export const isFirstFailure = ({
  Type,
  Status,
  Previous,
}: Pick<EventFields, 'Type' | 'Status' | 'Previous'>): boolean => Type === 'health' && Status === Previous

/** It is about a service's name, and has no node or instance. */
export const isFailoverEvent = ({ Type }: Pick<EventFields, 'Type'>): boolean => Type.startsWith('failover-')

/** Behind all events of an index. A gap has this position, at the last index that it covers. */
export const END_OF_INDEX = 999_999_999

export const endOf = (Index: Index): EventPosition => ({ Index, Position: END_OF_INDEX })

export function comparePositions(a: EventPosition, b: EventPosition): number {
  return a.Index - b.Index || a.Position - b.Position
}

export function eventId({ Index, Position }: EventPosition): string {
  return Position === END_OF_INDEX ? `${Index}` : `${Index}.${Position}`
}

/** @returns undefined unless the text is an index or the ID of an event */
export function parseEventId(id: string): EventPosition | undefined {
  const [, index, position] = /^(\d{1,15})(?:\.(\d{1,9}))?$/.exec(id) ?? []
  return index === undefined ? undefined : { Index: Number(index), Position: Number(position ?? END_OF_INDEX) }
}

export function publicEvent(event: StoredEvent): HistoryEvent {
  const {
    Index: _index,
    Position: _position,
    Instances: _instances,
    Time,
    Since,
    Tags,
    Identity,
    Target,
    ...fields
  } = event
  const since = Since === 0 ? null : new Date(Since).toISOString()
  return {
    ID: eventId(event),
    Time: new Date(Time).toISOString(),
    ...fields,
    Since: since,
    ...(Tags.length > 0 && { Tags }),
    ...(Identity !== '' && { Identity }),
    ...(Target !== '' && { Target }),
  }
}

export const PAGE_EVENTS = 100
export const PAGE_EVENTS_MAX = 1000

/** Each field narrows the selection, unless it is empty. Without `After`, the page has the latest events. */
export interface HistoryRequest extends QueryOptions, ToDatacenter, Imported {
  Node: string
  ServiceName: string
  ServiceID: string
  Since: WallMs
  Until: WallMs
  /** Event IDs. */
  After: string
  Before: string
  Limit: number
}

export interface HistoryPage {
  /** Oldest first. Gaps are listed whatever the selection is. */
  Events: HistoryEvent[]
  /** Whether more events may match: later ones if the request had `after`, and otherwise earlier ones. */
  More: boolean
  /** The `before` and the `after` of the adjacent pages. */
  Before: string
  After: string
  /** Whether the token may read all nodes and services. If not, events may be hidden. */
  Complete: boolean
  /** The server whose history this is; "" if the token may not read its node. */
  Server: string
}

export interface DestinationStatus {
  Name: string
  Format: string
  /** The number of attempts that have failed since the last delivery. */
  Failures: number
  LastError: string
  FailingSince: string | null
  LastDelivery: string | null
  /** The number of events that this leader has skipped, because the receiver refused their content. */
  Skipped?: number
  /** The ID of the last of them, and the receiver's reason. */
  LastSkipped?: string
}

export interface HistoryStatus {
  Server: string
  Enabled: boolean
  Bytes: number
  MaxBytes: number
  /** The server has no earlier events. */
  OldestTime: string | null
  /** Why the files cannot be written at present; "" if they can. */
  DiskError: string
  /** Only the leader delivers, so a follower reports no attempts. */
  Destinations: DestinationStatus[]
}

/** Replies are JSON, which agents pass on unchanged, so that they need not know the fields of later versions. */
export interface HistoryMethods {
  'History.List': { args: HistoryRequest; reply: QueryMeta & { Page: string } }
  'History.Status': { args: QueryOptions & ToDatacenter; reply: { Status: string } }
  /** `Error` is "" if the receiver has accepted the sample. */
  'History.Notify': { args: WriteRequest & ToDatacenter & { Name: string }; reply: { Found: boolean; Error: string } }
}

/** Changes that are further apart do not count as flapping. */
export const FLAP_WINDOW_MS: Millis = 10 * 60_000
