/** Strict JSON decoders (decode.ts) derived from field tables (model/fields.ts). */
import { lazy } from '../../base/lazy.ts'
import {
  type Field,
  type FieldTable,
  hclName,
  type ScalarKind,
  type Struct,
  type Values,
  zeroOf,
} from '../../model/fields.ts'
import {
  bool,
  bytes,
  type Decode,
  duration,
  exactUint64,
  type Fields,
  float,
  int,
  list,
  map,
  type StructOptions,
  sparse,
  struct,
  text,
  textOf,
  time,
  uint32,
  uint64,
  untyped,
} from './decode.ts'
import type { Json } from './values.ts'

export interface FieldDecoding<F> {
  /** The fields that are also accepted in snake case. */
  snakeCase?: readonly (keyof F & string)[]
  /** Custom decoders, by field name. A `skipJson` field is accepted only if it has one. */
  overrides?: { readonly [K in keyof Values<F>]?: Decode<Values<F>[K]> }
}

export interface DecoderOptions<F> extends FieldDecoding<F>, Partial<StructOptions> {
  /** Fields that are validated and then discarded. */
  ignored?: Readonly<Record<string, Decode<unknown>>>
}

/**
 * Decodes a complete struct: fields that the JSON lacks have their zero value. The Go type defaults to `structs.NAME`.
 */
export function decoderOf<F extends FieldTable, T>(shape: Struct<F, T>, options: DecoderOptions<F> = {}): Decode<T> {
  const decoder = lazy(() => makeDecoder(shape, options))
  return (value, at) => decoder()(value, at)
}

function makeDecoder<F extends FieldTable, T>(shape: Struct<F, T>, options: DecoderOptions<F>): Decode<T> {
  const { decoders, build } = decodingOf(shape.fields, options)
  const decode = struct<Row>({ ...decoders, ...options.ignored }, { type: goTypeOf(shape), ...options })
  const respelled = Object.entries(shape.fields).filter(([, field]) => field.jsonSpelling !== undefined)
  return (value, at) => {
    const given = decode(respelled.length === 0 ? value : withoutOtherSpellings(value, respelled), at)
    return given && (build(given as Partial<Values<F>>) as T)
  }
}

/** A client that changes a field and sends the object back also sends the old value, in the field's other spelling. */
function withoutOtherSpellings(value: Json, fields: [name: string, field: Field][]): Json {
  if (!(value instanceof Map)) return value
  const shadowed = fields.filter(([name]) => value.has(name)).map(([, field]) => field.jsonSpelling)
  return new Map([...value].filter(([key]) => !shadowed.includes(key)))
}

type Row = Record<string, unknown>

/** The two steps of `decoderOf`, exposed separately for request bodies that have more fields than their field table. */
export interface Decoding<T> {
  /** The decoders to pass to `struct`, including those of aliases. */
  decoders: Fields<T>
  /** Resolves aliases and fills in zero values. */
  build(given: Partial<T>): T
}

export function decodingOf<F extends FieldTable>(fields: F, options: FieldDecoding<F> = {}): Decoding<Values<F>> {
  const overrides = (options.overrides ?? {}) as Record<string, Decode<unknown> | undefined>
  const slots = Object.entries(fields)
    .filter(([name, field]) => !field.skipJson || name in overrides)
    .map(([name, field]) => {
      const decode = overrides[name] ?? fieldDecoder(field)
      return {
        name,
        alias: options.snakeCase?.includes(name) ? hclName(name, field) : undefined,
        decode: field.sparse ? sparse(decode) : decode,
        // Go cannot tell an absent scalar from a zero one, so the snake case alias is used in both cases.
        unset: PLAIN_SCALARS.has(field.kind) ? zeroOf(field) : undefined,
      }
    })
  const decoders: Fields<Row> = Object.fromEntries([
    ...slots.map(({ name, decode }) => [name, decode]),
    ...slots.filter(({ alias }) => alias !== undefined).map(({ alias, decode }) => [alias, decode]),
  ])
  // Copies the frozen zero value, because V8 clones unfrozen objects on a faster path.
  const zero = { ...zeroOf<Row>({ kind: 'struct', name: '', fields }) }
  function build(given: Row): Row {
    const built = { ...zero }
    for (const { name, alias, unset } of slots) {
      let value = given[name]
      if (alias !== undefined && (value === undefined || value === null || value === unset)) value = given[alias]
      if (value !== undefined) built[name] = value
    }
    return built
  }
  return { decoders, build } as unknown as Decoding<Values<F>>
}

const PLAIN_SCALARS = new Set<Field['kind']>(['string', 'boolean', 'integer'])

/** Decodes an element of a list or map, where Go turns null into the zero value. */
export function orZero<T>(field: Field<T>, decode: Decode<T>): Decode<T> {
  const zero = zeroOf(field)
  return (value, at) => decode(value, at) ?? zero
}

const SCALARS: Record<ScalarKind, { decode: Decode<unknown>; goType: string }> = {
  string: { decode: text, goType: 'string' },
  boolean: { decode: bool, goType: 'bool' },
  integer: { decode: int, goType: 'int' },
  uint32: { decode: uint32, goType: 'uint32' },
  uint64: { decode: exactUint64, goType: 'uint64' },
  float32: { decode: float, goType: 'float32' },
  nanos: { decode: duration, goType: 'time.Duration' },
  duration: { decode: duration, goType: 'time.Duration' },
  bytes: { decode: bytes, goType: '[]uint8' },
  time: { decode: time, goType: 'time.Time' },
  untyped: { decode: untyped, goType: 'interface {}' },
}

function fieldDecoder(field: Field): Decode<unknown> {
  switch (field.kind) {
    case 'struct':
      return decoderOf(field)
    case 'pointer':
      return fieldDecoder(field.of)
    case 'list':
      return list(orZero(field.of, fieldDecoder(field.of)), goTypeOf(field))
    case 'map':
    case 'services':
      return map(orZero(field.of, fieldDecoder(field.of)), goTypeOf(field))
    case 'string':
      return textOf(goTypeOf(field))
    default:
      return field.goType === 'uint64' ? uint64 : SCALARS[field.kind].decode
  }
}

function goTypeOf(field: Field): string {
  switch (field.kind) {
    case 'struct':
      return `structs.${field.name}`
    case 'pointer':
      return `*${goTypeOf(field.of)}`
    case 'list':
      return `[]${goTypeOf(field.of)}`
    case 'map':
    case 'services':
      return `map[string]${goTypeOf(field.of)}`
    default:
      return field.goType ?? SCALARS[field.kind].goType
  }
}
