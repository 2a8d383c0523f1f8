/**
 * Decodes JSON like Go's encoding/json with DisallowUnknownFields: field names are case-insensitive, types are strict,
 * and errors have Go's texts. json/parse.ts parses the text.
 */

import { goDurationError, parseGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/quote.ts'
import type { Slices } from '../../base/slices.ts'
import { decodeBase64 } from '../../base/text/base64.ts'
import { nearestName } from '../../base/text/nearest.ts'
import type { WithOthers } from '../../model/fields.ts'
import type { BodyLimits } from '../../model/request-limits.ts'
import type { GoTime } from '../../model/time.ts'
import { mergeDuplicateKeys } from './duplicate-keys.ts'
import { JsonError, JsonParser, parseJson } from './parse.ts'
import { isZeroValue } from './unset.ts'
import { type Json, JsonNumber, type JsonObject } from './values.ts'

export { JsonError, JsonTooLarge } from './parse.ts'
export { type Json, JsonNumber, type JsonObject } from './values.ts'

/** A type mismatch. An enclosing struct decoder may still rewrite the location in its message. */
class TypeMismatchError extends JsonError {}

/** The unknown field is `Namespace`, which only Consul Enterprise has. */
export class NamespaceFieldError extends JsonError {}

/** The location of a value: the name of the innermost struct and the path of field names. */
export interface FieldLocation {
  struct: string | null
  path: string
}

/**
 * Decodes a parsed JSON value. Returns `undefined` for null where Go leaves the field unchanged. Throws `JsonError`.
 */
export type Decode<T> = (value: Json, at: FieldLocation) => T | undefined

const TOP: FieldLocation = { struct: null, path: '' }

export function decodeJson<T>(bytes: Uint8Array, decode: Decode<T>, limits?: BodyLimits): T | undefined {
  return decode(parseJson(bytes, limits), TOP)
}

/**
 * Like `decodeJson`, with the same result and errors, but parses in time slices: a body may have tens of megabytes.
 * @param windowBytes number of bytes parsed per time slice
 */
export function* decodeJsonInSlices<T>(
  bytes: Uint8Array,
  decode: Decode<T>,
  limits?: BodyLimits,
  windowBytes?: number,
): Slices<T | undefined> {
  const parser = new JsonParser(bytes, windowBytes, limits)
  while (!parser.step()) yield
  const decoded = decode(parser.value, TOP)
  yield
  return decoded
}

/** @param type the Go type name for errors, which may be a named string type */
export function textOf<T extends string>(type: string): Decode<T> {
  return (value, at) => {
    if (typeof value === 'string') return value as T
    if (value === null) return undefined
    throw mismatch(value, at, type)
  }
}

export const text: Decode<string> = textOf('string')

export const bool: Decode<boolean> = (value, at) => {
  if (typeof value === 'boolean') return value
  if (value === null) return undefined
  throw mismatch(value, at, 'bool')
}

export const int: Decode<number> = integer('int', -(2n ** 63n), 2n ** 63n - 1n)
export const uint: Decode<number> = integer('uint', 0n, 2n ** 64n - 1n)
export const uint32: Decode<number> = integer('uint32', 0n, 2n ** 32n - 1n)
export const uint64: Decode<number> = integer('uint64', 0n, 2n ** 64n - 1n)

/** Keeps all 64 bits. */
export const exactUint64: Decode<bigint> = (value, at) => {
  if (uint64(value, at) === undefined) return undefined
  return value instanceof JsonNumber ? BigInt(value.text) : undefined
}

/** Base64. The empty string decodes to an empty array, which differs from null. */
export const bytes = base64(false)
/** Like `bytes`, for a value that does not outlast its request. */
export const shortLivedBytes = base64(true)

function base64(isShortLived: boolean): Decode<Uint8Array | null> {
  const encoded = textOf('[]uint8')
  return (value, at) => {
    if (value === null) return null
    const decoded = decodeBase64(encoded(value, at) ?? '', isShortLived)
    if (!decoded.ok) throw new JsonError(decoded.problem)
    return decoded.bytes
  }
}

/** Values beyond 2^53 are rounded, which is acceptable for ports, limits and indexes. */
function integer(type: string, min: bigint, max: bigint): Decode<number> {
  return (value, at) => {
    if (value === null) return undefined
    if (!(value instanceof JsonNumber)) throw mismatch(value, at, type)
    if (!isWithin(value.text, min, max)) throw mismatch(value, at, type, `number ${value.text}`)
    return Number(value.text)
  }
}

const INTEGER_CHARS_MAX = 20

function isWithin(text: string, min: bigint, max: bigint): boolean {
  if (text.length > INTEGER_CHARS_MAX || !/^-?\d+$/.test(text)) return false
  const value = BigInt(text)
  return value >= min && value <= max
}

export const float: Decode<number> = (value, at) => {
  if (value === null) return undefined
  if (!(value instanceof JsonNumber)) throw mismatch(value, at, 'float64')
  const number = Number(value.text)
  if (!Number.isFinite(number)) throw mismatch(value, at, 'float64', `number ${value.text}`)
  return number
}

const INT64_MIN = -(2 ** 63)

/** Values that overflow int64 become its minimum, as in Go's float conversion on amd64. */
function nanosOf(number: number): number {
  return Math.abs(number) < -INT64_MIN ? Math.trunc(number) : INT64_MIN
}

/** A string ("10s") or a number of nanoseconds. Other types are ignored, as in Consul. */
export const duration: Decode<number> = (value) => {
  if (value instanceof JsonNumber) return nanosOf(Number(value.text))
  if (typeof value !== 'string') return undefined
  const nanos = parseGoDuration(value)
  if (nanos === undefined) throw new JsonError(goDurationError(value))
  return nanos
}

const RFC3339 = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:[.,](\d+))?(Z|[+-]\d\d:\d\d)$/

/** RFC 3339. */
export const time: Decode<GoTime> = (value) => {
  if (value === null) return undefined
  if (typeof value !== 'string') throw new JsonError('Time.UnmarshalJSON: input is not a JSON string')
  const [, whole = '', fraction = '', zone = ''] = RFC3339.exec(value) ?? []
  const ms = Date.parse(`${whole}${zone}`)
  if (Number.isNaN(ms)) {
    throw new JsonError(`parsing time ${quoteGo(value)} as "2006-01-02T15:04:05Z07:00": invalid RFC 3339 timestamp`)
  }
  const [hours = 0, minutes = 0] = zone.slice(1).split(':').map(Number)
  const offsetMin = zone === 'Z' ? null : (zone.startsWith('-') ? -1 : 1) * (hours * 60 + minutes)
  return { seconds: ms / 1000, nanos: Number(fraction.slice(0, 9).padEnd(9, '0')), offsetMin, offsetSec: 0 }
}

/** @param type the Go type name for errors */
export function list<T>(item: Decode<T>, type: string): Decode<T[] | null> {
  return (value, at) => {
    if (value === null) return null
    if (!Array.isArray(value)) throw mismatch(value, at, type)
    return value.map((each) => item(each, at)).filter((each) => each !== undefined)
  }
}

export function map<T>(item: Decode<T>, type: string): Decode<Record<string, T> | null> {
  return (value, at) => {
    if (value === null) return null
    if (!(value instanceof Map)) throw mismatch(value, at, type)
    const output: Record<string, T> = {}
    for (const [name, element] of value) {
      const decoded = item(element, at)
      if (decoded !== undefined) setOwn(output, name, decoded)
    }
    return output
  }
}

/** Sets an own property, even if it is named `__proto__`. */
function setOwn<T>(output: Record<string, T>, name: string, value: T): void {
  if (name !== '__proto__') output[name] = value
  else Object.defineProperty(output, name, { value, enumerable: true, configurable: true, writable: true })
}

/** Go decodes a null element as the empty string. */
export const texts: Decode<string[] | null> = list<string>((value, at) => text(value, at) ?? '', '[]string')

export const textMap: Decode<Record<string, string> | null> = map(
  (value, at) => text(value, at) ?? '',
  'map[string]string',
)

/** Any JSON as plain values; numbers become floating point, as in Go. */
export const untyped: Decode<unknown> = (value) => plainValue(value)

export const untypedMap: Decode<Record<string, unknown> | null> = map(untyped, 'map[string]interface {}')

function plainValue(value: Json): unknown {
  if (value instanceof JsonNumber) return Number(value.text)
  if (Array.isArray(value)) return value.map(plainValue)
  if (!(value instanceof Map)) return value
  const output: Record<string, unknown> = {}
  for (const [name, item] of value) setOwn(output, name, plainValue(item))
  return output
}

/** Wraps a decoder to return undefined for a zero value, for fields that are stored only if they are not empty. */
export function sparse<T>(decode: Decode<T>): Decode<T> {
  return (value, at) => {
    const given = decode(value, at)
    return isZeroValue(given) ? undefined : given
  }
}

/** The decoder of each field of a struct. */
export type Fields<T> = { [K in Exclude<keyof T, keyof WithOthers>]-?: Decode<T[K]> }

export interface StructOptions {
  /** The qualified Go type name for errors. */
  type: string
  /**
   * Ignore unknown fields, where Consul does not set DisallowUnknownFields. Otherwise they are rejected unless empty.
   */
  ignoreUnknown?: boolean
  /**
   * Maps fields that later Consul versions added to the version that added them, so that the "unknown field" error can
   * name it.
   */
  addedIn?: Readonly<Record<string, string>>
  /**
   * Set if the Go type has a custom unmarshaler. As in Go, an error inside such a struct then names the enclosing field
   * instead of the inner one.
   */
  customUnmarshaler?: boolean
}

interface StructField {
  readonly name: string
  readonly decode: Decode<unknown>
  /** Where it was last decoded. That is the same for every element of a list. */
  last: { parent: FieldLocation; location: FieldLocation } | undefined
}

/** @returns a decoder whose result has only the fields that are present in the JSON */
export function struct<T extends object>(fields: Fields<T>, options: StructOptions): Decode<Partial<T>> {
  const byName = new Map<string, StructField>()
  for (const [name, decode] of Object.entries<Decode<unknown>>(fields as Record<string, Decode<unknown>>)) {
    byName.set(name.toLowerCase(), { name, decode, last: undefined })
  }
  // Also index the canonical spelling, so that the common case needs no toLowerCase().
  for (const field of [...byName.values()]) byName.set(field.name, field)
  const structName = options.customUnmarshaler ? '' : options.type.slice(options.type.lastIndexOf('.') + 1)
  const decodeFields = (value: JsonObject, at: FieldLocation): Partial<T> => {
    const output: Partial<T> = {}
    for (const [given, item] of mergeDuplicateKeys(value)) {
      const field = byName.get(given) ?? byName.get(given.toLowerCase())
      if (field === undefined) {
        if (options.ignoreUnknown || isZeroValue(item)) continue
        const version = options.addedIn?.[given]
        if (version !== undefined) {
          throw new JsonError(
            `json: unknown field ${JSON.stringify(given)}: added in Consul ${version}; Proconsul supports the fields of Consul 1.16`,
          )
        }
        const nearest = nearestName(given, Object.keys(fields))
        const suggestion = nearest === undefined ? '' : `: did you mean ${JSON.stringify(nearest)}?`
        const message = `json: unknown field ${JSON.stringify(given)}${suggestion}`
        throw given === 'Namespace' && nearest === undefined ? new NamespaceFieldError(message) : new JsonError(message)
      }
      const { name, decode } = field
      if (field.last?.parent !== at) {
        const path = at.path === '' || options.customUnmarshaler ? name : `${at.path}.${name}`
        field.last = { parent: at, location: { struct: structName, path } }
      }
      const result = decode(item, field.last.location)
      if (result !== undefined) (output as Record<string, unknown>)[name] = result
    }
    return output
  }
  return (value, at) => {
    if (value === null) return undefined
    if (!(value instanceof Map)) throw mismatch(value, at, options.type)
    if (!options.customUnmarshaler || at.struct === null) return decodeFields(value, at)
    try {
      return decodeFields(value, at)
    } catch (error) {
      if (!(error instanceof TypeMismatchError)) throw error
      const known = error.message
      throw new TypeMismatchError(
        known.replace(/into Go struct field \S*/, `into Go struct field ${at.struct}.${at.path}`),
      )
    }
  }
}

function mismatch(value: Json, at: FieldLocation, type: string, found = kindOf(value)): TypeMismatchError {
  const where = at.struct === null ? 'Go value' : `Go struct field ${at.struct}.${at.path}`
  return new TypeMismatchError(`json: cannot unmarshal ${found} into ${where} of type ${type}`)
}

function kindOf(value: Json): string {
  if (value instanceof JsonNumber) return 'number'
  if (Array.isArray(value)) return 'array'
  if (value instanceof Map) return 'object'
  return typeof value === 'boolean' ? 'bool' : typeof value
}
