/**
 * When health checks changed their status. The catalog stores no times, so they come from each server's
 * history (docs/internals/history.md). Consul has no such method.
 */
import type { WallMs } from '../../base/text/units.ts'
import type { Imported, QueryMeta, QueryOptions, ToDatacenter } from '../query.ts'

/** A check's status, and when it got it. */
export interface TimedCheck<Timestamp = WallMs> {
  Node: string
  CheckID: string
  Name: string
  /** "" for a node check. */
  ServiceID: string
  ServiceName: string
  /** The peer that the check was imported from; "" for a local one. */
  PeerName: string
  /** "" if the check was deregistered. */
  Status: string
  /** The first 512 characters. */
  Output: string
  Time: Timestamp
  /** If false, the status is at least as old as `Time`: the server did not see it change, or saw it late. */
  Exact: boolean
}

export interface HealthChange<Timestamp = WallMs> extends TimedCheck<Timestamp> {
  /** The status before; "" if the check was registered. */
  Previous: string
  /** Set if the check of a drain or of maintenance was removed with its instance or node, which does not end either. */
  WithTarget?: boolean
}

export interface HealthHistory<Timestamp = WallMs> {
  /** Up to 1,000 checks that are not passing: critical before warning, and within each, node checks first. */
  Failing: TimedCheck<Timestamp>[]
  /** How many are not passing, including those beyond that limit. */
  FailingCount: number
  /** The latest 100 changes to or from `warning` or `critical`, newest first. */
  Changes: HealthChange<Timestamp>[]
  /** The server lists no earlier change. */
  RecordedSince: Timestamp
  /** Whether the token may read all nodes and services. If not, failures may be hidden. */
  Complete: boolean
}

/** With a node or a service, the result has only the checks of the catalog that `PeerName` names. */
export interface HealthHistoryRequest extends QueryOptions, ToDatacenter, Imported {
  /** Only the checks of this node and its services. */
  Node?: string
  /** Only the checks of this service, of its proxies and of their nodes. */
  ServiceName?: string
}

export interface IndexedHealthHistory extends QueryMeta, HealthHistory {}
