/**
 * Encodes values in msgpack.ts's dialect: one raw type for strings and bytes, the shortest integers, and floats at
 * their own width.
 */
import { Buffer } from 'node:buffer'
import { bytesFromText } from '../../base/text/text.ts'
import { MsgpackError } from './format.ts'
import { uninitialized } from './uninitialized.ts'

const TWO_32 = 0x1_0000_0000
const U64_MAX = 0xffff_ffff_ffff_ffffn
const I64_MIN = -0x8000_0000_0000_0000n
/** A buffer that has grown beyond this is released after use. */
const REUSE_BYTES_MAX = 1 << 20
/**
 * Size of the slabs that `takeRetained` allocates from, and the largest output allocated from a slab, which bounds the
 * waste at a slab's end.
 */
const SLAB_BYTES = 16 * 1024
const SLAB_ITEM_BYTES_MAX = 2048
/** Strings up to this length are copied in a loop, which is faster than a native call. */
const SHORT_TEXT = 31
/** See `Writer.borrowing`. */
const BORROWED_BYTES_MIN = 16 * 1024

/**
 * The `event` dialect is for user event payloads, the only place where strings and bytes are distinguished: it also
 * uses the str8 and bin types. `plain` writes both as raw.
 */
export type Dialect = 'plain' | 'event'

/** A place in the output whose content is written later. */
export interface Gap {
  at: number
  fill(w: Writer): void
  /** The content is a raw string of what `fill` writes. */
  isEmbedded?: true
}

/** Appends values to a growing buffer. */
export class Writer {
  at = 0
  /** From this size on, lists `defer` their remaining elements (sliced-encoding.ts). */
  deferFrom = Number.POSITIVE_INFINITY
  #gaps: Gap[] | undefined
  /** The values whose places in `#bytes` are not filled; undefined unless this writer is `borrowing`. */
  #borrowed: { at: number; value: Uint8Array }[] | undefined
  #bytes: Buffer
  #view: DataView
  readonly #initial: number
  readonly #event: boolean
  readonly #bytesMax: number

  /** @param bytesMax writing beyond this size throws `MsgpackError` (too-large) */
  constructor(bytesInitial = 1024, dialect: Dialect = 'plain', bytesMax: number = Number.POSITIVE_INFINITY) {
    this.#initial = bytesInitial
    this.#bytesMax = bytesMax
    this.#event = dialect === 'event'
    this.#bytes = Buffer.allocUnsafeSlow(bytesInitial)
    this.#view = viewOf(this.#bytes)
  }

  /** Makes this writer copy large byte values only once, when the output is taken. They must not change until then. */
  borrowing(): this {
    this.#borrowed = []
    return this
  }

  nil(): void {
    this.byte(0xc0)
  }

  bool(value: boolean): void {
    this.byte(value ? 0xc3 : 0xc2)
  }

  /** Writes an integer, clamped to the 64-bit range. */
  int(value: number): void {
    if (value >= 0) {
      this.#reserve(9)
      const bytes = this.#bytes
      if (value < 0x80) bytes[this.at++] = value
      else if (value < 0x100) {
        bytes[this.at++] = 0xcc
        bytes[this.at++] = value
      } else if (value < 0x10000) {
        bytes[this.at] = 0xcd
        this.#view.setUint16(this.at + 1, value)
        this.at += 3
      } else if (value < TWO_32) {
        bytes[this.at] = 0xce
        this.#view.setUint32(this.at + 1, value)
        this.at += 5
      } else if (value < 2 ** 64) {
        bytes[this.at] = 0xcf
        this.#view.setUint32(this.at + 1, Math.floor(value / TWO_32))
        this.#view.setUint32(this.at + 5, value % TWO_32)
        this.at += 9
      } else this.bigint(U64_MAX)
    } else if (value >= -32) this.byte(value & 0xff)
    else if (value >= -0x80) {
      this.#reserve(2)
      this.#bytes[this.at++] = 0xd0
      this.#bytes[this.at++] = value & 0xff
    } else if (value >= -0x8000) {
      this.#reserve(3)
      this.#bytes[this.at] = 0xd1
      this.#view.setInt16(this.at + 1, value)
      this.at += 3
    } else if (value >= -0x8000_0000) {
      this.#reserve(5)
      this.#bytes[this.at] = 0xd2
      this.#view.setInt32(this.at + 1, value)
      this.at += 5
    } else if (Number.isNaN(value)) this.byte(0)
    else this.bigint(value > -(2 ** 63) ? BigInt(Math.trunc(value)) : I64_MIN)
  }

  /** Writes a signed or unsigned integer of at most 64 bits. */
  bigint(value: bigint): void {
    if (value >= -0x8000_0000n && value <= 0xffff_ffffn) this.int(Number(value))
    else {
      this.#reserve(9)
      this.#bytes[this.at] = value >= 0n ? 0xcf : 0xd3
      this.#view.setBigInt64(this.at + 1, value)
      this.at += 9
    }
  }

  float64(value: number): void {
    this.#reserve(9)
    this.#bytes[this.at] = 0xcb
    this.#view.setFloat64(this.at + 1, value)
    this.at += 9
  }

  float32(value: number): void {
    this.#reserve(5)
    this.#bytes[this.at] = 0xca
    this.#view.setFloat32(this.at + 1, value)
    this.at += 5
  }

  text(value: string): void {
    const length = value.length
    if (length <= SHORT_TEXT && this.#shortAscii(value, length)) return
    if (value.isWellFormed()) {
      const size = Buffer.byteLength(value)
      this.#textHeader(size)
      this.#reserve(size)
      this.#bytes.write(value, this.at, size, 'utf8')
      this.at += size
    } else {
      const raw = bytesFromText(value)
      this.#textHeader(raw.length)
      this.append(raw)
    }
  }

  /** null is Go's nil slice, which is encoded differently from an empty one. */
  bytes(value: Uint8Array | null): void {
    if (value === null) return this.nil()
    this.bytesHeader(value.length)
    if (value.length < BORROWED_BYTES_MIN || this.#borrowed === undefined) return this.append(value)
    this.#reserve(value.length)
    this.#borrowed.push({ at: this.at, value })
    this.at += value.length
  }

  bytesHeader(length: number): void {
    if (!this.#event) this.#rawHeader(length)
    else if (length < 0x100) this.#short(0xc4, length)
    else if (length < 0x10000) this.#header16(0xc5, length)
    else this.#header32(0xc6, length)
  }

  /**
   * Writes a value inside a raw string. One that does not fit the slice becomes a gap as a whole, since its length
   * comes first.
   */
  embed(write: (w: Writer) => void): void {
    const inner = new Writer(512)
    inner.deferFrom = this.deferFrom - this.at
    write(inner)
    if (inner.#gaps === undefined) this.bytes(inner.take())
    else {
      this.#gaps ??= []
      this.#gaps.push({ at: this.at, fill: write, isEmbedded: true })
      // The attempt has used up the slice.
      this.deferFrom = 0
    }
  }

  arrayHeader(count: number): void {
    if (count < 16) this.byte(0x90 | count)
    else if (count < 0x10000) this.#header16(0xdc, count)
    else this.#header32(0xdd, count)
  }

  mapHeader(count: number): void {
    if (count < 16) this.byte(0x80 | count)
    else if (count < 0x10000) this.#header16(0xde, count)
    else this.#header32(0xdf, count)
  }

  byte(value: number): void {
    if (this.at === this.#bytes.length) this.#reserve(1)
    this.#bytes[this.at++] = value
  }

  /** Appends raw bytes, such as a value that is already encoded. */
  append(encoded: Uint8Array): void {
    const length = encoded.length
    this.#reserve(length)
    if (length <= SHORT_TEXT) {
      const bytes = this.#bytes
      const at = this.at
      for (let i = 0; i < length; i++) bytes[at + i] = encoded[i]!
    } else this.#bytes.set(encoded, this.at)
    this.at += length
  }

  /** Leaves a gap for what `write` writes of `values`, from the index `from`. */
  defer<T>(write: (w: Writer, values: T, from: number) => void, values: T, from: number): void {
    this.#gaps ??= []
    this.#gaps.push({ at: this.at, fill: (w) => write(w, values, from) })
  }

  takeGaps(): Gap[] {
    const gaps = this.#gaps ?? []
    this.#gaps = undefined
    return gaps
  }

  /**
   * Returns a copy of the output and resets the writer. Small copies come from Node's buffer pool, which is ten times
   * faster than a new ArrayBuffer but suits only short-lived data.
   */
  take(): Uint8Array<ArrayBuffer> {
    const size = this.at
    const out = Buffer.allocUnsafe(size)
    this.#copyTo(out)
    this.clear()
    return new Uint8Array(out.buffer, out.byteOffset, size)
  }

  /**
   * Like `take`, for long-lived data such as log entries. It allocates from a separate slab, because a slice of Node's
   * pool would pin the short-lived buffers around it.
   */
  takeRetained(): Uint8Array<ArrayBuffer> {
    const size = this.at
    const out = size > SLAB_ITEM_BYTES_MAX ? uninitialized(size) : allocateFromSlab(size)
    this.#copyTo(out)
    this.clear()
    return out
  }

  clear(): void {
    this.at = 0
    if (this.#borrowed?.length) this.#borrowed = []
    this.#gaps = undefined
    if (this.#bytes.length > REUSE_BYTES_MAX) {
      this.#bytes = Buffer.allocUnsafeSlow(this.#initial)
      this.#view = viewOf(this.#bytes)
    }
  }

  #copyTo(out: Uint8Array): void {
    let from = 0
    if (this.#borrowed?.length) {
      for (const { at, value } of this.#borrowed) {
        this.#bytes.copy(out, from, from, at)
        out.set(value, at)
        from = at + value.length
      }
    }
    this.#bytes.copy(out, from, from, this.at)
  }

  #shortAscii(value: string, length: number): boolean {
    this.#reserve(length + 1)
    const bytes = this.#bytes
    const at = this.at
    for (let i = 0; i < length; i++) {
      const code = value.charCodeAt(i)
      if (code >= 0x80) return false
      bytes[at + 1 + i] = code
    }
    bytes[at] = 0xa0 | length
    this.at = at + 1 + length
    return true
  }

  #textHeader(size: number): void {
    if (this.#event && size >= 32 && size < 0x100) this.#short(0xd9, size)
    else this.#rawHeader(size)
  }

  #rawHeader(size: number): void {
    if (size < 32) this.byte(0xa0 | size)
    else if (size < 0x10000) this.#header16(0xda, size)
    else this.#header32(0xdb, size)
  }

  #short(code: number, value: number): void {
    this.#reserve(2)
    this.#bytes[this.at++] = code
    this.#bytes[this.at++] = value
  }

  #header16(code: number, value: number): void {
    this.#reserve(3)
    this.#bytes[this.at] = code
    this.#view.setUint16(this.at + 1, value)
    this.at += 3
  }

  #header32(code: number, value: number): void {
    this.#reserve(5)
    this.#bytes[this.at] = code
    this.#view.setUint32(this.at + 1, value)
    this.at += 5
  }

  #reserve(more: number): void {
    const needed = this.at + more
    if (needed <= this.#bytes.length) return
    const max = this.#bytesMax
    if (needed > max) throw new MsgpackError('too-large', `more than ${max} bytes`, max)
    const grown = Buffer.allocUnsafeSlow(Math.min(Math.max(needed, this.#bytes.length * 2), max))
    grown.set(this.#bytes.subarray(0, this.at))
    this.#bytes = grown
    this.#view = viewOf(grown)
  }
}

/** Encodes with a shared writer, or with `writer`, and returns a copy of the output. Not reentrant. */
export function encodeWith(write: (w: Writer) => void, writer: Writer = shared): Uint8Array<ArrayBuffer> {
  writer.clear()
  write(writer)
  return writer.take()
}

const shared = new Writer(4096).borrowing()

/** The current slab for retained outputs. */
let slab = { memory: new ArrayBuffer(SLAB_BYTES), used: 0 }

function allocateFromSlab(size: number): Uint8Array<ArrayBuffer> {
  if (slab.used + size > SLAB_BYTES) slab = { memory: new ArrayBuffer(SLAB_BYTES), used: 0 }
  const slice = new Uint8Array(slab.memory, slab.used, size)
  slab.used += size
  return slice
}

function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}
