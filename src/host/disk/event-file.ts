/**
 * An append-only file of lines, written asynchronously in batches. With a size or age limit, the file is rotated and
 * each file is named by its start time. Without one, an external tool may move the file away, and a new one is created.
 */
import { constants } from 'node:fs'
import { type FileHandle, open, readdir, rm, stat } from 'node:fs/promises'
import { basename, dirname, extname, join } from 'node:path'
import { messageOf } from '../../base/message-of.ts'
import type { WallMs } from '../../base/units.ts'
import type { EventFile, EventFileOptions } from '../host.ts'
import { makeFolders } from './folders.ts'

/** Maximum bytes buffered for a slow disk. Further lines are dropped. */
const BUFFERED_BYTES_MAX = 16 << 20
/** Interval between checks of whether the file has been moved or deleted. */
const MOVE_CHECK_MS = 1000
const FOLDER_MODE = 0o700

interface OpenFile {
  file: FileHandle
  path: string
  since: number
  bytes: number
  /** False for special files such as /dev/stdout, which are never moved. */
  isRegular: boolean
}

/** @throws Error when the file cannot be opened */
export function openEventFile(options: EventFileOptions): Promise<EventFile> {
  return new RotatingFile(options).open()
}

class RotatingFile implements EventFile {
  readonly #options: EventFileOptions
  readonly #extension: string
  readonly #stem: string
  readonly #folder: string
  readonly #rotates: boolean
  #waiting: string[] = []
  #waitingBytes = 0
  #writing: Promise<void> | undefined
  #lost = 0
  /** The file ends with a partial line. */
  #torn = false
  #checkedAt: WallMs
  #lastName = 0n
  #current: OpenFile | undefined

  constructor(options: EventFileOptions) {
    const { path, rotateMs, rotateBytes, clock } = options
    this.#options = options
    this.#extension = extname(path)
    this.#stem = basename(path, this.#extension)
    this.#folder = dirname(path)
    this.#rotates = rotateBytes > 0 || rotateMs > 0
    this.#checkedAt = clock()
  }

  async open(): Promise<this> {
    this.#current = await this.#openNext()
    return this
  }

  async flush(): Promise<void> {
    await this.#writing
    this.#start()
    await this.#writing
  }

  write(line: string): void {
    if (this.#waitingBytes > BUFFERED_BYTES_MAX) {
      if (this.#lost === 0) this.#options.failed('the write buffer is full because the disk is too slow')
      this.#lost += 1
      return
    }
    this.#waiting.push(line)
    this.#waitingBytes += line.length
    // Batch the lines written during this tick.
    if (this.#waiting.length === 1 && this.#writing === undefined) setImmediate(() => this.#start())
  }

  async reopen(): Promise<void> {
    await this.flush()
    const last = this.#current
    this.#current = undefined
    await last?.file.close()
  }

  async close(): Promise<void> {
    await this.flush()
    await this.#current?.file.close()
    this.#current = undefined
  }

  async #openNext(): Promise<OpenFile> {
    const { clock, path, mode } = this.#options
    await makeFolders(this.#folder, FOLDER_MODE)
    const now = clock()
    const name = this.#rotates ? join(this.#folder, `${this.#stem}-${this.#nameOf(now)}${this.#extension}`) : path
    const file = await open(name, constants.O_APPEND | constants.O_CREAT | constants.O_WRONLY, mode)
    const found = await file.stat()
    // Apply the mode regardless of the umask.
    if (found.isFile() && found.size === 0) await file.chmod(mode)
    return { file, path: name, since: now, bytes: found.size, isRegular: found.isFile() }
  }

  /** Returns a strictly increasing timestamp in nanoseconds. */
  #nameOf(now: number): bigint {
    const nanos = BigInt(Math.round(now * 1000)) * 1000n
    this.#lastName = nanos > this.#lastName ? nanos : this.#lastName + 1n
    return this.#lastName
  }

  async #prune(): Promise<void> {
    const { maxFiles } = this.#options
    if (maxFiles === 0) return
    const own = (name: string) =>
      name.startsWith(`${this.#stem}-`) &&
      name.endsWith(this.#extension) &&
      /^\d+$/.test(name.slice(this.#stem.length + 1, -this.#extension.length || undefined))
    const old = (await readdir(this.#folder))
      .filter((name) => own(name) && join(this.#folder, name) !== this.#current?.path)
      .sort()
    const stale = maxFiles < 0 ? old : old.slice(0, Math.max(0, old.length - maxFiles))
    for (const name of stale) await rm(join(this.#folder, name), { force: true })
  }

  async #rotate(): Promise<void> {
    const last = this.#current
    this.#current = await this.#openNext()
    this.#torn = false
    await last?.file.close().catch(() => {})
    if (this.#rotates) await this.#prune().catch(() => {})
  }

  /** Returns the file to write to, reopening or rotating it if needed. */
  async #currentFile(): Promise<OpenFile> {
    if (this.#current === undefined || (await this.#wasMoved(this.#current))) await this.#rotate()
    // If rotation fails, keep writing to the current file.
    else if (this.#isDueForRotation(this.#current)) await this.#rotate().catch(() => {})
    return this.#current!
  }

  #isDueForRotation({ since, bytes }: OpenFile): boolean {
    const { rotateBytes, rotateMs, clock } = this.#options
    return (rotateBytes > 0 && bytes >= rotateBytes) || (rotateMs > 0 && clock() - since >= rotateMs)
  }

  async #wasMoved({ path: name, isRegular, file }: OpenFile): Promise<boolean> {
    const now = this.#options.clock()
    if (!isRegular || now - this.#checkedAt < MOVE_CHECK_MS) return false
    this.#checkedAt = now
    const [here, ours] = await Promise.all([stat(name).catch(() => undefined), file.stat()])
    return here === undefined || here.ino !== ours.ino || here.dev !== ours.dev
  }

  async #writeAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      const lines = this.#waiting
      this.#waiting = []
      this.#waitingBytes = 0
      try {
        const at = await this.#currentFile()
        const bytes = Buffer.from(`${this.#torn ? '\n' : ''}${lines.join('\n')}\n`)
        for (let done = 0; done < bytes.length; ) {
          const { bytesWritten } = await at.file.write(bytes, done)
          done += bytesWritten
          at.bytes += bytesWritten
          this.#torn = done < bytes.length
        }
        if (this.#lost > 0) this.#options.recovered(this.#lost)
        this.#lost = 0
      } catch (error) {
        if (this.#lost === 0) this.#options.failed(messageOf(error))
        this.#lost += lines.length
      }
    }
  }

  #start(): void {
    this.#writing ??= this.#writeAll().finally(() => {
      this.#writing = undefined
    })
  }
}
