/**
 * Drains, which take an instance or a node out of service without its agent (docs/internals/drains.md). Consul does not
 * have them.
 */
import { DRAIN_AUTHOR_CHARS_MAX, DRAIN_DAYS_MAX, DRAIN_REASON_CHARS_MAX } from '../../base/limits/table.ts'
import { hasControls } from '../../base/text/controls.ts'
import { type Millis, NANOS_PER_MS, type Nanos, type WallMs } from '../../base/text/units.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from '../query.ts'

const DAY_MS: Millis = 24 * 3_600_000

/** A drain without an end is removed once its target has been missing for this long, as a failed node is. */
export const MISSING_TARGET_MS: Millis = 3 * DAY_MS

/** For a whole node, `ServiceID` and `ServiceName` are "". */
export interface DrainTarget {
  Node: string
  ServiceID: string
  ServiceName: string
}

export interface StoredDrain extends DrainTarget {
  ID: string
  Reason: string
  /** Who the caller says it is. */
  Author: string
  /** The token of the request; "" without ACLs, and in a list for a token that may not see it. */
  AccessorID: string
  /** Who had logged in for that token. Absent for other tokens, and in a list for a token that may not see it. */
  Identity?: string
  StartedAt: WallMs
  /** 0 if it lasts until it is stopped. */
  EndsAt: WallMs
}

export interface ListedDrain extends StoredDrain {
  /** Whether the target is in the catalog. If it is not, the drain applies when it returns. */
  Registered: boolean
}

/** A drain in the HTTP API, with RFC 3339 times. */
export interface Drain extends Omit<ListedDrain, 'StartedAt' | 'EndsAt'> {
  StartedAt: string
  /** Null if it lasts until it is stopped. */
  EndsAt: string | null
}

/** The part of a logged transaction that starts or stops drains. */
export interface DrainCommand {
  Start: StoredDrain[]
  /** Starts them even if a service loses its last healthy instance. */
  Force: boolean
  Stop: StoredDrain[]
}

/** `Node` alone selects the node itself. Otherwise, each field that is not "" narrows a selection of instances. */
export interface DrainOrder extends DrainTarget {
  Tag: string
  Reason: string
  Author: string
  /** 0 for no end. */
  Duration: Nanos
  Force: boolean
  DryRun: boolean
}

export const NO_DRAIN_ORDER: DrainOrder = {
  Node: '',
  ServiceID: '',
  ServiceName: '',
  Tag: '',
  Reason: '',
  Author: '',
  Duration: 0,
  Force: false,
  DryRun: false,
}

export interface DrainStartRequest extends DrainOrder, WriteRequest, ToDatacenter {}

export interface DrainStartReply {
  /** Empty if nothing matches, or if `LastHealthy` has prevented the start. */
  Drains: ListedDrain[]
  /**
   * The services that would lose their last healthy instance, with "" for those that the token may not read. Empty
   * after a start.
   */
  LastHealthy: string[]
}

export interface DrainStopRequest extends WriteRequest, ToDatacenter {
  ID: string
}

export interface DrainListRequest extends QueryOptions, ToDatacenter {
  /** Each narrows the list, unless it is "". */
  Node: string
  ServiceName: string
  /**
   * Set by the agent of `Node`. The query then wakes only for that node's drains, and `node:write` suffices to learn
   * their targets.
   */
  ForAgent?: boolean
}

export interface IndexedDrains extends QueryMeta {
  Drains: ListedDrain[]
}

export interface DrainMethods {
  'Drain.Start': { args: DrainStartRequest; reply: DrainStartReply }
  'Drain.Stop': { args: DrainStopRequest; reply: { Found: boolean } }
  'Drain.List': { args: DrainListRequest; reply: IndexedDrains }
}

/** Tells apart the drains that one author has on a target: `root`, `root (2)`. */
export const numberedAuthor = (author: string, number: number) =>
  number === 1 ? author : `${author} (${number})`.trimStart()
export const unnumberedAuthor = (author: string) => author.replace(/(?:^| )\(\d+\)$/, '')
/** A number alone names nobody. */
export const shownAuthor = (author: string) => (unnumberedAuthor(author) === '' ? '' : author)

/** @returns what is wrong with the order, if anything */
export function drainOrderError(order: DrainOrder): string | undefined {
  const { Node, ServiceName, Tag, Reason, Author, Duration } = order
  if (Node === '' && ServiceName === '') return 'A drain needs a service name or a node'
  if (Tag !== '' && ServiceName === '') return 'A tag selects instances only together with a service name'
  if (Reason.trim() === '') return 'A drain needs a reason'
  const durationMs = Duration / NANOS_PER_MS
  if (Duration !== 0 && !(durationMs >= 1000 && durationMs <= DRAIN_DAYS_MAX * DAY_MS))
    return `The duration of a drain must be between 1s and ${DRAIN_DAYS_MAX} days`
  return lineError('reason', Reason, DRAIN_REASON_CHARS_MAX) ?? lineError('author', Author, DRAIN_AUTHOR_CHARS_MAX)
}

/** Such text is printed by other people's tools, in which it must not forge lines or move the cursor. */
function lineError(what: string, text: string, charsMax: number): string | undefined {
  if (text.length > charsMax) return `The ${what} of a drain is limited to ${charsMax} characters`
  return hasControls(text) ? `The ${what} of a drain must be one line without control characters` : undefined
}
