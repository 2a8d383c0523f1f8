/**
 * Encodes and decodes domain names (for the text format see core/dns/message.ts). Decoding validates that pointers go
 * backwards, labels have 1 to 63 bytes and names at most 255. Encoding compresses against the names already written.
 * See RFC 1035 sections 3.1, 4.1.4 and 5.1.
 */
import { Buffer } from 'node:buffer'
import { bytesFromText } from '../../base/text/text.ts'
import type { Message } from '../../core/dns/message.ts'

const LABEL_BYTES_MAX = 63
/** Including length bytes and the root label. */
const NAME_BYTES_MAX = 255
/** A pointer has 14 bits. */
const POINTER_MAX = 0x3fff

/** A message cannot be decoded, or a record cannot be encoded. */
export class DnsError extends Error {
  override name = 'DnsError'
  /** What was decoded before the error: the header, and the questions if complete. Undefined without a header. */
  partial: Message | undefined = undefined
}

/** The message exceeds the maximum DNS message size. */
export class MessageTooLong extends DnsError {
  override name = 'MessageTooLong'
}

/** Text of each byte in a label. The set of escaped characters is that of miekg/dns, which Consul uses. */
const BYTE_TEXT: string[] = Array.from({ length: 256 }, (_, byte) => {
  const char = String.fromCharCode(byte)
  if ('.()"; @\\'.includes(char)) return `\\${char}`
  return byte < 0x20 || byte > 0x7e ? `\\${String(byte).padStart(3, '0')}` : char
})

/** The text of the name being read. A string built character by character would be a rope of as many nodes. */
const nameText = Buffer.alloc(4 * NAME_BYTES_MAX)

export interface Reader {
  bytes: Uint8Array
  at: number
}

/** Reads the name at `reader.at` and advances past it. */
export function readName(reader: Reader): string {
  const { bytes } = reader
  let at = reader.at
  /** Offset to resume at, set when the first pointer is followed. */
  let after = -1
  /** Start of the current run of labels. Pointers must point before it, which guarantees termination. */
  let runStart = at
  let length = 1
  let textLength = 0
  for (;;) {
    if (at >= bytes.length) throw new DnsError('name runs past the end of the message')
    const head = bytes[at]!
    if (head === 0) {
      reader.at = after === -1 ? at + 1 : after
      return textLength === 0 ? '.' : nameText.toString('latin1', 0, textLength)
    }
    if (head <= LABEL_BYTES_MAX) {
      const end = at + 1 + head
      if (end > bytes.length) throw new DnsError('label runs past the end of the message')
      length += 1 + head
      if (length > NAME_BYTES_MAX) throw new DnsError(`name longer than ${NAME_BYTES_MAX} bytes`)
      for (let i = at + 1; i < end; i++) {
        const text = BYTE_TEXT[bytes[i]!]!
        for (let j = 0; j < text.length; j++) nameText[textLength++] = text.charCodeAt(j)
      }
      nameText[textLength++] = 0x2e
      at = end
    } else if (head >= 0xc0) {
      if (at + 2 > bytes.length) throw new DnsError('pointer runs past the end of the message')
      const to = ((head & 0x3f) << 8) | bytes[at + 1]!
      if (to >= runStart) throw new DnsError('name pointer does not lead backwards')
      if (after === -1) after = at + 2
      at = to
      runStart = to
    } else throw new DnsError('label of an unknown kind')
  }
}

/** Output buffer of a message. Writing past `limit` is an error. */
export interface Writer {
  bytes: Uint8Array
  at: number
  limit: number
}

export function ensureSpace(writer: Writer, bytes: number): void {
  if (writer.at + bytes > writer.limit) throw new MessageTooLong('message too long')
}

// Scratch space: the uncompressed wire form of the name being written, and the offsets of its labels.
const wireName = new Uint8Array(NAME_BYTES_MAX)
const labelAt = new Uint8Array(NAME_BYTES_MAX)
let labelCount = 0
let wireLength = 0

/**
 * Hash table size. Pointers can address only the first 0x4000 bytes of a message and a label takes at least two bytes,
 * so the table is at most half full.
 */
const SLOTS = 0x4000

/**
 * Compression table of one message: a hash table from each name suffix to its offset. A slot is in use only if its
 * stamp equals the current message's `stamp`, so a reset need not clear the table.
 */
export interface CompressionTable {
  compress: boolean
  /** The first name in the message and its offset, cached because most records repeat that name. */
  first: string | undefined
  firstAt: number
  stamp: number
  readonly stamps: Uint32Array
  readonly hashes: Int32Array
  readonly offsets: Uint16Array
}

export function makeCompressionTable(): CompressionTable {
  return {
    compress: true,
    first: undefined,
    firstAt: 0,
    stamp: 0,
    stamps: new Uint32Array(SLOTS),
    hashes: new Int32Array(SLOTS),
    offsets: new Uint16Array(SLOTS),
  }
}

/** Resets the table for a new message. */
export function resetCompressionTable(table: CompressionTable, compress: boolean): void {
  table.compress = compress
  table.first = undefined
  table.stamp = (table.stamp + 1) >>> 0
  if (table.stamp === 0) {
    table.stamps.fill(0)
    table.stamp = 1
  }
}

/**
 * @param mayPoint false if the name must not be compressed (RFC 2782: SRV targets); later names may still point into it
 */
export function writeName(writer: Writer, name: string, table: CompressionTable, mayPoint: boolean): void {
  if (mayPoint && name === table.first && table.compress) {
    ensureSpace(writer, 2)
    writePointer(writer, table.firstAt)
    return
  }
  encodeName(name)
  ensureSpace(writer, wireLength)
  const begin = writer.at
  if (!table.compress || labelCount === 0) {
    append(writer, wireLength)
    return
  }
  if (table.first === undefined && begin <= POINTER_MAX) {
    table.first = name
    table.firstAt = begin
  }
  let found = -1
  let literalLabels = labelCount
  // Go from the last label to the first, so that the last match is the longest known suffix.
  for (let hash = 0, i = labelCount - 1; i >= 0; i--) {
    const at = labelAt[i]!
    const end = at + 1 + wireName[at]!
    for (let j = at; j < end; j++) hash = Math.imul(hash ^ wireName[j]!, 0x01000193)
    hash ^= hash >>> 15
    const offset = findOrAdd(writer, table, hash, at, begin + at)
    if (offset !== -1) {
      found = offset
      literalLabels = i
    }
  }
  if (found === -1 || !mayPoint) append(writer, wireLength)
  else {
    append(writer, literalLabels === 0 ? 0 : labelAt[literalLabels]!)
    writePointer(writer, found)
  }
}

/**
 * Returns the message offset at which the suffix of `wireName` starting at `at` was already written. If the suffix is
 * new, records it as being at `offset` and returns -1. A suffix that will be written ending in a pointer is recorded
 * too, because decoders follow chained pointers.
 */
function findOrAdd(writer: Writer, table: CompressionTable, hash: number, at: number, offset: number): number {
  const { stamps, hashes, offsets, stamp } = table
  let slot = hash & (SLOTS - 1)
  while (stamps[slot] === stamp) {
    if (hashes[slot] === hash && matchesAt(writer.bytes, offsets[slot]!, at)) return offsets[slot]!
    slot = (slot + 1) & (SLOTS - 1)
  }
  if (offset <= POINTER_MAX) {
    stamps[slot] = stamp
    hashes[slot] = hash
    offsets[slot] = offset
  }
  return -1
}

/** Whether the name at `offset`, following pointers, equals the suffix of `wireName` from `at`. */
function matchesAt(bytes: Uint8Array, offset: number, at: number): boolean {
  let from = offset
  for (let i = at; i < wireLength;) {
    let head = bytes[from]!
    while (head >= 0xc0) {
      from = ((head & 0x3f) << 8) | bytes[from + 1]!
      head = bytes[from]!
    }
    for (let left = head + 1; left > 0; left--) if (bytes[from++] !== wireName[i++]) return false
  }
  return true
}

/** The uncompressed wire form of a name. */
export function nameBytes(name: string): Uint8Array {
  encodeName(name)
  return wireName.slice(0, wireLength)
}

function append(writer: Writer, length: number): void {
  const { bytes, at } = writer
  for (let i = 0; i < length; i++) bytes[at + i] = wireName[i]!
  writer.at = at + length
}

function writePointer(writer: Writer, to: number): void {
  writer.bytes[writer.at++] = 0xc0 | (to >>> 8)
  writer.bytes[writer.at++] = to & 0xff
}

/** Encodes a name into `wireName` and `labelAt`. */
function encodeName(name: string): void {
  labelCount = 0
  let lengthAt = 0
  let out = 1
  if (name === '') throw new DnsError('empty name')
  if (name === '.') out = 0
  else {
    for (let i = 0; i < name.length; i++) {
      const code = name.charCodeAt(i)
      if (code === 0x5c || code > 0x7e) {
        encodeEscapedName(name)
        return
      }
      if (code === 0x2e) {
        endLabel(lengthAt, out)
        lengthAt = out
      } else if (out >= NAME_BYTES_MAX) throw new DnsError(`name longer than ${NAME_BYTES_MAX} bytes`)
      else wireName[out] = code
      out += 1
    }
    if (lengthAt !== out - 1) throw new DnsError('name without its final dot')
    out -= 1
  }
  if (out >= NAME_BYTES_MAX) throw new DnsError(`name longer than ${NAME_BYTES_MAX} bytes`)
  wireName[out] = 0
  wireLength = out + 1
}

function endLabel(lengthAt: number, end: number): void {
  const length = end - lengthAt - 1
  if (length === 0) throw new DnsError('empty label')
  if (length > LABEL_BYTES_MAX) throw new DnsError(`label longer than ${LABEL_BYTES_MAX} bytes`)
  if (lengthAt >= NAME_BYTES_MAX) throw new DnsError(`name longer than ${NAME_BYTES_MAX} bytes`)
  wireName[lengthAt] = length
  labelAt[labelCount++] = lengthAt
}

const isDigit = (byte: number | undefined): boolean => byte !== undefined && byte >= 0x30 && byte <= 0x39

/** Slow path for names with escapes or non-ASCII text, which the catalog may hold. Encodes them as UTF-8. */
function encodeEscapedName(name: string): void {
  const raw = bytesFromText(name)
  labelCount = 0
  let lengthAt = 0
  let out = 1
  for (let i = 0; i < raw.length; i++) {
    let byte = raw[i]!
    if (byte === 0x2e) {
      endLabel(lengthAt, out)
      lengthAt = out++
      continue
    }
    if (byte === 0x5c) {
      if (isDigit(raw[i + 1]) && isDigit(raw[i + 2]) && isDigit(raw[i + 3])) {
        byte = ((raw[i + 1]! - 0x30) * 100 + (raw[i + 2]! - 0x30) * 10 + (raw[i + 3]! - 0x30)) & 0xff
        i += 3
      } else if (i + 1 < raw.length) byte = raw[++i]!
      else throw new DnsError('name ends within an escape')
    }
    if (out >= NAME_BYTES_MAX) throw new DnsError(`name longer than ${NAME_BYTES_MAX} bytes`)
    wireName[out++] = byte
  }
  if (lengthAt !== out - 1) throw new DnsError('name without its final dot')
  if (lengthAt >= NAME_BYTES_MAX) throw new DnsError(`name longer than ${NAME_BYTES_MAX} bytes`)
  wireName[lengthAt] = 0
  wireLength = lengthAt + 1
}
