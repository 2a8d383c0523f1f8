/** Pages and counts of KV entries: RPC methods that Consul does not have. */

import type { QueryMeta, QueryOptions, ToDatacenter } from '../query.ts'
import type { DirEntry } from './kv.ts'

/** The response header with the cursor of the next page, percent-encoded. */
export const NEXT_AFTER_HEADER = 'X-Consul-Next-After'

/** Selects the keys with a prefix. */
export interface KeyRange {
  Prefix: string
  /** Only names that sort after this one, or the `NextAfter` of a page. "" starts at the first. */
  After: string
  /** Unless "", keys are cut after its first occurrence past the prefix, and equal names are listed once. */
  Separator: string
}

export interface KeyCountRequest extends KeyRange, QueryOptions, ToDatacenter {}

export interface KeyPageRequest extends KeyCountRequest {
  /** Maximum number of results; 0 for no limit. */
  Size: number
  /** Return `Keys` instead of `Entries`. */
  KeysOnly: boolean
}

export interface IndexedKeyPage extends QueryMeta {
  Entries: DirEntry[] | null
  Keys: string[] | null
  /** The `After` of the next page; "" on the last. */
  NextAfter: string
}

export interface IndexedKeyCount extends QueryMeta {
  Count: number
}

export interface KVPageMethods {
  'KVS.Page': { args: KeyPageRequest; reply: IndexedKeyPage }
  'KVS.Count': { args: KeyCountRequest; reply: IndexedKeyCount }
}
