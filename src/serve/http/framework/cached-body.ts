/**
 * Cached response bodies: sent repeatedly until their data changes, but encoded and compressed only once. A body is
 * keyed by its source data, and ends with it or when the budget of all caches requires.
 */
import { unpooled } from '../../../base/bytes/unpooled.ts'
import { WeakCache } from '../../../base/cache/weak-cache.ts'
import type { BodyChunks, HttpResponse } from '../../../host/host.ts'
import { deflatePart, gzip, gzipChunks, gzipParts } from '../../../wire/archive/gzip.ts'
import type { Depth } from '../../../wire/json/json.ts'

const utf8 = new TextEncoder()
type Compressed = Uint8Array | Promise<Uint8Array>
/** The compressed form of each cached body or part; `bytes` is undefined until first needed. */
const compressed = new WeakMap<Uint8Array, { bytes: Compressed | undefined }>()

/** Allows for the gzipped form, and for the list of items. */
const OVERHEAD_FACTOR = 1.25

/** The last body encoded from each immutable object. */
export class BodyCache<Key extends object, Variant = undefined> {
  readonly #bodies = new WeakCache<Key, { variant: Variant; depth: Depth; bytes: Uint8Array }>()
  readonly #isSame: (a: Variant, b: Variant) => boolean

  /** @param isSame compares what else a body depends on */
  constructor(isSame: (a: Variant, b: Variant) => boolean = Object.is) {
    this.#isSame = isSame
  }

  get(key: Key, variant: Variant, depth: Depth): Uint8Array | undefined {
    const cached = this.#bodies.get(key)
    return cached?.depth === depth && this.#isSame(cached.variant, variant) ? cached.bytes : undefined
  }

  set(key: Key, variant: Variant, depth: Depth, text: string): Uint8Array {
    const bytes = cachedBody(text)
    this.#bodies.set(key, { variant, depth, bytes }, Math.ceil(bytes.length * OVERHEAD_FACTOR))
    return bytes
  }
}

export function cachedBody(text: string): Uint8Array {
  const bytes = utf8.encode(text)
  compressed.set(bytes, { bytes: undefined })
  return bytes
}

/** Compresses a body, reusing the earlier result for a cached body. */
export function compressedBody(body: string | Uint8Array): Compressed {
  return typeof body === 'string' ? gzip(body) : compressOnce(body, gzip)
}

export interface ResponseInParts extends HttpResponse {
  /** Set if the chunks of its body come from a `BodyCache` that holds no whole bodies. */
  hasCachedParts?: boolean
}

export function compressedChunks(chunks: BodyChunks, { hasCachedParts }: ResponseInParts): BodyChunks {
  return hasCachedParts ? gzipParts(chunks, (part) => compressOnce(part, deflatePart)) : gzipChunks(chunks)
}

/** The watchers that one change has woken all ask before the first result is there, so they share its promise. */
function compressOnce(bytes: Uint8Array, compress: (bytes: Uint8Array) => Compressed): Compressed {
  const entry = compressed.get(bytes)
  if (entry === undefined) return compress(bytes)
  if (entry.bytes !== undefined) return entry.bytes
  const keep = (result: Uint8Array) => (entry.bytes = unpooled(result))
  const forget = (error: unknown) => {
    entry.bytes = undefined
    throw error
  }
  const result = compress(bytes)
  entry.bytes = result instanceof Promise ? result.then(keep, forget) : keep(result)
  return entry.bytes
}
