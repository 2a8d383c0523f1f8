/**
 * JSON responses that may be large. Most are encoded at once. A long one is encoded in chunks as the client reads them,
 * so a response of any size neither blocks the event loop nor is held in memory in full.
 */

import { sizeOf } from '../../../base/cache/heap-size.ts'
import type { BodyChunks, HttpResponse } from '../../../host/host.ts'
import type { SizedResponse } from '../../../host/http-server/stream-bytes.ts'
import type { QueryMeta } from '../../../model/query.ts'
import { CHUNK_CHARS, chunksOf, documentInPart, type Encoded, encodeInPart } from '../../../wire/json/gaps.ts'
import { atDepth, type Depth, inside, jsonArray, jsonText, lineBreak } from '../../../wire/json/json.ts'
import { BodyCache } from './cached-body.ts'
import { bodyWithMeta, json, type RpcExchange } from './exchange.ts'

/** Longer responses are chunked. Encoding this many characters takes a millisecond or two. */
const UNCHUNKED_CHARS_MAX = 256 << 10
/** The average length of this many items predicts that of a list. */
const SAMPLE_ITEMS = 64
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
    const body = chunksOf(partsOf(head, { brackets: '[]', items, encode, depth }, '', depth < 0 ? '' : '\n'))
    const response: SizedResponse = bodyWithMeta(meta, body, consistency)
    response.sourceBytes = chars + sizeOf(items, 'shared')
    return response
  }
  const text = arrayText(head, depth)
  if (chars < CACHED_CHARS_MIN || !Object.isFrozen(items)) return bodyWithMeta(meta, text, consistency)
  return bodyWithMeta(meta, bodyCache.set(items, encode, depth, text), consistency)
}

/** Like `jsonWithMeta`, for a reply that may have long strings or lists. @param encode for `exchange.depth` */
export function documentWithMeta(
  { depth }: RpcExchange,
  reply: QueryMeta,
  encode: () => string,
  consistency = '',
): HttpResponse {
  const document = documentInPart(() => (depth < 0 ? encode() : `${encode()}\n`))
  if (typeof document === 'string') return bodyWithMeta(reply, document, consistency)
  const response: SizedResponse = bodyWithMeta(reply, chunksOf([document]), consistency)
  response.sourceBytes = document.text.length + sizeOf(reply, 'shared')
  return response
}

/** Like `jsonCompact`, for local data that may have long strings or lists. @param source what `encode` reads */
export function compactDocument(
  exchange: RpcExchange,
  source: unknown,
  encode: () => string,
  status = 200,
): HttpResponse {
  const { depth } = exchange
  const document = documentInPart(() => atDepth(encode(), depth))
  if (typeof document === 'string') return json(exchange, document, status)
  const response: SizedResponse = json(exchange, '', status)
  response.body = chunksOf([document, depth < 0 ? '' : '\n'])
  response.sourceBytes = document.text.length + sizeOf(source, 'shared')
  return response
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
  encodeDocument: () => string,
  collection: Collection<T>,
  respond: (body: string | BodyChunks) => HttpResponse,
): HttpResponse {
  const { items, encode, depth } = collection
  const document = documentInPart(encodeDocument)
  const isWhole = typeof document === 'string'
  const [start = '', end = ''] = (isWhole ? document : document.text).split(COLLECTION)
  const part = (text: string): Encoded => (isWhole ? text : { text, gaps: document.gaps })
  const head: string[] = []
  const chars = encodeHead(head, items, encode, inside(depth))
  const body = chunksOf(partsOf(head, collection, part(start), part(depth < 0 ? end : `${end}\n`)))
  if (isWhole && head.length === items.length) return respond([...body].join(''))
  const response: SizedResponse = respond(body)
  response.sourceBytes = chars + sizeOf(items, 'shared')
  return response
}

/**
 * Encodes as many items as an unchunked response may have. It stops early in a list that is evidently longer, whose
 * response may have to wait for its turn, and never be sent. @returns their length
 */
function encodeHead<T>(head: string[], items: readonly T[], encode: Collection<T>['encode'], depth: Depth): number {
  let chars = 0
  while (head.length < items.length && chars < UNCHUNKED_CHARS_MAX) {
    const text = encodeInPart(encode, items[head.length]!, depth)
    if (typeof text !== 'string') break
    head.push(text)
    chars += text.length
    if (head.length === SAMPLE_ITEMS && (chars / SAMPLE_ITEMS) * items.length > 2 * UNCHUNKED_CHARS_MAX) break
  }
  return chars
}

/** @param head the first items, already encoded */
function* partsOf<T>(
  head: readonly string[],
  { brackets, items, encode, depth }: Collection<T>,
  before: Encoded,
  after: Encoded,
): Generator<Encoded> {
  const itemDepth = inside(depth)
  const indent = depth < 0 ? '' : lineBreak(itemDepth)
  const separator = `,${indent}`
  yield before
  yield items.length === 0 ? brackets : `${brackets[0]}${indent}${head.join(separator)}`
  for (let at = head.length; at < items.length;) {
    const texts = at === 0 ? [] : ['']
    let text: Encoded = ''
    for (let chars = 0; at < items.length && chars < CHUNK_CHARS && typeof text === 'string'; at++) {
      text = encodeInPart(encode, items[at]!, itemDepth)
      texts.push(typeof text === 'string' ? text : '')
      chars += texts.at(-1)!.length
    }
    yield texts.join(separator)
    if (typeof text !== 'string') yield text
  }
  if (items.length > 0) yield `${depth < 0 ? '' : lineBreak(depth)}${brackets[1]}`
  yield after
}
