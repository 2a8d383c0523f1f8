/** Decodes values of msgpack.ts's dialect from untrusted input. */

import { Buffer, isUtf8 } from 'node:buffer'
import { readU16, readU32 } from '../../base/bytes/big-endian.ts'
import { textFromBytes } from '../../base/text/text.ts'
import { BAD, FIXED, isExceededLimit, MAP, MsgpackError, type MsgpackErrorReason, RAW, SHAPES } from './format.ts'
import { INTERNED_BYTES_MAX, internedBytes } from './interned-bytes.ts'
import type { ReadLimits } from './read-limits.ts'

/** Maximum nesting depth of untyped values without `ReadLimits`: `STORED_NESTING_MAX` of model/request-limits.ts. */
export const DEPTH_MAX = 1100
/**
 * Decoding budget: a message may decode to this many struct fields, plus one per input byte. Real messages include
 * their field names and stay far below the budget. A malicious list of empty structs, one byte each, exceeds it.
 */
export const FIELDS_FREE = 4096

const TWO_32 = 0x1_0000_0000
/** The longest string that `recurring` interns. */
const SHORT_BYTES = 31
/** Size of the string intern table of `recurring`, with one string per hash slot. */
const RECURRING_SLOTS = 4096
const recurring = new Array<string>(RECURRING_SLOTS).fill('')
/** V8 allocates typed arrays up to this size on its own heap, which is cheap. */
const HEAP_BYTES = 64

/** The raw encoding of a value that `Reader.any` cannot represent, such as a map with integer keys. */
export class Encoded extends Uint8Array {}

/** How much slower it is to decode a string that is not UTF-8. */
const INVALID_TEXT_COST = 4

/** As deep as a request may be nested. */
const PAUSING_DEPTH_MAX = 64

/** Runs the loops over the elements of lists and maps, so that it can interrupt them (sliced-decoding.ts). */
export interface Loops {
  /** Whether an earlier slice has already read the current value. */
  readonly isRereading: boolean
  run<T>(r: Reader, count: number, begin: (r: Reader, count: number) => T, add: (r: Reader, out: T) => void): T
}

/**
 * Reads consecutive values from `input`. `at` is the offset of the next one. Methods throw only `MsgpackError`, after
 * which the reader is unusable.
 */
export class Reader {
  at: number
  /** Called with the name of each unknown field that is preserved. */
  onOther: ((field: string) => void) | undefined = undefined
  limits: ReadLimits | undefined = undefined
  loops: Loops | undefined = undefined
  /** The position of an embedded value in the outermost input. */
  origin = 0
  /** See the constructor. */
  shared: boolean
  readonly #bytes: Buffer
  readonly #end: number
  #fieldsLeft: number
  #depth = 0

  /**
   * @param end offset at which the input is considered to end
   * @param shared return larger byte values as views of the input, for inputs that are mostly retained anyway
   */
  constructor(input: Uint8Array, at = 0, end: number = input.length, shared = false) {
    this.shared = shared
    this.#bytes = Buffer.isBuffer(input) ? input : Buffer.from(input.buffer, input.byteOffset, input.length)
    this.at = at
    this.#end = end
    this.#fieldsLeft = end - at + FIELDS_FREE
  }

  get remaining(): number {
    return this.#end - this.at
  }

  /** Charges fields against the decoding budget before a struct is allocated. */
  charge(fields: number): void {
    if (this.loops?.isRereading) return
    const { limits } = this
    if (limits !== undefined) {
      limits.fields -= fields
      if (limits.fields < 0) throw this.#tooMany()
    }
    this.#fieldsLeft -= fields
    if (this.#fieldsLeft < 0) throw this.#error('too-large', 'the message decodes to too many fields for its size')
  }

  /** A new reader of the same input, which is usable even if this one has thrown. */
  from(at: number): Reader {
    return new Reader(this.#bytes, at, this.#end, this.shared)
  }

  /** A reader for a value that this input embeds as bytes, which it has just read. */
  embedded(bytes: Uint8Array): Reader {
    const inner = new Reader(bytes)
    inner.onOther = this.onOther
    inner.limits = this.limits
    inner.loops = this.loops
    inner.origin = this.origin + this.at - bytes.length
    return inner
  }

  /** Consumes a nil, if one is next. */
  nil(): boolean {
    if (this.at >= this.#end) throw this.#truncated()
    if (this.#bytes[this.at] !== 0xc0) return false
    this.at += 1
    return true
  }

  bool(): boolean {
    const code = this.#next()
    if (code === 0xc3 || code === 1) return true
    if (code === 0xc2 || code === 0 || code === 0xc0) return false
    throw this.#mismatch('a boolean', code)
  }

  /** Reads any integer encoding. Values beyond 2^53 are rounded to the nearest double. */
  int(): number {
    const code = this.#next()
    if (code < 0x80) return code
    if (code >= 0xe0) return code - 0x100
    const bytes = this.#bytes
    const at = this.at
    switch (code) {
      case 0xc0:
        return 0
      case 0xcc:
        this.#need(1)
        return bytes[this.at++]!
      case 0xcd:
        this.#need(2)
        this.at += 2
        return readU16(bytes, at)
      case 0xce:
        this.#need(4)
        this.at += 4
        return readU32(bytes, at)
      case 0xcf:
        this.#need(8)
        this.at += 8
        return readU32(bytes, at) * TWO_32 + readU32(bytes, at + 4)
      case 0xd0:
        this.#need(1)
        this.at += 1
        return bytes.readInt8(at)
      case 0xd1:
        this.#need(2)
        this.at += 2
        return bytes.readInt16BE(at)
      case 0xd2:
        this.#need(4)
        this.at += 4
        return bytes.readInt32BE(at)
      case 0xd3:
        this.#need(8)
        this.at += 8
        return Number(bytes.readBigInt64BE(at))
      default:
        throw this.#mismatch('an integer', code)
    }
  }

  /** Reads any integer encoding without loss of precision. */
  bigint(): bigint {
    if (this.at >= this.#end) throw this.#truncated()
    const code = this.#bytes[this.at]!
    if (code !== 0xcf && code !== 0xd3) return BigInt(this.int())
    this.at += 1
    this.#need(8)
    const at = this.at
    this.at += 8
    return code === 0xcf ? this.#bytes.readBigUInt64BE(at) : this.#bytes.readBigInt64BE(at)
  }

  /** Reads a float of either width, or any integer. */
  float(): number {
    if (this.at >= this.#end) throw this.#truncated()
    const code = this.#bytes[this.at]!
    if (code !== 0xca && code !== 0xcb) return this.int()
    this.at += 1
    const at = this.at
    if (code === 0xca) {
      this.#need(4)
      this.at += 4
      return this.#bytes.readFloatBE(at)
    }
    this.#need(8)
    this.at += 8
    return this.#bytes.readDoubleBE(at)
  }

  text(): string {
    const size = this.textSize()
    const at = this.at
    this.at += size
    return size === 0 ? '' : this.#textAt(at, at + size)
  }

  /**
   * Reads a frequently repeated string, such as a node name, through an intern table. A hit needs no native call or
   * allocation, and the string's hash is already cached for map lookups.
   */
  recurring(): string {
    const size = this.textSize()
    const at = this.at
    this.at += size
    if (size === 0) return ''
    if (size > SHORT_BYTES) return this.#textAt(at, at + size)
    const bytes = this.#bytes
    let hash = size
    for (let i = at; i < at + size; i++) hash = (Math.imul(hash, 31) + bytes[i]!) | 0
    const slot = (hash ^ (hash >>> 15)) & (RECURRING_SLOTS - 1)
    const cached = recurring[slot]!
    if (cached.length === size) {
      let i = 0
      // Only ASCII has one character per byte, so only ASCII can be compared this way.
      while (i < size && cached.charCodeAt(i) === bytes[at + i]! && bytes[at + i]! < 0x80) i += 1
      if (i === size) return cached
    }
    const text = this.#textAt(at, at + size)
    recurring[slot] = text
    return text
  }

  /** Consumes a string header and returns the length, which is checked against the remaining input. */
  textSize(): number {
    const code = this.#next()
    if (code >= 0xa0 && code <= 0xbf) return this.#sized(code & 0x1f)
    if (code === 0xda) return this.#sized(this.#u16())
    if (code === 0xd9) return this.#sized(this.#u8())
    if (code === 0xdb) return this.#sized(this.#u32())
    if (code === 0xc0) return 0
    throw this.#mismatch('text', code)
  }

  /**
   * Reads bytes; null for nil. Returns a view of the input if the value makes up most of its buffer (a large value in
   * its own log entry) or if the input is `shared`, and otherwise a copy, so that the value does not pin a large
   * buffer. The input must not be modified afterwards.
   */
  bytes(): Uint8Array | null {
    if (this.nil()) return null
    const code = this.#bytes[this.at]!
    let size: number
    if (code >= 0xc4 && code <= 0xc6) {
      this.at += 1
      size = this.#sized(code === 0xc4 ? this.#u8() : code === 0xc5 ? this.#u16() : this.#u32())
    } else size = this.textSize()
    const at = this.at
    this.at += size
    const bytes = this.#bytes
    if ((this.shared && size > HEAP_BYTES) || size * 2 >= bytes.buffer.byteLength)
      return new Uint8Array(bytes.buffer, bytes.byteOffset + at, size)
    const copy = new Uint8Array(size)
    // A native copy would first move a small array off V8's heap.
    if (size > HEAP_BYTES) bytes.copy(copy, 0, at, at + size)
    else for (let i = 0; i < size; i++) copy[i] = bytes[at + i]!
    return copy
  }

  /** Returns a view of the remaining input, for data in another format. */
  rest(): Uint8Array {
    const { at } = this
    this.at = this.#end
    return this.#bytes.subarray(at, this.#end)
  }

  /**
   * Reads frequently repeated bytes, such as a node's tags, through an intern table. The result is shared and must not
   * be modified. Null for nil.
   */
  recurringBytes(): Uint8Array | null {
    const start = this.at
    const code = this.#bytes[start]
    // Nil and the rare bin types take the general path.
    if (code === 0xc0 || (code !== undefined && code >= 0xc4 && code <= 0xc6)) return this.bytes()
    const size = this.textSize()
    if (size > INTERNED_BYTES_MAX) {
      this.at = start
      return this.bytes()
    }
    this.at += size
    return internedBytes(this.#bytes, this.at - size, size)
  }

  /** Whether a list comes next. */
  isList(): boolean {
    const code = this.at < this.#end ? this.#bytes[this.at]! : 0
    return (code >= 0x90 && code <= 0x9f) || code === 0xdc || code === 0xdd
  }

  /** Returns an array's length, or -1 for nil. At least that many bytes remain. */
  arrayHeader(): number {
    const code = this.#next()
    if (code >= 0x90 && code <= 0x9f) return this.#counted(this.#sized(code & 0x0f))
    if (code === 0xdc) return this.#counted(this.#sized(this.#u16()))
    if (code === 0xdd) return this.#counted(this.#sized(this.#u32()))
    if (code === 0xc0) return -1
    throw this.#mismatch('a list', code)
  }

  /** Returns a map's number of pairs, or -1 for nil. At least twice that many bytes remain. */
  mapHeader(): number {
    const code = this.#next()
    let count: number
    if (code >= 0x80 && code <= 0x8f) count = code & 0x0f
    else if (code === 0xde) count = this.#u16()
    else if (code === 0xdf) count = this.#u32()
    else if (code === 0xc0) return -1
    else throw this.#mismatch('a map', code)
    this.#sized(count * 2)
    const { limits } = this
    if (limits !== undefined && count > limits.allowance.freeKeys) {
      limits.extraKeys -= count - limits.allowance.freeKeys
      if (limits.extraKeys < 0) throw this.#error('too-wide', 'too many keys')
    }
    return this.#counted(count)
  }

  /** Consumes the next string and returns true if its encoding is exactly `key`. */
  key(key: Uint8Array): boolean {
    const bytes = this.#bytes
    const at = this.at
    const length = key.length
    if (at + length > this.#end) return false
    for (let i = 0; i < length; i++) if (bytes[at + i] !== key[i]) return false
    this.at = at + length
    return true
  }

  /** Like `key`, and also consumes the field's value if that is the one byte `emptyByte`. */
  field(key: Uint8Array, emptyByte: number | undefined): 'other' | 'empty' | 'set' {
    const bytes = this.#bytes
    const at = this.at
    const valueAt = at + key.length
    if (valueAt >= this.#end) return 'other'
    for (let i = 0; i < key.length; i++) if (bytes[at + i] !== key[i]) return 'other'
    const isEmpty = bytes[valueAt] === emptyByte
    this.at = isEmpty ? valueAt + 1 : valueAt
    return isEmpty ? 'empty' : 'set'
  }

  /**
   * Reads an untyped value. Raw values become strings, integers bigints and floats numbers, so that re-encoding gives
   * the same bytes (`untyped` in schema.ts). Map keys must be strings.
   */
  any(): unknown {
    if (this.at >= this.#end) throw this.#truncated()
    const code = this.#bytes[this.at]!
    if (code < 0x80 || code >= 0xe0 || (code >= 0xcc && code <= 0xd3)) return this.bigint()
    if (code <= 0x8f || code === 0xde || code === 0xdf) return this.#nested(() => this.#anyMap())
    if (code <= 0x9f || code === 0xdc || code === 0xdd) return this.#nested(() => this.#anyList())
    if (code <= 0xbf || (code >= 0xd9 && code <= 0xdb)) return this.text()
    if (code === 0xca || code === 0xcb) return this.float()
    if (code >= 0xc4 && code <= 0xc6) {
      const raw = this.bytes()
      return raw === null ? '' : this.#textAt(this.at - raw.length, this.at)
    }
    this.at += 1
    if (code === 0xc0) return null
    if (code === 0xc2) return false
    if (code === 0xc3) return true
    throw this.#error('malformed', `0x${code.toString(16)} starts no value`)
  }

  /** Reads the value of an unknown field: like `any` if possible, and otherwise as its raw encoding. */
  other(): unknown {
    // Small integers, short strings, nil and booleans always have a representation, so they need no copy.
    const code = this.#bytes[this.at] ?? 0
    if (code < 0x80 || (code >= 0xa0 && code <= 0xc3)) return this.any()
    const bytes = this.encoded()
    try {
      return this.embedded(bytes).any()
    } catch (error) {
      if (error instanceof MsgpackError && !isExceededLimit(error.reason)) return bytes
      throw error
    }
  }

  /** Returns a copy of the next value's raw encoding. */
  encoded(): Encoded {
    const from = this.at
    this.skip()
    return new Encoded(this.#bytes.subarray(from, this.at))
  }

  /** Skips one value of any depth, without recursion. */
  skip(): void {
    let pending = 1
    while (pending > 0) {
      pending -= 1
      const code = this.#next()
      const shape = SHAPES[code]!
      if (shape === BAD) throw this.#error('malformed', `0x${code.toString(16)} starts no value`)
      const lengthBytes = shape >> 4
      let amount = lengthBytes === 0 ? FIXED[code]! : this.#length(lengthBytes)
      const kind = shape & 0x0f
      if (kind === RAW) {
        this.#sized(amount)
        this.at += amount
      } else {
        this.#counted(amount)
        if (kind === MAP) amount *= 2
        this.#sized(amount)
        pending += amount
        if (pending > this.#end - this.at) throw this.#truncated()
      }
    }
  }

  #anyMap(): Record<string, unknown> {
    const count = this.mapHeader()
    this.charge(count)
    if (this.#mayPause()) return this.loops!.run(this, count, emptyMap, addEntry)
    const out: Record<string, unknown> = {}
    for (let i = 0; i < count; i++) setEntry(out, this.text(), this.any())
    return out
  }

  #anyList(): unknown[] {
    const count = this.arrayHeader()
    this.charge(count)
    if (this.#mayPause()) return this.loops!.run(this, count, emptyList, addElement)
    const out: unknown[] = []
    for (let i = 0; i < count; i++) out.push(this.any())
    return out
  }

  /** The loops take more stack, which the deepest values of earlier versions need for themselves. */
  #mayPause(): boolean {
    return this.loops !== undefined && this.#depth <= PAUSING_DEPTH_MAX
  }

  #nested<T>(read: () => T): T {
    this.#depth += 1
    if (this.limits !== undefined && this.#depth > this.limits.allowance.nesting)
      throw this.#error('too-deep', `nested deeper than ${this.limits.allowance.nesting}`)
    if (this.#depth > DEPTH_MAX) throw this.#error('too-large', `nested deeper than ${DEPTH_MAX}`)
    try {
      return read()
    } finally {
      this.#depth -= 1
    }
  }

  #textAt(from: number, to: number): string {
    if (this.limits !== undefined) this.#chargeText(this.limits, from, to)
    const text = this.#bytes.toString('utf8', from, to)
    // U+FFFD may be in the input or may have replaced invalid UTF-8, so decode again with `textFromBytes`, which
    // preserves invalid bytes.
    return text.includes('\ufffd') ? textFromBytes(this.#bytes.subarray(from, to)) : text
  }

  #chargeText(limits: ReadLimits, from: number, to: number): void {
    const size = to - from
    if (size > limits.allowance.textBytes) throw this.#error('too-long', 'a string is too long')
    const isInvalid = size > HEAP_BYTES && !isUtf8(this.#bytes.subarray(from, to))
    const cost = isInvalid ? size * INVALID_TEXT_COST : size
    limits.allTextBytes -= cost
    if (limits.allTextBytes < 0) throw this.#error('too-much-text', 'too much text')
    if (cost > limits.allowance.textBytes) throw this.#error('too-long', 'a string is too long')
  }

  #next(): number {
    if (this.at >= this.#end) throw this.#truncated()
    return this.#bytes[this.at++]!
  }

  #need(size: number): void {
    if (this.at + size > this.#end) throw this.#truncated()
  }

  #sized(size: number): number {
    if (size > this.#end - this.at) throw this.#truncated()
    return size
  }

  #counted(elements: number): number {
    const { limits } = this
    if (limits === undefined) return elements
    limits.elements -= elements
    if (limits.elements < 0) throw this.#tooMany()
    return elements
  }

  #tooMany(): MsgpackError {
    return this.#error('too-many', 'too many values')
  }

  #length(bytes: number): number {
    return bytes === 1 ? this.#u8() : bytes === 2 ? this.#u16() : this.#u32()
  }

  #u8(): number {
    this.#need(1)
    return this.#bytes[this.at++]!
  }

  #u16(): number {
    this.#need(2)
    this.at += 2
    return readU16(this.#bytes, this.at - 2)
  }

  #u32(): number {
    this.#need(4)
    this.at += 4
    return readU32(this.#bytes, this.at - 4)
  }

  #truncated(): MsgpackError {
    return this.#error('truncated', 'the input ends inside a value')
  }

  #mismatch(expected: string, code: number): MsgpackError {
    this.at -= 1
    return this.#error('mismatch', `${expected} was expected, not 0x${code.toString(16).padStart(2, '0')}`)
  }

  #error(reason: MsgpackErrorReason, message: string): MsgpackError {
    return new MsgpackError(reason, message, this.at)
  }
}

const emptyList = (): unknown[] => []
const addElement = (r: Reader, out: unknown[]) => void out.push(r.any())
const emptyMap = (): Record<string, unknown> => ({})
const addEntry = (r: Reader, out: Record<string, unknown>) => setEntry(out, r.text(), r.any())

/** Sets a map entry safely, including the key `__proto__`. */
export function setEntry<T>(map: Record<string, T>, key: string, value: T): void {
  if (key === '__proto__')
    Object.defineProperty(map, key, { value, enumerable: true, configurable: true, writable: true })
  else map[key] = value
}
