/** The value of one key, decoded and kept current. */
import type { KV } from '../kv/kv.ts'
import { decodeValue } from '../kv/pairs.ts'
import { keepLive, type Live } from './live.ts'
import type { WatchPrefixOptions } from './watch-prefix.ts'

export interface WatchKeyOptions<T = string> extends WatchPrefixOptions<T> {}

export function watchKey<T>(
  kv: Pick<KV, 'getText'>,
  key: string,
  { decode = (text) => text as T, ...options }: WatchKeyOptions<T>,
): Promise<Live<T | null>> {
  /** The text of the last result, so that it is decoded, or reported, only once. */
  let last: string | null = null
  let value: T | null = null
  return keepLive<T | null>(
    async (read) => {
      const { value: text, meta } = await kv.getText(key, read)
      try {
        if (text !== last) value = text === null ? null : decodeValue(key, text, decode)
      } catch (error) {
        options.onError?.(error)
      }
      last = text
      return { value, meta, entries: 1 }
    },
    options,
    { helper: 'watchKey', subject: key },
  )
}
