/** The record of use: who has used a service, a key or a token (docs/reference/callers.md). Consul does not have it. */
import type { Index, Millis, WallMs } from '../../base/text/units.ts'
import type { ToDatacenter } from '../query.ts'

/** From this feature level on, an agent reports the uses that it has served, and a server keeps the record. */
export const USE_RECORD_LEVEL = 14
/** The rows of one message between agents. With the limit on names, they fit the limits of an RPC's arguments. */
export const PAGE_ROWS_MAX = 1000
/** The accessor IDs about which another datacenter is asked in one call. */
export const PAGE_ACCESSORS_MAX = 10_000

/**
 * What was used, and what a row's name is:
 * - `request`: any request with the token; no name
 * - `service`: a lookup of the service's instances
 * - `key`, `prefix`: a read of the key, or of the values below the prefix
 * - `key-names`: a list of the names below the prefix
 * - `some-keys`, `some-services`: merged reads of keys below the prefix, and merged lookups of any service
 * - `agent-token`: an agent has the token as its own of this kind, such as `default`
 * - `instance`, `check`: the token has registered an instance of the service, or a check of the node
 * - `query`: the token is stored in the prepared query
 */
export const USE_KINDS = [
  ...(['request', 'service', 'key', 'prefix', 'key-names', 'some-keys', 'some-services'] as const),
  ...(['agent-token', 'instance', 'check', 'query'] as const),
] as const
export type UseKind = (typeof USE_KINDS)[number]

/** `rpc` is a call or stream of an agent that does not report, and `stored` a token that is kept for later use. */
export const USE_VIAS = ['http', 'dns', 'stream', 'proxy', 'grpc', 'rpc', 'stored'] as const
export type UseVia = (typeof USE_VIAS)[number]

/** One row of an answer. */
export interface CallerUse {
  Kind: UseKind
  /** `(hidden)` if the reader may not read it. */
  Name: string
  /** Of an instance, a check or a query. */
  ID: string
  /** Empty if ACLs are disabled. `(unknown)` if the token no longer existed, and `(other)` for merged tokens. */
  Accessor: string
  /** Empty unless the reader may read the token. */
  Description: string
  Datacenter: string
  /** The agent that served the caller; `(other)` if rows were merged. */
  Node: string
  /** `(other)` if rows were merged. */
  Address: string
  Via: UseVia
  /** RFC 3339. */
  FirstTime: string
  LastTime: string
  /** The index that a reader of keys last got; 0 if it is not known. */
  Index: Index
  /**
   * `current` or `outdated`: whether the reader has the latest version of the keys in question. `held` or `released`:
   * whether the token is still stored there. Otherwise empty.
   */
  State: '' | 'current' | 'outdated' | 'held' | 'released'
}

export type UseGapKind =
  'older-agents' | 'silent-agents' | 'dropped' | 'merged' | 'lost' | 'paused' | 'exported' | 'datacenter'

/** Something that the record could not see. */
export interface UseGap {
  Kind: UseGapKind
  Datacenter: string
  /** The number of agents, for the kinds that concern agents. */
  Count: number
  /** The first of them that the reader may read. */
  Nodes: string[]
  /** When it ended, in RFC 3339; empty if it lasts. */
  Until: string
  /** Why a datacenter has not reported. */
  Error: string
}

export interface UseCoverage {
  /** What has no row was not seen since this time, in RFC 3339. */
  Since: string
  Gaps: UseGap[]
}

export interface CallerUses extends UseCoverage {
  /** The latest first. */
  Callers: CallerUse[]
  /** The number of further rows. */
  Omitted: number
}

export interface UnseenToken {
  AccessorID: string
  /** In RFC 3339: its last use, or else its creation or the start of the record, whichever is later. */
  NotSeenSince: string
}

export interface UnseenTokens extends UseCoverage {
  /** Empty if the record does not reach back far enough. */
  Tokens: UnseenToken[]
  /** The number of global tokens that are left out because another datacenter cannot tell. */
  Undecided: number
}

interface UseRequest extends ToDatacenter {
  Token?: string
  /** Set between datacenters: no further one is asked. */
  Local: boolean
}

export interface CallersRequest extends UseRequest {
  Of: 'service' | 'key' | 'accessor'
  /** A key that is empty or ends with a slash stands for all keys with that prefix. */
  Name: string
}

export interface UnseenRequest extends UseRequest {
  ForMs: Millis
  /** With `Local`: the global tokens in question. */
  Accessors: string[]
}

/** A use as an agent reports it. Times are ages, since the clocks of agents may be wrong. */
export interface ReportedUse {
  Kind: UseKind
  Name: string
  ID: string
  /** The server turns it into an accessor ID, so that the agent need not look up the tokens that it only forwards. */
  Secret: string
  /** Empty for several. */
  Address: string
  Via: UseVia
  FirstAgeMs: Millis
  LastAgeMs: Millis
  Index: Index
  /** Whether the read has returned anything, which proves that it was allowed. */
  Found: boolean
}

export interface UseReport extends ToDatacenter {
  Token?: string
  Node: string
  Uses: ReportedUse[]
  /** Whether this is the first page of a report, which starts with the tokens that the agent stores. */
  IsFirst: boolean
  /** Whether the agent has had no room for some uses. */
  HasDropped: boolean
}

/** A row of a server's record. */
export interface UseRow {
  kind: UseKind
  name: string
  id: string
  accessor: string
  /** Both are empty in a row into which others were merged. */
  node: string
  address: string
  via: UseVia
  firstAt: WallMs
  lastAt: WallMs
  /** The outcome of the read at `indexAt`. */
  index: Index
  found: boolean
  indexAt: WallMs
}

/**
 * What a server knows about its record's completeness:
 * - `recording`: a server kept the record throughout this time; the name is its start
 * - `report`, `dropped`: the agent has reported, or has had to drop uses
 * - `older-agent`: the agent was a member, and of a version that does not report
 * - `left-silent`: the agent left or failed without a recent report
 * - `lost`: uses of any token may be missing
 * - `crowded`: uses of the tokens of this group (core/use/groups.ts) may be missing
 * - `restored`: the state was replaced by a snapshot
 */
export interface UseNote {
  kind: 'recording' | 'report' | 'dropped' | 'older-agent' | 'left-silent' | 'lost' | 'crowded' | 'restored'
  name: string
  firstAt: WallMs
  lastAt: WallMs
}

/** A part of a record, for a file or another server. Merging one is idempotent and commutative. */
export interface UsePage {
  Rows: UseRow[]
  Notes: UseNote[]
}

export interface UseMergeRequest extends UsePage, ToDatacenter {
  /** The sender's name, and a secret that the receiver has it confirm at its own address. */
  From: string
  Secret: string
  /** The receiver ignores a page for another epoch: it has restarted since, and may lack earlier pages. */
  Epoch: string
}

export interface UseMethods {
  'Callers.List': { args: CallersRequest; reply: CallerUses }
  'Callers.NotSeen': { args: UnseenRequest; reply: UnseenTokens }
  /** Returns what tells the server's process from any other. */
  'Callers.Report': { args: UseReport; reply: { Keeper: string } }
  /** Between servers. Returns the receiver's epoch. */
  'Callers.Merge': { args: UseMergeRequest; reply: { Epoch: string } }
  /** Between servers: whether the secret is that of the server that is called. */
  'Callers.Confirm': { args: ToDatacenter & { Secret: string }; reply: boolean }
}

export const OTHER = '(other)'

export const isPrefix = (key: string): boolean => key === '' || key.endsWith('/')
