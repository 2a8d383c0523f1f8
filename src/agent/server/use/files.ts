/**
 * Keeps the record of use in files. Each has one page: a CRC-32, and the page in msgpack. A save adds files with what
 * has changed. Once there are twice as many as the record needs, it is written anew and the earlier ones are removed.
 */
import type { Log } from '../../../base/logging/log.ts'
import type { UseRecord } from '../../../core/use/record.ts'
import { DiskError } from '../../../host/disk/error.ts'
import type { Disk, Host } from '../../../host/host.ts'
import type { UsePage } from '../../../model/cluster/use.ts'
import { encodeWith, Reader } from '../../../wire/msgpack/msgpack.ts'
import { usePage } from '../../../wire/structs/use.ts'
import { crc32 } from '../../../wire/zlib.ts'

const FOLDER = 'callers'
const FILE_NAME = /^(\d{12})\.page$/
const SPARE_FILES = 32
/** About what a page of usual rows takes in the record. */
const PAGE_HEAP_BYTES = 500_000
const CRC_BYTES = 4

const pathOf = (number: number) => `${FOLDER}/${String(number).padStart(12, '0')}.page`

export interface UseFilesDeps {
  host: Pick<Host, 'scheduler' | 'date'>
  disk: Pick<Disk, 'readFile' | 'writeFile' | 'removeFile' | 'listFiles'>
  log: Log
  record: UseRecord
  merge(page: UsePage): Promise<void>
}

/** Only one of its methods may run at a time. */
export class UseFiles {
  readonly #deps: UseFilesDeps
  #numbers: number[] = []
  #savedSeq = 0
  /** Whether what was reported during the load is still to be saved. It is among the changes up to `savedSeq`. */
  #lacksOwn = false
  /** The number of files that the record needed at the load, or when it was last written anew. */
  #neededFiles = 0

  constructor(deps: UseFilesDeps) {
    this.#deps = deps
  }

  /** Rejects on an error that may pass. It can then be called again. */
  async load(signal: AbortSignal): Promise<void> {
    const { host, disk, log, record, merge } = this.#deps
    const names = await disk.listFiles(FOLDER)
    this.#numbers = names.flatMap((name) => FILE_NAME.exec(name)?.[1] ?? []).map(Number)
    this.#numbers.sort((a, b) => a - b)
    let isIntact = true
    for (const number of this.#numbers) {
      signal.throwIfAborted()
      const bytes = await disk.readFile(pathOf(number)).catch(ignoreCorruption)
      const page = bytes && decodePage(bytes)
      if (page !== undefined) await merge(page)
      else {
        log.warn('a file of the record of use is damaged, so the record starts anew', { file: pathOf(number) })
        const now = Math.floor(host.date())
        record.note({ kind: 'lost', name: '', firstAt: now, lastAt: now })
        isIntact = false
      }
    }
    // Writing it anew removes a damaged file.
    if (!isIntact || this.#numbers.length === 0) return
    this.#savedSeq = record.seq
    this.#lacksOwn = true
    this.#neededFiles = Math.ceil(record.bytes / PAGE_HEAP_BYTES)
  }

  /** Call after `load`. @returns the number of files that it has written */
  async save(): Promise<number> {
    const { host, disk, record } = this.#deps
    const { seq } = record
    const changesAfter = (after: number, onlyOwn = false) =>
      host.scheduler.run(record.changes(after, onlyOwn), undefined, 'background')
    let pages = await changesAfter(this.#savedSeq)
    if (this.#lacksOwn) pages = pages.concat(await changesAfter(0, true))
    const isAnew = this.#savedSeq === 0 || this.#numbers.length + pages.length > 2 * this.#neededFiles + SPARE_FILES
    if (isAnew && this.#savedSeq > 0) pages = await changesAfter(0)
    const earlier = [...this.#numbers]
    try {
      for (const page of pages) {
        const number = (this.#numbers.at(-1) ?? 0) + 1
        this.#numbers.push(number)
        await disk.writeFile(pathOf(number), encodePage(page))
      }
    } catch (error) {
      // Otherwise each attempt would take more of a full disk.
      await this.#remove(this.#numbers.slice(earlier.length))
      throw error
    }
    this.#savedSeq = seq
    this.#lacksOwn = false
    if (isAnew) {
      this.#neededFiles = pages.length
      await this.#remove(earlier)
    }
    return pages.length
  }

  async #remove(numbers: readonly number[]): Promise<void> {
    for (const number of numbers) {
      await this.#deps.disk.removeFile(pathOf(number))
      this.#numbers = this.#numbers.filter((each) => each !== number)
    }
  }
}

function encodePage(page: UsePage): Uint8Array {
  const body = encodeWith((writer) => usePage.write(writer, page))
  const bytes = new Uint8Array(CRC_BYTES + body.length)
  new DataView(bytes.buffer).setUint32(0, crc32(body))
  bytes.set(body, CRC_BYTES)
  return bytes
}

/** @returns undefined if the file is damaged */
function decodePage(bytes: Uint8Array): UsePage | undefined {
  const body = bytes.subarray(CRC_BYTES)
  const isIntact = body.length > 0 && new DataView(bytes.buffer, bytes.byteOffset).getUint32(0) === crc32(body)
  return isIntact ? usePage.read(new Reader(body)) : undefined
}

/** An encrypted file that was changed fails to decrypt. */
function ignoreCorruption(error: unknown): undefined {
  if (error instanceof DiskError && error.kind === 'corrupt') return undefined
  throw error
}
