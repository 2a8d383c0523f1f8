/** Reads entries back from a segment while the log is in use. Unlike recovery, it yields to the event loop. */
import { Buffer } from 'node:buffer'
import type { Entry } from '../../core/raft/messages.ts'
import type { Run } from './body.ts'
import { decodeSegmentHeader, type RecordCipher, readRecord, SEGMENT_HEADER_BYTES } from './format.ts'
import type { LogFiles } from './port.ts'
import { segmentName } from './recover.ts'
import { decodeRecord } from './scan.ts'

/** The work between two yields. A record counts with its size and a fixed cost. */
const SLICE_BYTES = 4 << 20
const RECORD_COST_BYTES = 8 << 10

/**
 * Reads the segment up to the run's last batch, since any batch may replace entries of an earlier one. Later batches
 * have failed or are being written.
 * @throws Error if the segment is missing or damaged
 */
export async function readRun(files: LogFiles, run: Run, seal: RecordCipher | undefined): Promise<Entry[]> {
  const name = segmentName(run.segment)
  const bytes = await files.read(name)
  const file = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const segment = decodeSegmentHeader(file)
  if (segment?.number !== run.segment) throw new Error(`${name}: invalid segment header`)
  const entries: Entry[] = []
  let work = 0
  for (let at = SEGMENT_HEADER_BYTES; ;) {
    const record = readRecord(file, at, segment)
    if (record?.body === undefined) throw new Error(`${name}, at byte ${at}: checksum mismatch`)
    for (const entry of decodeRecord(record, segment, seal).entries) {
      if (entry.index >= run.from && entry.index <= run.to) entries[entry.index - run.from] = entry
    }
    if (record.batch >= run.batch && !record.more) return entries
    at = record.to
    work += record.body.length + RECORD_COST_BYTES
    if (work < SLICE_BYTES) continue
    work = 0
    await new Promise<void>((resolve) => files.wake(0, resolve))
  }
}
