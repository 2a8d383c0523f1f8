/**
 * Derives MessagePack codecs from field tables (model/fields.ts). They preserve the unknown fields of newer versions.
 */
import { assert } from '../../base/assert.ts'
import { DURATION_MAX } from '../../base/go/duration.ts'
import type { AnyStruct, Field, FieldTable, Infer, ScalarKind } from '../../model/fields.ts'
import { type GoTime, isZeroTime } from '../../model/time.ts'
import { time } from '../go-time.ts'
import type { Reader, Writer } from '../msgpack/msgpack.ts'
import { setEntry } from '../msgpack/msgpack.ts'
import {
  bool,
  bytes,
  type Codec,
  type Fields,
  filled,
  float32,
  int,
  list,
  map,
  openStruct,
  optional,
  pointer,
  sparse,
  struct,
  text,
  textOf,
  u64,
  untyped,
} from '../schema.ts'

/** Go's maximum is read as 2^63, which Go would refuse when it is written again. */
const duration: Codec<number> = { ...int, read: (r) => Math.min(r.int(), DURATION_MAX) }

const SCALARS: Record<ScalarKind, Codec<unknown>> = {
  string: text,
  boolean: bool,
  integer: int,
  uint32: int,
  uint64: u64,
  float32,
  nanos: duration,
  duration,
  bytes,
  time,
  untyped,
} as Record<ScalarKind, Codec<unknown>>

/** The codec of a field. Its structs preserve unknown fields. */
export function codecOf<F extends Field>(field: F): Codec<Infer<F>> {
  return anyCodecOf(field) as Codec<Infer<F>>
}

/** The codec of a struct that is never stored, and so skips unknown fields. */
export function closedCodecOf<S extends AnyStruct>({ fields }: S): Codec<Infer<S>> {
  return structCodec(fields, struct) as Codec<Infer<S>>
}

const structCodecs = new WeakMap<FieldTable, Codec<unknown>>()

function anyCodecOf(field: Field): Codec<unknown> {
  switch (field.kind) {
    case 'list': {
      const codec = list(anyCodecOf(field.of))
      return (field.nonNull ? filled(codec, () => []) : codec) as Codec<unknown>
    }
    case 'map':
      return map(anyCodecOf(field.of)) as Codec<unknown>
    case 'services':
      return byServiceName(anyCodecOf(field.of)) as Codec<unknown>
    case 'pointer':
      return pointer(anyCodecOf(field.of))
    case 'struct': {
      const codec = structCodecs.get(field.fields) ?? structCodec(field.fields, openStruct)
      structCodecs.set(field.fields, codec)
      return codec
    }
    default:
      return field.enumerated ? (textOf() as Codec<unknown>) : SCALARS[field.kind]
  }
}

type Row = Record<string, unknown>

function structCodec(fields: FieldTable, make: (codecs: Fields<Row>) => Codec<Row>): Codec<unknown> {
  const codecs: Fields<Row> = {}
  const omittable: Record<string, (value: unknown) => boolean> = {}
  for (const [name, field] of Object.entries(fields)) {
    if (field.skipWire) continue
    const codec = anyCodecOf(field)
    codecs[name] = field.since && field.kind === 'pointer' ? optional(codec) : field.sparse ? sparse(codec) : codec
    if (field.wireOmitEmpty) omittable[name] = (value) => isSet(field, value)
  }
  return extendedStruct(codecs, omittable, make) as Codec<unknown>
}

/** Whether the value must be written, given that a reader treats a missing field as zero. */
function isSet(field: Field, value: unknown): boolean {
  if (value === undefined || value === null) return false
  switch (field.kind) {
    case 'struct': {
      const row = value as Record<string, unknown>
      for (const name in field.fields) if (isSet(field.fields[name]!, row[name])) return true
      return row.others !== undefined
    }
    case 'time':
      return !isZeroTime(value as GoTime)
    case 'pointer':
      return true
    default:
      return value !== '' && value !== false && value !== 0 && value !== 0n
  }
}

function isNonZero(value: unknown): boolean {
  if (typeof value !== 'object') return value !== undefined && value !== '' && value !== 0 && value !== false
  return value !== null && (Array.isArray(value) || Object.values(value).some(isNonZero))
}

/**
 * Maximum number of codec variants that `extendedStruct` caches per struct, one per combination of omitted fields. For
 * further combinations, all fields are written.
 */
const VARIANTS_MAX = 64

/**
 * A struct that has gained fields since Consul 1.8. The newer fields are written only if set, so that the bytes
 * otherwise match those of 1.8.
 * @param newer the newer fields, optionally each with its own test for being set
 */
export function extendedStruct<T extends object>(
  fields: Fields<T>,
  newer: { readonly [K in keyof T]?: (value: unknown) => boolean } | readonly (keyof T)[],
  make: (fields: Fields<T>) => Codec<T> = struct,
): Codec<T> {
  const full = make(fields)
  const newerFields = Array.isArray(newer)
    ? newer.map((name: keyof T) => [name, isNonZero] as const)
    : (Object.entries(newer) as [keyof T, (value: unknown) => boolean][])
  if (newerFields.length === 0) return full
  assert(newerFields.length <= 53, 'each newer field needs a bit of the key of a variant')
  const variants = new Map<number, Codec<T>>()
  const variantOf = (value: T | undefined): Codec<T> => {
    let key = 0
    for (const [name, isPresent] of newerFields) key = key * 2 + (isPresent(value?.[name]) ? 1 : 0)
    const cached = variants.get(key)
    if (cached !== undefined || variants.size >= VARIANTS_MAX) return cached ?? full
    const omitted = newerFields.filter(([name, isPresent]) => !isPresent(value?.[name])).map(([name]) => name)
    const included = Object.entries(fields).filter(([name]) => !omitted.includes(name as keyof T))
    const variant = make(Object.fromEntries(included) as Fields<T>)
    variants.set(key, variant)
    return variant
  }
  return { ...full, write: (w, value) => variantOf(value).write(w, value) }
}

const serviceName = struct<{ Name: string }>({ Name: text })

/** A map keyed by service name. On the wire, each key is a struct with a `Name` field. */
function byServiceName<T>(element: Codec<T>): Codec<Record<string, T> | null> {
  const plain = map(element)
  return {
    ...plain,
    write(w: Writer, values) {
      if (values === undefined || values === null) {
        w.nil()
        return
      }
      w.mapHeader(Object.keys(values).length)
      for (const [Name, value] of Object.entries(values)) {
        serviceName.write(w, { Name })
        element.write(w, value)
      }
    },
    read(r: Reader) {
      const count = r.mapHeader()
      if (count < 0) return null
      r.charge(count)
      const out: Record<string, T> = {}
      for (let i = 0; i < count; i++) setEntry(out, serviceName.read(r).Name, element.read(r))
      return out
    },
  }
}
