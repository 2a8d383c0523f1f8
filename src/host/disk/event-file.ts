/**
 * An append-only file of lines, written asynchronously in batches. With a size or age limit, the file is rotated and
 * each file is named by its start time. Without one, an external tool may move the file away, and a new one is created.
 * A device, a pipe or /dev/stdout is only written to.
 */
import { constants } from 'node:fs'
import { type FileHandle, open, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis, WallMs } from '../../base/text/units.ts'
import type { EventFile, EventFileOptions } from '../host.ts'
import { makeFolders } from './folders.ts'
import { FLUSH_MS, LineQueue } from './line-queue.ts'
import { endsMidLine, pruneRotated, regularFileAt, rotatedNames, rotationWarnings } from './log-path.ts'

/** How long closing waits for the disk. */
const CLOSE_MS: Millis = 5_000
/** Interval between checks of whether the file has been moved or deleted. */
const MOVE_CHECK_MS = 1000
const NEWLINE = 0x0a
const FOLDER_MODE = 0o700
/** A network file system may report a failed write only then. */
const CLOSE_FAILED = 'failed to close an audit file, which may lack its last events'

interface OpenFile {
  file: FileHandle
  path: string
  since: number
  bytes: number
  /** It ends with a partial line. */
  isTorn: boolean
  /** The next line goes to another file, if one can be opened. */
  isOutdated?: boolean
}

/**
 * @param log receives the reports of a hung disk and of a failed rotation
 * @throws Error when the file cannot be opened
 */
export async function openEventFile(options: EventFileOptions, log: Log): Promise<EventFile> {
  const isRegular = (await regularFileAt(options.path)) !== undefined
  return new RotatingFile(options, isRegular, log).open()
}

class RotatingFile implements EventFile {
  readonly #options: EventFileOptions
  readonly #rotated: ReturnType<typeof rotatedNames>
  readonly #isRegular: boolean
  readonly #folder: string
  readonly #rotates: boolean
  readonly #warn: ReturnType<typeof rotationWarnings>
  readonly #queue: LineQueue<string>
  #afterBatch: 'reopen' | 'close' | undefined
  #isDropping = false
  #isFailing = false
  #lost = 0
  #checkedAt: WallMs
  #lastName = 0n
  #current: OpenFile | undefined

  constructor(options: EventFileOptions, isRegular: boolean, log: Log) {
    const { path, rotateMs, rotateBytes, clock } = options
    this.#options = options
    this.#rotated = rotatedNames(path)
    this.#isRegular = isRegular
    this.#folder = dirname(path)
    this.#rotates = isRegular && (rotateBytes > 0 || rotateMs > 0)
    this.#checkedAt = clock()
    this.#warn = rotationWarnings(log, path, clock)
    this.#queue = new LineQueue({
      path: this.#folder,
      log,
      write: (lines) => this.#writeBatch(lines),
      dropped: () => {
        this.#isDropping = true
        this.#lose(1, 'the write buffer is full because the disk is too slow')
      },
      resumed: () => {
        this.#isDropping = false
        if (!this.#isFailing) this.#recover()
      },
    })
  }

  async open(): Promise<this> {
    this.#current = await this.#openNext()
    return this
  }

  async flush(): Promise<void> {
    await this.#queue.flush(CLOSE_MS)
  }

  write(line: string): void {
    this.#queue.write(line)
  }

  async reopen(): Promise<void> {
    this.#afterBatch ??= 'reopen'
    this.#queue.wake()
    await this.#queue.flush(FLUSH_MS)
  }

  async close(): Promise<void> {
    this.#afterBatch = 'close'
    this.#queue.wake()
    const isWritten = await this.#queue.flush(CLOSE_MS)
    const { lines, lost } = this.#queue.take()
    if (!isWritten)
      this.#options.failed(`the disk did not respond before the shutdown; up to ${lines.length + lost} are lost`)
    else if (this.#lost > 0) this.#options.failed(`${this.#lost} were lost before the shutdown`)
  }

  async #openNext(): Promise<OpenFile> {
    const { clock, path, mode } = this.#options
    await makeFolders(this.#folder, FOLDER_MODE)
    const now = clock()
    const name = this.#rotates ? this.#rotated.pathAt(this.#nameOf(now)) : path
    const file = await open(name, constants.O_APPEND | constants.O_CREAT | constants.O_WRONLY, mode)
    const found = await file.stat()
    // Apply the mode regardless of the umask. That fails if another user has created the file, as logrotate may.
    if (this.#isRegular && found.size === 0)
      await file.chmod(mode).catch(this.#warn('failed to set the mode of the audit file'))
    const isTorn = found.isFile() && (await endsMidLine(name, found.size))
    return { file, path: name, since: now, bytes: found.size, isTorn }
  }

  /** Returns a strictly increasing timestamp in nanoseconds. */
  #nameOf(now: number): bigint {
    const nanos = BigInt(Math.round(now * 1000)) * 1000n
    this.#lastName = nanos > this.#lastName ? nanos : this.#lastName + 1n
    return this.#lastName
  }

  async #rotate(): Promise<void> {
    const last = this.#current
    this.#current = await this.#openNext()
    await last?.file.close().catch(this.#warn(CLOSE_FAILED))
    if (!this.#rotates) return
    const pruning = pruneRotated(this.#rotated, this.#options.maxFiles, this.#current.path)
    await pruning.catch(this.#warn('failed to delete an old audit file'))
  }

  /** Returns the file to write to, reopening or rotating it if needed. */
  async #currentFile(): Promise<OpenFile> {
    const current = this.#current
    if (current === undefined) await this.#rotate()
    else if (current.isOutdated || (await this.#wasMoved(current))) await this.#replace(current)
    else if (this.#rotates && this.#isDueForRotation(current))
      await this.#rotate().catch(this.#warn('failed to rotate the audit file, so it keeps growing'))
    return this.#current!
  }

  /** If no other file can be opened, this one stays in use. @throws Error if it has been deleted, too */
  async #replace(current: OpenFile): Promise<void> {
    current.isOutdated = true
    await this.#rotate().catch(async (error: unknown) => {
      if ((await current.file.stat()).nlink === 0) throw error
      this.#warn('failed to reopen the audit file, so the open one stays in use')(error)
    })
  }

  #isDueForRotation({ since, bytes }: OpenFile): boolean {
    const { rotateBytes, rotateMs, clock } = this.#options
    return (rotateBytes > 0 && bytes >= rotateBytes) || (rotateMs > 0 && clock() - since >= rotateMs)
  }

  async #wasMoved({ path: name, file }: OpenFile): Promise<boolean> {
    const now = this.#options.clock()
    if (!this.#isRegular || now - this.#checkedAt < MOVE_CHECK_MS) return false
    this.#checkedAt = now
    const [here, ours] = await Promise.all([stat(name).catch(() => undefined), file.stat()])
    return here === undefined || here.ino !== ours.ino || here.dev !== ours.dev
  }

  async #writeBatch(lines: string[]): Promise<void> {
    const afterBatch = this.#afterBatch
    this.#afterBatch = undefined
    try {
      if (lines.length > 0) await this.#append(lines)
    } catch (error) {
      this.#isFailing = true
      this.#lose(lines.length, messageOf(error))
    }
    const last = this.#current
    if (afterBatch === undefined || last === undefined) return
    last.isOutdated = true
    if (afterBatch === 'reopen') return
    this.#current = undefined
    await last.file.close().catch(this.#warn(CLOSE_FAILED))
  }

  async #append(lines: string[]): Promise<void> {
    const at = await this.#currentFile()
    const bytes = Buffer.from(`${at.isTorn ? '\n' : ''}${lines.join('\n')}\n`)
    for (let done = 0; done < bytes.length;) {
      const { bytesWritten } = await at.file.write(bytes, done)
      done += bytesWritten
      at.bytes += bytesWritten
      at.isTorn = bytes[done - 1] !== NEWLINE
    }
    this.#isFailing = false
    if (!this.#isDropping) this.#recover()
  }

  #lose(lines: number, reason: string): void {
    if (this.#lost === 0) this.#options.failed(reason)
    this.#lost += lines
  }

  #recover(): void {
    if (this.#lost > 0) this.#options.recovered(this.#lost)
    this.#lost = 0
  }
}
