/**
 * Encodes JSON like Go's encoding/json: the same escapes, sorted map keys, base64 for bytes, and the layout of
 * `MarshalIndent` with four spaces. See json/rows.ts for catalog and store rows, and json/decode.ts for decoding.
 *
 * Output is composed of fragments. A fragment is JSON encoded for a depth: either `COMPACT`, or the indentation level
 * of its continuation lines. An unchanged row is therefore encoded once and afterwards only concatenated.
 */

import { Buffer } from 'node:buffer'
import { NESTING_MAX } from '../../base/limits/table.ts'
import { byteKey, isAscii } from '../../base/text/text.ts'
import { STORED_NESTING_MAX } from '../../model/request-limits.ts'
import { CHUNK_CHARS, documentInPart, type Encoded, fitsStep, gapCount, leaveGap } from './gaps.ts'

/** The depth of a fragment; `COMPACT` means no white space at all. */
export type Depth = number
export const COMPACT: Depth = -1

const INDENT = '    '
const INDENTS: string[] = Array.from({ length: 16 }, (_, depth) => `\n${INDENT.repeat(depth)}`)
/** Maximum nesting depth, which protects the stack: the deepest stored value, and the structs around it. */
export const JSON_DEPTH_MAX = STORED_NESTING_MAX + NESTING_MAX

/** Characters that Go may escape: quotes, backslashes, control characters, `<`, `>`, `&`, U+2028/9 and surrogates. */
const NEEDS_ESCAPE = /["\\<>&\0-\x1f\u2028\u2029\ud800-\udfff]/
/** Those that `JSON.stringify`, which is much faster, may write in another way. */
const ESCAPED_DIFFERENTLY = /[<>&\b\f\u2028\u2029\ud800-\udfff]/
const ESCAPES = /["\\<>&\0-\x1f\u2028\u2029]|\p{Surrogate}/gu
/** The row of `ESCAPE_TABLE` for a lone surrogate. */
const INVALID = 0x80
/** The first four bytes of the escapes of U+2028 and U+2029. */
const SEPARATOR_ESCAPE = 0x5c75_3230
const ESCAPE_CHARS_MAX = 6
const LONG_TEXT_CHARS = 4 << 10
/** Escaping this many characters takes as long as encoding an item of a list. */
const CHARS_PER_ITEM = 128
const PIECE_CHARS = 16 << 10

/** A line break and `depth` levels of indentation. */
export function lineBreak(depth: Depth): string {
  return INDENTS[depth] ?? `\n${INDENT.repeat(depth)}`
}

/** A JSON string. Invalid UTF-8 bytes (base/text/text.ts) become the escape `\ufffd`, as in Go. */
export function jsonText(text: string): string {
  if (!NEEDS_ESCAPE.test(text)) return `"${text}"`
  if (text.length > LONG_TEXT_CHARS && !fitsStep(text.length / CHARS_PER_ITEM)) return textGap(text)
  return escapeText(text)
}

function escapeText(text: string): string {
  if (!ESCAPED_DIFFERENTLY.test(text)) return JSON.stringify(text)
  return text.length > LONG_TEXT_CHARS ? escapeLong(text) : `"${text.replace(ESCAPES, escapeChar)}"`
}

function textGap(text: string): string {
  function* fill(): Iterable<string> {
    for (let at = 0, end = 0; at < text.length; at = end) {
      end = at + PIECE_CHARS
      // A surrogate pair stays together.
      if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end += 1
      yield escapeText(text.slice(at, end)).slice(1, -1)
    }
  }
  return `"${leaveGap(fill)}"`
}

/** What stands between the brackets of a compact array or object. */
export function jsonItems<T>(items: readonly T[], encode: (item: T) => string): string {
  return fitsStep(items.length) ? items.map((item) => encode(item)).join(',') : itemsGap(items, encode)
}

function itemsGap<T>(items: readonly T[], encode: (item: T) => string): string {
  return leaveGap(function* (before): Iterable<Encoded> {
    const line = before.lastIndexOf('\n')
    const depth = line < 0 ? COMPACT : (before.length - line - 1) / INDENT.length
    let at = 0
    const encodeSome = () => {
      let text = ''
      for (; at < items.length && text.length < CHUNK_CHARS && gapCount() === 0 && fitsStep(1); at++) {
        text += at === 0 ? encode(items[at]!) : `,${encode(items[at]!)}`
      }
      return atDepth(text, depth)
    }
    while (at < items.length) yield documentInPart(encodeSome)
  })
}

/** For each ASCII character, and `INVALID`, what is written for it: up to six bytes, and in the eighth their number. */
const ESCAPE_TABLE = Buffer.alloc(8 * (INVALID + 1))
for (let code = 0; code <= INVALID; code++) {
  const char = String.fromCharCode(code === INVALID ? 0xd800 : code)
  ESCAPE_TABLE[8 * code + 7] = ESCAPE_TABLE.write(NEEDS_ESCAPE.test(char) ? escapeChar(char) : char, 8 * code)
}
const PIECE_BYTES = 32 << 10
/** A piece, and one more row of the table. */
const ESCAPED = Buffer.allocUnsafeSlow(PIECE_BYTES + 8)
const ESCAPE_WORDS = new DataView(ESCAPE_TABLE.buffer, ESCAPE_TABLE.byteOffset, ESCAPE_TABLE.length)

/** Ten times as fast as a callback for each character, if most of them need an escape. The result has its quotes. */
function escapeLong(text: string): string {
  const bytes = ESCAPED
  const out = new DataView(bytes.buffer)
  let escaped = '"'
  let length = 0
  for (let at = 0; at < text.length; at++) {
    if (length >= PIECE_BYTES) {
      escaped += bytes.toString('utf8', 0, length)
      length = 0
    }
    let code = text.charCodeAt(at)
    if (code >= 0x80) {
      code = text.codePointAt(at)!
      if (code === 0x2028 || code === 0x2029) {
        out.setUint32(length, SEPARATOR_ESCAPE)
        out.setUint16(length + 4, code === 0x2028 ? 0x3238 : 0x3239)
        length += ESCAPE_CHARS_MAX
        continue
      }
      if (code < 0xd800 || code > 0xdfff) {
        if (code > 0xffff) at += 1
        length = writeUtf8(bytes, length, code)
        continue
      }
      code = INVALID
    }
    const rest = ESCAPE_WORDS.getUint32(8 * code + 4)
    out.setUint32(length, ESCAPE_WORDS.getUint32(8 * code))
    out.setUint32(length + 4, rest)
    length += rest & 0xff
  }
  return `${escaped}${bytes.toString('utf8', 0, length)}"`
}

/** Writes a code point above ASCII. @returns the offset after it */
function writeUtf8(bytes: Buffer, from: number, code: number): number {
  const following = code < 0x800 ? 1 : code <= 0xffff ? 2 : 3
  bytes[from] = (0xff80 >> following) | (code >> (6 * following))
  for (let i = 1; i <= following; i++) bytes[from + i] = 0x80 | ((code >> (6 * (following - i))) & 0x3f)
  return from + following + 1
}

function escapeNonAscii(code: number): string | undefined {
  if (code >= 0xd800 && code <= 0xdfff) return '\\ufffd'
  if (code === 0x2028) return '\\u2028'
  return code === 0x2029 ? '\\u2029' : undefined
}

function escapeChar(char: string): string {
  switch (char) {
    case '"':
      return '\\"'
    case '\\':
      return '\\\\'
    case '\n':
      return '\\n'
    case '\r':
      return '\\r'
    case '\t':
      return '\\t'
    default: {
      const code = char.charCodeAt(0)
      return escapeNonAscii(code) ?? `\\u${code.toString(16).padStart(4, '0')}`
    }
  }
}

/** Bytes as base64; null and an empty array are both encoded as `null`. */
export function jsonBytes(bytes: Uint8Array | null): string {
  if (bytes === null || bytes.length === 0) return 'null'
  return `"${Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')}"`
}

/** The keys in byte order, as Go sorts map keys. */
export function sortedKeys(map: object): string[] {
  const keys = Object.keys(map)
  if (keys.length < 2) return keys
  if (keys.every(isAscii)) return keys.sort()
  const order = new Map(keys.map((key) => [key, byteKey(key)]))
  return keys.sort((a, b) => (order.get(a)! < order.get(b)! ? -1 : 1))
}

/** The limit of metadata, which is on hot paths. */
const SMALL_MAP_KEYS = 64

/** A map as a compact object, or `null`. */
export function jsonMap<T>(map: Record<string, T> | null | undefined, value: (item: T) => string): string {
  if (map === null || map === undefined) return 'null'
  const keys = sortedKeys(map)
  if (keys.length > SMALL_MAP_KEYS) return `{${jsonItems(keys, (key) => `${jsonText(key)}:${value(map[key]!)}`)}}`
  let text = ''
  for (const key of keys) text += `${text === '' ? '' : ','}${jsonText(key)}:${value(map[key]!)}`
  return `{${text}}`
}

export function jsonTextMap(map: Record<string, string> | null | undefined): string {
  return jsonMap(map, jsonText)
}

/** A compact array of strings, or `null`. */
export function jsonTexts(texts: readonly string[] | null | undefined): string {
  if (texts === null || texts === undefined) return 'null'
  let text = ''
  for (const item of texts) text += text === '' ? jsonText(item) : `,${jsonText(item)}`
  return `[${text}]`
}

/**
 * Any value as compact JSON. Objects are treated as Go maps (sorted keys) unless `keepOrder` is set. Bytes become
 * base64 and bigints numbers; `undefined`, functions and non-finite numbers become `null`.
 */
export function jsonValue(value: unknown, keepOrder = false, levels = 0): string {
  if (levels > JSON_DEPTH_MAX) throw new RangeError('JSON value nested too deeply')
  switch (typeof value) {
    case 'string':
      return jsonText(value)
    case 'number':
      return Number.isFinite(value) ? String(Object.is(value, -0) ? '-0' : value) : 'null'
    case 'bigint':
    case 'boolean':
      return String(value)
    case 'object':
      break
    default:
      return 'null'
  }
  if (value === null) return 'null'
  if (value instanceof Uint8Array) return jsonBytes(value)
  const parts: string[] = []
  if (Array.isArray(value)) {
    if (!fitsStep(value.length)) return `[${itemsGap(value, (item) => jsonValue(item, keepOrder, levels + 1))}]`
    for (const item of value) parts.push(jsonValue(item, keepOrder, levels + 1))
    return `[${parts.join(',')}]`
  }
  const record = value as Record<string, unknown>
  const keys = (keepOrder ? Object.keys(record) : sortedKeys(record)).filter((key) => record[key] !== undefined)
  if (!fitsStep(keys.length))
    return `{${itemsGap(keys, (key) => `${jsonText(key)}:${jsonValue(record[key], keepOrder, levels + 1)}`)}}`
  // Not a callback, which would take more stack for each level.
  for (const key of keys) parts.push(`${jsonText(key)}:${jsonValue(record[key], keepOrder, levels + 1)}`)
  return `{${parts.join(',')}}`
}

/**
 * Indents compact JSON like `MarshalIndent(…, "", "    ")`: empty objects and arrays stay on one line.
 * @param compact well-formed JSON without white space between its tokens
 * @param depth indentation level of the enclosing position; the first line is not indented
 */
export function indentJson(compact: string, depth: Depth = 0): string {
  const out: string[] = []
  let level = depth
  let start = 0
  let at = 0
  while (at < compact.length) {
    switch (compact.charCodeAt(at)) {
      case 0x22: // "
        at = endOfString(compact, at)
        continue
      case 0x7b: // {
      case 0x5b: {
        // [
        const next = compact.charCodeAt(at + 1)
        if (next === 0x7d || next === 0x5d) {
          at += 2
          continue
        }
        level += 1
        out.push(compact.slice(start, at + 1), lineBreak(level))
        start = at + 1
        break
      }
      case 0x7d: // }
      case 0x5d: // ]
        level -= 1
        out.push(compact.slice(start, at), lineBreak(level))
        start = at
        break
      case 0x2c: // ,
        out.push(compact.slice(start, at + 1), lineBreak(level))
        start = at + 1
        break
      case 0x3a: // :
        out.push(compact.slice(start, at), ': ')
        start = at + 1
        break
    }
    at += 1
  }
  out.push(compact.slice(start))
  return out.join('')
}

/** @returns the offset after the string's closing quote */
function endOfString(text: string, open: number): number {
  let at = open + 1
  while (true) {
    const quote = text.indexOf('"', at)
    if (quote < 0) return text.length
    let slashes = 0
    while (text.charCodeAt(quote - 1 - slashes) === 0x5c) slashes += 1
    if (slashes % 2 === 0) return quote + 1
    at = quote + 1
  }
}

/** An array of fragments that were encoded for `depth + 1`. */
export function jsonArray(items: readonly string[], depth: Depth): string {
  if (items.length === 0) return '[]'
  if (depth < 0) return `[${items.join(',')}]`
  const inner = lineBreak(depth + 1)
  return `[${inner}${items.join(`,${inner}`)}${lineBreak(depth)}]`
}

/** An object with fields in the given order. `fields` alternates names and fragments encoded for `depth + 1`. */
export function jsonObject(fields: readonly string[], depth: Depth): string {
  if (fields.length === 0) return '{}'
  const colon = depth < 0 ? ':' : ': '
  const items: string[] = []
  for (let i = 0; i < fields.length; i += 2) items.push(jsonText(fields[i]!) + colon + fields[i + 1]!)
  if (depth < 0) return `{${items.join(',')}}`
  const inner = lineBreak(depth + 1)
  return `{${inner}${items.join(`,${inner}`)}${lineBreak(depth)}}`
}

/** The depth of the children of a value at `depth`. */
export function inside(depth: Depth): Depth {
  return depth < 0 ? COMPACT : depth + 1
}

/** Indents compact JSON for `depth`, unless that is `COMPACT`. */
export function atDepth(compact: string, depth: Depth): string {
  return depth < 0 ? compact : indentJson(compact, depth)
}

/** Maximum number of cached fragments per encoder and depth. The most recently used half is always retained. */
export const FRAGMENTS_MAX = 8192

/**
 * Caches the JSON of rows by identity, since rows in the store are immutable. Two generations bound the memory without
 * bookkeeping on a hit: when the young generation is full, it replaces the old one. Rows are held weakly, since a
 * client agent decodes new ones from each RPC response.
 * @param encode encodes a row as compact JSON
 */
export function fragments<Row extends object>(encode: (row: Row) => string): (row: Row, depth: Depth) => string {
  const caches: { young: WeakMap<Row, string>; old: WeakMap<Row, string>; added: number }[] = []
  return (row, depth) => {
    caches[depth + 1] ??= { young: new WeakMap(), old: new WeakMap(), added: 0 }
    const cache = caches[depth + 1]!
    const known = cache.young.get(row)
    if (known !== undefined) return known
    const gapsBefore = gapCount()
    const text = cache.old.get(row) ?? flat(atDepth(encode(row), depth))
    if (gapCount() > gapsBefore) return text
    if (cache.added >= FRAGMENTS_MAX / 2) Object.assign(cache, { young: new WeakMap(), old: cache.young, added: 0 })
    cache.young.set(row, text)
    cache.added += 1
    return text
  }
}

/** Flattens a string: V8 stores a concatenation as a rope and would traverse it on each use. */
function flat(text: string): string {
  return Buffer.from(text).toString()
}
