/**
 * The tail marker: a small file beside the segments that records how far the log has reached. Without it, a log whose
 * newest segments were deleted looks like a complete, shorter log.
 *
 * The marker is written after the batch that it names is durable, so it may lag behind the log but is never ahead of
 * it: neither a crash nor a release that ignores the file causes a false alarm. It is overwritten in place, within one
 * sector, through a descriptor that stays open, so an update is atomic and needs neither free space nor a free
 * descriptor.
 *
 * A second record names the last entry that the server has applied, so that a restart can replay the log up to it
 * without a leader. Its checksum covers the first record too. So a release that writes only the first one voids the
 * second, which would otherwise name an entry from before all that this release has applied.
 */
import { Buffer } from 'node:buffer'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Term } from '../../base/text/units.ts'
import type { LogEnd } from '../../core/raft/messages.ts'
import { crc32 } from '../../wire/zlib.ts'
import type { Cancel } from '../host.ts'
import type { LogFile, LogFiles } from './port.ts'

export const TAIL_MARKER = 'TAIL'
const MAGIC = Buffer.from('PCRAFTTL')
const MARKER_BYTES = 40
const APPLIED_CHECKSUM_AT = 56
const WITH_APPLIED_BYTES = 60
/**
 * How long the marker may lag behind the applied entries, and behind batches that change neither segment nor term. Also
 * the retry interval.
 */
const LAG_MS = 1000

export interface Tail {
  segment: number
  batch: number
  /** Upper bound on the terms in which the server has acknowledged entries or voted. */
  term: Term
  /** The last entry that the server has applied while it was caught up. */
  applied?: LogEnd | undefined
}

/**
 * Remembers outside the log's folder that the log has a tail marker, so that the marker's absence is damage. It names
 * the log's encryption, because a release that ignores the marker replaces the folder when that changes.
 */
export interface MarkerWitness {
  /** Whether the log with the marker is encrypted; undefined if no marker is known. */
  sealed: boolean | undefined
  record(sealed: boolean): Promise<void>
}

function encodeTail({ segment, batch, term, applied }: Tail): Buffer {
  const out = Buffer.alloc(applied === undefined ? MARKER_BYTES : WITH_APPLIED_BYTES)
  out.set(MAGIC)
  out.writeDoubleLE(segment, 16)
  out.writeDoubleLE(batch, 24)
  out.writeDoubleLE(term, 32)
  out.writeUInt32LE(crc32(out.subarray(12, MARKER_BYTES)), 8)
  if (applied === undefined) return out
  out.writeDoubleLE(applied.index, 40)
  out.writeDoubleLE(applied.term, 48)
  out.writeUInt32LE(crc32(out.subarray(12, APPLIED_CHECKSUM_AT)), APPLIED_CHECKSUM_AT)
  return out
}

/** @returns undefined for a corrupt marker */
export function decodeTail(bytes: Uint8Array): Tail | undefined {
  if (bytes.length < MARKER_BYTES) return undefined
  const from = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const isIntact = (checksumAt: number, end: number) => from.readUInt32LE(checksumAt) === crc32(from.subarray(12, end))
  if (!from.subarray(0, 8).equals(MAGIC) || !isIntact(8, MARKER_BYTES)) return undefined
  const tail = { segment: from.readDoubleLE(16), batch: from.readDoubleLE(24), term: from.readDoubleLE(32) }
  if (bytes.length < WITH_APPLIED_BYTES || !isIntact(APPLIED_CHECKSUM_AT, APPLIED_CHECKSUM_AT)) return tail
  return { ...tail, applied: { index: from.readDoubleLE(40), term: from.readDoubleLE(48) } }
}

export class TailMarker {
  private readonly files: LogFiles
  private readonly log: Log
  private exists: boolean
  private file: LogFile | undefined
  private latest: Tail | undefined
  private applied: LogEnd | undefined
  private stored: Tail | undefined
  private flushing: Promise<void> = Promise.resolve()
  private cancelTimer: Cancel | undefined
  private failing = false

  /** @param applied what the marker on disk names */
  constructor(files: LogFiles, log: Log, exists: boolean, applied: LogEnd | undefined) {
    this.files = files
    this.log = log
    this.exists = exists
    this.applied = applied
  }

  get isStored(): boolean {
    return this.stored !== undefined
  }

  /**
   * Records a durable batch. The first batch of a segment or of a term must not be acknowledged before the returned
   * promise resolves. It never rejects: a marker that cannot be written is no reason to refuse a durable batch, and is
   * retried.
   */
  advance(tail: Tail): Promise<void> | undefined {
    const before = this.latest
    this.latest = tail
    if (before?.segment !== tail.segment || before.term !== tail.term) return this.flush()
    this.flushLater()
    return undefined
  }

  noteApplied(entry: LogEnd): void {
    this.applied = entry
    this.flushLater()
  }

  async close(): Promise<void> {
    await this.flush()
    this.cancelTimer?.()
    await this.file?.close()
  }

  private flushLater(): void {
    this.cancelTimer ??= this.files.wake(LAG_MS, () => {
      this.cancelTimer = undefined
      void this.flush()
    })
  }

  private flush(): Promise<void> {
    this.flushing = this.flushing.then(() => this.store())
    return this.flushing
  }

  private async store(): Promise<void> {
    const { latest, applied, stored } = this
    if (latest === undefined) return
    if (latest.segment === stored?.segment && latest.batch === stored.batch && applied === stored.applied) return
    const tail = { ...latest, applied }
    const bytes = encodeTail(tail)
    try {
      if (!this.exists) await this.files.create(TAIL_MARKER, bytes, Uint8Array.of(0), bytes.length)
      this.exists = true
      this.file ??= await this.files.open(TAIL_MARKER)
      await this.file.write(0, bytes)
      this.stored = tail
      this.failing = false
    } catch (error) {
      if (!this.failing) {
        const path = `${this.files.path}/${TAIL_MARKER}`
        this.log.warn('failed to write the tail marker of the raft log, retrying', { path, error: messageOf(error) })
      }
      this.failing = true
      this.flushLater()
    }
  }
}
