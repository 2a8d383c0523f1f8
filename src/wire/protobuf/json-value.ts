/**
 * `google.protobuf.Struct` and `Value`: any JSON. A level of it is up to three nested messages, so it is written by hand,
 * with two stack frames per level, and has its own depth limit.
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

/** Prefixes what was written since the writer's length was `before` with its length and tag. */
function delimit(w: Writer, before: number, tag: number): void {
  w.varint(w.length - before)
  w.varint(tag)
}

export function writeStruct(w: Writer, struct: Record<string, unknown>): void {
  for (const key of Object.keys(struct).reverse()) {
    const before = w.length
    writeValue(w, struct[key])
    delimit(w, before, VALUE)
    if (key !== '') writeText(w, key, KEY)
    delimit(w, before, ELEMENT)
  }
}

function writeText(w: Writer, text: string, tag: number): void {
  const before = w.length
  w.text(text)
  delimit(w, before, tag)
}

function writeValue(w: Writer, value: unknown): void {
  const before = w.length
  if (typeof value === 'string') writeText(w, value, STRING)
  else if (value instanceof Uint8Array) writeText(w, Buffer.from(value).toString('base64'), STRING)
  else if (typeof value === 'number' || typeof value === 'bigint') {
    w.double(Number(value))
    w.varint(NUMBER)
  } else if (Array.isArray(value)) {
    for (let i = value.length - 1; i >= 0; i--) {
      const beforeItem = w.length
      writeValue(w, value[i])
      delimit(w, beforeItem, ELEMENT)
    }
    delimit(w, before, LIST)
  } else if (typeof value === 'object' && value !== null) {
    writeStruct(w, value as Record<string, unknown>)
    delimit(w, before, STRUCT)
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
