/** Transactions: atomic batches of operations on keys, nodes, services and checks. */

import type { Index, Nanos } from '../base/text/units.ts'
import type { Node, NodeService } from './catalog/catalog.ts'
import type { DrainCommand } from './catalog/drain.ts'
import type { HealthCheck } from './catalog/health.ts'
import type { WithOrigin } from './catalog/origin.ts'
import type { ClockMs } from './kv/expiry.ts'
import type { DirEntry, KVOp } from './kv/kv.ts'
import type { Session } from './kv/session.ts'
import type { IntentionRequest } from './mesh/intention.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from './query.ts'

export type TxnKVVerb =
  KVOp | 'get' | 'get-or-empty' | 'get-tree' | 'check-session' | 'check-index' | 'check-not-exists'
export type TxnCatalogVerb = 'get' | 'set' | 'cas' | 'delete' | 'delete-cas'

/** For `cas`, `delete-cas` and `check-index`, `ModifyIndex` of the row is the index to compare with. */
export interface TxnKVOp {
  Verb: TxnKVVerb
  DirEnt: DirEntry
  /** In requests only; see `KVSRequest`. */
  ExpireAfter?: Nanos
  /**
   * In the log only: the first half of the put that follows (core/methods/kv/expiry.ts). It has no result of its own.
   */
  Touch?: boolean
}

export interface TxnNodeOp {
  Verb: TxnCatalogVerb
  Node: Node
}

export interface TxnServiceOp {
  Verb: TxnCatalogVerb
  /** Name of the node. */
  Node: string
  Service: NodeService
}

export interface TxnCheckOp {
  Verb: TxnCatalogVerb
  Check: HealthCheck
}

export interface TxnSessionOp {
  Verb: 'delete'
  Session: Session
}

/**
 * One field selects the operation. If several are set, the first in the order KV, Intention, Node, Service, Check,
 * Session wins.
 */
export interface TxnOp {
  KV: TxnKVOp | null
  /** Available only over RPC, not through the HTTP API. */
  Intention: IntentionRequest | null
  Node: TxnNodeOp | null
  Service: TxnServiceOp | null
  Check: TxnCheckOp | null
  Session: TxnSessionOp | null
}

export const NO_TXN_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }

const OP_FIELDS = Object.keys(NO_TXN_OP) as (keyof TxnOp)[]

/** The operation without the fields that the first one overrides. */
export function withoutIgnoredFields(op: TxnOp): TxnOp {
  const [first, second] = OP_FIELDS.filter((field) => op[field] !== null)
  return first === undefined || second === undefined ? op : { ...NO_TXN_OP, [first]: op[first] }
}

export interface TxnRequest extends WriteRequest, ToDatacenter {
  Ops: TxnOp[] | null
  /** Asks for `AppliedIndex`. A Proconsul extension that is not written to the log. */
  WantIndex?: boolean
  /** In the log only: the leader's reading of the expiry clock. */
  ExpiryClock?: ClockMs
  /** In the log only: drains to start or stop before the operations run. */
  Drains?: DrainCommand
  /** Set after decoding, on the servers where a caller may ask for the results. Others apply only the writes. */
  awaited?: true
}

export interface TxnReadRequest extends QueryOptions, ToDatacenter {
  Ops: TxnOp[] | null
}

/** Exactly one field is not null. Results of KV writes omit the value. */
export interface TxnResult {
  KV: DirEntry | null
  Node: Node | null
  Service: NodeService | null
  Check: HealthCheck | null
}

/** A KV entry without its value. */
export interface EntryHead {
  entry: DirEntry
  valueBytes: number
}

/** The KV entries, by `byteKey`. Reading a head does not copy the value. */
export interface Entries {
  get(key: string): DirEntry | undefined
  head(key: string): EntryHead | undefined
  heads(prefix: string): Iterable<EntryHead>
}

/** Entries that later writes do not affect. */
export interface PinnedEntries extends Entries {
  /** Idempotent. */
  release(): void
}

/** A read of one existing key or of a tree, not yet performed, with the entries as its operation saw them. */
export interface DeferredRead {
  key: string
  isTree: boolean
  entries: PinnedEntries
}

export type TxnPart = TxnResult | DeferredRead

/** A transaction that has run. Its receiver must call `releaseReads`. */
export interface TxnOutcome {
  /** Without the results of deferred reads. */
  response: TxnResponse
  /** If there are deferred reads: they and the other results, in the order of their operations. */
  parts?: TxnPart[]
  /** If it failed: whether only conditions were unmet, such as the index of a check-and-set. */
  isUnmet?: boolean
}

export function releaseReads(parts: readonly TxnPart[] = []): void {
  for (const part of parts) if ('entries' in part) part.entries.release()
}

export interface TxnError {
  /** Zero-based index of the failed operation. */
  OpIndex: number
  What: string
}

/** If there are errors, there are no results and nothing was applied. */
export interface TxnResponse {
  Results: TxnResult[] | null
  Errors: TxnError[] | null
}

export interface TxnApplyResponse extends TxnResponse {
  /** The Raft index of a committed transaction with `WantIndex`. Older servers omit it. */
  AppliedIndex?: Index
}

export interface TxnReadResponse extends TxnResponse, QueryMeta {}

export interface TxnMethods {
  'Txn.Apply': { args: TxnRequest & WithOrigin; reply: TxnApplyResponse }
  /** Returns no index and never blocks. */
  'Txn.Read': { args: TxnReadRequest; reply: TxnReadResponse }
}
