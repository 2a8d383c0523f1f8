/**
 * Encodes Envoy's messages from their JSON form to protobuf. Equal messages give equal bytes: fields are ordered by
 * number, map entries by key, and default values are omitted. Like its `Writer`, the encoder works back to front.
 */
import type { Slices } from '../../base/slices.ts'
import { TYPE_URL_PREFIX, typeNameOf } from '../../model/envoy/any.ts'
import {
  type Field,
  findPackedType,
  type MessageType,
  type ScalarName,
  type ValueType,
} from '../../model/envoy/schema.ts'
import type { Struct } from '../../model/envoy/types.ts'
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
  type Time,
} from '../../model/envoy/values.ts'
import { BYTES, FIXED32, FIXED64, VARINT } from '../protobuf/reader.ts'
import type { Writer } from '../protobuf/writer.ts'

const TYPED_STRUCT = `${TYPE_URL_PREFIX}xds.type.v3.TypedStruct`
const JSON_VALUE: ValueType = { kind: 'value' }
/** The kinds of values that are split into steps. */
const NESTING: readonly ValueType['kind'][] = ['message', 'any']
/** About a quarter of a millisecond of encoding. */
const STEP_VALUES_MAX = 512

/** Its methods throw `SchemaError`, with the path of the invalid field. */
export class Encoder {
  readonly #w: Writer
  readonly #onMessage: (type: MessageType, json: Struct) => void

  /** @param onMessage called for each message, after it has been validated */
  constructor(w: Writer, onMessage: (type: MessageType, json: Struct) => void = () => {}) {
    this.#w = w
    this.#onMessage = onMessage
  }

  /** Writes the fields of a message. */
  message(type: MessageType, json: Struct, depth = 0): void {
    for (const field of fieldsOf(type, json, depth)) {
      try {
        this.#field(field, json[field.name], depth + 1)
      } catch (error) {
        throw SchemaError.within(field.name, error)
      }
    }
    this.#onMessage(type, json)
  }

  /**
   * Writes the same as `message`, but yields between the parts of a large one. Nothing else may use the writer
   * meanwhile.
   */
  *messageInSteps(type: MessageType, json: Struct, depth = 0): Slices<void> {
    for (const field of fieldsOf(type, json, depth)) {
      const value = json[field.name]
      try {
        if (!NESTING.includes(field.type.kind) || !isLarge(value)) this.#field(field, value, depth + 1)
        else if (field.repeated) yield* this.#listInSteps(field, asList(value), depth + 1)
        else if (field.mapKey !== undefined) yield* this.#mapInSteps(field, field.mapKey, asObject(value), depth + 1)
        else yield* this.#valueInSteps(field.number, field.type, value, depth + 1)
      } catch (error) {
        throw SchemaError.within(field.name, error)
      }
    }
    this.#onMessage(type, json)
  }

  *#listInSteps({ number, type }: Field, items: readonly unknown[], depth: number): Slices<void> {
    for (let i = items.length - 1; i >= 0; i--) {
      try {
        yield* this.#valueInSteps(number, type, items[i], depth)
      } catch (error) {
        throw SchemaError.within(`[${i}]`, error)
      }
    }
  }

  *#mapInSteps({ number, type }: Field, keyType: ScalarName, entries: Struct, depth: number): Slices<void> {
    for (const key of Object.keys(entries).sort().reverse()) {
      if (entries[key] === undefined) continue
      const start = this.#w.length
      try {
        yield* this.#valueInSteps(2, type, entries[key], depth)
        this.#scalar(1, keyType, key, false)
      } catch (error) {
        throw SchemaError.within(`[${quote(key)}]`, error)
      }
      this.#w.delimit(number, start)
    }
  }

  *#valueInSteps(number: number, type: ValueType, value: unknown, depth: number): Slices<void> {
    const w = this.#w
    const start = w.length
    if (!isLarge(value)) this.#content(type, value, depth)
    else if (type.kind === 'message') yield* this.messageInSteps(type, asObject(value), depth)
    else {
      const any = asAny(value)
      const packed = any && findPackedType(typeNameOf(any.typeUrl))
      if (any === undefined || packed?.kind !== 'message') this.#any(value, depth)
      else {
        yield* this.messageInSteps(packed, any.content, depth + 1)
        if (w.length > start) w.delimit(2, start)
        w.textField(1, any.typeUrl)
      }
    }
    w.delimit(number, start)
    yield
  }

  #field(field: Field, value: unknown, depth: number): void {
    const { number, type, mapKey } = field
    if (field.repeated) this.#list(number, type, asList(value), depth)
    else if (mapKey !== undefined) this.#map(number, mapKey, type, asObject(value), depth)
    else this.#value(number, type, value, depth, field.oneof === undefined)
  }

  #list(number: number, type: ValueType, items: readonly unknown[], depth: number): void {
    const start = this.#w.length
    const packed = type.kind === 'enum' || (type.kind === 'scalar' && wireTypeOf(type.scalar) !== BYTES)
    for (let i = items.length - 1; i >= 0; i--) {
      try {
        if (type.kind === 'enum') this.#w.varint(asEnumNumber(type, items[i]))
        else if (packed && type.kind === 'scalar') this.#untagged(type.scalar, asScalar(type.scalar, items[i]))
        else this.#value(number, type, items[i], depth, false)
      } catch (error) {
        throw SchemaError.within(`[${i}]`, error)
      }
    }
    if (packed && items.length > 0) this.#w.delimit(number, start)
  }

  #map(number: number, keyType: ScalarName, type: ValueType, entries: Struct, depth: number): void {
    for (const key of Object.keys(entries).sort().reverse()) {
      if (entries[key] === undefined) continue
      const start = this.#w.length
      try {
        this.#value(2, type, entries[key], depth, false)
        this.#scalar(1, keyType, key, false)
      } catch (error) {
        throw SchemaError.within(`[${quote(key)}]`, error)
      }
      this.#w.delimit(number, start)
    }
  }

  /** Writes a value with its tag. */
  #value(number: number, type: ValueType, value: unknown, depth: number, omitDefault: boolean): void {
    if (type.kind === 'scalar') this.#scalar(number, type.scalar, value, omitDefault)
    else if (type.kind === 'enum') this.#scalar(number, 'int32', asEnumNumber(type, value), omitDefault)
    else {
      const start = this.#w.length
      this.#content(type, value, depth)
      this.#w.delimit(number, start)
    }
  }

  /** Writes the fields of an ordinary or well-known message. */
  #content(type: ValueType, value: unknown, depth: number): void {
    switch (type.kind) {
      case 'message':
        return this.message(type, asObject(value), depth)
      case 'wrapper':
        return this.#scalar(1, type.scalar, value, true)
      case 'duration':
        return this.#time(asDuration(value))
      case 'timestamp':
        return this.#time(asTimestamp(value))
      case 'any':
        return this.#any(value, depth)
      case 'struct':
        checkDepth(depth)
        return this.#map(1, 'string', JSON_VALUE, asObject(value), depth + 1)
      case 'value':
        return this.#jsonValue(value, depth)
    }
  }

  #scalar(number: number, scalar: ScalarName, json: unknown, omitDefault: boolean): void {
    const value = asScalar(scalar, json)
    if (omitDefault && (value === '' || value === 0 || value === false)) return
    this.#untagged(scalar, value)
    this.#w.varint(number * 8 + wireTypeOf(scalar))
  }

  #untagged(scalar: ScalarName, value: string | number | boolean): void {
    const w = this.#w
    if (scalar === 'string' || scalar === 'bytes') {
      const start = w.length
      if (scalar === 'string') w.text(value as string)
      else w.bytes(Buffer.from(value as string, 'base64'))
      w.varint(w.length - start)
    } else if (scalar === 'double') w.double(value as number)
    else if (scalar === 'float') w.float(value as number)
    else w.varint(typeof value === 'string' ? BigInt(value) : Number(value))
  }

  #time({ seconds, nanos }: Time): void {
    this.#scalar(2, 'int32', nanos, true)
    this.#scalar(1, 'int64', seconds, true)
  }

  #any(value: unknown, depth: number): void {
    checkDepth(depth)
    const any = asAny(value)
    if (any === undefined) return
    const { typeUrl, content } = any
    const type = findPackedType(typeNameOf(typeUrl))
    const w = this.#w
    const start = w.length
    if (type === undefined) {
      // Envoy converts a TypedStruct with its own schema, so extensions that the table lacks work too.
      this.#value(2, { kind: 'struct' }, content, depth + 1, false)
      w.textField(1, typeUrl)
    } else {
      this.#content(type, type.kind === 'message' ? content : content.value, depth + 1)
    }
    if (w.length > start) w.delimit(2, start)
    w.textField(1, type === undefined ? TYPED_STRUCT : typeUrl)
  }

  /** Writes the one field of a `google.protobuf.Value`. */
  #jsonValue(value: unknown, depth: number): void {
    if (value === null || value === undefined) this.#scalar(1, 'int32', 0, false)
    else if (typeof value === 'number') this.#scalar(2, 'double', value, false)
    else if (typeof value === 'string') this.#scalar(3, 'string', value, false)
    else if (typeof value === 'boolean') this.#scalar(4, 'bool', value, false)
    else if (!Array.isArray(value)) this.#value(5, { kind: 'struct' }, value, depth, false)
    else {
      checkDepth(depth)
      const start = this.#w.length
      this.#list(1, JSON_VALUE, value, depth + 1)
      this.#w.delimit(6, start)
    }
  }
}

/** The fields that are set, the highest number first. */
function fieldsOf(type: MessageType, json: Struct, depth: number): Field[] {
  checkDepth(depth)
  const fields: Field[] = []
  for (const name in json) {
    const field = type.fields.get(name)
    if (field === undefined) throw new SchemaError(`unknown field ${quote(name)} in ${type.name}`)
    if (isUnset(field, json[name])) continue
    checkOneof(field, fields)
    let at = fields.length
    for (; at > 0 && fields[at - 1]!.number < field.number; at--) fields[at] = fields[at - 1]!
    fields[at] = field
  }
  return fields
}

/** Whether encoding the value is too much for one step. */
export function isLarge(json: unknown): boolean {
  return valuesLeft(json, STEP_VALUES_MAX) < 0
}

function valuesLeft(json: unknown, allowed: number): number {
  let left = allowed - 1
  if (typeof json !== 'object' || json === null) return left
  for (const item of Array.isArray(json) ? json : Object.values(json)) {
    if (left < 0) break
    left = valuesLeft(item, left)
  }
  return left
}

function wireTypeOf(scalar: ScalarName): number {
  if (scalar === 'string' || scalar === 'bytes') return BYTES
  return scalar === 'double' ? FIXED64 : scalar === 'float' ? FIXED32 : VARINT
}
