/**
 * JSON array responses. Most are encoded at once. A long one is encoded in chunks as the client reads them, so a
 * response of any size neither blocks the event loop nor is held in memory in full.
 */
import { sizeOf } from '../../../base/heap-size.ts'
import type { BodyChunks, HttpResponse } from '../../../host/host.ts'
import type { SizedResponse } from '../../../host/http-server/stream-bytes.ts'
import type { QueryMeta } from '../../../model/query.ts'
import { type Depth, inside, jsonArray, jsonText, lineBreak } from '../../../wire/json/json.ts'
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
  const head: string[] = []
  const chars = encodeHead(head, items, encode, inside(depth))
  if (head.length < items.length) {
    const body = chunksOf(head, { brackets: '[]', items, encode, depth }, '', depth < 0 ? '' : '\n')
    const response: SizedResponse = bodyWithMeta(meta, body, consistency)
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

/** Marks the place of a `Collection` in a document. It occurs in no JSON text. */
export const COLLECTION = '\0'

/** An array, or an object whose items are its fields (`fieldJson`). */
export interface Collection<T> {
  brackets: '[]' | '{}'
  items: readonly T[]
  encode(item: T, depth: Depth): string
  depth: Depth
}

export function fieldJson(name: string, value: string, depth: Depth): string {
  return `${jsonText(name)}${depth < 0 ? ':' : ': '}${value}`
}

/**
 * Like `listWithMeta`, for any document around one collection, and without a cache.
 * @param respond gets the complete body
 */
export function withCollection<T>(
  document: string,
  collection: Collection<T>,
  respond: (body: string | BodyChunks) => HttpResponse,
): HttpResponse {
  const { brackets, items, encode, depth } = collection
  const [before = '', rest = ''] = document.split(COLLECTION)
  const after = depth < 0 ? rest : `${rest}\n`
  if (items.length === 0) return respond(before + brackets + after)
  const head: string[] = []
  const chars = encodeHead(head, items, encode, inside(depth))
  const body = chunksOf(head, collection, before, after)
  if (head.length === items.length) return respond([...body].join(''))
  const response: SizedResponse = respond(body)
  response.sourceBytes = chars + sizeOf(items, 'shared')
  return response
}

/** Encodes as many items as an unchunked response may have. @returns their length */
function encodeHead<T>(head: string[], items: readonly T[], encode: Collection<T>['encode'], depth: Depth): number {
  let chars = 0
  while (head.length < items.length && chars < UNCHUNKED_CHARS_MAX) {
    const text = encode(items[head.length]!, depth)
    head.push(text)
    chars += text.length
  }
  return chars
}

/** @param head the first items, already encoded: at least one */
function* chunksOf<T>(
  head: readonly string[],
  { brackets, items, encode, depth }: Collection<T>,
  before: string,
  after: string,
): Generator<string> & BodyChunks {
  const itemDepth = inside(depth)
  const separator = depth < 0 ? ',' : `,${lineBreak(itemDepth)}`
  yield `${before}${brackets[0]}${separator.slice(1)}${head.join(separator)}`
  for (let at = head.length; at < items.length; ) {
    const texts = ['']
    for (let chars = 0; at < items.length && chars < CHUNK_CHARS; at++) {
      const text = encode(items[at]!, itemDepth)
      texts.push(text)
      chars += text.length
    }
    yield texts.join(separator)
  }
  yield `${depth < 0 ? '' : lineBreak(depth)}${brackets[1]}${after}`
}
