/**
 * JSON array responses. Most are encoded at once. A long one is encoded in chunks as the client reads them, so a
 * response of any size neither blocks the event loop nor is held in memory in full.
 */
import { sizeOf } from '../../../base/heap-size.ts'
import type { BodyChunks, HttpResponse } from '../../../host/host.ts'
import type { SizedResponse } from '../../../host/http-server/stream-bytes.ts'
import type { QueryMeta } from '../../../model/query.ts'
import { type Depth, inside, jsonArray, lineBreak } from '../../../wire/json/json.ts'
import { BodyCache } from './cached-body.ts'
import { bodyWithMeta, type RpcExchange } from './exchange.ts'

/** Longer responses are chunked. Encoding this many characters takes a millisecond or two. */
const UNCHUNKED_CHARS_MAX = 256 << 10
const CHUNK_CHARS = 64 << 10
/** Shorter bodies are cheap to encode, and are not compressed. */
const CACHED_CHARS_MIN = 1024

/** The encoded bodies of frozen lists, which an agent gets again from a read whose result is unchanged. */
const bodyCache = new BodyCache<readonly unknown[], unknown>()

/** @param encode encodes one item for the given depth; must depend on nothing else */
export function listWithMeta<T>(
  { depth }: RpcExchange,
  meta: QueryMeta,
  items: readonly T[],
  encode: (item: T, depth: Depth) => string,
  consistency = '',
): HttpResponse {
  const cached = bodyCache.get(items, encode, depth)
  if (cached !== undefined) return bodyWithMeta(meta, cached, consistency)
  const itemDepth = inside(depth)
  const head: string[] = []
  let chars = 0
  while (head.length < items.length && chars < UNCHUNKED_CHARS_MAX) {
    const text = encode(items[head.length]!, itemDepth)
    head.push(text)
    chars += text.length
  }
  if (head.length < items.length) {
    const response: SizedResponse = bodyWithMeta(meta, arrayChunks(head, items, encode, depth), consistency)
    response.sourceBytes = chars + sizeOf(items, 'shared')
    return response
  }
  const text = arrayText(head, depth)
  if (chars < CACHED_CHARS_MIN || !Object.isFrozen(items)) return bodyWithMeta(meta, text, consistency)
  return bodyWithMeta(meta, bodyCache.set(items, encode, depth, text), consistency)
}

function arrayText(items: readonly string[], depth: Depth): string {
  const text = jsonArray(items, depth)
  return depth < 0 ? text : `${text}\n`
}

/** @param head the first items, already encoded: at least one, but not all */
function* arrayChunks<T>(
  head: readonly string[],
  items: readonly T[],
  encode: (item: T, depth: Depth) => string,
  depth: Depth,
): Generator<string> & BodyChunks {
  const itemDepth = inside(depth)
  const separator = depth < 0 ? ',' : `,${lineBreak(itemDepth)}`
  yield `[${separator.slice(1)}${head.join(separator)}`
  for (let at = head.length; at < items.length; ) {
    const texts = ['']
    for (let chars = 0; at < items.length && chars < CHUNK_CHARS; at++) {
      const text = encode(items[at]!, itemDepth)
      texts.push(text)
      chars += text.length
    }
    yield texts.join(separator)
  }
  yield depth < 0 ? ']' : `${lineBreak(depth)}]\n`
}
