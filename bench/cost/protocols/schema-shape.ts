/** Converts an OpenAPI schema to the shapes that RPC codecs declare, so that one walk finds the fields of both. */
import { SCHEMAS } from '../../../src/serve/http/openapi/components/schemas.ts'
import type { Shape } from '../../../src/wire/schema.ts'
import { listOf, structOf, TEXT } from '../operation.ts'

export interface JsonSchema {
  $ref?: string
  type?: string | string[]
  const?: string
  enum?: string[]
  contentEncoding?: string
  oneOf?: JsonSchema[]
  anyOf?: JsonSchema[]
  items?: JsonSchema
  properties?: Record<string, JsonSchema>
  additionalProperties?: JsonSchema
}

const NAMED: Record<string, JsonSchema> = SCHEMAS
const resolve = (schema: JsonSchema) => (schema.$ref === undefined ? schema : NAMED[schema.$ref.split('/').at(-1)!]!)

/** The alternatives of a named schema, or the schema itself. */
export function alternativesOf(name: string): JsonSchema[] {
  const schema = NAMED[name]!
  return (schema.oneOf ?? schema.anyOf ?? [schema]).map(resolve)
}

/** @param within the enclosing references; a schema that contains itself is followed once */
export function shapeOf(schema: JsonSchema, within: readonly string[] = []): Shape {
  if (schema.$ref !== undefined) {
    return within.includes(schema.$ref) ? { kind: 'opaque' } : shapeOf(resolve(schema), [...within, schema.$ref])
  }
  const inner = (each: JsonSchema) => shapeOf(each, within)
  const choices = (schema.oneOf ?? schema.anyOf)?.filter(({ type }) => type !== 'null').map(inner)
  if (choices !== undefined) {
    const fields = choices.flatMap((choice) => (choice.kind === 'struct' ? Object.entries(choice.fields) : []))
    return fields.length > 0 ? structOf(Object.fromEntries(fields)) : choices[0]!
  }
  if (schema.items !== undefined) return listOf(inner(schema.items))
  if (schema.properties !== undefined) {
    return structOf(Object.fromEntries(Object.entries(schema.properties).map(([name, each]) => [name, inner(each)])))
  }
  if (schema.additionalProperties) return { kind: 'map', of: inner(schema.additionalProperties), nullable: true }
  if (schema.contentEncoding !== undefined) return { kind: 'bytes' }
  const types = [schema.type ?? []].flat()
  if (types.includes('string') || schema.enum !== undefined || schema.const !== undefined) return TEXT
  return types.length === 0 || types.includes('object') ? { kind: 'untyped' } : { kind: 'int' }
}
