/**
 * Table-driven proto3 codecs: a table of field numbers and types yields a writer and a reader. Zero values are omitted
 * when writing and filled in when reading. Unknown fields are skipped, except in stored messages (`openMessage`). If a
 * field occurs twice, the last one wins. Non-nullable submessages are written even when empty, as Go does.
 */
import { assert } from '../../base/assert.ts'
import { NANOS_PER_SECOND } from '../../base/text/units.ts'
import type { WithOthers, WithUnknown } from '../../model/fields.ts'
import { setEntry } from '../msgpack/msgpack.ts'
import { readStruct, writeStruct } from './json-value.ts'
import { type FieldWriter, messageWriter } from './message-writer.ts'
import { messageZero } from './message-zero.ts'
import { BYTES, ProtobufError, Reader, VARINT } from './reader.ts'
import { type Write, Writer } from './writer.ts'

export { ProtobufError }

/** One field of a message. */
export interface Field<T> {
  readonly number: number
  write(w: Writer, value: T | undefined): void
  /** If set, `write` does nothing for this value and for undefined, and need not be called. */
  readonly omits?: unknown
  /** @param before the field's current value, for repeated fields */
  read(r: Reader, wireType: number, before: T): T
  zero(): T
}

export interface Message<T> {
  write(w: Writer, value: T): void
  read(r: Reader): T
  zero(): T
}

/** The protobuf field for each property of `T`. The field of an optional property may read as undefined. */
export type Fields<T> = { [K in keyof T]?: Field<Exclude<T[K], undefined>> | Field<T[K]> }

/** A scalar type and its wire type. */
interface Scalar<T> {
  wireType: number
  zero: T
  write(w: Writer, value: T): void
  read(r: Reader): T
}

const TEXT: Scalar<string> = {
  wireType: BYTES,
  zero: '',
  write(w, value) {
    const before = w.length
    w.text(value)
    w.varint(w.length - before)
  },
  read: (r) => r.text(),
}
const BOOL: Scalar<boolean> = {
  wireType: VARINT,
  zero: false,
  write: (w, value) => w.varint(value ? 1 : 0),
  read: (r) => r.varint() !== 0,
}
const UINT: Scalar<number> = {
  wireType: VARINT,
  zero: 0,
  write: (w, value) => w.varint(value),
  read: (r) => r.varint(),
}
const INT: Scalar<number> = { wireType: VARINT, zero: 0, write: (w, value) => w.varint(value), read: (r) => r.signed() }

function scalar<T>(type: Scalar<T>) {
  return <U extends T = T>(number: number): Field<U> => ({
    number,
    omits: type.zero,
    write(w, value) {
      if (value === undefined || value === type.zero) return
      type.write(w, value)
      w.varint(number * 8 + type.wireType)
    },
    read(r, wireType) {
      expect(wireType, type.wireType)
      return type.read(r) as U
    },
    zero: () => type.zero as U,
  })
}

export const text = scalar(TEXT)
export const bool = scalar(BOOL)
/** Unsigned integer. */
export const uint = scalar(UINT)
export const int = scalar(INT)
/** Unsigned integer that may exceed 2^53. */
export const uint64 = scalar<bigint>({
  wireType: VARINT,
  zero: 0n,
  write: (w, value) => w.varint(value),
  read: (r) => r.varint64(),
})
export const bytes = scalar<Uint8Array>({
  wireType: BYTES,
  zero: new Uint8Array(0),
  write(w, value) {
    w.bytes(value)
    w.varint(value.length)
  },
  read: (r) => r.bytes(),
})

function expect(wireType: number, expected: number): void {
  if (wireType !== expected) throw new ProtobufError(`protobuf: wire type ${wireType} where ${expected} was expected`)
}

/** Writes a submessage with its length and tag. */
function writeMessage<T>(w: Writer, number: number, type: Message<T>, value: T): void {
  const before = w.length
  type.write(w, value)
  w.delimit(number, before)
}

/** Writes an absent submessage as its zero value, which is encoded once. */
function presentWriter<T>(number: number, type: Message<T>): Write<T | undefined> {
  let ofZero: Uint8Array | undefined
  return (w, value) => {
    if (value !== undefined && value !== null) return writeMessage(w, number, type, value)
    if (ofZero !== undefined) return w.bytes(ofZero)
    const before = w.length
    writeMessage(w, number, type, type.zero())
    ofZero = new Uint8Array(w.view().subarray(0, w.length - before))
  }
}

/** @param embedded submessages whose fields are flattened into the same object */
export function message<T extends object>(
  fields: Fields<T>,
  embedded: [number, Message<Partial<T>>][] = [],
): Message<T> {
  return makeMessage(fields, embedded, false)
}

/**
 * Like `message`, but every property of `T` except `Skipped` needs a field number, so a property added to `T` does not
 * compile until it has one.
 */
export function fullMessage<T extends object, Skipped extends keyof T = never>(
  fields: Fields<T> & Record<Exclude<keyof T, Skipped | keyof WithOthers>, unknown>,
  embedded: [number, Message<Partial<T>>][] = [],
): Message<T> {
  return message<T>(fields, embedded)
}

/** For stored messages: unknown fields are preserved and written back after the known ones. */
export function openMessage<T extends WithUnknown>(fields: Fields<Omit<T, 'unknown'>>): Message<T> {
  return makeMessage<T>(fields as Fields<T>, [], true)
}

function makeMessage<T extends object>(
  fields: Fields<T>,
  embedded: [number, Message<Partial<T>>][],
  open: boolean,
): Message<T> {
  type Slot = FieldWriter & { number: number; read(r: Reader, wireType: number, into: T): void }
  const named = Object.entries(fields) as [keyof T, Field<unknown>][]
  const slots: Slot[] = named.map(([name, field]) => ({
    number: field.number,
    name: name as string,
    omits: field.omits,
    write: field.write,
    read(r, wireType, into) {
      into[name] = field.read(r, wireType, into[name]) as T[keyof T]
    },
  }))
  for (const [number, type] of embedded) {
    slots.push({
      number,
      write: (w, from: T) => writeMessage(w, number, type, from),
      read(r, wireType, into) {
        expect(wireType, BYTES)
        Object.assign(into, type.read(r.message()))
      },
    })
  }
  // Sorted by descending field number, because the writer writes back to front.
  slots.sort((a, b) => b.number - a.number)
  const byNumber = new Map(slots.map((slot) => [slot.number, slot]))
  assert(byNumber.size === slots.length, 'two fields of a protobuf message have the same number')
  let zeroFields: (() => object) | undefined
  let writeFields: Write<object> | undefined

  function zero(): T {
    zeroFields ??= messageZero(Object.fromEntries(named))
    const out = zeroFields() as T
    for (const [, type] of embedded) Object.assign(out, type.zero())
    return out
  }

  return {
    write(w, value) {
      const unknown = open ? (value as WithUnknown).unknown : undefined
      if (unknown !== undefined) w.bytes(unknown)
      writeFields ??= messageWriter(slots)
      writeFields(w, value)
    },
    read(r) {
      const out = zero()
      const unknown: Uint8Array[] = []
      while (!r.done) {
        const { at } = r
        const tag = r.tag()
        const wireType = tag % 8
        const slot = byNumber.get((tag - wireType) / 8)
        if (slot !== undefined) slot.read(r, wireType, out)
        else {
          r.skip(wireType)
          if (open) unknown.push(r.since(at))
        }
      }
      if (unknown.length > 0) Object.assign(out, { unknown: new Uint8Array(Buffer.concat(unknown)) })
      return out
    },
    zero,
  }
}

/** A non-nullable submessage. If absent on the wire, it reads as an empty message. */
export function present<T extends object>(number: number, type: Message<T>): Field<T> {
  return {
    number,
    write: presentWriter(number, type),
    read(r, wireType) {
      expect(wireType, BYTES)
      return type.read(r.message())
    },
    zero: type.zero,
  }
}

/** A submessage that reads as null if absent. */
export function optional<T extends object>(number: number, type: Message<T>): Field<T | null> {
  return {
    number,
    omits: null,
    write(w, value) {
      if (value !== undefined && value !== null) writeMessage(w, number, type, value)
    },
    read(r, wireType) {
      expect(wireType, BYTES)
      return type.read(r.message())
    },
    zero: () => null,
  }
}

/** A submessage that reads as undefined if absent. */
export function maybe<T extends object>(number: number, type: Message<T>): Field<T | undefined> {
  const { write, read } = optional(number, type)
  return {
    number,
    omits: null,
    write,
    read: (r, wireType) => read(r, wireType, null) ?? undefined,
    zero: () => undefined,
  }
}

/** A submessage that is always written, and reads as undefined if empty. */
export function presentOrEmpty<T extends object>(number: number, type: Message<T>): Field<T | undefined> {
  return {
    number,
    write: presentWriter(number, type),
    read(r, wireType) {
      expect(wireType, BYTES)
      const content = r.message()
      return content.done ? undefined : type.read(content)
    },
    zero: () => undefined,
  }
}

/** A repeated submessage that reads as undefined if there is none. */
export function someMessages<T extends object>(number: number, type: Message<T>): Field<T[] | undefined> {
  const { write, read } = messages(number, type)
  return { number, write, read: (r, wireType, before) => read(r, wireType, before ?? []), zero: () => undefined }
}

export function messages<T extends object>(number: number, type: Message<T>): Field<T[]> {
  return {
    number,
    omits: null,
    write(w, values) {
      if (values) for (let i = values.length - 1; i >= 0; i--) writeMessage(w, number, type, values[i]!)
    },
    read(r, wireType, before) {
      expect(wireType, BYTES)
      before.push(type.read(r.message()))
      return before
    },
    zero: () => [],
  }
}

export function texts(number: number): Field<string[] | null> {
  return {
    number,
    omits: null,
    write(w, values) {
      if (values) for (let i = values.length - 1; i >= 0; i--) w.textField(number, values[i]!)
    },
    read(r, wireType, before) {
      expect(wireType, BYTES)
      const out = before ?? []
      out.push(r.text())
      return out
    },
    zero: () => null,
  }
}

/** A map with string keys, encoded as one message per entry. @param value the entry's value field, number 2 */
export function map<T>(number: number, value: Field<T>): Field<Record<string, T> | null> {
  const pair = message<{ key: string; value: T }>({ key: text(1), value: value as Field<Exclude<T, undefined>> })
  return {
    number,
    omits: null,
    write(w, values) {
      if (!values) return
      const keys = Object.keys(values)
      for (let i = keys.length - 1; i >= 0; i--) {
        writeMessage(w, number, pair, { key: keys[i]!, value: values[keys[i]!]! })
      }
    },
    read(r, wireType, before) {
      expect(wireType, BYTES)
      const found = pair.read(r.message())
      const out = before ?? {}
      setEntry(out, found.key, found.value)
      return out
    },
    zero: () => null,
  }
}

const writer = new Writer()

export function encode<T>(type: Message<T>, value: T): Uint8Array {
  // An earlier call may have thrown halfway.
  writer.reset()
  type.write(writer, value)
  return writer.take()
}

/**
 * @throws ProtobufError if the bytes are not a valid message of this type, or have more than `fieldsMax` fields in all
 */
export function decode<T>(type: Message<T>, bytes: Uint8Array, fieldsMax?: number): T {
  return type.read(new Reader(bytes, 0, fieldsMax === undefined ? undefined : { fields: fieldsMax }))
}

// Seconds and nanoseconds, as in Google's well-known time types.

export interface Span {
  Seconds: number
  Nanos: number
}
/** `google.protobuf.Timestamp` and `google.protobuf.Duration`. */
export const SPAN = message<Span>({ Seconds: int(1), Nanos: int(2) })

/** `google.protobuf.Duration`, always present, as integer nanoseconds. */
export function duration(number: number): Field<number> {
  const field = present(number, SPAN)
  return {
    number,
    write(w, nanos = 0) {
      if (nanos === 0) w.delimit(number, w.length)
      else field.write(w, { Seconds: Math.trunc(nanos / NANOS_PER_SECOND), Nanos: nanos % NANOS_PER_SECOND })
    },
    read(r, wireType) {
      const { Seconds, Nanos } = field.read(r, wireType, SPAN.zero())
      return Seconds * NANOS_PER_SECOND + Nanos
    },
    zero: () => 0,
  }
}

const JSON_OBJECT: Message<Record<string, unknown>> = { write: writeStruct, read: readStruct, zero: () => ({}) }

/** `google.protobuf.Struct`: a JSON object. */
export function json(number: number): Field<Record<string, unknown> | null> {
  return optional(number, JSON_OBJECT)
}
