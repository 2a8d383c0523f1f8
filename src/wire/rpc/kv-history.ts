/** Codecs of the RPC methods of the KV history (docs/internals/kv-history.md). */
import type {
  DeletedKeysRequest,
  IndexedKeyChanges,
  IndexedKeyVersions,
  IndexedPastEntries,
  IndexedRetention,
  KeyAtRequest,
  KeyChangesRequest,
  KeyHistoryRequest,
} from '../../model/kv/history.ts'
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import { bool, int, list, sparse, struct, text } from '../schema.ts'
import { dirEntry } from '../structs/kv.ts'
import {
  historyGone,
  keyPurgeRequest,
  keyRestoreReply,
  keyRestoreRequest,
  keyVersion,
  POINT,
  retentionRequest,
  retentionStatus,
} from '../structs/kv-history.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from '../structs/query.ts'

const KEY_READ = { ...QUERY_OPTIONS, ...TO_DATACENTER, Key: text }
const VERSIONS = struct<IndexedKeyVersions & Consistency>({ ...QUERY_META, Versions: list(keyVersion) })

export const KV_HISTORY_CODECS = {
  'KVS.History': {
    args: struct<KeyHistoryRequest>({ ...KEY_READ, Before: int, Limit: int }),
    reply: VERSIONS,
  },
  'KVS.Deleted': { args: struct<DeletedKeysRequest>({ ...KEY_READ, Limit: int }), reply: VERSIONS },
  'KVS.GetAt': {
    args: struct<KeyAtRequest>({ ...KEY_READ, ...POINT, Recurse: bool, KeysOnly: bool, Separator: text }),
    reply: struct<IndexedPastEntries & Consistency>({
      ...QUERY_META,
      Entries: list(dirEntry),
      Keys: list(text),
      Gone: historyGone,
    }),
  },
  'KVS.Changes': {
    args: struct<KeyChangesRequest>({
      ...KEY_READ,
      After: int,
      AfterKey: text,
      Checked: sparse(int),
      Now: bool,
      Limit: int,
    }),
    reply: struct<IndexedKeyChanges & Consistency>({
      ...QUERY_META,
      Changes: list(keyVersion),
      Through: int,
      ThroughKey: text,
      Checked: int,
      More: bool,
      Gone: historyGone,
    }),
  },
  'KVS.Restore': { args: keyRestoreRequest, reply: keyRestoreReply },
  'KVS.Purge': { args: keyPurgeRequest, reply: int },
  'KVS.RetentionList': {
    args: struct<QueryOptions & ToDatacenter>({ ...QUERY_OPTIONS, ...TO_DATACENTER }),
    reply: struct<IndexedRetention & Consistency>({ ...QUERY_META, Rules: list(retentionStatus) }),
  },
  'KVS.RetentionApply': { args: retentionRequest, reply: bool },
}
