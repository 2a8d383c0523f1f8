/**
 * Field tables: one table per Consul struct. The TypeScript type is inferred from the table, and these are derived from
 * it once, when their modules load:
 *
 * - msgpack (wire/structs/fields.ts), JSON (wire/json/fields.ts), OpenAPI schemas (serve/http/openapi/schemas)
 * - decoders of HTTP bodies (wire/json/decode-fields.ts, serve/http/decode/weak-fields.ts), of configuration files
 *   (agent/config/definitions/fields.ts) and of persisted registrations (core/local/persisted-fields.ts)
 * - filter selectors (core/filter/fields.ts), equality (model/field-tables.ts), hashes
 *   (model/config-entries/content-hash.ts)
 *
 * Fields are listed in JSON order. JSON omits an empty field unless it is marked `always` or is a struct.
 */
import type { Nanos } from '../base/text/units.ts'
import { type GoTime, ZERO_TIME } from './time.ts'

export type ScalarKind =
  | 'string'
  | 'boolean'
  | 'integer'
  | 'uint32'
  /** A bigint, to keep all 64 bits. */
  | 'uint64'
  | 'float32'
  /** A duration whose JSON is a number of nanoseconds. */
  | 'nanos'
  /** A duration whose JSON is a Go duration string: "1m30s". */
  | 'duration'
  | 'bytes'
  | 'time'
  | 'untyped'

export type FieldTable = Readonly<Record<string, Field>>

export interface StructShape<F extends FieldTable = FieldTable> {
  readonly kind: 'struct'
  /** The name of the Go type, without its package. */
  readonly name: string
  readonly fields: F
  /** The fields that come first in JSON, where its order differs from the table's. */
  readonly jsonOrder?: readonly string[]
}

export type FieldShape =
  | { readonly kind: ScalarKind }
  /** `services`: a map keyed by service name, whose msgpack keys are structs. */
  | { readonly kind: 'list' | 'map' | 'services' | 'pointer'; readonly of: Field }
  | StructShape

/** Carries the value type; there is no such property at run time. */
declare const valueType: unique symbol

export type Field<T = unknown> = FieldShape & FieldOptions<T>

/** A version of Consul. */
export type Version = readonly [major: number, minor: number]

export interface FieldOptions<T> {
  readonly [valueType]?: T
  /** Written to JSON even when empty. */
  readonly always?: boolean
  /**
   * An optional property: when empty, it is absent from the object and from msgpack. For fields added after Consul 1.8.
   */
  readonly sparse?: boolean
  /** The version after 1.16 that added this field to a config entry; see `since`. */
  readonly since?: Version
  /** Like `sparse` in msgpack, but the property is always present. */
  readonly wireOmitEmpty?: boolean
  /** Not in msgpack; the decoder infers it from the enclosing message. */
  readonly skipWire?: boolean
  /** Not in JSON, and not selectable in filters. */
  readonly skipJson?: boolean
  /** Not selectable in filters (`bexpr:"-"`). */
  readonly skipFilter?: boolean
  /** A list that is never null: msgpack nil decodes as an empty list. */
  readonly nonNull?: boolean
  /** A string with few distinct values, which the msgpack decoder interns. */
  readonly enumerated?: boolean
  /** The Go type of a scalar, where the kind does not imply it. Decoding errors name it. */
  readonly goType?: string
  /** The value that a scalar takes, instead of zero, when a service or check definition omits it. */
  readonly default?: unknown
  /** The same for the JSON or HCL of a config entry. On the wire, an omitted value stays zero. */
  readonly ifOmitted?: unknown
  /** The name in HCL, where it is not the snake case of the field name. */
  readonly alias?: string
  /**
   * A spelling in another case, under which JSON repeats the value. In a request with both, the field's own name wins.
   */
  readonly jsonSpelling?: string
}

export type Infer<F> = F extends FieldOptions<infer T> ? T : never

const scalar = <T>(kind: ScalarKind): Field<T> => ({ kind })

export const string = scalar<string>('string')
export const boolean = scalar<boolean>('boolean')
export const integer = scalar<number>('integer')
export const uint32 = scalar<number>('uint32')
export const uint64 = scalar<bigint>('uint64')
export const float32 = scalar<number>('float32')
export const nanos = scalar<Nanos>('nanos')
export const duration = scalar<Nanos>('duration')
export const bytes = scalar<Uint8Array | null>('bytes')
export const time = scalar<GoTime>('time')
export const untyped = scalar<unknown>('untyped')
/** A string field typed as `T`. Decoding preserves values outside of `T` instead of rejecting them. */
export const enumeration = <T extends string>(): Field<T> => ({ kind: 'string', enumerated: true })

export const list = <T>(of: Field<T>): Field<T[] | null> => ({ kind: 'list', of })
export const nonNullList = <T>(of: Field<T>): Field<T[]> => ({ kind: 'list', of, nonNull: true })
export const map = <T>(of: Field<T>): Field<Record<string, T> | null> => ({ kind: 'map', of })
export const byServiceName = <T>(of: Field<T>): Field<Record<string, T> | null> => ({ kind: 'services', of })
export const pointer = <T>(of: Field<T>): Field<T | null> => ({ kind: 'pointer', of })

export const always = <F extends Field>(field: F): F => ({ ...field, always: true })
export const sparse = <F extends Field>(field: F): F & Sparse => ({ ...field, sparse: true })
/**
 * A field that a version after 1.16 added to a config entry. While it is unset, the entry's bytes, JSON and hash are
 * those of 1.16. A write that sets it needs every server's support (model/config-entries/later-uses.ts).
 */
export const since = <F extends Field>(version: Version, field: F): F & Sparse => sparse({ ...field, since: version })
export const skipWire = <F extends Field>(field: F): F => ({ ...field, skipWire: true })
export const skipJson = <F extends Field>(field: F): F => ({ ...field, skipJson: true })
export const skipFilter = <F extends Field>(field: F): F => ({ ...field, skipFilter: true })
export const goType = <F extends Field>(name: string, field: F): F => ({ ...field, goType: name })
export const alias = <F extends Field>(name: string, field: F): F => ({ ...field, alias: name })
export const alsoSpelled = <F extends Field>(name: string, field: F): F => ({ ...field, jsonSpelling: name })
export const defaultsTo = <F extends Field>(value: Infer<F>, field: F): F => ({ ...field, default: value })

export function wireOmitEmpty<F extends FieldTable>(fields: F): F {
  return Object.fromEntries(
    Object.entries(fields).map(([name, field]) => [name, { ...field, wireOmitEmpty: true }]),
  ) as F
}

/** Unknown msgpack fields, written by a later version of Consul: preserved and encoded again. */
export interface WithOthers {
  others?: Readonly<Record<string, unknown>>
}

/** Unknown protobuf fields, preserved as raw bytes including their tags. */
export interface WithUnknown {
  unknown?: Uint8Array
}

export interface Sparse {
  readonly sparse: true
}

type Flatten<T> = { [K in keyof T]: T[K] }

/** The object type that a table describes. */
export type Values<F> = Flatten<
  { -readonly [K in keyof F as F[K] extends Sparse ? never : K]: Infer<F[K]> } & {
    -readonly [K in keyof F as F[K] extends Sparse ? K : never]?: Infer<F[K]>
  }
>

export type Struct<F extends FieldTable, T = Values<F>> = StructShape<F> & FieldOptions<T>
export type AnyStruct = Struct<FieldTable, unknown>

/** A struct whose TypeScript type includes `others`, the unknown msgpack fields (see `WithOthers`). */
export function struct<F extends FieldTable>(name: string, fields: F): Struct<F, Values<F> & WithOthers> {
  return { kind: 'struct', name, fields }
}

/** A struct whose TypeScript type omits `others`. Its msgpack codec still preserves unknown fields. */
export function plainStruct<F extends FieldTable>(name: string, fields: F): Struct<F> {
  return { kind: 'struct', name, fields }
}

/**
 * Moves the fields in `names` to the front of the JSON output. This matches Go structs whose custom `MarshalJSON`
 * redeclares those fields.
 */
export function withJsonOrder<S extends AnyStruct>(shape: S, names: readonly (keyof S['fields'] & string)[]): S {
  return { ...shape, jsonOrder: names }
}

/** Bounded by the names in the field tables. */
const hclNames = new Map<string, string>()

/** The name of a field in HCL: `TLSMinVersion` is `tls_min_version`. */
export function hclName(name: string, field: Field): string {
  if (field.alias !== undefined) return field.alias
  let snakeCase = hclNames.get(name)
  if (snakeCase === undefined) {
    snakeCase = name
      .replace(/([a-z])([A-Z0-9])/g, '$1_$2')
      .replace(/([A-Z])([A-Z][a-z])/g, '$1_$2')
      .toLowerCase()
    hclNames.set(name, snakeCase)
  }
  return snakeCase
}

const ZEROS: Record<ScalarKind, unknown> = {
  string: '',
  boolean: false,
  integer: 0,
  uint32: 0,
  uint64: 0n,
  float32: 0,
  nanos: 0,
  duration: 0,
  bytes: null,
  time: ZERO_TIME,
  untyped: null,
}

const NO_ITEMS = Object.freeze([])
const structZeros = new WeakMap<FieldTable, object>()

/** Returns the zero value of a field. A struct's zero value omits sparse fields, and is frozen and shared. */
export function zeroOf<T>(field: Field<T>): T {
  switch (field.kind) {
    case 'struct':
      return structZero(field.fields) as T
    case 'list':
    case 'map':
    case 'services':
    case 'pointer':
      return (field.nonNull ? NO_ITEMS : null) as T
    default:
      return (field.default ?? ZEROS[field.kind]) as T
  }
}

function structZero(fields: FieldTable): object {
  let zero = structZeros.get(fields)
  if (zero === undefined) {
    const required = Object.entries(fields).filter(([, field]) => !field.sparse)
    // Built with JSON.parse so that V8 stores all properties in-object, as it does for a literal. Copies inherit this
    // smaller layout.
    const layout: object = JSON.parse(`{${required.map(([name]) => `"${name}":null`).join(',')}}`)
    zero = Object.freeze(
      Object.assign(layout, Object.fromEntries(required.map(([name, field]) => [name, zeroOf(field)]))),
    )
    structZeros.set(fields, zero)
  }
  return zero
}

export type DeepPartial<T> = T extends string | number | bigint | boolean | Uint8Array | GoTime
  ? T
  : T extends readonly (infer I)[]
    ? DeepPartial<I>[]
    : T extends object
      ? { [K in keyof T]?: DeepPartial<T[K]> }
      : T

/** A deep copy of `part` in which every missing field has its zero value. */
export function withDefaults<T>(field: Field<T>, part?: DeepPartial<NoInfer<T>>): T {
  return fillDefaults(field, part) as T
}

function fillDefaults(field: Field, part: unknown): unknown {
  switch (field.kind) {
    case 'list':
      return (part as unknown[] | null | undefined)?.map((each) => fillDefaults(field.of, each)) ?? zeroOf(field)
    case 'map':
    case 'services':
      if (part === undefined || part === null) return null
      return Object.fromEntries(Object.entries(part).map(([key, each]) => [key, fillDefaults(field.of, each)]))
    case 'pointer':
      return part === undefined || part === null ? null : fillDefaults(field.of, part)
    case 'struct': {
      const given = (part ?? {}) as Record<string, unknown>
      const filled = { ...given }
      for (const name in field.fields) {
        const each = field.fields[name]!
        if (!each.sparse || given[name] !== undefined) filled[name] = fillDefaults(each, given[name])
      }
      return filled
    }
    default:
      return part ?? zeroOf(field)
  }
}
