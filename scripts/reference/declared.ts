/**
 * Reduces the two kinds of declarations, configuration shapes and JSON schemas, to what the reference shows of them.
 */
import type { Shape } from '../../src/agent/config/input/shapes.ts'
import { SCHEMAS, type SchemaName } from '../../src/serve/http/openapi/components/schemas.ts'
import { goDuration, requestDuration } from '../../src/serve/http/openapi/schemas/schema.ts'

export interface Declared {
  /** Such as `integer` or `list of objects`. */
  type: string
  /** The fields of the object, or of the objects in the list or map. A function, because definitions are recursive. */
  fields?(): DeclaredField[]
  /** The name of the schema, if the object has one. */
  schema?: string
}

export interface DeclaredField extends Declared {
  name: string
  required?: boolean
}

const collection = (kind: 'list' | 'map', of: Declared): Declared => ({
  ...of,
  type: `${kind} of ${of.type.replace(/^(unsigned )?\w+/, '$&s')}`,
})

const LEAVES: Record<Extract<Shape, string>, string> = {
  string: 'string',
  bool: 'boolean',
  int: 'integer',
  uint: 'unsigned integer',
  uint32: 'unsigned integer',
  uint64: 'unsigned integer',
  float: 'number',
  object: 'object',
}

/** @param durations the keys that are parsed as durations, which shapes declare as strings */
export function fromShape(shape: Shape, durations: ReadonlySet<string>): Declared {
  if (typeof shape === 'string') return { type: LEAVES[shape] }
  if (shape.kind !== 'struct') return collection(shape.kind, fromShape(shape.of, durations))
  return {
    type: 'object',
    fields: () =>
      [...shape.fields].map(([name, inner]) => ({
        name,
        ...(durations.has(name) ? { type: 'duration' } : fromShape(inner, durations)),
      })),
  }
}

/** The parts of JSON Schema that the builders in serve/http/openapi/schemas/schema.ts produce. */
interface JsonSchema {
  $ref?: string
  type?: string | string[]
  format?: string
  description?: string
  contentEncoding?: string
  enum?: string[]
  const?: string
  oneOf?: JsonSchema[]
  anyOf?: JsonSchema[]
  items?: JsonSchema
  properties?: Record<string, JsonSchema>
  required?: string[]
  additionalProperties?: JsonSchema
}

export const fromNamedSchema = (name: SchemaName): Declared => fromSchema({ $ref: name })

export function fromSchema(schema: JsonSchema): Declared {
  const { $ref, properties, required = [], items, additionalProperties, description } = schema
  if ($ref !== undefined) {
    const name = $ref.split('/').at(-1) as SchemaName
    const declared = fromSchema(SCHEMAS[name])
    return declared.type === 'object' ? { ...declared, schema: declared.schema ?? name } : declared
  }
  const choices = (schema.oneOf ?? schema.anyOf)?.filter(({ type }) => type !== 'null').map(fromSchema)
  if (choices?.length === 1) return choices[0]!
  if (choices !== undefined) return { type: [...new Set(choices.map(({ type }) => type))].join(' or ') }
  if (properties !== undefined) {
    const entries = Object.entries(properties)
    const fields = () =>
      entries.map(([name, each]) => ({ name, required: required.includes(name), ...fromSchema(each) }))
    return entries.length === 0 ? { type: 'object' } : { type: 'object', fields }
  }
  if (items !== undefined) return collection('list', fromSchema(items))
  if (additionalProperties !== undefined) {
    const value = fromSchema(additionalProperties)
    return value.type === 'any' ? { type: 'object' } : collection('map', value)
  }
  if (description === goDuration.description || description === requestDuration.description) return { type: 'duration' }
  if (description === 'Nanoseconds') return { type: 'nanoseconds' }
  if (schema.contentEncoding === 'base64') return { type: 'base64' }
  if (schema.format === 'date-time') return { type: 'time' }
  if (schema.enum !== undefined || schema.const !== undefined) return { type: 'string' }
  return { type: [schema.type ?? 'any'].flat()[0]! }
}
