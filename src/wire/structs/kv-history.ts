/** Wire structs of the KV history (docs/internals/kv-history.md). */
import type {
  HistoryGone,
  KeyPurgeRequest,
  KeyRestoreReply,
  KeyRestoreRequest,
  KeyVersion,
  KVHistoryCommand,
  RestoredKey,
  RetentionRequest,
  RetentionRule,
  RetentionStatus,
} from '../../model/kv/history.ts'
import {
  bool,
  bytes,
  int,
  list,
  pointer,
  RAFT_INDEX,
  sparse,
  struct,
  text,
  textOf,
  u64,
  WRITE_REQUEST,
} from '../schema.ts'

const RULE = { Prefix: text, Versions: int, AgeMs: int, Bytes: int }
export const POINT = { At: int, ByTime: bool }

export const retentionRule = struct<RetentionRule>(RULE)

export const retentionStatus = struct<RetentionStatus>({
  ...RULE,
  UsedVersions: int,
  UsedBytes: int,
  OldestIndex: int,
  OldestTime: int,
})

export const keyVersion = struct<KeyVersion>({
  ...RAFT_INDEX,
  LockIndex: int,
  Key: text,
  Flags: u64,
  Value: bytes,
  Session: text,
  Deleted: bool,
  Time: int,
  AccessorID: text,
  Identity: sparse(text),
})

export const historyGone = pointer(struct<HistoryGone>({ Reason: text, OldestIndex: int, OldestTime: int }))

export const kvHistoryCommand = struct<KVHistoryCommand>({
  Op: textOf<KVHistoryCommand['Op']>(),
  Rules: list(retentionRule),
  RulesIndex: int,
  LoadedIndex: int,
  Key: text,
  Recurse: bool,
})

export const keyRestoreRequest = struct<KeyRestoreRequest>({
  ...WRITE_REQUEST,
  ...POINT,
  Key: text,
  Recurse: bool,
  DryRun: bool,
  SkipExcluded: sparse(bool),
})

export const keyRestoreReply = struct<KeyRestoreReply>({
  Index: int,
  Created: int,
  Updated: int,
  Deleted: int,
  Gone: historyGone,
  Conflict: text,
  Changes: list(struct<RestoredKey>({ Key: text, Action: textOf<RestoredKey['Action']>() })),
  Skipped: sparse(list(text)),
})

export const keyPurgeRequest = struct<KeyPurgeRequest>({ ...WRITE_REQUEST, Key: text, Recurse: bool })

export const retentionRequest = struct<RetentionRequest>({
  ...WRITE_REQUEST,
  Op: textOf<RetentionRequest['Op']>(),
  Rule: retentionRule,
})
