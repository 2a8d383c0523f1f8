/**
 * Reads a segment and classifies any unreadable record. A write torn by a power loss was never acknowledged and is
 * ignored. Anything else may have been acknowledged and counts as damage.
 *
 * Batches are written one at a time, so an unreadable batch that is followed by a later one was durable. The last batch
 * was durable only if it was written completely, in which case no part of it still holds the fill pattern.
 */
import { Buffer } from 'node:buffer'
import type { LogEnd } from '../../core/raft/messages.ts'
import { type Body, decodeBody } from './body.ts'
import {
  ALIGNMENT,
  associatedData,
  type FoundRecord,
  hasGap,
  RECORD_HEADER_BYTES,
  type RecordCipher,
  readRecord,
  SEGMENT_HEADER_BYTES,
  type Segment,
  writtenUntil,
} from './format.ts'

export interface Batch {
  number: number
  at: number
  bodies: Body[]
}

export interface Damage {
  /** File offset. */
  at: number
  /** Description of the problem. */
  what: string
  /** The log's end and the server's term, from the segment's last record. Undefined if that record may be lost too. */
  known: { batch: number; end: LogEnd; term: number } | undefined
}

export interface Scan {
  batches: Batch[]
  /** Offset for the next batch. */
  end: number
  /** End offset of the remains of a torn write after `end`; equal to `end` if there are none. */
  dirtyUntil: number
  damage: Damage | undefined
}

export interface ScanOptions {
  /**
   * Stop after the batch with this number, the segment's last valid one. Later ones failed and were rewritten in
   * another segment.
   */
  until?: number
  seal?: RecordCipher | undefined
}

/** @throws Error if an intact record cannot be decrypted or decoded */
export function scanSegment(bytes: Uint8Array, segment: Segment, { until, seal }: ScanOptions = {}): Scan {
  const file = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const scan: Scan = { batches: [], end: SEGMENT_HEADER_BYTES, dirtyUntil: 0, damage: undefined }
  /** The records of the current, incomplete batch. */
  let bodies: Body[] = []
  let newest = 0
  for (let at = scan.end; ;) {
    if (until !== undefined && newest >= until && bodies.length === 0) break
    const found = readRecord(file, at, segment)
    if (found?.body === undefined || found.batch < newest) {
      classifyUnreadable(at, found)
      break
    }
    bodies.push(decodeRecord(found, segment, seal))
    newest = found.batch
    at = found.to
    if (found.more) continue
    scan.batches.push({ number: found.batch, at: scan.end, bodies })
    bodies = []
    scan.end = at
  }
  scan.dirtyUntil = Math.max(scan.dirtyUntil, scan.end)
  return scan

  function classifyUnreadable(at: number, found: FoundRecord | undefined): void {
    const written = writtenUntil(file, at, segment)
    const later = recordsAfter(at)
    // The number of the unreadable batch. If it is the segment's first, the next readable record may belong to it.
    const batch = bodies.length > 0 ? newest : (found?.batch ?? (newest > 0 ? newest + 1 : (later[0]?.batch ?? 0)))
    const wasLast = later.every((record) => record.batch <= batch)
    const to = Math.min(file.length, found?.to ?? at + RECORD_HEADER_BYTES)
    const isTorn = written === at || hasGap(file, at, to, segment)
    const last = later.at(-1) ?? found
    // A file that ends early has lost no record if unwritten space is left at its end.
    const isTruncated = file.length < segment.bytes && written + RECORD_HEADER_BYTES > file.length
    if (isTruncated) damaged(file.length, 'the file is truncated', undefined)
    else if (isTorn && wasLast) scan.dirtyUntil = written
    else damaged(at, 'checksum mismatch', last !== undefined && written <= last.to ? last : undefined)
  }

  function damaged(at: number, what: string, known: Damage['known']): void {
    scan.damage = { at, what, known }
  }

  function recordsAfter(at: number): FoundRecord[] {
    const all: FoundRecord[] = []
    for (let next = at + ALIGNMENT; next + RECORD_HEADER_BYTES <= file.length; next += ALIGNMENT) {
      const found = readRecord(file, next, segment)
      if (found !== undefined) all.push(found)
    }
    return all
  }
}

/** @throws Error if the record cannot be decrypted. Its checksum matched, so that does not count as disk corruption. */
export function decodeRecord(found: FoundRecord, segment: Segment, seal: RecordCipher | undefined): Body {
  const body = found.body!
  if (!segment.sealed) return decodeBody(body)
  if (seal === undefined) throw new Error('it is encrypted, and no key is configured')
  return decodeBody(seal.open(body, associatedData(found.at, body.length, found, segment)))
}
