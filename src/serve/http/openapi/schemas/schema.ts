/**
 * Builders for JSON Schema 2020-12, the dialect of OpenAPI 3.1. Two of them derive a schema from a struct's codec:
 * `row` for responses and `requestBody` for requests. Field names, types and nullability come from the wire
 * definitions, so callers declare only how the JSON differs.
 */
import type { Field, StructShape } from '../../../../model/fields.ts'
import type { Codec, FieldShape, Shape } from '../../../../wire/schema.ts'
import { codecOf } from '../../../../wire/structs/fields.ts'

export type Schema = Readonly<Record<string, unknown>>
type Schemas = Readonly<Record<string, Schema>>

export const string: Schema = { type: 'string' }
export const integer: Schema = { type: 'integer' }
export const number: Schema = { type: 'number' }
export const boolean: Schema = { type: 'boolean' }
/** Any JSON value. */
export const anything: Schema = {}
export const bytes: Schema = { type: ['string', 'null'], contentEncoding: 'base64' }
export const time: Schema = { type: 'string', format: 'date-time' }
export const goDuration: Schema = {
  type: 'string',
  description: 'A Go duration, such as 10s or 1m30s',
  examples: ['10s'],
}
export const nanos: Schema = { type: 'integer', description: 'Nanoseconds' }
export const requestDuration: Schema = {
  type: ['string', 'integer'],
  description: 'A Go duration, such as 10s or 1m30s, or a number of nanoseconds',
  examples: ['10s'],
}

export const list = (items: Schema): Schema => ({ type: 'array', items })
export const listOrNull = (items: Schema): Schema => ({ type: ['array', 'null'], items })
export const map = (additionalProperties: Schema): Schema => ({ type: 'object', additionalProperties })
export const mapOrNull = (additionalProperties: Schema): Schema => ({ type: ['object', 'null'], additionalProperties })
export const ref = (name: string): Schema => ({ $ref: `#/components/schemas/${name}` })
export const orNull = (schema: Schema): Schema => ({ oneOf: [schema, { type: 'null' }] })
export const oneOf = (...schemas: Schema[]): Schema => ({ oneOf: schemas })
export const anyOf = (...schemas: Schema[]): Schema => ({ anyOf: schemas })
export const choice = (...values: string[]): Schema => ({ enum: values })

/** An object whose properties are all required, except those in `optional`. */
export function object(properties: Schemas, optional: readonly string[] = []): Schema {
  const required = Object.keys(properties).filter((name) => !optional.includes(name))
  return required.length === 0 ? { type: 'object', properties } : { type: 'object', properties, required }
}

/** An object whose properties are all optional, except those in `required`. */
export function body(properties: Schemas, required: readonly string[] = []): Schema {
  return required.length === 0 ? { type: 'object', properties } : { type: 'object', properties, required }
}

type Name<T> = Extract<keyof T, string>

export interface View<T> {
  /** Fields that are omitted if empty, and therefore never null. */
  optional?: readonly Name<T>[] | 'all'
  /** Fields that never appear in JSON. */
  hidden?: readonly Name<T>[]
  /** Fields whose JSON type differs from their wire type. */
  as?: { readonly [N in Name<T>]?: Schema }
  /** Fields that exist only in JSON. */
  more?: Schemas
}

/** A codec, or a field table (model/fields.ts), which also declares what JSON omits. */
type Source<T> = Codec<T> | (Field<T> & StructShape)

function resolve<T>(source: Source<T>): { codec: Codec<T>; skipped: string[]; omittable: string[] } {
  if ('shape' in source) return { codec: source, skipped: [], omittable: [] }
  const namesOf = (test: (field: Field) => boolean) =>
    Object.keys(source.fields).filter((name) => test(source.fields[name]!))
  return {
    codec: codecOf(source) as Codec<T>,
    skipped: namesOf(({ skipJson }) => skipJson === true),
    omittable: namesOf(({ always, kind }) => !always && kind !== 'struct'),
  }
}

/** The schema of a struct in a response: every field is required unless it can be omitted. */
export function row<T extends object>(
  source: Source<T>,
  { optional = [], hidden = [], as, more }: View<T> = {},
): Schema {
  const { codec, skipped, omittable } = resolve(source)
  const sparse = new Set<string>()
  const isOptional = (name: string) => optional === 'all' || [...optional, ...omittable].includes(name)
  const own = fieldsOf(codec, [...hidden, ...skipped], (name, shape) => {
    if (shape.sparse) sparse.add(name)
    const schema = as?.[name as Name<T>] ?? schemaOf(shape)
    return isOptional(name) ? notNull(schema) : schema
  })
  return object(
    { ...own, ...more },
    Object.keys(own).filter((name) => isOptional(name) || sparse.has(name)),
  )
}

/** The schema of a struct in a request: every field is optional unless it is `required`. */
export function requestBody<T extends object>(
  source: Source<T>,
  { hidden = [], as, more, required }: Omit<View<T>, 'optional'> & { required?: readonly string[] } = {},
): Schema {
  const { codec, skipped } = resolve(source)
  const own = fieldsOf(codec, [...hidden, ...skipped], (name, shape) => as?.[name as Name<T>] ?? requestSchemaOf(shape))
  return body({ ...own, ...more }, required)
}

/** The schemas of the visible fields of a struct, with CreateIndex and ModifyIndex last. */
function fieldsOf<T>(
  codec: Codec<T>,
  hidden: readonly string[] = [],
  field: (name: string, shape: FieldShape) => Schema,
): Record<string, Schema> {
  if (codec.shape.kind !== 'struct') throw new TypeError('cannot derive a schema: not a struct codec')
  const named = Object.entries(codec.shape.fields).filter(([name]) => !hidden.includes(name))
  const last = named.filter(([name]) => name === 'CreateIndex' || name === 'ModifyIndex')
  const first = named.filter((each) => !last.includes(each))
  return Object.fromEntries([...first, ...last].map(([name, shape]) => [name, field(name, shape)]))
}

const PLAIN = { text: string, bool: boolean, int: integer, float: number, bytes, time, untyped: anything }

function schemaOf(shape: Shape, inner = schemaOf, struct = object): Schema {
  switch (shape.kind) {
    case 'list':
      return (shape.nullable ? listOrNull : list)(inner(shape.of))
    case 'map':
      return (shape.nullable ? mapOrNull : map)(inner(shape.of))
    case 'pointer':
      return orNull(inner(shape.to))
    case 'struct':
      return struct(Object.fromEntries(Object.entries(shape.fields).map(([name, field]) => [name, inner(field)])))
    case 'opaque':
      throw new TypeError('cannot derive a schema from an opaque codec')
    default:
      return PLAIN[shape.kind]
  }
}

/** In a request, lists and maps may always be null, as may anything that is nullable on the wire. */
function requestSchemaOf(shape: Shape): Schema {
  if (shape.kind === 'list' || shape.kind === 'map')
    return schemaOf({ ...shape, nullable: true }, requestSchemaOf, body)
  return schemaOf(shape, requestSchemaOf, body)
}

function notNull(schema: Schema): Schema {
  const { type, oneOf: choices } = schema as { type?: string | string[]; oneOf?: Schema[] }
  if (Array.isArray(choices)) {
    const others = choices.filter((each) => each.type !== 'null')
    return others.length === 1 ? others[0]! : { ...schema, oneOf: others }
  }
  if (!Array.isArray(type)) return schema
  const others = type.filter((each) => each !== 'null')
  return { ...schema, type: others.length === 1 ? others[0] : others }
}
