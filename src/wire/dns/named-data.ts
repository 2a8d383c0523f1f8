/**
 * Reads the data of record types that are not otherwise parsed. Some contain names that may be compressed; these are
 * expanded so that the data stays valid in another message. See RFC 1035 section 3.3, and RFC 3597 section 4 for the
 * types whose names may be compressed.
 */
import { DnsError, nameBytes, type Reader, readName } from './name.ts'

/** A number of bytes, a character string, or a name. */
type Part = number | 'text' | 'name'

/** Leading fields of the record data, by type number. Any remaining bytes are copied. */
const PARTS = new Map<number, readonly Part[]>([
  [3, ['name']], // MD
  [4, ['name']], // MF
  [7, ['name']], // MB
  [8, ['name']], // MG
  [9, ['name']], // MR
  [14, ['name', 'name']], // MINFO
  [15, [2, 'name']], // MX
  [17, ['name', 'name']], // RP
  [18, [2, 'name']], // AFSDB
  [21, [2, 'name']], // RT
  [24, [18, 'name']], // SIG
  [26, [2, 'name', 'name']], // PX
  [30, ['name']], // NXT
  [35, [4, 'text', 'text', 'text', 'name']], // NAPTR
  [36, [2, 'name']], // KX
  [39, ['name']], // DNAME
])

/** Reads the data from `reader.at` to `end` and advances to `end`. */
export function readNamedData(reader: Reader, typeNumber: number, end: number): Uint8Array {
  const { bytes } = reader
  const pieces: Uint8Array[] = []
  const take = (to: number): void => {
    if (to > end) throw new DnsError(`record data of type ${typeNumber} is too short`)
    pieces.push(bytes.subarray(reader.at, to))
    reader.at = to
  }
  // The data may be empty, as in the prerequisites of dynamic updates.
  for (const part of reader.at === end ? [] : (PARTS.get(typeNumber) ?? [])) {
    if (part === 'name') pieces.push(nameBytes(readName(reader)))
    else take(reader.at + (part === 'text' ? 1 + (bytes[reader.at] ?? 0) : part))
  }
  take(end)
  return Uint8Array.from(Buffer.concat(pieces))
}
