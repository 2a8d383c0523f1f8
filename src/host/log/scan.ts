/**
 * Reads a segment, and judges what does not read. A write that the power cut short was never acknowledged: it is left out.
 * Anything else that is not what was written may have been acknowledged, and is damage.
 *
 * One batch is written at a time. So when a later batch stands behind an unreadable one, that one was durable. When none
 * does, it was durable only if all of it arrived; and then no piece of it still has the pattern of a new segment.
 */
import { Buffer } from 'node:buffer'
import type { LogEnd } from '../../core/raft/messages.ts'
import { type Body, decodeBody } from './body.ts'
import {
  ALIGNMENT,
  type FoundRecord,
  hasGap,
  placeOf,
  RECORD_HEADER_BYTES,
  readRecord,
  SEGMENT_HEADER_BYTES,
  type Seal,
  type Segment,
  writtenUntil,
} from './format.ts'

export interface Batch {
  number: number
  at: number
  bodies: Body[]
}

export interface Damage {
  /** Where in the file. */
  at: number
  /** What is wrong there. */
  what: string
  /** The segment's last record: where the log ended, and the server's term. Undefined when that record may be gone too. */
  known: { batch: number; end: LogEnd; term: number } | undefined
}

export interface Scan {
  batches: Batch[]
  /** Where the next batch goes. */
  end: number
  /** Until where a write that was cut short left something behind `end`; `end` when there is none. */
  dirtyUntil: number
  damage: Damage | undefined
}

export interface ScanOptions {
  /** Batches behind this one do not count: they were refused, and written anew elsewhere. */
  until?: number
  seal?: Seal | undefined
}

/** @throws Error when what was written cannot be opened */
export function scanSegment(bytes: Uint8Array, segment: Segment, { until, seal }: ScanOptions = {}): Scan {
  const file = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const scan: Scan = { batches: [], end: SEGMENT_HEADER_BYTES, dirtyUntil: 0, damage: undefined }
  /** The records of a batch that is not complete yet. */
  let bodies: Body[] = []
  let newest = 0
  for (let at = scan.end; ; ) {
    if (until !== undefined && newest >= until && bodies.length === 0) break
    const found = readRecord(file, at, segment)
    if (found?.body === undefined || found.batch < newest) {
      judge(at, found)
      break
    }
    bodies.push(bodyOf(found, segment, seal))
    newest = found.batch
    at = found.to
    if (found.more) continue
    scan.batches.push({ number: found.batch, at: scan.end, bodies })
    bodies = []
    scan.end = at
  }
  scan.dirtyUntil = Math.max(scan.dirtyUntil, scan.end)
  return scan

  function judge(at: number, found: FoundRecord | undefined): void {
    const written = writtenUntil(file, at, segment)
    const behind = recordsAfter(at)
    // Of the batch that does not read. Before the first one, the next that reads may be the rest of it.
    const batch = bodies.length > 0 ? newest : (found?.batch ?? (newest > 0 ? newest + 1 : (behind[0]?.batch ?? 0)))
    const wasLast = behind.every((record) => record.batch <= batch)
    const to = Math.min(file.length, found?.to ?? at + RECORD_HEADER_BYTES)
    const cutShort = written === at || hasGap(file, at, to, segment)
    const last = behind.at(-1) ?? found
    // A file that ends early has lost no record if unwritten space is left at its end.
    const isTruncated = file.length < segment.bytes && written + RECORD_HEADER_BYTES > file.length
    if (isTruncated) damaged(file.length, 'the file is cut short', undefined)
    else if (cutShort && wasLast) scan.dirtyUntil = written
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

/** @throws Error when it cannot be opened: it is what was written, so that is no damage */
function bodyOf(found: FoundRecord, segment: Segment, seal: Seal | undefined): Body {
  const body = found.body!
  if (!segment.sealed) return decodeBody(body)
  if (seal === undefined) throw new Error('it is encrypted, and no key is configured')
  return decodeBody(seal.open(body, placeOf(found.at, body.length, found, segment)))
}
