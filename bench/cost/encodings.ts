/** Encodes a `Value` as JSON, MessagePack or protobuf, without the checks and limits of the product's codecs. */
import { Writer } from '../../src/wire/msgpack/msgpack.ts'
import { entriesOf, isFields, itemsOf, Nesting, Series, type Value } from './value.ts'

const repeated = (bytes: Uint8Array, count: number) => Buffer.alloc(bytes.length * count, bytes)

export function toJson(value: Value): string {
  if (value instanceof Nesting) {
    const [open, close] = value.of === 'lists' ? ['[', ']'] : ['{"a":', '}']
    return `${open.repeat(value.depth)}1${close.repeat(value.depth)}`
  }
  if (value instanceof Uint8Array) return `"${Buffer.from(value).toString('base64')}"`
  if (typeof value === 'bigint') return String(value)
  if (value instanceof Series && value.isMap && typeof value.item !== 'function') {
    const [head, item] = [toJson(value.head).slice(1, -1), toJson(value.item)]
    return `{${head}${head && ','}${value.keys().map((key) => `"${key}":${item}`)}}`
  }
  if (isFields(value) || (value instanceof Series && value.isMap)) {
    return `{${Array.from(entriesOf(value), ([key, item]) => `${JSON.stringify(key)}:${toJson(item)}`)}}`
  }
  if (value instanceof Series && typeof value.item !== 'function') {
    const head = itemsOf(value.head).map((item) => `${toJson(item)},`)
    return `[${(head.join('') + `${toJson(value.item)},`.repeat(value.count)).slice(0, -1)}]`
  }
  return Array.isArray(value) || value instanceof Series ? `[${itemsOf(value).map(toJson)}]` : JSON.stringify(value)
}

export function toMsgpack(...values: Value[]): Uint8Array {
  const w = new Writer()
  for (const value of values) writeMsgpack(w, value)
  return w.take()
}

function writeMsgpack(w: Writer, value: Value): void {
  if (value === null) w.nil()
  else if (typeof value === 'string') w.text(value)
  else if (typeof value === 'boolean') w.bool(value)
  else if (typeof value === 'bigint') w.bigint(value)
  else if (typeof value === 'number') Number.isInteger(value) ? w.int(value) : w.float64(value)
  else if (value instanceof Uint8Array) w.bytes(value)
  else if (value instanceof Nesting) {
    const level = Buffer.from(value.of === 'lists' ? [0x91] : [0x81, 0xa1, 0x61])
    w.append(repeated(level, value.depth))
    w.int(1)
  } else if (value instanceof Series && value.isMap && typeof value.item !== 'function') {
    const [head, item] = [[...entriesOf(value.head)], toMsgpack(value.item)]
    w.mapHeader(head.length + value.count)
    w.append(toMsgpack(...head.flat(1)))
    for (const key of value.keys()) {
      w.text(key)
      w.append(item)
    }
  } else if (isFields(value) || (value instanceof Series && value.isMap)) {
    const entries = [...entriesOf(value)]
    w.mapHeader(entries.length)
    for (const [key, item] of entries) {
      w.text(key)
      writeMsgpack(w, item)
    }
  } else if (value instanceof Series && typeof value.item !== 'function') {
    const [head, item] = [itemsOf(value.head), toMsgpack(value.item)]
    w.arrayHeader(head.length + value.count)
    w.append(toMsgpack(...head))
    w.append(repeated(item, value.count))
  } else {
    const items = itemsOf(value)
    w.arrayHeader(items.length)
    for (const item of items) writeMsgpack(w, item)
  }
}

/** The field number of keys that are no numbers. No message declares it. */
const UNKNOWN_FIELD = 15

/** @param message its keys are field numbers, and its lists repeated fields */
export function toProtobuf(message: Value): Buffer {
  if (message instanceof Series && typeof message.item !== 'function') {
    return Buffer.concat([
      toProtobuf(message.head),
      repeated(protobufField(UNKNOWN_FIELD, message.item), message.count),
    ])
  }
  const fields = Array.from(entriesOf(message), ([key, value]) => protobufField(Number(key) || UNKNOWN_FIELD, value))
  return Buffer.concat(fields)
}

function protobufField(number: number, value: Value): Buffer {
  if (typeof value === 'number') return Buffer.from([...varint(number * 8), ...varint(value)])
  // Groups are the one nesting that a reader cannot skip by its length.
  if (value instanceof Nesting) {
    return Buffer.concat([3, 4].map((type) => Buffer.alloc(value.depth, UNKNOWN_FIELD * 8 + type)))
  }
  if (value instanceof Series && !value.isMap && typeof value.item !== 'function') {
    return Buffer.concat([protobufField(number, value.head), repeated(protobufField(number, value.item), value.count)])
  }
  if (Array.isArray(value) || (value instanceof Series && !value.isMap)) {
    return Buffer.concat(itemsOf(value).map((item) => protobufField(number, item)))
  }
  const content =
    typeof value === 'string' ? Buffer.from(value) : value instanceof Uint8Array ? value : toProtobuf(value)
  return Buffer.concat([Buffer.from([...varint(number * 8 + 2), ...varint(content.length)]), content])
}

function varint(n: number): number[] {
  return n < 0x80 ? [n] : [(n & 0x7f) | 0x80, ...varint(n >>> 7)]
}
