/**
 * The Raft log, appended to in segments. A change is durable when its promise resolves: it is in a batch that went to the
 * disk with one write. Changes handed in while a write is under way go together into the next batch.
 *
 * After a write that failed nobody knows what of it the disk has, nor of the page in which it began. So nothing more is
 * written there: the log goes on in a new segment, whose first batch says how far the old one counts, and brings along
 * what shared a page with the failed write.
 */
import { Buffer } from 'node:buffer'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Entry } from '../../core/raft/messages.ts'
import { DiskError, diskError, REPLACE_DATA_DIR } from '../disk/error.ts'
import type { LogDisk } from '../host.ts'
import { BatchEncoder, bodyOf, pieces } from './batch.ts'
import { type Body, type Change, entryBytes, NO_CHANGE } from './body.ts'
import { decodeSegmentHeader, encodeSegmentHeader, SEGMENT_HEADER_BYTES, type Seal, type Segment } from './format.ts'
import { changed, clipped, endOf, type Ledger } from './ledger.ts'
import type { LogFile, LogFiles } from './port.ts'
import { type Recovered, readEntries, recover, segmentName } from './recover.ts'
import { checkHeadroom, RESERVE, Reserve } from './reserve.ts'
import { TAIL_MARKER, TailMarker } from './tail-marker.ts'

/** Large enough for seconds of load, small enough that a short log takes little room. */
const SEGMENT_BYTES = 2 << 20
/** A batch takes no further change once it has so much, so that the first writers do not wait for the last. */
const BATCH_BYTES = 1 << 20
/** What the system writes to a disk at once, and may lose at once. */
const PAGE_BYTES = 4096
/** Between two tries to get room ahead. */
const ROOM_RETRY_MS = 1000

export interface LogOptions {
  files: LogFiles
  log: Log
  seal?: Seal | undefined
  /** There has been a log here: it cannot be a new one. */
  begun?: boolean
  segmentBytes?: number
}

interface Pending {
  change: Change
  resolve(): void
  reject(error: DiskError): void
}

/** The segment that is written to. */
interface Current {
  segment: Segment
  file: LogFile
  /** Where the next batch goes. */
  at: number
  /** The last batch that counts; 0 for none. */
  batch: number
  /** What was written into the page in which the next batch begins. */
  recent: { end: number; entries: Entry[] }[]
  /** Nothing more goes there: a write failed, or the next one began elsewhere, or it is to be encrypted in another way. */
  over: 'broken' | 'left' | 'otherwise sealed' | undefined
}

/** @throws DiskError */
export async function openLog(options: LogOptions): Promise<LogDisk> {
  try {
    const recovered = await recover(options.files, options.seal)
    const { current, lost } = recovered
    const gone = options.begun ? `raft log "${options.files.path}": it is gone or empty` : undefined
    const nothing = current === undefined && lost?.known === undefined ? (lost?.why ?? gone) : undefined
    if (nothing !== undefined) throw new DiskError('corrupt', `${nothing}. ${REPLACE_DATA_DIR}`)
    const log = new SegmentedLog(options, recovered)
    try {
      await log.begin()
    } catch (error) {
      await log.close()
      throw error
    }
    return {
      load: (from) => log.load(from),
      write: (change) => log.write(change),
      scarce: () => log.scarce(),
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
  private readonly seal: Seal | undefined
  private readonly segmentBytes: number
  private readonly queue: Pending[] = []
  private readonly encoder: BatchEncoder
  private readonly marker: TailMarker
  private readonly reserve: Reserve
  /** Until the entries were read. */
  private recovered: Recovered | undefined
  private ledger: Ledger
  private batch: number
  private current: Current | undefined
  /** The last batch that counted when the log was opened. */
  private readonly found: number
  /** Segments that lie on the disk. */
  private readonly numbers: Set<number>
  private newest: number
  private spare: Segment | undefined
  /** Makes the next segment while there is room in this one. */
  private sparing: Promise<void> | undefined
  /** Its try that is under way. */
  private attempt: Promise<void> | undefined
  private wakeSparing: (() => void) | undefined
  /** Why there was no room for the next segment. */
  private trouble: DiskError | undefined
  private writing: Promise<void> | undefined
  private closed = false

  constructor({ files, log, seal, segmentBytes = SEGMENT_BYTES }: LogOptions, recovered: Recovered) {
    this.files = files
    this.log = log
    this.seal = seal
    this.encoder = new BatchEncoder(seal, () => this.pause(0))
    this.marker = new TailMarker(files, log, recovered.names.includes(TAIL_MARKER))
    this.reserve = new Reserve(files, segmentBytes / 2, recovered.names.includes(RESERVE))
    this.segmentBytes = segmentBytes
    this.recovered = recovered
    this.ledger = recovered.ledger
    this.batch = recovered.batch
    this.found = recovered.current?.scan.batches.at(-1)?.number ?? 0
    this.numbers = new Set(recovered.numbers)
    this.newest = Math.max(recovered.tail?.segment ?? 0, ...recovered.numbers)
    this.spare = recovered.spare
  }

  /** Makes sure of what was found, or begins a new log. */
  async begin(): Promise<void> {
    const { current, lost } = this.recovered!
    // Until somebody decides what to do about it, the disk stays as it is.
    if (lost !== undefined) return
    if (current !== undefined) await this.goOn(current)
    else await this.commit([NO_CHANGE])
    const next = this.current!.segment.number
    for (const number of this.numbers) if (number > next && number !== this.spare?.number) this.remove(number)
    this.tidy()
    this.keepSpare()
  }

  async load(from = 1): ReturnType<LogDisk['load']> {
    const { hardState, last } = this.ledger
    const recovered = this.recovered ?? (await recover(this.files, this.seal))
    const { entries, lost } = await readEntries(this.files, recovered, from, this.seal)
    this.recovered = undefined
    return { hardState, entries, last, lost: recovered.lost ?? lost }
  }

  write(change: Change): Promise<void> {
    if (this.closed) return Promise.reject(new DiskError('closed', `raft log "${this.files.path}" is closed`))
    return new Promise((resolve, reject) => {
      this.queue.push({ change, resolve, reject })
      this.writing ??= this.writeQueued()
    })
  }

  /** Half a segment is left to those who make room, when there is no room for another. */
  scarce(): string | undefined {
    if (this.trouble === undefined || this.current === undefined) return undefined
    const { at, segment } = this.current
    return segment.bytes - at < this.segmentBytes / 2 ? this.trouble.message : undefined
  }

  withReserve(run: () => Promise<void>): Promise<void> {
    // What is left of the reserve is taken back at once, before others use it.
    return this.reserve.use(run, this.attempt).finally(() => this.wakeSparing?.())
  }

  async close(): Promise<void> {
    if (this.closed) return
    this.closed = true
    await this.writing
    this.wakeSparing?.()
    await this.sparing
    await this.marker.close()
    await this.current?.file.close()
    this.current = undefined
    this.log.trace('closed the raft log', { path: this.files.path })
  }

  private async writeQueued(): Promise<void> {
    // All changes of this turn come before the first batch.
    await undefined
    while (this.queue.length > 0) {
      const group = this.takeGroup()
      if (group.length === 0) continue
      try {
        await this.commit(group.map(({ change }) => change))
        for (const pending of group) pending.resolve()
      } catch (error) {
        const refused = diskError(`raft log "${this.files.path}"`, error)
        // Whatever was handed in meanwhile builds on what was refused.
        for (const pending of [...group, ...this.queue.splice(0)]) pending.reject(refused)
      }
    }
    this.writing = undefined
  }

  /** The next ones that go together. One that does not follow is refused, with all behind it. */
  private takeGroup(): Pending[] {
    let { ledger } = this
    let bytes = 0
    let count = 0
    for (const { change } of this.queue) {
      const after = changed(ledger, bodyOf(change), 0)
      if (typeof after === 'string') {
        const refused = new DiskError('out-of-order', `raft log "${this.files.path}": ${after}`)
        for (const late of this.queue.splice(count)) late.reject(refused)
        break
      }
      ledger = after
      count += 1
      for (const entry of change.entries) bytes += entryBytes(entry)
      if (bytes > BATCH_BYTES) break
    }
    return this.queue.splice(0, count)
  }

  private async commit(changes: Change[]): Promise<void> {
    let bodies = changes.flatMap(pieces)
    let { ledger, current } = this
    const appends = changes.some(({ entries }) => entries.length > 0)
    // What tells of votes and terms alone still fits when entries do not.
    const kept = this.trouble !== undefined && appends ? this.segmentBytes / 32 : 0
    if (
      current === undefined ||
      current.over ||
      current.at + this.encoder.bytesOf(bodies) + kept > current.segment.bytes
    ) {
      bodies = [...this.opening(), ...bodies]
      current = await this.nextSegment(this.encoder.bytesOf(bodies), appends && !current?.over)
    }
    for (const body of bodies) {
      const after = changed(ledger, body, current.segment.number)
      if (typeof after === 'string') throw new Error(after)
      ledger = after
    }
    // A number is used once, also when the write fails.
    const batch = ++this.batch
    const bytes = await this.encoder.encode(bodies, current, { batch, end: endOf(ledger), term: ledger.hardState.term })
    try {
      await current.file.write(current.at, bytes)
    } catch (error) {
      if (current === this.current) {
        current.over = 'broken'
        this.log.warn('failed to write the raft log, trying elsewhere', { error: messageOf(error) })
        return this.commit(changes)
      }
      // It may still count after a restart, as the newest. So nothing more may go to an older one.
      if (this.current !== undefined) this.current.over ??= 'left'
      current.file.close().catch(() => {})
      this.remove(current.segment.number)
      throw error
    }
    current.at += bytes.length
    current.batch = batch
    const page = current.at - (current.at % PAGE_BYTES)
    current.recent.push({ end: current.at, entries: bodies.flatMap((body) => body.entries) })
    current.recent = current.recent.filter(({ end }) => end > page)
    this.ledger = ledger
    await this.mark(current)
    const before = this.current
    if (before !== current) {
      this.current = current
      before?.file.close().catch(() => {})
      this.tidy()
      this.keepSpare()
    } else if (changes.some(({ truncateFrom, compactTo }) => truncateFrom !== null || compactTo !== null)) this.tidy()
  }

  /** Call it once the segment's last batch is durable. */
  private mark({ segment, batch }: Current): Promise<void> | undefined {
    return this.marker.advance({ segment: segment.number, batch, term: this.ledger.hardState.term })
  }

  /** What a segment begins with: all that is known, so that older ones can go. */
  private opening(): Body[] {
    const { hardState, ...standing } = this.ledger
    const batch = this.current?.batch ?? this.found
    const runs = standing.runs.map((run) => (run.batch === 0 ? { ...run, batch } : run))
    const again = this.current?.over === 'broken' ? this.inBrokenPage(this.current) : []
    const last = again.length === 0 ? standing.last : again[0]!.index - 1
    const kept = {
      first: standing.first,
      last,
      runs: clipped(runs, standing.first, last),
      terms: standing.terms.filter(({ index }) => index <= last),
    }
    const body: Body = { ...NO_CHANGE, standing: kept, hardState }
    return [body, ...(again.length === 0 ? [] : pieces({ ...NO_CHANGE, entries: again }))]
  }

  /** Entries of the log that share a page with a write that failed: whether the disk still has them is not known. */
  private inBrokenPage({ recent }: Current): Entry[] {
    const { first, last } = this.ledger
    const entries: Entry[] = []
    for (const entry of recent.flatMap((batch) => batch.entries)) {
      while (entries.length > 0 && entries.at(-1)!.index >= entry.index) entries.pop()
      entries.push(entry)
    }
    return entries.filter(({ index }) => index >= first && index <= last)
  }

  private async goOn({ segment, file, scan }: NonNullable<Recovered['current']>): Promise<void> {
    const { batches, end, dirtyUntil } = scan
    const last = batches.at(-1)!
    const page = end - (end % PAGE_BYTES)
    const ends = batches.map((_, n) => batches[n + 1]?.at ?? end)
    const recent = batches.map(({ bodies }, n) => ({ end: ends[n]!, entries: bodies.flatMap((body) => body.entries) }))
    const current: Current = {
      segment,
      file: await this.files.open(segmentName(segment.number)),
      at: end,
      batch: last.number,
      recent: recent.filter((batch) => batch.end > page || batch.end === end),
      over: segment.sealed === (this.seal !== undefined) ? undefined : 'otherwise sealed',
    }
    this.current = current
    // The process may have ended before the last batch was durable, and then the system says of nothing that it never will
    // be. So it is written once more; and what a write left that was cut short gives way to the pattern again.
    const bytes = Buffer.alloc(dirtyUntil - last.at, segment.pattern)
    bytes.set(file.subarray(last.at, end))
    try {
      await current.file.write(last.at, bytes)
      await this.mark(current)
    } catch (error) {
      current.over = 'broken'
      this.log.warn('failed to write the raft log', { error: messageOf(error) })
      await this.commit([NO_CHANGE]).catch(async (why: unknown) => {
        // A full disk does not keep a server down: it may still have what it takes to make room.
        if ([error, why].some((each) => diskError('', each).fault !== 'full')) throw why
        await current.file.sync()
      })
    }
  }

  /**
   * @param bytes of its first batch
   * @param keepsHeadroom false for votes, compaction and the retry of a failed write, which may use the headroom
   */
  private async nextSegment(bytes: number, keepsHeadroom: boolean): Promise<Current> {
    const needed = SEGMENT_HEADER_BYTES + bytes
    if (needed <= this.segmentBytes) await this.attempt?.catch(() => {})
    let segment = this.spare
    if (segment !== undefined && segment.bytes >= needed && segment.sealed === (this.seal !== undefined)) {
      this.spare = undefined
    } else {
      if (keepsHeadroom) await checkHeadroom(this.files, this.numbers.size, this.segmentBytes)
      segment = await this.create(Math.max(needed, this.segmentBytes))
    }
    try {
      const file = await this.files.open(segmentName(segment.number))
      return { segment, file, at: SEGMENT_HEADER_BYTES, batch: 0, recent: [], over: undefined }
    } catch (error) {
      // Out of descriptors, the segment serves the next attempt: retries must not fill the disk with unused ones.
      if (this.spare === undefined && diskError('', error).fault === 'exhausted') this.spare = segment
      else this.remove(segment.number)
      throw error
    }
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
    // What stays is removed at the next start.
    this.files.remove(segmentName(number)).catch(() => {})
  }

  /** Gives back the room of segments that hold nothing of the log. */
  private tidy(): void {
    const used = new Set(this.ledger.runs.map(({ segment }) => segment))
    const current = this.current?.segment.number ?? 0
    // The log goes on in ever higher numbers.
    if (this.spare !== undefined && this.spare.number < current) this.spare = undefined
    for (const number of this.numbers) if (number < current && !used.has(number)) this.remove(number)
  }

  private keepSpare(): void {
    if (!this.closed) this.sparing ??= this.makeSpare().finally(() => (this.sparing = undefined))
  }

  private async makeSpare(): Promise<void> {
    while (this.spare === undefined && !this.closed) {
      if (this.reserve.inUse) {
        await this.pause(ROOM_RETRY_MS)
        continue
      }
      this.attempt = this.reserve.allocateWith(async () => {
        await checkHeadroom(this.files, this.numbers.size, this.segmentBytes)
        this.spare = await this.create(this.segmentBytes)
        this.tidy()
      })
      try {
        await this.attempt
        if (this.trouble !== undefined) this.log.info('there is room for the raft log again')
        this.trouble = undefined
      } catch (error) {
        this.attempt = undefined
        if (this.trouble === undefined) {
          this.trouble = diskError(`raft log "${this.files.path}"`, error)
          this.log.error('failed to get more room for the raft log', { error: this.trouble.message })
        }
        await this.pause(ROOM_RETRY_MS)
      }
    }
    this.attempt = undefined
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.files.wake(ms, resolve)
      if (ms > 0)
        this.wakeSparing = () => {
          cancel()
          resolve()
        }
    })
  }
}
