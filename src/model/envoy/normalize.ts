/**
 * Validates Envoy configuration that users write, and converts it to the form of types.ts: snake_case fields, numbers
 * as numbers, enums by name, no `null` fields. The content of an `Any` whose type is not in the table stays as it is;
 * the encoder wraps it in a `TypedStruct`, and Envoy validates it.
 */
import { typeNameOf } from './any.ts'
import { type Field, findField, findMessage, findPackedType, type MessageType, type ValueType } from './schema.ts'
import type { Messages, Struct } from './types.ts'
import {
  asAny,
  asDuration,
  asEnumNumber,
  asList,
  asObject,
  asScalar,
  asTimestamp,
  checkDepth,
  checkOneof,
  isUnset,
  quote,
  SchemaError,
} from './values.ts'

/**
 * @param typeName a message's full name
 * @param json the parsed JSON; it may name the message in `@type`
 * @returns a deep copy, without the outermost `@type`
 * @throws SchemaError with the path of the invalid field
 */
export function normalize<Name extends keyof Messages>(typeName: Name, json: unknown): Messages[Name]
export function normalize<Message = Struct>(typeName: string, json: unknown): Message
export function normalize(typeName: string, json: unknown): unknown {
  const type = findMessage(typeName)
  if (type === undefined) throw new SchemaError(`unknown message type ${quote(typeName)}`)
  const { '@type': typeUrl, ...fields } = asObject(json)
  if (typeUrl !== undefined && (typeof typeUrl !== 'string' || typeNameOf(typeUrl) !== typeName)) {
    throw new SchemaError(`"@type" must be "type.googleapis.com/${typeName}"`)
  }
  return normalizeMessage(type, fields, 0)
}

/**
 * Normalizes the value of one field.
 * @throws SchemaError
 */
export function normalizeField(field: Field, value: unknown, depth = 0): unknown {
  const { type, mapKey } = field
  if (field.repeated) return asList(value).map((item, i) => at(`[${i}]`, () => normalizeValue(type, item, depth)))
  if (mapKey === undefined) return normalizeValue(type, value, depth)
  return mapEntries(asObject(value), (item, key) => {
    asScalar(mapKey, key)
    return normalizeValue(type, item, depth)
  })
}

function at<T>(step: string, convert: () => T): T {
  try {
    return convert()
  } catch (error) {
    throw SchemaError.within(step, error)
  }
}

function mapEntries(object: Struct, convert: (value: unknown, key: string) => unknown): Struct {
  return Object.fromEntries(
    Object.entries(object)
      .filter(([, value]) => value !== undefined)
      .map(([key, value]) => [key, at(`[${quote(key)}]`, () => convert(value, key))]),
  )
}

function normalizeMessage(type: MessageType, json: Struct, depth: number): Struct {
  checkDepth(depth)
  const message: Struct = {}
  const set: Field[] = []
  for (const [name, value] of Object.entries(json)) {
    const field = findField(type, name)
    if (field === undefined) throw new SchemaError(`unknown field ${quote(name)} in ${type.name}`)
    if (isUnset(field, value)) continue
    if (set.includes(field)) throw new SchemaError(`field "${field.name}" is set twice`)
    checkOneof(field, set)
    set.push(field)
    message[field.name] = at(field.name, () => normalizeField(field, value, depth + 1))
  }
  return message
}

function normalizeValue(type: ValueType, value: unknown, depth: number): unknown {
  switch (type.kind) {
    case 'scalar':
    case 'wrapper':
      return asScalar(type.scalar, value)
    case 'enum': {
      const number = asEnumNumber(type, value)
      return [...type.values].find((entry) => entry[1] === number)?.[0] ?? number
    }
    case 'message':
      return normalizeMessage(type, asObject(value), depth)
    case 'any':
      return normalizeAny(value, depth)
    case 'duration':
      asDuration(value)
      return value
    case 'timestamp':
      asTimestamp(value)
      return value
    case 'struct':
      return copyJson(asObject(value), depth)
    case 'value':
      return copyJson(value, depth)
  }
}

function normalizeAny(value: unknown, depth: number): Struct {
  checkDepth(depth)
  const any = asAny(value)
  if (any === undefined) return {}
  const { typeUrl, content } = any
  const type = findPackedType(typeNameOf(typeUrl))
  if (type === undefined) return { '@type': typeUrl, ...(copyJson(content, depth + 1) as Struct) }
  if (type.kind === 'message') return { '@type': typeUrl, ...normalizeMessage(type, content, depth + 1) }
  return { '@type': typeUrl, value: at('value', () => normalizeValue(type, content.value, depth + 1)) }
}

function copyJson(value: unknown, depth: number): unknown {
  if (typeof value !== 'object' || value === null) return value
  checkDepth(depth)
  if (Array.isArray(value)) return value.map((item, i) => at(`[${i}]`, () => copyJson(item, depth + 1)))
  return mapEntries(value as Struct, (item) => copyJson(item, depth + 1))
}
