/** Encodes log changes as a batch of records, each small enough to process without blocking the event loop. */
import { Buffer } from 'node:buffer'
import { type Body, bodyBytes, type Change, encodeBody, entryBytes, NO_CHANGE } from './body.ts'
import {
  associatedData,
  finishRecord,
  RECORD_HEADER_BYTES,
  type RecordCipher,
  type RecordHeader,
  recordBytes,
  type Segment,
} from './format.ts'

/** Approximate size limit of a record, so that one checksum or encryption call stays short. */
const RECORD_BYTES = 1 << 19
/** Size of the reusable buffer, which fits most batches. */
const SCRATCH_BYTES = 1 << 16
/** A larger batch gets a buffer of its own. */
const LARGE_SCRATCH_BYTES = 4 << 20
/** Yield to the event loop after encoding this many bytes. */
const YIELD_BYTES = 2 << 20

export function bodyOf({ truncateFrom, entries, hardState, compactTo }: Change): Body {
  return { manifest: null, truncateFrom, entries, hardState, compactTo }
}

/** Converts a change to record bodies, splitting it if its entries are too large for one. */
export function splitIntoRecords(change: Change): Body[] {
  if (change.entries.reduce((sum, entry) => sum + entryBytes(entry), 0) <= RECORD_BYTES) return [bodyOf(change)]
  const bodies: Body[] = [{ ...NO_CHANGE, truncateFrom: change.truncateFrom }]
  let bytes = 0
  for (const entry of change.entries) {
    if (bytes > RECORD_BYTES) {
      bodies.push({ ...NO_CHANGE })
      bytes = 0
    }
    const body = bodies.at(-1)!
    if (bytes === 0) body.entries = []
    body.entries.push(entry)
    bytes += entryBytes(entry)
  }
  return [...bodies.slice(0, -1), { ...bodies.at(-1)!, hardState: change.hardState, compactTo: change.compactTo }]
}

export class BatchEncoder {
  private readonly seal: RecordCipher | undefined
  private readonly pause: () => Promise<void>
  private readonly scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  /** Weak, so that it is freed after a burst of large writes. */
  private largeScratch: WeakRef<Buffer> | undefined

  /** @param pause yields to the event loop */
  constructor(seal: RecordCipher | undefined, pause: () => Promise<void>) {
    this.seal = seal
    this.pause = pause
  }

  bytesOf(bodies: Body[]): number {
    const overhead = this.seal?.overhead ?? 0
    return bodies.reduce((sum, body) => sum + recordBytes(bodyBytes(body) + overhead), 0)
  }

  /**
   * @param at the batch's offset in its segment
   * @returns bytes that are valid until the next call; a promise only for a batch that takes several ticks
   */
  encode(
    bodies: Body[],
    { segment, at }: { segment: Segment; at: number },
    headerFields: Omit<RecordHeader, 'more'>,
  ): Buffer | Promise<Buffer> {
    const { seal } = this
    const bytes = this.bytesOf(bodies)
    const out = this.bufferOf(bytes).subarray(0, bytes)
    let filled = 0
    const encodeFrom = (first: number): Buffer | Promise<Buffer> => {
      const pauseAt = filled + YIELD_BYTES
      for (let n = first; n < bodies.length; n++) {
        if (filled > pauseAt) return this.pause().then(() => encodeFrom(n))
        const body = bodies[n]!
        const plainBytes = bodyBytes(body)
        const length = plainBytes + (seal?.overhead ?? 0)
        const header: RecordHeader = { ...headerFields, more: n < bodies.length - 1 }
        const record = new Uint8Array(out.buffer, out.byteOffset + filled, recordBytes(length))
        const bodySlot = record.subarray(RECORD_HEADER_BYTES, RECORD_HEADER_BYTES + length)
        if (seal === undefined) encodeBody(body, bodySlot)
        else {
          const plaintext = Buffer.allocUnsafe(plainBytes)
          encodeBody(body, plaintext)
          bodySlot.set(seal.seal(plaintext, associatedData(at + filled, length, header, segment)))
        }
        finishRecord(record, at + filled, length, header, segment)
        filled += record.length
      }
      return out
    }
    return encodeFrom(0)
  }

  private bufferOf(bytes: number): Buffer {
    if (bytes <= SCRATCH_BYTES) return this.scratch
    if (bytes > LARGE_SCRATCH_BYTES) return Buffer.allocUnsafeSlow(bytes)
    const kept = this.largeScratch?.deref()
    if (kept !== undefined && kept.length >= bytes) return kept
    const buffer = Buffer.allocUnsafeSlow(Math.min(2 * bytes, LARGE_SCRATCH_BYTES))
    this.largeScratch = new WeakRef(buffer)
    return buffer
  }
}
