/**
 * Most fields of Consul's messages are empty. Their encoding is computed once, so that a struct (schema.ts) reads and
 * writes them without their codecs.
 */
import { Reader, Writer } from './msgpack/msgpack.ts'

interface FieldCodec {
  write(w: Writer, value: unknown): void
  read(r: Reader): unknown
  zero(): unknown
  readonly shape: { kind: string }
}

export interface EmptyField {
  /** The zero value, which is a primitive or null. */
  value: unknown
  /** Its encoding, which is also that of an absent property. */
  byte: number
}

const KINDS = new Set(['text', 'bool', 'int', 'bytes', 'list', 'map', 'pointer'])
const known = new WeakMap<FieldCodec, EmptyField | undefined>()
const writer = new Writer(16)

/** @returns undefined if the codec must see every value */
export function emptyFieldOf(codec: FieldCodec): EmptyField | undefined {
  if (!KINDS.has(codec.shape.kind)) return undefined
  if (!known.has(codec)) known.set(codec, tryZero(codec))
  return known.get(codec)
}

/** Asks the codec itself, since one that is derived from another may convert or reject the zero value. */
function tryZero(codec: FieldCodec): EmptyField | undefined {
  const value = codec.zero()
  if (typeof value === 'object' && value !== null) return undefined
  try {
    writer.clear()
    codec.write(writer, value)
    codec.write(writer, undefined)
    const bytes = writer.take()
    const isOneByte = bytes.length === 2 && bytes[0] === bytes[1]
    return isOneByte && codec.read(new Reader(bytes, 1)) === value ? { value, byte: bytes[0]! } : undefined
  } catch {
    return undefined
  }
}
