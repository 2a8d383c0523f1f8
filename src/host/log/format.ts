/**
 * Binary format of the Raft WAL's segments and records, as described in docs/internals/storage.md. No I/O happens here.
 *
 * A new segment is filled with its own repeating pattern of eight random bytes. That distinguishes unwritten space from
 * corruption: a write torn by a power loss leaves some of the pattern inside the record.
 */
import { Buffer } from 'node:buffer'
import type { LogEnd } from '../../core/raft/messages.ts'
import { crc32 } from '../../wire/zlib.ts'

export const SEGMENT_HEADER_BYTES = 64
export const RECORD_HEADER_BYTES = 48
/** Records begin at multiples of this. */
export const ALIGNMENT = 8
/** The unit that a disk writes atomically. */
const SECTOR_BYTES = 512
const MAGIC = Buffer.from('PCRAFTLG')
const FORMAT = 1

/**
 * Encrypts record bodies. After a crash the same position is rewritten with different content, so nonces must not be
 * derived from it.
 */
export interface RecordCipher {
  /** Constant number of bytes that encryption adds. */
  readonly overhead: number
  /** @param aad associated data that binds the ciphertext to its record and position */
  seal(plain: Uint8Array, aad: Uint8Array): Uint8Array
  /** @throws Error if authentication fails: the data is corrupt or the key is wrong */
  open(sealed: Uint8Array, aad: Uint8Array): Uint8Array
}

export interface SegmentHeader {
  number: number
  /** The fill pattern of unwritten space: eight non-zero bytes. */
  pattern: Uint8Array
  /** Whether record bodies are encrypted. */
  sealed: boolean
  /** Size of the file. */
  bytes: number
}

export interface Segment extends SegmentHeader {
  /**
   * Initial value of every checksum in the segment, so that records from another segment or an earlier use of the file
   * never validate.
   */
  seed: number
}

/** Stored in the record header, so that it survives corruption of the body. */
export interface RecordHeader {
  /** Batch number, increasing across the whole log. A batch is one disk write and is atomic. */
  batch: number
  /** More records of the batch follow. */
  more: boolean
  /** The log's last index and term after the batch. */
  end: LogEnd
  /** The server's current Raft term after the batch. */
  term: number
}

export function encodeSegmentHeader({ number, pattern, sealed, bytes }: SegmentHeader): Buffer {
  const out = Buffer.alloc(SEGMENT_HEADER_BYTES)
  out.set(MAGIC)
  out.writeUInt32LE(FORMAT, 12)
  out.writeDoubleLE(number, 16)
  out.set(pattern, 24)
  out.writeUInt32LE(sealed ? 1 : 0, 32)
  out.writeDoubleLE(bytes, 40)
  out.writeUInt32LE(crc32(out.subarray(12)), 8)
  return out
}

/** @returns undefined if the file has no valid segment header */
export function decodeSegmentHeader(file: Uint8Array): Segment | undefined {
  if (file.length < SEGMENT_HEADER_BYTES) return undefined
  const from = Buffer.from(file.buffer, file.byteOffset, SEGMENT_HEADER_BYTES)
  if (!from.subarray(0, 8).equals(MAGIC) || from.readUInt32LE(8) !== crc32(from.subarray(12))) return undefined
  if (from.readUInt32LE(12) !== FORMAT) return undefined
  return {
    number: from.readDoubleLE(16),
    pattern: Uint8Array.from(from.subarray(24, 32)),
    sealed: from.readUInt32LE(32) === 1,
    bytes: from.readDoubleLE(40),
    seed: crc32(from),
  }
}

export function recordBytes(body: number): number {
  return Math.ceil((RECORD_HEADER_BYTES + body) / ALIGNMENT) * ALIGNMENT
}

/**
 * Writes the header, padding and checksums of a record whose body is already in place.
 * @param out the whole record, including padding
 * @param at its offset in the segment
 */
export function finishRecord(out: Uint8Array, at: number, body: number, header: RecordHeader, segment: Segment): void {
  const view = new DataView(out.buffer, out.byteOffset, out.length)
  fillHeader(view, at, body, header)
  out.fill(0, RECORD_HEADER_BYTES + body)
  view.setUint32(12, crc32(out.subarray(RECORD_HEADER_BYTES, RECORD_HEADER_BYTES + body), segment.seed), true)
  view.setUint32(0, crc32(out.subarray(4, RECORD_HEADER_BYTES), segment.seed), true)
}

function fillHeader(view: DataView, at: number, body: number, { batch, more, end, term }: RecordHeader): void {
  view.setUint32(4, at, true)
  view.setUint32(8, body, true)
  view.setFloat64(16, more ? -batch : batch, true)
  view.setFloat64(24, end.index, true)
  view.setFloat64(32, end.term, true)
  view.setFloat64(40, term, true)
}

/** The associated data for encrypting a body: the segment's pattern, the record's offset and its header fields. */
export function associatedData(at: number, body: number, header: RecordHeader, segment: Segment): Uint8Array {
  const out = Buffer.alloc(RECORD_HEADER_BYTES + 8)
  const view = new DataView(out.buffer, out.byteOffset, out.length)
  fillHeader(view, at, body, header)
  out.set(segment.pattern, RECORD_HEADER_BYTES)
  return out
}

export interface FoundRecord extends RecordHeader {
  at: number
  /** Offset of the next record. */
  to: number
  /** The stored bytes, or undefined if they fail the checksum. */
  body: Uint8Array | undefined
}

/** @returns undefined if there is no valid record header at that offset */
export function readRecord(file: Buffer, at: number, segment: Segment): FoundRecord | undefined {
  // Check the offset field first: it is the cheapest test and rejects almost all non-records.
  if (at + RECORD_HEADER_BYTES > file.length || file.readUInt32LE(at + 4) !== at) return undefined
  const header = file.subarray(at, at + RECORD_HEADER_BYTES)
  if (header.readUInt32LE(0) !== crc32(header.subarray(4), segment.seed)) return undefined
  const bytes = header.readUInt32LE(8)
  const batch = header.readDoubleLE(16)
  const body = file.subarray(at + RECORD_HEADER_BYTES, at + RECORD_HEADER_BYTES + bytes)
  return {
    at,
    to: at + recordBytes(bytes),
    batch: Math.abs(batch),
    more: batch < 0,
    end: { index: header.readDoubleLE(24), term: header.readDoubleLE(32) },
    term: header.readDoubleLE(40),
    body: body.length === bytes && header.readUInt32LE(12) === crc32(body, segment.seed) ? body : undefined,
  }
}

/** Whether [from, to) was only partly written: its overlap with some sector still holds the fill pattern. */
export function hasGap(file: Buffer, from: number, to: number, { pattern }: Segment): boolean {
  const unwritten = Buffer.alloc(SECTOR_BYTES, pattern)
  for (let at = from; at < to;) {
    const next = Math.min(to, (Math.floor(at / SECTOR_BYTES) + 1) * SECTOR_BYTES)
    if (file.subarray(at, next).equals(unwritten.subarray(0, next - at))) return true
    at = next
  }
  return false
}

/** @returns the offset after the last bytes that differ from the fill pattern, or `from` if there are none */
export function writtenUntil(file: Buffer, from: number, { pattern }: Segment): number {
  const unwritten = Buffer.alloc(1 << 16, pattern)
  let end = file.length
  while (end > from) {
    // `start` and `end` are aligned with the 8-byte fill pattern, so the range can be compared directly.
    const start = Math.max(from, end - unwritten.length)
    if (!file.subarray(start, end).equals(unwritten.subarray(0, end - start))) break
    end = start
  }
  const word = Buffer.from(pattern)
  while (end - ALIGNMENT >= from && file.subarray(end - ALIGNMENT, end).equals(word)) end -= ALIGNMENT
  return end
}
