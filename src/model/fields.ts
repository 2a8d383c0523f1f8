/**
 * Consul's structs told as data: one table a struct, its fields in the order in which their JSON has them. TypeScript's
 * types are inferred from the tables, and what goes between them and the world is made of them: bytes
 * (wire/structs/fields.ts), JSON (wire/json/fields.ts), what users write by hand (serve/http/decode/weak-fields.ts), the
 * description of the API (serve/http/openapi/schemas) and the hash that tells contents apart (core/store/content-hash.ts).
 */
import type { Nanos } from '../base/units.ts'
import { type GoTime, ZERO_TIME } from './time.ts'

export type ScalarKind =
  | 'string'
  | 'boolean'
  | 'integer'
  | 'uint32'
  /** All 64 bits of it. */
  | 'uint64'
  | 'float32'
  /** A duration, whose JSON is the number of its nanoseconds. */
  | 'nanos'
  /** A duration, whose JSON is Go's text: "1m30s". */
  | 'duration'
  | 'bytes'
  | 'time'
  | 'untyped'

export type FieldShape =
  | { readonly kind: ScalarKind }
  /** `services`: its keys are names of services, which the wire has as structs. */
  | { readonly kind: 'list' | 'map' | 'services' | 'pointer'; readonly of: Field }
  /** @param name Go's name of the type */
  | { readonly kind: 'struct'; readonly name: string; readonly fields: Readonly<Record<string, Field>> }

/** Exists for the compiler alone. */
declare const valueType: unique symbol

export type Field<T = unknown> = FieldShape & {
  readonly [valueType]?: T
  /** Its JSON is there even where it says nothing. */
  readonly always?: boolean
  /** No part of the struct on the wire; the reader knows it from what stands around. */
  readonly skipWire?: boolean
  /** Came after Consul 1.8: on the wire only where it says something, as servers of that version write the struct. */
  readonly wireOmitEmpty?: boolean
  /** No part of the JSON. */
  readonly skipJson?: boolean
  /** Another name that users may write, where it is not the usual one (`max_connections`). */
  readonly alias?: string
}

export type Infer<F> = F extends Field<infer T> ? T : never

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

export const list = <T>(of: Field<T>): Field<T[] | null> => ({ kind: 'list', of })
export const map = <T>(of: Field<T>): Field<Record<string, T> | null> => ({ kind: 'map', of })
export const byServiceName = <T>(of: Field<T>): Field<Record<string, T> | null> => ({ kind: 'services', of })
export const pointer = <T>(of: Field<T>): Field<T | null> => ({ kind: 'pointer', of })

export const always = <T>(field: Field<T>): Field<T> => ({ ...field, always: true })
export const skipJson = <T>(field: Field<T>): Field<T> => ({ ...field, skipJson: true })
export const skipWire = <T>(field: Field<T>): Field<T> => ({ ...field, skipWire: true })
export function wireOmitEmpty<F extends Readonly<Record<string, Field>>>(fields: F): F {
  return Object.fromEntries(
    Object.entries(fields).map(([name, field]) => [name, { ...field, wireOmitEmpty: true }]),
  ) as F
}

export const alias = <T>(name: string, field: Field<T>): Field<T> => ({ ...field, alias: name })

/** Fields that a later version of Consul wrote and this one does not know, by name: kept, and handed on with the others. */
export interface WithOthers {
  others?: Readonly<Record<string, unknown>>
}

/** The same of a message in protobuf: the bytes of those fields, tags and all. */
export interface WithUnknown {
  unknown?: Uint8Array
}

type Struct<F> = { [K in keyof F]: Infer<F[K]> } & WithOthers

export function struct<F extends Readonly<Record<string, Field>>>(
  name: string,
  fields: F,
): Field<Struct<F>> & { fields: F } {
  return { kind: 'struct', name, fields }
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

/** Of a struct, some fields; so also of those in it. */
export type DeepPartial<T> = T extends string | number | bigint | boolean | Uint8Array | GoTime
  ? T
  : T extends readonly (infer I)[]
    ? DeepPartial<I>[]
    : T extends object
      ? { [K in keyof T]?: DeepPartial<T[K]> }
      : T

/** The whole value that a part of it stands for: what is not said says nothing. */
export function withDefaults<T>(field: Field<T>, part?: DeepPartial<NoInfer<T>>): T {
  return fillDefaults(field, part) as T
}

function fillDefaults(field: Field, part: unknown): unknown {
  switch (field.kind) {
    case 'list':
      return (part as unknown[] | null | undefined)?.map((each) => fillDefaults(field.of, each)) ?? null
    case 'map':
    case 'services':
      if (part === undefined || part === null) return null
      return Object.fromEntries(Object.entries(part).map(([key, each]) => [key, fillDefaults(field.of, each)]))
    case 'pointer':
      return part === undefined || part === null ? null : fillDefaults(field.of, part)
    case 'struct': {
      const given = (part ?? {}) as Record<string, unknown>
      const entries = Object.entries(field.fields).map(([name, each]) => [name, fillDefaults(each, given[name])])
      return { ...given, ...Object.fromEntries(entries) }
    }
    default:
      return part ?? ZEROS[field.kind]
  }
}
