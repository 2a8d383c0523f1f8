/** The values under a KV prefix, decoded and kept current. A key that ACLs hide keeps its last value. */
import type { KV } from '../kv/kv.ts'
import { decodeValue } from '../kv/pairs.ts'
import { ApiError, type Caller, type ReadOptions, requestOptions } from '../transport/client.ts'
import { isTransient } from '../transport/retry.ts'
import { doubtsOf, findKept, mayHide, type Verdict } from './hidden.ts'
import { keepLive, type Live, type LiveOptions } from './live.ts'

export interface WatchPrefixOptions<T = string> extends LiveOptions {
  /**
   * Converts a value from its text, as `JSON.parse` does. If it throws, `onError` is called, and the key keeps its
   * previous value, if any. By default, values are text.
   */
  decode?(text: string): T
}

export function watchPrefix<T>(
  caller: Caller,
  kv: KV,
  prefix: string,
  { decode = (text) => text as T, ...options }: WatchPrefixOptions<T>,
): Promise<Live<ReadonlyMap<string, T>>> {
  const utf8 = new TextDecoder()
  /** The texts of the last result, so that each is decoded, or reported, only once. */
  let texts = new Map<string, string>()
  let kept = new Map<string, Verdict>()
  return keepLive<ReadonlyMap<string, T>>(
    async (read, previous) => {
      const { value: pairs, meta } = await kv.list(prefix, read)
      const before = texts
      const listed = new Set(pairs.map(({ Key }) => Key))
      const missing = [...before.keys()].filter((key) => !listed.has(key))
      const isInDoubt = missing.length > 0 && (meta.filteredByAcls || (await mayHide(caller, read)))
      kept = await findKept(isInDoubt ? missing : [], kept, meta.filteredByAcls === true, (key) => probe(kv, key, read))
      // An empty key that ends with a slash is a folder.
      const entries = pairs.filter(({ Key, Value }) => Value.length > 0 || !Key.endsWith('/'))
      texts = new Map(entries.map(({ Key, Value }) => [Key, utf8.decode(Value)]))
      for (const key of missing) if (kept.has(key)) texts.set(key, before.get(key)!)
      const values = new Map<string, T>()
      for (const [key, text] of texts) {
        if (previous?.has(key)) values.set(key, previous.get(key)!)
        try {
          if (text !== before.get(key)) values.set(key, decodeValue(key, text, decode))
        } catch (error) {
          options.onError?.(error)
        }
      }
      return {
        value: previous !== undefined && isSame(previous, values) ? previous : values,
        meta,
        entries: pairs.length,
        ...doubtsOf(`the prefix ${JSON.stringify(prefix)}`, kept),
      }
    },
    options,
    { helper: 'watchPrefix', subject: prefix },
  )
}

async function probe(kv: KV, key: string, read: ReadOptions): Promise<Verdict> {
  try {
    // A key with an empty segment may be redirected to another.
    return (await kv.get(key, { ...requestOptions(read), stale: read.stale })).value?.Key === key ? 'present' : 'gone'
  } catch (error) {
    if (error instanceof ApiError && error.status === 403) return 'denied'
    // Some keys can be listed, but not be put into a URL.
    if (error instanceof RangeError || !isTransient(error)) return 'gone'
    throw error
  }
}

function isSame<T>(a: ReadonlyMap<string, T>, b: ReadonlyMap<string, T>): boolean {
  return a.size === b.size && [...a].every(([key, value]) => b.has(key) && Object.is(value, b.get(key)))
}
