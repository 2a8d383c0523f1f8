/** Wire structs of the methods that page and count keys (docs/internals/rpc.md). */
import type { IndexedKeyCount, IndexedKeyPage, KeyCountRequest, KeyPageRequest } from '../../model/kv/page.ts'
import { bool, int, list, struct, text } from '../schema.ts'
import { dirEntry } from './kv.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

const RANGE = { ...QUERY_OPTIONS, ...TO_DATACENTER, Prefix: text, After: text, Separator: text }

export const KV_PAGE_CODECS = {
  'KVS.Page': {
    args: struct<KeyPageRequest>({ ...RANGE, Size: int, KeysOnly: bool }),
    reply: struct<IndexedKeyPage & Consistency>({
      ...QUERY_META,
      Entries: list(dirEntry),
      Keys: list(text),
      NextAfter: text,
    }),
  },
  'KVS.Count': {
    args: struct<KeyCountRequest>(RANGE),
    reply: struct<IndexedKeyCount & Consistency>({ ...QUERY_META, Count: int }),
  },
}
