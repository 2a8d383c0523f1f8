/** Wire structs of replicated KV prefixes (model/sites/kv-replication.ts). */
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type {
  CopiedEntry,
  IndexedKVReplications,
  KVConflict,
  KVPullReply,
  KVPullRequest,
  KVReplication,
  KVReplicationRequest,
  KVSetAside,
  SourcePosition,
  SpanContent,
  SpanDigest,
} from '../../model/sites/kv-replication.ts'
import { bool, bytes, type Codec, filled, int, list, struct, text, textOf, u64, WRITE_REQUEST } from '../schema.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

const all = <T>(element: Codec<T>) => filled(list(element), (): T[] => [])
const POSITION = { Epoch: text, Index: int }
const SPAN = { From: text, To: text }

const replication = struct<KVReplication>({
  Prefix: text,
  State: textOf(),
  Source: text,
  LagMs: int,
  Error: text,
  ConflictCount: int,
  Conflicts: all(struct<KVConflict>({ Key: text, Reason: textOf() })),
  SetAside: all(struct<KVSetAside>({ Time: text, Count: int, Keys: all(text), Server: text, File: text })),
})

export const KV_REPLICATION_CODECS = {
  'KVReplication.Apply': {
    args: struct<KVReplicationRequest>({ ...WRITE_REQUEST, Op: textOf(), Prefix: text }),
    reply: bool,
  },
  'KVReplication.List': {
    args: struct<QueryOptions & ToDatacenter>({ ...QUERY_OPTIONS, ...TO_DATACENTER }),
    reply: struct<IndexedKVReplications & Consistency>({ ...QUERY_META, Replications: all(replication) }),
  },
  'KVReplication.Pull': {
    args: struct<KVPullRequest>({
      ...TO_DATACENTER,
      ...POSITION,
      Step: textOf(),
      Prefix: text,
      Secret: text,
      For: text,
      Span: int,
    }),
    reply: struct<KVPullReply>({
      ...POSITION,
      MustCompare: bool,
      Contents: all(
        struct<SpanContent>({ ...SPAN, Entries: all(struct<CopiedEntry>({ Key: text, Value: bytes, Flags: u64 })) }),
      ),
      Digests: all(struct<SpanDigest>({ ...SPAN, Digest: text, Bytes: int })),
      Ancestors: all(struct<SourcePosition>(POSITION)),
      Secrets: all(text),
    }),
  },
}
