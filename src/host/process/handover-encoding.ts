/**
 * Writes version 15 of V8's serialization format, which `v8.deserialize` reads in every Node.js since 18.
 * `v8.serialize` writes only the newest version, which an older Node.js refuses, and the program that takes over may run
 * on one. Sources: V8's src/objects/value-serializer.cc; Node's lib/v8.js for typed arrays.
 */

const HEADER = [0xff, 15]
const NOT_LATIN_1 = /[^\0-\xff]/
/** By Node's number for the class, which is 10 for a Buffer. */
const VIEWS = [
  ...['Int8Array', 'Uint8Array', 'Uint8ClampedArray', 'Int16Array', 'Uint16Array', 'Int32Array', 'Uint32Array'],
  ...['Float32Array', 'Float64Array', 'DataView', 'Buffer', 'BigInt64Array', 'BigUint64Array'],
]

/**
 * Copies as `structuredClone` does: shared objects stay shared, and an instance of a class becomes a plain object. An
 * error keeps only its message.
 * @throws TypeError unless the value consists of primitives, objects, arrays, maps, sets, dates, bytes and errors
 */
export function encodeHandover(value: unknown): Buffer {
  const writer = new Writer()
  writer.value(value)
  return writer.bytes.subarray(0, writer.length)
}

class Writer {
  bytes = Buffer.from(HEADER)
  length = HEADER.length
  /** Objects are numbered in the order of their first appearance. */
  readonly #ids = new Map<object, number>()

  value(value: unknown): void {
    if (typeof value === 'string') this.#string(value)
    else if (typeof value === 'number') this.#number(value)
    else if (typeof value === 'boolean') this.#tag(value ? 'T' : 'F')
    else if (typeof value === 'bigint') this.#bigint(value)
    else if (value === undefined) this.#tag('_')
    else if (value === null) this.#tag('0')
    else if (typeof value === 'object') this.#object(value)
    else throw new TypeError(`cannot hand over a ${typeof value}`)
  }

  #object(value: object): void {
    const id = this.#ids.get(value)
    if (id !== undefined) return this.#tag('^', id)
    this.#ids.set(value, this.#ids.size)
    const kind = Object.prototype.toString.call(value).slice('[object '.length, -1)
    if (kind === 'Object') {
      const entries = Object.entries(value)
      this.#tag('o')
      for (const entry of entries) this.#values(entry)
      this.#tag('{', entries.length)
    } else if (Array.isArray(value)) {
      this.#tag('A', value.length)
      this.#values(value)
      // No properties besides the elements.
      this.#tag('$', 0)
      this.#varint(value.length)
    } else if (value instanceof Map) {
      this.#tag(';')
      for (const entry of value) this.#values(entry)
      this.#tag(':', 2 * value.size)
    } else if (value instanceof Set) {
      this.#tag("'")
      this.#values(value)
      this.#tag(',', value.size)
    } else if (value instanceof Date) {
      this.#double('D', value.getTime())
    } else if (ArrayBuffer.isView(value) && VIEWS.includes(kind)) {
      this.#tag('\\', VIEWS.indexOf(Buffer.isBuffer(value) ? 'Buffer' : kind))
      this.#varint(value.byteLength)
      this.#raw(new Uint8Array(value.buffer, value.byteOffset, value.byteLength))
    } else if (value instanceof ArrayBuffer) {
      this.#tag('B', value.byteLength)
      this.#raw(new Uint8Array(value))
    } else if (value instanceof Error) {
      this.#tag('r')
      this.#tag('m')
      this.#string(value.message)
      this.#tag('.')
    } else throw new TypeError(`cannot hand over a ${kind}`)
  }

  #values(values: Iterable<unknown>): void {
    for (const value of values) this.value(value)
  }

  /** Not as UTF-8, which would lose unpaired surrogates. */
  #string(text: string): void {
    const isWide = NOT_LATIN_1.test(text)
    const size = isWide ? 2 * text.length : text.length
    this.#tag(isWide ? 'c' : '"', size)
    this.#reserve(size)
    this.length += this.bytes.write(text, this.length, isWide ? 'utf16le' : 'latin1')
  }

  #number(value: number): void {
    if (Object.is(value, value | 0)) this.#tag('I', ((value << 1) ^ (value >> 31)) >>> 0)
    else this.#double('N', value)
  }

  #double(tag: string, value: number): void {
    this.#tag(tag)
    this.#reserve(8)
    this.length = this.bytes.writeDoubleLE(value, this.length)
  }

  #bigint(value: bigint): void {
    const words: bigint[] = []
    for (let rest = value < 0n ? -value : value; rest > 0n; rest >>= 64n) words.push(rest)
    this.#tag('Z', 16 * words.length + (value < 0n ? 1 : 0))
    this.#raw(new Uint8Array(BigUint64Array.from(words).buffer))
  }

  #tag(tag: string, number?: number): void {
    this.#reserve(1)
    this.bytes[this.length++] = tag.charCodeAt(0)
    if (number !== undefined) this.#varint(number)
  }

  /** @param value of at most 32 bits */
  #varint(value: number): void {
    this.#reserve(5)
    let rest = value
    for (; rest > 0x7f; rest >>>= 7) this.bytes[this.length++] = 0x80 | (rest & 0x7f)
    this.bytes[this.length++] = rest
  }

  #raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.bytes.set(bytes, this.length)
    this.length += bytes.length
  }

  #reserve(size: number): void {
    const needed = this.length + size
    if (needed > this.bytes.length) this.bytes = Buffer.concat([this.bytes], 2 * needed)
  }
}
