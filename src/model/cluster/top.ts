/** The callers that cause load: `consul operator top`, its endpoints and its RPC method. Consul does not have them. */
import type { ToDatacenter } from '../query.ts'

export const TOP_DIMENSIONS = ['accessor', 'address', 'method', 'node'] as const
export type TopDimension = (typeof TOP_DIMENSIONS)[number]
export const TOP_DIMENSIONS_DEFAULT: readonly TopDimension[] = ['accessor', 'address', 'method']

/** `time` is that of all threads, and `bytes` those of both directions. */
export const TOP_SORTS = ['time', 'requests', 'bytes', 'watches'] as const
export type TopSort = (typeof TOP_SORTS)[number]

export const TOP_LIMIT_DEFAULT = 20
export const TOP_LIMIT_MAX = 1000

export interface TopUsage {
  Requests: number
  MainThreadMs: number
  /** Time on a server's read workers. */
  WorkerMs: number
  BytesIn: number
  BytesOut: number
  /** Blocking queries and streams that are open now. */
  Watches: number
}

/**
 * A dimension by which callers are not grouped is "". `(other)` is the sum of the callers that are too light to list.
 */
export interface TopCaller extends TopUsage {
  Node: string
  /** `(unknown)` for a token that does not exist, or no longer; "" without ACLs. */
  Accessor: string
  /** The token's description, if the reader may read the token. */
  Description: string
  Address: string
  Method: string
}

export interface TopAgent {
  Node: string
  /** How far back its figures go. */
  WindowSeconds: number
  /** Why it does not report; "" if it does. */
  Error: string
}

export interface TopReport {
  /** The heaviest first. */
  Callers: TopCaller[]
  /** Of all callers, also those beyond the limit. */
  Total: TopUsage
  Agents: TopAgent[]
}

export interface TopQuery {
  Token?: string
  GroupBy: TopDimension[]
  Sort: TopSort
  Limit: number
}

export interface TopRequest extends TopQuery, ToDatacenter {
  /** The name of one server; "" for all. */
  Node: string
  /** Set between servers: the receiver reports only its own callers. */
  Local: boolean
}
