/**
 * Reads the Raft log of a Consul server with `raft_logstore { backend = "wal" }`. `raft/wal` holds the segments and
 * `wal-meta.db`, a BoltDB file with the segment list, the term and the vote.
 *
 * A segment has a 32-byte header followed by 8-byte-aligned frames: u8 kind, 3 zero bytes, u32 payload length. A commit
 * frame has no payload, and its length field holds the CRC-32C of everything since the previous commit. Source:
 * hashicorp/raft-wal (segment/format.go, segment/writer.go, codec.go, metadb/metadb.go).
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Index } from '../../base/text/units.ts'
import { ENTRY_TYPES, type Entry, type EntryType } from '../../core/raft/messages.ts'
import { BoltError, type BoltFile, openBoltFile } from './bolt-file.ts'
import { type ConsulLog, corrupt, hardStateFrom, withDiskErrors } from './raft-db.ts'

const META = 'wal-meta.db'
const HEADER_BYTES = 32
const MAGIC = 0x58eb6b0d
const FRAME_BYTES = 8
const KIND = { entry: 1, index: 2, commit: 3 }
/** The only codec that Consul uses. */
const CODEC = 1
const TYPE_NAMES = Object.keys(ENTRY_TYPES) as EntryType[]
const NO_DATA = new Uint8Array()

interface Segment {
  ID: number
  /** Index of the first entry in the file. */
  BaseIndex: number
  /** The valid range of entries. `MaxIndex` is 0 for the active segment. */
  MinIndex: number
  MaxIndex: number
  Codec: number
}

/**
 * @param folder `raft/wal`
 * @throws DiskError that names the file and the problem
 */
export function openRaftWal(folder: string): ConsulLog {
  const path = join(folder, META)
  const meta = withDiskErrors(path, () => openBoltFile(path))
  try {
    const segments = withDiskErrors(path, () => segmentsIn(meta))
    const hardState = withDiskErrors(path, () => hardStateFrom(meta.records('stable'), 'little'))
    const tail = segments.at(-1)
    const first = segments[0]?.MinIndex ?? 1
    let last = first - 1
    if (tail !== undefined) last = tail.MaxIndex || tail.BaseIndex + framesOf(folder, tail, true).length - 1
    return {
      hardState,
      first,
      last: Math.max(last, first - 1),
      entries: () => readAll(folder, segments, first, last),
      close() {},
    }
  } finally {
    meta.close()
  }
}

function segmentsIn(meta: BoltFile): Segment[] {
  for (const { key, value } of meta.records('wal-meta')) {
    if (key.toString() !== 'm') continue
    const { Segments } = JSON.parse(value.toString()) as { Segments: Segment[] | null }
    for (const each of Segments ?? []) {
      const numbers = [each.ID, each.BaseIndex, each.MinIndex, each.MaxIndex]
      if (!numbers.every(Number.isSafeInteger) || each.Codec !== CODEC)
        throw new BoltError('unsupported segment metadata')
    }
    return Segments ?? []
  }
  return []
}

function* readAll(folder: string, segments: readonly Segment[], first: Index, last: Index): Generator<Entry> {
  let next = first
  for (const [at, segment] of segments.entries()) {
    const path = pathOf(folder, segment)
    const frames = framesOf(folder, segment, at === segments.length - 1)
    const end = Math.min(last, segment.MaxIndex || last)
    for (; next <= end; next++) {
      const frame = frames[next - segment.BaseIndex]
      if (frame === undefined) throw corrupt(path, `entry ${next} is missing`)
      const entry = withDiskErrors(path, () => decodeEntry(frame))
      if (entry.index !== next) throw corrupt(path, `expected entry ${next}, found entry ${entry.index}`)
      yield entry
    }
  }
  if (next <= last) throw corrupt(folder, `entry ${next} is missing`)
}

function pathOf(folder: string, { BaseIndex, ID }: Segment): string {
  return join(folder, `${String(BaseIndex).padStart(20, '0')}-${ID.toString(16).padStart(16, '0')}.wal`)
}

/** @returns the encoded entries that are followed by a valid commit frame */
function framesOf(folder: string, segment: Segment, isTail: boolean): Buffer[] {
  const path = pathOf(folder, segment)
  const bytes = withDiskErrors(path, () => readFileSync(path))
  const frames: Buffer[] = []
  let committed = 0
  let batchAt = 0
  let torn: number | undefined
  for (let at = HEADER_BYTES; at + FRAME_BYTES <= bytes.length;) {
    const kind = bytes[at]
    const number = bytes.readUInt32LE(at + 4)
    if (kind === KIND.commit) {
      if (crc32c(bytes.subarray(batchAt, at)) !== number) torn ??= at
      // Only the last write may be torn, since it was never acknowledged. An earlier mismatch is corruption.
      else if (torn !== undefined) throw corrupt(path, `the checksum at ${torn} does not match`)
      else committed = frames.length
      at += FRAME_BYTES
      batchAt = at
      continue
    }
    const end = at + FRAME_BYTES + number
    if ((kind !== KIND.entry && kind !== KIND.index) || end > bytes.length) break
    if (kind === KIND.entry) frames.push(bytes.subarray(at + FRAME_BYTES, end))
    at = Math.ceil(end / FRAME_BYTES) * FRAME_BYTES
  }
  if (!isTail && torn !== undefined) throw corrupt(path, `the checksum at ${torn} does not match`)
  const isSegment = bytes.length >= HEADER_BYTES && bytes.readUInt32LE(0) === MAGIC
  if (committed > 0 && !(isSegment && Number(bytes.readBigUInt64LE(8)) === segment.BaseIndex))
    throw corrupt(path, 'invalid segment header')
  return frames.slice(0, committed)
}

/**
 * Decodes an entry: index, term, type, data and extensions, with integers as varints. The append time that follows is
 * ignored.
 */
function decodeEntry(bytes: Buffer): Entry {
  let at = 0
  const number = (): number => {
    let value = 0
    for (let scale = 1; ; scale *= 128) {
      const byte = bytes[at++]
      if (byte === undefined || scale > 2 ** 49) throw new BoltError('malformed entry')
      value += (byte & 127) * scale
      if (byte < 128) return value
    }
  }
  const data = (): Uint8Array | null => {
    const length = number()
    if (at + length > bytes.length) throw new BoltError('malformed entry')
    at += length
    return length === 0 ? null : bytes.subarray(at - length, at)
  }
  const index = number()
  const term = number()
  const type = TYPE_NAMES[number()]
  if (type === undefined) throw new BoltError('unknown entry type')
  return { index, term, type, data: data() ?? NO_DATA, extensions: data() }
}

const CASTAGNOLI = new Int32Array(256).map((_, byte) => {
  let sum = byte
  for (let bit = 0; bit < 8; bit++) sum = (sum & 1) === 1 ? (sum >>> 1) ^ 0x82f63b78 : sum >>> 1
  return sum
})

function crc32c(bytes: Uint8Array): number {
  let sum = -1
  for (let at = 0; at < bytes.length; at++) sum = (sum >>> 8) ^ CASTAGNOLI[(sum ^ bytes[at]!) & 0xff]!
  return ~sum >>> 0
}
