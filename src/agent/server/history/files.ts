/**
 * Reads and writes the files of the history's segments. There is at most one read and one change at a time, so a hung
 * disk takes two threads of the pool and leaves the others to the Raft log.
 */
import type { Log } from '../../../base/logging/log.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Segment, SegmentHeader } from '../../../core/history/timeline.ts'
import { DiskError } from '../../../host/disk/error.ts'
import type { Disk, Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { ConsulError } from '../../../model/errors.ts'
import { decodeHeader, encodeSegment, isIntact } from '../../../wire/history-segment.ts'

const FOLDER = 'history'
const FILE_NAME = /^(\d{12})\.events$/
/** A disk that takes longer for one file counts as hung. */
export const DISK_TIMEOUT_MS: Millis = 10_000

export type HistoryDisk = Pick<Disk, 'readFile' | 'writeFile' | 'removeFile' | 'listFiles'>

const pathOf = (number: number) => `${FOLDER}/${String(number).padStart(12, '0')}.events`

export const diskHangs = () => new ConsulError('refused', "the disk with this server's history does not respond")

export class SegmentFiles {
  readonly #disk: HistoryDisk
  readonly #host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  readonly #log: Log
  #reading: Promise<unknown> = Promise.resolve()
  #isReadHung = false

  constructor(disk: HistoryDisk, host: Pick<Host, 'now' | 'wake' | 'scheduler'>, log: Log) {
    this.#disk = disk
    this.#host = host
    this.#log = log
  }

  /** @returns the numbers of the files, in order */
  async list(): Promise<number[]> {
    const names = await this.#disk.listFiles(FOLDER)
    return names.flatMap((name) => FILE_NAME.exec(name)?.[1] ?? []).map(Number)
  }

  /** @returns undefined if the file is missing or damaged. Rejects on an error that may pass */
  async read(number: number): Promise<Uint8Array | undefined> {
    if (this.#isReadHung) throw diskHangs()
    const reading = this.#reading.then(() => this.#disk.readFile(pathOf(number))).catch(ignoreCorruption)
    const responded = () => {
      this.#isReadHung = false
    }
    this.#reading = reading.then(responded, responded)
    this.#isReadHung = !(await settledWithin(this.#host, DISK_TIMEOUT_MS, reading))
    if (this.#isReadHung) throw diskHangs()
    const bytes = await reading
    if (bytes !== undefined && isIntact(bytes)) return bytes
    this.#log.warn('a file of the history is missing or damaged, which leaves a gap', { file: pathOf(number) })
    return undefined
  }

  async readHeader(number: number): Promise<Segment | undefined> {
    const bytes = await this.read(number)
    return bytes && { ...decodeHeader<SegmentHeader>(bytes), number, bytes: bytes.length }
  }

  /** Replaces the segment's file atomically, with the events that it has now. */
  async write(segment: Segment): Promise<{ bytes: number; names: Uint8Array }> {
    const { after, through, firstTime, lastTime, gap, mark } = segment
    const header: SegmentHeader = { after, through, firstTime, lastTime, gap, mark }
    const { bytes, names } = await this.#host.scheduler.run(encodeSegment(header, [...segment.events!]))
    await this.#disk.writeFile(pathOf(segment.number), bytes)
    return { bytes: bytes.length, names }
  }

  remove(number: number): Promise<void> {
    return this.#disk.removeFile(pathOf(number))
  }
}

/** An encrypted file that was changed fails to decrypt. */
function ignoreCorruption(error: unknown): undefined {
  if (error instanceof DiskError && error.kind === 'corrupt') return undefined
  throw error
}
