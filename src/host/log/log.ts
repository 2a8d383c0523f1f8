/**
 * The Raft write-ahead log, stored in append-only segments. A change is durable when its promise resolves. Each batch
 * is a single disk write, and changes submitted during a write are grouped into the next batch.
 *
 * After a failed write, the content of its range and of the page where it started is unknown, so that segment is never
 * written again. The log continues in a new segment, whose first batch records how much of the old one is valid and
 * repeats the entries that shared a page with the failed write.
 */

import { Buffer } from 'node:buffer'
import { maxOf } from '../../base/data/lists.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index } from '../../base/text/units.ts'
import type { Entry, LogEnd } from '../../core/raft/messages.ts'
import { DiskError, diskError, REPLACE_DATA_DIR } from '../disk/error.ts'
import type { LogDisk } from '../host.ts'
import { BatchEncoder, bodyOf, splitIntoRecords } from './batch.ts'
import { type Body, type Change, entryBytes, NO_CHANGE } from './body.ts'
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  type RecordCipher,
  SEGMENT_HEADER_BYTES,
  type Segment,
} from './format.ts'
import { applyBody, clipped, continuesLog, endOf, type WalState } from './manifest.ts'
import type { LogFile, LogFiles } from './port.ts'
import { readRun } from './read-run.ts'
import { type Recovered, readEntries, recover, segmentName } from './recover.ts'
import { checkHeadroom, RESERVE, Reserve, segmentFactor } from './reserve.ts'
import { type MarkerWitness, TAIL_MARKER, TailMarker } from './tail-marker.ts'

/** Usual segment size: large enough for seconds of load, small enough that a short log uses little space. */
const SEGMENT_BYTES = 2 << 20
/** A batch takes no more changes once it reaches this size, which bounds the latency of its first writers. */
const BATCH_BYTES = 1 << 20
/** The unit in which the OS writes back, and so the unit that a failed write can damage. */
const PAGE_BYTES = 4096
/** Delay between attempts to preallocate a segment. */
const ALLOCATE_RETRY_MS = 1000

export interface LogOptions {
  files: LogFiles
  log: Log
  seal?: RecordCipher | undefined
  /** The log has existed before, so an empty directory means data loss. */
  mustExist?: boolean
  witness?: MarkerWitness
  segmentBytes?: number
}

interface Pending {
  change: Change
  resolve(): void
  reject(error: DiskError): void
}

/** The active segment. */
interface Current {
  segment: Segment
  file: LogFile
  /** Offset of the next batch. */
  at: number
  /** Number of the segment's last valid batch; 0 for none. */
  batch: number
  /** The batches that reach into the page where the next batch starts. */
  recent: { end: number; bodies: Body[] }[]
  /**
   * Why the segment takes no more writes: a write failed, a newer segment may exist, or the encryption setting changed.
   */
  retired: 'broken' | 'superseded' | 'encryption-changed' | undefined
}

/** @throws DiskError */
export async function openLog(options: LogOptions): Promise<LogDisk> {
  try {
    const recovered = await recover(options.files, options.seal, options.witness)
    const { current, lost } = recovered
    const missing = options.mustExist ? `raft log "${options.files.path}": missing or empty` : undefined
    const fatal = current === undefined && lost?.known === undefined ? (lost?.reason ?? missing) : undefined
    if (fatal !== undefined) throw new DiskError('corrupt', `${fatal}. ${REPLACE_DATA_DIR}`)
    const log = new SegmentedLog(options, recovered)
    try {
      await log.start()
    } catch (error) {
      await log.close()
      throw error
    }
    return {
      load: (from) => log.load(from),
      read: (from, to) => log.read(from, to),
      write: (change) => log.write(change),
      noteApplied: (entry) => log.noteApplied(entry),
      lowSpace: () => log.lowSpace(),
      freeBytes: async () => options.files.freeBytes?.(),
      withReserve: (run) => log.withReserve(run),
      close: () => log.close(),
    }
  } catch (error) {
    throw diskError(`raft log "${options.files.path}"`, error)
  }
}

class SegmentedLog implements LogDisk {
  private readonly files: LogFiles
  private readonly log: Log
  private readonly seal: RecordCipher | undefined
  private readonly segmentBytes: number
  private readonly queue: Pending[] = []
  private readonly encoder: BatchEncoder
  private readonly marker: TailMarker
  private readonly witness: MarkerWitness | undefined
  private readonly reserve: Reserve
  /** Retained until `load` has read the entries. */
  private recovered: Recovered | undefined
  private state: WalState
  private batch: number
  private current: Current | undefined
  /** Number of the last valid batch when the log was opened. */
  private readonly lastBatchAtOpen: number
  /** Numbers of the segments on disk. */
  private readonly numbers: Set<number>
  /** By how many times `segmentBytes` some of them are larger. */
  private readonly extraSizes = new Map<number, number>()
  /** A moving average, which sizes the next segment. */
  private batchBytes = 0
  private newest: number
  private spare: Segment | undefined
  /** The background task that preallocates the next segment. */
  private spareTask: Promise<void> | undefined
  /** The current preallocation attempt of `spareTask`. */
  private allocation: Promise<void> | undefined
  private wakeSpareTask: (() => void) | undefined
  /** Why the next segment could not be allocated. */
  private allocationError: DiskError | undefined
  private writing: Promise<void> | undefined
  private closed = false

  constructor({ files, log, seal, witness, segmentBytes = SEGMENT_BYTES }: LogOptions, recovered: Recovered) {
    this.files = files
    this.log = log
    this.seal = seal
    this.encoder = new BatchEncoder(seal, () => this.pause(0))
    this.marker = new TailMarker(files, log, recovered.names.includes(TAIL_MARKER), recovered.tail?.applied)
    this.witness = witness
    this.reserve = new Reserve(files, segmentBytes / 2, recovered.names.includes(RESERVE))
    this.segmentBytes = segmentBytes
    this.recovered = recovered
    this.state = recovered.state
    this.batch = recovered.batch
    this.lastBatchAtOpen = recovered.current?.scan.batches.at(-1)?.number ?? 0
    this.numbers = new Set(recovered.numbers)
    this.newest = maxOf(recovered.numbers, recovered.tail?.segment ?? 0)
    this.spare = recovered.spare
  }

  /** Resumes the recovered log, or creates a new one. */
  async start(): Promise<void> {
    const { current, lost } = this.recovered!
    // Entries were lost: leave the files untouched until the caller decides how to handle that.
    if (lost !== undefined) return
    if (current !== undefined) await this.resume(current)
    else await this.commit([NO_CHANGE])
    const { number: next, sealed } = this.current!.segment
    if (this.marker.isStored && this.witness?.sealed !== sealed) await this.witness?.record(sealed)
    for (const number of this.numbers) if (number > next && number !== this.spare?.number) this.remove(number)
    this.removeUnusedSegments()
    this.ensureSpare()
  }

  async load(from = 1): ReturnType<LogDisk['load']> {
    const { hardState, last } = this.state
    const recovered = this.recovered ?? (await recover(this.files, this.seal, this.witness))
    const { entries, lost } = await readEntries(this.files, recovered, from, this.seal)
    this.recovered = undefined
    return { hardState, entries, last, lost: recovered.lost ?? lost, applied: recovered.tail?.applied }
  }

  async read(from: Index, to: Index): Promise<Entry[]> {
    const { state, current } = this
    const run = state.runs.find((each) => each.from <= from && from <= each.to)
    if (run === undefined) return []
    // The newest segment's run names no batch yet, and that segment becomes `current` only after its first batch.
    const batch = run.batch || (run.segment === current?.segment.number ? current.batch : this.batch)
    return readRun(this.files, { segment: run.segment, from, to: Math.min(to, run.to), batch }, this.seal)
  }

  write(change: Change): Promise<void> {
    if (this.closed) return Promise.reject(new DiskError('closed', `raft log "${this.files.path}" is closed`))
    return new Promise((resolve, reject) => {
      this.queue.push({ change, resolve, reject })
      this.writing ??= this.writeQueued()
    })
  }

  noteApplied(entry: LogEnd): void {
    if (!this.closed) this.marker.noteApplied(entry)
  }

  /** When no further segment can be allocated, the last half segment is reserved for writes that free space. */
  lowSpace(): string | undefined {
    if (this.allocationError === undefined || this.current === undefined) return undefined
    const { at, segment } = this.current
    return segment.bytes - at < this.segmentBytes / 2 ? this.allocationError.message : undefined
  }

  withReserve(run: () => Promise<void>): Promise<void> {
    // Reallocate the reserve immediately, before anything else takes the space.
    return this.reserve.use(run, this.allocation).finally(() => this.wakeSpareTask?.())
  }

  async close(): Promise<void> {
    if (this.closed) return
    this.closed = true
    await this.writing
    this.wakeSpareTask?.()
    await this.spareTask
    await this.marker.close()
    await this.current?.file.close()
    this.current = undefined
    this.log.trace('closed the raft log', { path: this.files.path })
  }

  /**
   * An ordinary batch reaches the disk before the first `await`, so that the caller's further work overlaps with it.
   */
  private async writeQueued(): Promise<void> {
    while (this.queue.length > 0) {
      const { group, refusal } = this.takeGroup()
      try {
        // A refusal takes a promise job too, and so includes the changes that were submitted with this one.
        await (refusal ? Promise.reject(refusal) : this.commit(group.map(({ change }) => change)))
        for (const pending of group) pending.resolve()
      } catch (error) {
        const rejection = diskError(`raft log "${this.files.path}"`, error)
        // Changes queued meanwhile depend on the failed ones.
        for (const pending of [...group, ...this.queue.splice(0)]) pending.reject(rejection)
      }
    }
    this.writing = undefined
  }

  /** Takes the changes for the next batch. They end before one that is out of order, which is refused in its turn. */
  private takeGroup(): { group: Pending[]; refusal?: DiskError } {
    let { state } = this
    let bytes = 0
    let count = 0
    for (const { change } of this.queue) {
      // The state after the last change is not needed here.
      const isLast = count === this.queue.length - 1
      const after = isLast && continuesLog(state, change) ? state : applyBody(state, bodyOf(change), 0)
      if (typeof after === 'string') {
        if (count > 0) break
        return { group: [], refusal: new DiskError('out-of-order', `raft log "${this.files.path}": ${after}`) }
      }
      state = after
      count += 1
      for (const entry of change.entries) bytes += entryBytes(entry)
      if (bytes > BATCH_BYTES) break
    }
    return { group: this.queue.splice(0, count) }
  }

  private async commit(changes: Change[]): Promise<void> {
    let bodies = changes.length === 1 ? splitIntoRecords(changes[0]!) : changes.flatMap(splitIntoRecords)
    let { state, current } = this
    const appends = changes.some(({ entries }) => entries.length > 0)
    // When no further segment can be allocated, keep the end of this one free for hard state (term and vote) changes.
    const reservedBytes = this.allocationError !== undefined && appends ? this.segmentBytes / 32 : 0
    if (
      current === undefined ||
      current.retired ||
      current.at + this.encoder.bytesOf(bodies) + reservedBytes > current.segment.bytes
    ) {
      bodies = [...this.segmentPreamble(), ...bodies]
      current = await this.nextSegment(this.encoder.bytesOf(bodies), appends && !current?.retired)
    }
    for (const body of bodies) {
      const after = applyBody(state, body, current.segment.number)
      if (typeof after === 'string') throw new Error(after)
      state = after
    }
    // Batch numbers are never reused, even after a failed write.
    const batch = ++this.batch
    const encoded = this.encoder.encode(bodies, current, { batch, end: endOf(state), term: state.hardState.term })
    const bytes = encoded instanceof Promise ? await encoded : encoded
    try {
      await current.file.write(current.at, bytes)
    } catch (error) {
      if (current === this.current) {
        current.retired = 'broken'
        this.log.warn('failed to write the raft log, retrying in a new segment', { error: messageOf(error) })
        return this.commit(changes)
      }
      // A restart may still find this segment valid and newest, so older segments must not be written again.
      if (this.current !== undefined) this.current.retired ??= 'superseded'
      current.file.close().catch(ignoreError('the segment is abandoned'))
      this.remove(current.segment.number)
      throw error
    }
    this.batchBytes += (bytes.length - this.batchBytes) / 8
    current.at += bytes.length
    current.batch = batch
    const page = current.at - (current.at % PAGE_BYTES)
    current.recent.push({ end: current.at, bodies })
    while (current.recent.length > 0 && current.recent[0]!.end <= page) current.recent.shift()
    this.state = state
    const marking = this.advanceTailMarker(current)
    if (marking !== undefined) await marking
    const before = this.current
    if (before !== current) {
      this.current = current
      before?.file.close().catch(ignoreError('all of its batches are fsynced'))
      this.removeUnusedSegments()
      this.ensureSpare()
    } else if (changes.some(({ truncateFrom, compactTo }) => truncateFrom !== null || compactTo !== null))
      this.removeUnusedSegments()
  }

  /** Call it once the segment's last batch is durable. */
  private advanceTailMarker({ segment, batch }: Current): Promise<void> | undefined {
    return this.marker.advance({ segment: segment.number, batch, term: this.state.hardState.term })
  }

  /** The first records of a segment: the manifest and hard state, so that older segments can be removed. */
  private segmentPreamble(): Body[] {
    const { hardState, ...previous } = this.state
    const batch = this.current?.batch ?? this.lastBatchAtOpen
    const runs = previous.runs.map((run) => (run.batch === 0 ? { ...run, batch } : run))
    const rewritten = this.current?.retired === 'broken' ? this.inBrokenPage(this.current) : []
    const last = rewritten.length === 0 ? previous.last : rewritten[0]!.index - 1
    const manifest = {
      first: previous.first,
      last,
      runs: clipped(runs, previous.first, last),
      terms: previous.terms.filter(({ index }) => index <= last),
    }
    const body: Body = { ...NO_CHANGE, manifest, hardState }
    return [body, ...(rewritten.length === 0 ? [] : splitIntoRecords({ ...NO_CHANGE, entries: rewritten }))]
  }

  /** Entries that share a page with a failed write, and so may be damaged on disk. */
  private inBrokenPage({ recent }: Current): Entry[] {
    const { first, last } = this.state
    const entries: Entry[] = []
    for (const entry of recent.flatMap(({ bodies }) => bodies).flatMap((body) => body.entries)) {
      while (entries.length > 0 && entries.at(-1)!.index >= entry.index) entries.pop()
      entries.push(entry)
    }
    return entries.filter(({ index }) => index >= first && index <= last)
  }

  private async resume({ segment, file, scan }: NonNullable<Recovered['current']>): Promise<void> {
    const { batches, end, dirtyUntil } = scan
    const last = batches.at(-1)!
    const page = end - (end % PAGE_BYTES)
    const ends = batches.map((_, n) => batches[n + 1]?.at ?? end)
    const recent = batches.map(({ bodies }, n) => ({ end: ends[n]!, bodies }))
    const current: Current = {
      segment,
      file: await this.files.open(segmentName(segment.number)),
      at: end,
      batch: last.number,
      recent: recent.filter((batch) => batch.end > page || batch.end === end),
      retired: segment.sealed === (this.seal !== undefined) ? undefined : 'encryption-changed',
    }
    this.current = current
    // The process may have died before the last batch was durable, and a later fsync would not report that. So rewrite
    // the batch, and restore the fill pattern over the remains of any torn write.
    const bytes = Buffer.alloc(dirtyUntil - last.at, segment.pattern)
    bytes.set(file.subarray(last.at, end))
    try {
      await current.file.write(last.at, bytes)
      await this.advanceTailMarker(current)
    } catch (error) {
      current.retired = 'broken'
      this.log.warn('failed to write the raft log', { error: messageOf(error) })
      await this.commit([NO_CHANGE]).catch(async (retryError: unknown) => {
        // A full disk must not prevent startup, since the server may be able to free space.
        if ([error, retryError].some((each) => diskError('', each).kind !== 'full')) throw retryError
        await current.file.sync()
      })
    }
  }

  /**
   * @param bytes size of the segment's first batch
   * @param keepsHeadroom whether a new segment must leave enough free disk space for a snapshot; false for votes,
   *   compaction and the retry of a failed write, which may use that space
   */
  private async nextSegment(bytes: number, keepsHeadroom: boolean): Promise<Current> {
    const needed = SEGMENT_HEADER_BYTES + bytes
    if (needed <= Math.max(this.segmentBytes, 4 * this.batchBytes))
      await this.allocation?.catch(ignoreError('the segment is then created below, which reports the cause'))
    let segment = this.spare
    if (segment !== undefined && segment.bytes >= needed && segment.sealed === (this.seal !== undefined)) {
      this.spare = undefined
    } else {
      if (keepsHeadroom) await this.checkHeadroom()
      segment = await this.create(Math.max(needed, this.segmentBytes))
    }
    try {
      const file = await this.files.open(segmentName(segment.number))
      return { segment, file, at: SEGMENT_HEADER_BYTES, batch: 0, recent: [], retired: undefined }
    } catch (error) {
      // If file descriptors ran out, keep the segment as the spare for the next attempt, so that retries do not fill
      // the disk with unused segments.
      if (this.spare === undefined && diskError('', error).kind === 'exhausted') this.spare = segment
      else this.remove(segment.number)
      throw error
    }
  }

  private checkHeadroom(): Promise<void> {
    let segments = this.numbers.size
    for (const extra of this.extraSizes.values()) segments += extra
    return checkHeadroom(this.files, segments, this.segmentBytes)
  }

  private async create(bytes: number): Promise<Segment> {
    const number = ++this.newest
    const pattern = this.files.random(8).map((byte) => byte || 1)
    const head = encodeSegmentHeader({ number, pattern, sealed: this.seal !== undefined, bytes })
    await this.files.create(segmentName(number), head, pattern, bytes)
    this.numbers.add(number)
    return decodeSegmentHeader(head)!
  }

  private remove(number: number): void {
    this.numbers.delete(number)
    this.extraSizes.delete(number)
    this.files.remove(segmentName(number)).catch((error: unknown) => {
      // A closed log's directory may be gone.
      if (!this.closed)
        this.log.warn('failed to delete a segment of the raft log, which the next start repeats', {
          error: messageOf(error),
        })
    })
  }

  /** Removes the segments that hold no live entries. */
  private removeUnusedSegments(): void {
    const used = new Set(this.state.runs.map(({ segment }) => segment))
    const current = this.current?.segment.number ?? 0
    // Segment numbers must increase, so an older spare is unusable.
    if (this.spare !== undefined && this.spare.number < current) this.spare = undefined
    for (const number of this.numbers) if (number < current && !used.has(number)) this.remove(number)
  }

  private ensureSpare(): void {
    if (!this.closed) this.spareTask ??= this.makeSpare().finally(() => (this.spareTask = undefined))
  }

  private async makeSpare(): Promise<void> {
    while (this.spare === undefined && !this.closed) {
      if (this.reserve.inUse) {
        await this.pause(ALLOCATE_RETRY_MS)
        continue
      }
      this.allocation = this.reserve.allocateWith(async () => {
        await this.checkHeadroom()
        const batchBytes = this.allocationError === undefined ? this.batchBytes : 0
        const factor = await segmentFactor(this.files, batchBytes)
        this.spare = await this.create(factor * this.segmentBytes)
        if (factor > 1) this.extraSizes.set(this.spare.number, factor - 1)
        this.removeUnusedSegments()
      })
      try {
        await this.allocation
        if (this.allocationError !== undefined) this.log.info('disk space is available for the raft log again')
        this.allocationError = undefined
      } catch (error) {
        this.allocation = undefined
        if (this.allocationError === undefined) {
          this.allocationError = diskError(`raft log "${this.files.path}"`, error)
          this.log.error('failed to allocate a raft log segment', { error: this.allocationError.message })
        }
        await this.pause(ALLOCATE_RETRY_MS)
      }
    }
    this.allocation = undefined
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.files.wake(ms, resolve)
      if (ms > 0)
        this.wakeSpareTask = () => {
          cancel()
          resolve()
        }
    })
  }
}
