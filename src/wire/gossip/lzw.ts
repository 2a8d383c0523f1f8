/**
 * LZW as memberlist uses it: LSB first, 8-bit literals, codes of 9 to 12 bits that widen when the next free code
 * reaches a power of two, and a clear code when the table is full (docs/internals/memberlist.md; the GIF variant, Welch
 * 1984). The encoder's output equals that of the Go library in Consul, so captured packets can be compared byte by
 * byte. Newer Go starts with a clear code, which makes no difference to decoders.
 */
import { Buffer } from 'node:buffer'
import { drain, type Slices } from '../../base/slices.ts'

const CLEAR = 256
const END = 257
const CODE_BITS_MIN = 9
const CODES_MAX = 4096
/** Bounds on the size of the encoder's hash table. */
const HASH_SLOTS_MAX = 16_384
const HASH_SLOTS_MIN = 256
const SCRATCH_BYTES = 16_384

export class LzwError extends Error {
  override name = 'LzwError'
}

/** The encoder's open-addressing hash table, from a string (prefix code and last byte) to its code. */
let hashKeys: Int32Array | undefined
let hashCodes: Uint16Array | undefined
/** Output buffer shared by encoder and decoder; results are copied out. It is large enough for any packet. */
let scratch = new Uint8Array(SCRATCH_BYTES)
/** Maximum size of the retained `scratch` buffer; larger buffers are used only once. */
const SCRATCH_KEEP_MAX = 1 << 18

/** @param clearFirst starts with a clear code, as newer Go does */
export function compressLzw(input: Uint8Array, clearFirst = false): Uint8Array {
  return drain(compressLzwInSlices(input, clearFirst))
}

/** Yields after each clear code, when the shared table holds nothing. */
export function* compressLzwInSlices(input: Uint8Array, clearFirst = false): Slices<Uint8Array> {
  const slots = slotsFor(input.length)
  hashKeys ??= new Int32Array(HASH_SLOTS_MAX)
  hashCodes ??= new Uint16Array(HASH_SLOTS_MAX)
  const keys = hashKeys
  const codes = hashCodes
  const mask = slots - 1
  keys.fill(-1, 0, slots)

  // Worst-case output size: 12 bits per input byte, plus a clear code each time the table fills.
  const bound = Math.ceil(input.length * 1.5) + Math.ceil(input.length / 1024) * 2 + 8
  const out = scratchOf(bound)
  let at = 0
  let bits = 0
  let bitBuffer = 0
  let width = CODE_BITS_MIN
  let newest = END
  const emit = (code: number) => {
    bitBuffer |= code << bits
    bits += width
    while (bits >= 8) {
      out[at++] = bitBuffer & 0xff
      bitBuffer >>>= 8
      bits -= 8
    }
  }

  if (clearFirst) emit(CLEAR)
  let prefix = -1
  for (let i = 0; i < input.length; i++) {
    const byte = input[i]!
    if (prefix === -1) {
      prefix = byte
      continue
    }
    const key = (prefix << 8) | byte
    let slot = (Math.imul(key, 0x9e3779b1) >>> 16) & mask
    while (keys[slot] !== key && keys[slot] !== -1) slot = (slot + 1) & mask
    if (keys[slot] === key) {
      prefix = codes[slot]!
      continue
    }
    emit(prefix)
    prefix = byte
    newest += 1
    if (newest === 1 << width) width += 1
    if (newest === CODES_MAX - 1) {
      emit(CLEAR)
      unshare(out)
      yield
      keys.fill(-1, 0, slots)
      newest = END
      width = CODE_BITS_MIN
    } else {
      keys[slot] = key
      codes[slot] = newest
    }
  }
  if (prefix !== -1) {
    emit(prefix)
    newest += 1
    if (newest === 1 << width) width += 1
    if (newest === CODES_MAX - 1) {
      emit(CLEAR)
      width = CODE_BITS_MIN
    }
  }
  emit(END)
  if (bits > 0) out[at++] = bitBuffer & 0xff
  return copyOf(out, at)
}

function scratchOf(bytesMin: number): Uint8Array<ArrayBuffer> {
  if (bytesMin <= scratch.length) return scratch
  const grown = new Uint8Array(bytesMin)
  if (bytesMin <= SCRATCH_KEEP_MAX) scratch = grown
  return grown
}

/** Lets work that pauses keep its output buffer. */
function unshare(out: Uint8Array): void {
  if (out === scratch) scratch = new Uint8Array(SCRATCH_BYTES)
}

function copyOf(bytes: Uint8Array, length: number): Uint8Array {
  // Short buffers come from Node's pool, which is ten times faster than a new allocation. The result is short-lived.
  const { buffer, byteOffset } = Buffer.allocUnsafe(length)
  const copy = new Uint8Array(buffer, byteOffset, length)
  copy.set(bytes.subarray(0, length))
  return copy
}

function slotsFor(length: number): number {
  let slots = HASH_SLOTS_MIN
  while (slots < HASH_SLOTS_MAX && slots < length * 2) slots *= 2
  return slots
}

/** The decoder's shared table: each string's prefix code, last byte and length. */
let prefixes: Uint16Array | undefined
let suffixes: Uint8Array | undefined
let lengths: Uint16Array | undefined

/**
 * @param bytesMax maximum output size
 * @throws LzwError on an invalid code, truncated input or too much output
 */
export function decompressLzw(input: Uint8Array, bytesMax: number): Uint8Array {
  return drain(decompressLzwInSlices(input, bytesMax))
}

/** Yields at the clear code of a full table. */
export function* decompressLzwInSlices(input: Uint8Array, bytesMax: number): Slices<Uint8Array> {
  prefixes ??= new Uint16Array(CODES_MAX)
  suffixes ??= new Uint8Array(CODES_MAX)
  lengths ??= new Uint16Array(CODES_MAX)
  const prefixOf = prefixes
  const suffixOf = suffixes
  const lengthOf = lengths
  let out = scratchOf(Math.min(bytesMax, Math.max(256, input.length * 4)))
  let at = 0
  let bits = 0
  let bitBuffer = 0
  let width = CODE_BITS_MIN
  /** The previous code, or -1 right after a clear code. */
  let last = -1
  let newest = END

  for (let i = 0; i < input.length || bits >= width;) {
    while (bits < width && i < input.length) {
      bitBuffer |= input[i++]! << bits
      bits += 8
    }
    if (bits < width) break
    const code = bitBuffer & ((1 << width) - 1)
    bitBuffer >>>= width
    bits -= width
    if (code === CLEAR) {
      if (newest >= CODES_MAX / 2) {
        unshare(out)
        yield
      }
      width = CODE_BITS_MIN
      newest = END
      last = -1
      continue
    }
    if (code === END) return copyOf(out, at)
    // The code is the one about to be added to the table (LZW's "KwKwK" case). Its string is the previous string plus
    // that string's first byte.
    const isNew = code === newest + 1 && last !== -1
    if (code > newest && !isNew) throw new LzwError('lzw: invalid code')

    const source = isNew ? last : code
    const length = (source < CLEAR ? 1 : lengthOf[source]!) + (isNew ? 1 : 0)
    if (at + length > bytesMax) throw new LzwError(`lzw: output is more than ${bytesMax} bytes`)
    if (at + length > out.length) {
      const grown = new Uint8Array(Math.min(bytesMax, Math.max(out.length * 2, at + length)))
      grown.set(out.subarray(0, at))
      out = grown
    }
    let write = at + length - 1
    if (isNew) write -= 1
    let walk = source
    while (walk >= CLEAR) {
      out[write--] = suffixOf[walk]!
      walk = prefixOf[walk]!
    }
    out[write] = walk
    const first = walk
    if (isNew) out[at + length - 1] = first
    at += length

    if (last !== -1 && newest < CODES_MAX - 1) {
      newest += 1
      prefixOf[newest] = last
      suffixOf[newest] = first
      lengthOf[newest] = (last < CLEAR ? 1 : lengthOf[last]!) + 1
    }
    last = code
    if (newest + 1 === 1 << width && width < 12) width += 1
  }
  throw new LzwError('lzw: unexpected end of input')
}
