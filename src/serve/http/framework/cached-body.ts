/**
 * Cached response bodies: sent repeatedly until their data changes, but encoded and compressed only once. The caller
 * caches a body keyed by its source data and releases both together.
 */
import { gzip } from '../../../wire/archive/gzip.ts'

const utf8 = new TextEncoder()
/** The gzipped form of each cached body; `bytes` is undefined until first needed. */
const compressed = new WeakMap<Uint8Array, { bytes: Uint8Array | undefined }>()

export function cachedBody(text: string): Uint8Array {
  const bytes = utf8.encode(text)
  compressed.set(bytes, { bytes: undefined })
  return bytes
}

/** Compresses a body, reusing the earlier result for a cached body. */
export function compressedBody(body: string | Uint8Array): Uint8Array | Promise<Uint8Array> {
  const entry = typeof body === 'string' ? undefined : compressed.get(body)
  if (entry === undefined) return gzip(body)
  if (entry.bytes !== undefined) return entry.bytes
  const result = gzip(body)
  if (!(result instanceof Promise)) {
    entry.bytes = result
    return result
  }
  return result.then((bytes) => {
    entry.bytes = bytes
    return bytes
  })
}
