/**
 * `google.protobuf.Struct` and `Value`: any JSON. A level of it is up to three nested messages, so it is written by
 * hand, with two stack frames per level, and has its own depth limit.
 */
import { setEntry } from '../msgpack/msgpack.ts'
import { BYTES, FIXED64, ProtobufError, type Reader, VARINT } from './reader.ts'
import type { Writer } from './writer.ts'

const NULL = 1 * 8 + VARINT
const NUMBER = 2 * 8 + FIXED64
const STRING = 3 * 8 + BYTES
const BOOL = 4 * 8 + VARINT
const STRUCT = 5 * 8 + BYTES
const LIST = 6 * 8 + BYTES
/** An entry of a struct, or an item of a list. */
const ELEMENT = 1 * 8 + BYTES
const KEY = 1 * 8 + BYTES
const VALUE = 2 * 8 + BYTES

export function writeStruct(w: Writer, struct: Record<string, unknown>): void {
  for (const key of Object.keys(struct).reverse()) {
    const before = w.length
    writeValue(w, struct[key])
    w.delimit(VALUE >> 3, before)
    if (key !== '') w.textField(KEY >> 3, key)
    w.delimit(ELEMENT >> 3, before)
  }
}

function writeValue(w: Writer, value: unknown): void {
  const before = w.length
  if (typeof value === 'string') w.textField(STRING >> 3, value)
  else if (value instanceof Uint8Array) w.textField(STRING >> 3, Buffer.from(value).toString('base64'))
  else if (typeof value === 'number' || typeof value === 'bigint') {
    w.double(Number(value))
    w.varint(NUMBER)
  } else if (Array.isArray(value)) {
    for (let i = value.length - 1; i >= 0; i--) {
      const beforeItem = w.length
      writeValue(w, value[i])
      w.delimit(ELEMENT >> 3, beforeItem)
    }
    w.delimit(LIST >> 3, before)
  } else if (typeof value === 'object' && value !== null) {
    writeStruct(w, value as Record<string, unknown>)
    w.delimit(STRUCT >> 3, before)
  } else {
    w.varint(value === true ? 1 : 0)
    w.varint(typeof value === 'boolean' ? BOOL : NULL)
  }
}

/** @param depth the number of lists and structs around the entries, not counting the outermost struct */
export function readStruct(r: Reader, depth = 0): Record<string, unknown> {
  const struct: Record<string, unknown> = {}
  while (seek(r, ELEMENT)) {
    const entry = r.jsonMessage()
    let key = ''
    let value: unknown = null
    while (!entry.done) {
      const tag = entry.tag()
      if (tag === KEY) key = entry.text()
      else if (tag === VALUE) value = readValue(entry.jsonMessage(), depth)
      else entry.skip(tag % 8)
    }
    setEntry(struct, key, value)
  }
  return struct
}

function readList(r: Reader, depth: number): unknown[] {
  const items: unknown[] = []
  while (seek(r, ELEMENT)) items.push(readValue(r.jsonMessage(), depth))
  return items
}

function readValue(r: Reader, depth: number): unknown {
  let value: unknown = null
  while (!r.done) {
    const tag = r.tag()
    if (tag === NUMBER) value = r.double()
    else if (tag === STRING) value = r.text()
    else if (tag === BOOL) value = r.varint() !== 0
    else if (tag !== STRUCT && tag !== LIST) r.skip(tag % 8)
    else if (depth >= r.nestingMax) throw new ProtobufError(`protobuf: nested more than ${r.nestingMax} levels deep`)
    else value = (tag === STRUCT ? readStruct : readList)(r.jsonMessage(), depth + 1)
  }
  return value
}

/** Skips to the next field with this tag. @returns false at the end of the message */
function seek(r: Reader, wanted: number): boolean {
  while (!r.done) {
    const tag = r.tag()
    if (tag === wanted) return true
    r.skip(tag % 8)
  }
  return false
}
