/** Parses and checks a whole export before `kv import` writes any of it. */

import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import { decodeBase64 } from '../../base/text/base64.ts'
import { nearestName } from '../../base/text/nearest.ts'
import { trimTrailing } from '../../base/text/trim.ts'
import type { WallMs } from '../../base/text/units.ts'
import { JsonError } from '../../wire/json/parse.ts'
import { parseJsonInput, type Reviver } from '../json-input.ts'

export interface ImportEntry {
  /** With the prefix. */
  key: string
  flags: bigint
  value: Uint8Array<ArrayBuffer>
  namespace?: string
  expiresAt?: WallMs
}

export class ImportError extends Error {
  override name = 'ImportError'
}

const FIELDS = ['key', 'flags', 'value', 'namespace', 'partition', 'expires_at']
const RFC_3339 = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/
const FLAGS_MAX = 2n ** 64n - 1n

/**
 * @param warn receives each probable misspelling of an optional field, and a leading slash, once
 * @throws ImportError with the line
 */
export function parseExport(text: string, prefix: string, warn: (line: string) => void): ImportEntry[] {
  const seen = new Set<string>()
  let hasSeenSlash = false
  return parseList(text).map((item, at) => {
    const line = (field?: string) => `line ${lineAt(text, offsetOf(text, at, field))}`
    const refuse = (message: string, field?: string) =>
      new ImportError(`${message} (${line(field)}; nothing was imported)`)
    const invalid = (reason: string, field?: string) =>
      refuse(`Cannot unmarshal data: entry ${at + 1}: ${reason}`, field)
    if (typeof item !== 'object' || item === null || Array.isArray(item)) throw invalid('expected a JSON object')
    // As in Go, field names are case-insensitive.
    const fields = new Map(Object.entries(item).map(([name, value]) => [name.toLowerCase(), value]))
    // Consul ignores unknown fields. That is harmless unless one stands for a field that is missing.
    for (const name of fields.keys()) {
      if (FIELDS.includes(name)) continue
      const lacking = ['key', 'value'].find((field) => !fields.has(field))
      if (lacking !== undefined) throw invalid(`unknown field ${quoteGo(name)}, and no "${lacking}"`, name)
      if (seen.has(name)) continue
      seen.add(name)
      const meant = nearestName(name, FIELDS)
      if (meant !== undefined && !fields.has(meant)) {
        warn(`Warning: the unknown field ${quoteGo(name)} is ignored (${line(name)}). Did you mean "${meant}"?`)
      }
    }
    const { key, value, ...others } = readFields(fields, invalid)
    const fullKey = withPrefix(prefix, key)
    if (fullKey === '') throw invalid('key must not be empty', 'key')
    if (fullKey.startsWith('/') && !hasSeenSlash) {
      hasSeenSlash = true
      const remedy = 'Most clients cannot read such keys. -prefix=/ imports them without it.'
      warn(`Warning: the key ${quoteGo(key)} begins with a slash (${line('key')}). ${remedy}`)
    }
    const decoded = decodeBase64(value)
    if (!decoded.ok) throw refuse(`Error base 64 decoding value for key ${key}: ${decoded.problem}`, 'value')
    return { ...others, key: fullKey, value: decoded.bytes }
  })
}

/** As in Go, null counts as omitted. */
function readFields(fields: ReadonlyMap<string, unknown>, invalid: (reason: string, field: string) => Error) {
  const [key, value, flags] = [fields.get('key') ?? '', fields.get('value') ?? '', fields.get('flags') ?? 0n]
  if (typeof key !== 'string') throw invalid('key must be a string', 'key')
  if (typeof value !== 'string') throw invalid('value must be a string in base64', 'value')
  if (typeof flags !== 'bigint' || flags < 0n || flags > FLAGS_MAX) {
    throw invalid(`flags must be an integer from 0 to ${FLAGS_MAX}`, 'flags')
  }
  const expiry = fields.get('expires_at') ?? undefined
  const expiresAt =
    expiry === undefined ? undefined : RFC_3339.test(String(expiry)) ? Date.parse(String(expiry)) : Number.NaN
  if (Number.isNaN(expiresAt)) throw invalid('expires_at must be an RFC 3339 time', 'expires_at')
  const namespace = fields.get('namespace')
  return { key, flags, value, namespace: typeof namespace === 'string' ? namespace : undefined, expiresAt }
}

/** Joins prefix and key with one slash, and drops leading ones. Other slashes in the key are preserved. */
function withPrefix(prefix: string, key: string): string {
  return prefix === '' ? key : `${trimTrailing(prefix, '/')}/${key.replace(/^\/+/, '')}`.replace(/^\/+/, '')
}

/**
 * Keeps all 64 bits. Tools that rewrite JSON may spell an integer as `1234.0` or `1e3`; other numbers stay as they are.
 */
const reviveFlags: Reviver = (key, value, context) => {
  if (!/^flags$/i.test(key) || typeof value !== 'number') return value
  const digits = /^(\d+)(?:\.0+)?$/.exec(context?.source ?? '')?.[1]
  if (digits !== undefined) return BigInt(digits)
  return Number.isSafeInteger(value) ? BigInt(value) : value
}

function parseList(text: string): unknown[] {
  let parsed: unknown
  try {
    parsed = parseJsonInput(text, reviveFlags)
  } catch (error) {
    const line = error instanceof JsonError && error.at !== undefined ? ` (line ${lineAt(text, error.at)})` : ''
    throw new ImportError(`Cannot unmarshal data: ${messageOf(error)}${line}`, { cause: error })
  }
  if (parsed === null) return []
  if (!Array.isArray(parsed)) throw new ImportError('Cannot unmarshal data: expected a JSON array')
  return parsed
}

const lineAt = (text: string, offset: number) => text.slice(0, offset).split('\n').length

/** Where a field of an entry starts in a valid JSON array, or the entry itself if it has no such field. */
function offsetOf(text: string, entry: number, field = ''): number {
  let [depth, current, start] = [0, 0, -1]
  for (let at = 0; at < text.length && current <= entry; at++) {
    const char = text[at]!
    if (start < 0 && depth === 1 && current === entry && char.trim() !== '') start = at
    if (char === '[' || char === '{') depth++
    else if (char === ']' || char === '}') depth--
    else if (char === ',' && depth === 1) current++
    else if (char === '"') {
      const opening = at
      for (at++; text[at] !== '"'; at++) if (text[at] === '\\') at++
      if (current === entry && depth === 2 && text.slice(opening + 1, at).toLowerCase() === field) return opening
    }
  }
  return start
}
