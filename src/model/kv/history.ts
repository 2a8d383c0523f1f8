/** The history of the key/value store: versions, retention, restores and changes. Consul has none of this. */
import type { Index, Millis, WallMs } from '../../base/text/units.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from '../query.ts'
import type { DirEntry, KeyRequest } from './kv.ts'

/** A key as one change left it. A deletion has only `Key` and `ModifyIndex` of the entry's fields. */
export interface KeyVersion extends Omit<DirEntry, 'ExpiresAt' | 'Deadline'> {
  Deleted: boolean
  /** The leader's clock; 0 if unknown, as for a value that predates the history. */
  Time: WallMs
  /** The token that made the change; "" without ACLs, for the leader's own changes, and if unknown. */
  AccessorID: string
  /** Who had logged in for that token. Replies have it only after `withVisibleAuthors`. */
  Identity?: string
}

/** A point in the past: the state after the Raft index `Index`, or else after all changes up to `Time`. */
export type HistoryPoint = { Index: Index; Time?: undefined } | { Time: WallMs; Index?: undefined }

/** Why a point cannot be read, and the oldest point from which on all can. */
export interface HistoryGone {
  Reason: string
  /** 0 for a gap that affects only times. */
  OldestIndex: Index
  /** 0 if unknown. */
  OldestTime: WallMs
}

/** The limits of the history under a prefix. The rule with the longest prefix applies to a key. */
export interface RetentionRule {
  Prefix: string
  /** Versions per key, including the current one: 1 excludes the prefix from the history, and 0 is unlimited. */
  Versions: number
  /** How long a version is retained after it was replaced; 0 is unlimited. */
  AgeMs: Millis
  /** Total size of the earlier versions under the rule. */
  Bytes: number
}

export interface RetentionStatus extends RetentionRule {
  UsedVersions: number
  UsedBytes: number
  /** No point before this one can be read for the whole prefix. */
  OldestIndex: Index
  OldestTime: WallMs
}

/** `Bytes` of a rule that does not set it. */
export const RETENTION_BYTES_DEFAULT = 256 << 20
export const RETENTION_RULES_MAX = 256
/** Retention in dev mode, until it is changed. */
export const DEV_RETENTION: RetentionRule = { Prefix: '', Versions: 100, AgeMs: 0, Bytes: 64 << 20 }

const PREFIX_LENGTH_MAX = 1024

/** Why a rule cannot be set, if it cannot. */
export function retentionError({ Prefix, Versions, AgeMs, Bytes }: RetentionRule): string | undefined {
  const limits = [Versions, AgeMs, Bytes]
  if (!limits.every((limit) => Number.isSafeInteger(limit) && limit >= 0)) return 'limits must be whole numbers from 0'
  if (limits.every((limit) => limit === 0)) return 'set at least one of versions, age and bytes'
  return Prefix.length > PREFIX_LENGTH_MAX ? `the prefix is longer than ${PREFIX_LENGTH_MAX} characters` : undefined
}

export interface KeyHistoryRequest extends KeyRequest {
  /** Lists only versions below this index; 0 for all. */
  Before: Index
  /** 0 for all. */
  Limit: number
}

export interface IndexedKeyVersions extends QueryMeta {
  Versions: KeyVersion[] | null
}

export interface DeletedKeysRequest extends KeyRequest {
  /** At most `DELETED_KEYS_MAX`, which 0 also means. */
  Limit: number
}

export const DELETED_KEYS_MAX = 1000

/** `At` is an index or, with `ByTime`, a time in milliseconds. */
export interface PointRequest {
  At: number
  ByTime: boolean
}

export function pointOf({ At, ByTime }: PointRequest): HistoryPoint {
  return ByTime ? { Time: At } : { Index: At }
}

export interface KeyAtRequest extends KeyRequest, PointRequest {
  Recurse: boolean
  /** Returns `Keys` instead of `Entries`, as `KVS.ListKeys` does. */
  KeysOnly: boolean
  Separator: string
}

export interface IndexedPastEntries extends QueryMeta {
  Entries: DirEntry[] | null
  Keys: string[] | null
  Gone: HistoryGone | null
}

export interface KeyChangesRequest extends KeyRequest {
  /** Lists the changes with a higher index. */
  After: Index
  /** If set, also lists the changes of the index `After` with a greater key. */
  AfterKey: string
  /** The `Checked` of the previous batch, which spares the server another scan of the backlog. */
  Checked?: Index
  /** Lists nothing, and returns the position of the present. */
  Now: boolean
  /** The size of a batch; 0 for the default. */
  Limit: number
}

export interface IndexedKeyChanges extends QueryMeta {
  /** By index, then by key. */
  Changes: KeyVersion[] | null
  /** The `After` and `AfterKey` of the next request. */
  Through: Index
  ThroughKey: string
  /** No change after this batch had been dropped at this index. */
  Checked: Index
  /** Whether the limit cut the batch short. */
  More: boolean
  Gone: HistoryGone | null
}

export interface KeyRestoreRequest extends WriteRequest, ToDatacenter, PointRequest {
  Key: string
  Recurse: boolean
  DryRun: boolean
  /** Leaves alone the prefixes inside the tree that keep no history, instead of failing. */
  SkipExcluded?: boolean
}

export interface RestoredKey {
  Key: string
  Action: 'create' | 'update' | 'delete'
}

export interface KeyRestoreReply {
  /** The index of the restore; 0 if nothing was written. A restore to the index before it undoes it. */
  Index: Index
  Created: number
  Updated: number
  Deleted: number
  /** Up to `RESTORED_KEYS_LISTED` changes, by key. Deletions have precedence, and then updates. */
  Changes: RestoredKey[] | null
  /** The prefixes that `SkipExcluded` left alone. */
  Skipped?: string[] | null
  Gone: HistoryGone | null
  /** Why nothing was restored: a key is locked or keeps changing, or the restore is too large. */
  Conflict: string
}

export const RESTORED_KEYS_LISTED = 1000

export interface KeyPurgeRequest extends WriteRequest, ToDatacenter {
  Key: string
  Recurse: boolean
}

export interface RetentionRequest extends WriteRequest, ToDatacenter {
  Op: 'set' | 'delete'
  Rule: RetentionRule
}

export interface IndexedRetention extends QueryMeta {
  Rules: RetentionStatus[] | null
}

/** The log command that maintains the history. It never changes a key, so servers without history skip it. */
export interface KVHistoryCommand {
  Op: 'rules' | 'compact' | 'purge'
  /** All rules. */
  Rules: RetentionRule[] | null
  /** 0 for new rules. Otherwise the leader repeats those set at this index, for servers that have missed them. */
  RulesIndex: Index
  /** No history starts before this index, at which the leader's state may have been restored from a snapshot. */
  LoadedIndex: Index
  /** What to purge. */
  Key: string
  Recurse: boolean
}

export const NO_HISTORY_COMMAND: KVHistoryCommand = {
  Op: 'compact',
  Rules: null,
  RulesIndex: 0,
  LoadedIndex: 0,
  Key: '',
  Recurse: false,
}

export interface RestoreOp {
  Verb: 'cas' | 'delete-cas'
  DirEnt: Pick<DirEntry, 'Key' | 'Value' | 'Flags' | 'LockIndex' | 'ModifyIndex'>
}

/** Some encoded operations of a restore. */
export interface RestoreRun {
  bytes: Uint8Array
  /** @throws ConsulError if they are malformed */
  ops(): Iterable<RestoreOp>
}

/** The writes of a restore, one per key, in key order. In the log it is a transaction (wire/raft/restore.ts). */
export interface KVRestoreCommand {
  /** Of all its keys. */
  Prefix: string
  Count: number
  Runs: RestoreRun[]
}

export interface KVHistoryMethods {
  'KVS.History': { args: KeyHistoryRequest; reply: IndexedKeyVersions }
  /** The deletions of the keys with the prefix `Key` that can be restored, newest first. */
  'KVS.Deleted': { args: DeletedKeysRequest; reply: IndexedKeyVersions }
  'KVS.GetAt': { args: KeyAtRequest; reply: IndexedPastEntries }
  'KVS.Changes': { args: KeyChangesRequest; reply: IndexedKeyChanges }
  'KVS.Restore': { args: KeyRestoreRequest; reply: KeyRestoreReply }
  /** Returns the number of versions removed. */
  'KVS.Purge': { args: KeyPurgeRequest; reply: number }
  'KVS.RetentionList': { args: QueryOptions & ToDatacenter; reply: IndexedRetention }
  /** Returns false for the deletion of a rule that does not exist. */
  'KVS.RetentionApply': { args: RetentionRequest; reply: boolean }
}
