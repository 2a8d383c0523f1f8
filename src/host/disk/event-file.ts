/**
 * An append-only file of lines, written asynchronously in batches. With a size or age limit, the file is rotated and
 * each file is named by its start time. Without one, an external tool may move the file away, and a new one is created.
 */
import { constants } from 'node:fs'
import { type FileHandle, open, readdir, rm, stat } from 'node:fs/promises'
import { basename, dirname, extname, join } from 'node:path'
import { messageOf } from '../../base/message-of.ts'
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
export async function openEventFile(options: EventFileOptions): Promise<EventFile> {
  const { path, mode, rotateBytes, rotateMs, maxFiles, clock, failed, recovered } = options
  const extension = extname(path)
  const stem = basename(path, extension)
  const folder = dirname(path)
  const rotates = rotateBytes > 0 || rotateMs > 0
  let waiting: string[] = []
  let waitingBytes = 0
  let writing: Promise<void> | undefined
  let lost = 0
  /** The file ends with a partial line. */
  let torn = false
  let checkedAt = clock()
  let lastName = 0n
  let current: OpenFile | undefined = await openNext()

  async function openNext(): Promise<OpenFile> {
    await makeFolders(folder, FOLDER_MODE)
    const now = clock()
    const name = rotates ? join(folder, `${stem}-${nameOf(now)}${extension}`) : path
    const file = await open(name, constants.O_APPEND | constants.O_CREAT | constants.O_WRONLY, mode)
    const found = await file.stat()
    // Apply the mode regardless of the umask.
    if (found.isFile() && found.size === 0) await file.chmod(mode)
    return { file, path: name, since: now, bytes: found.size, isRegular: found.isFile() }
  }

  /** Returns a strictly increasing timestamp in nanoseconds. */
  function nameOf(now: number): bigint {
    const nanos = BigInt(Math.round(now * 1000)) * 1000n
    lastName = nanos > lastName ? nanos : lastName + 1n
    return lastName
  }

  async function prune(): Promise<void> {
    if (maxFiles === 0) return
    const own = (name: string) =>
      name.startsWith(`${stem}-`) &&
      name.endsWith(extension) &&
      /^\d+$/.test(name.slice(stem.length + 1, -extension.length || undefined))
    const old = (await readdir(folder)).filter((name) => own(name) && join(folder, name) !== current?.path).sort()
    const stale = maxFiles < 0 ? old : old.slice(0, Math.max(0, old.length - maxFiles))
    for (const name of stale) await rm(join(folder, name), { force: true })
  }

  async function rotate(): Promise<void> {
    const last = current
    current = await openNext()
    torn = false
    await last?.file.close().catch(() => {})
    if (rotates) await prune().catch(() => {})
  }

  /** Returns the file to write to, reopening or rotating it if needed. */
  async function currentFile(): Promise<OpenFile> {
    if (current === undefined || (await wasMoved(current))) await rotate()
    // If rotation fails, keep writing to the current file.
    else if (isDueForRotation(current)) await rotate().catch(() => {})
    return current!
  }

  function isDueForRotation({ since, bytes }: OpenFile): boolean {
    return (rotateBytes > 0 && bytes >= rotateBytes) || (rotateMs > 0 && clock() - since >= rotateMs)
  }

  async function wasMoved({ path: name, isRegular, file }: OpenFile): Promise<boolean> {
    const now = clock()
    if (!isRegular || now - checkedAt < MOVE_CHECK_MS) return false
    checkedAt = now
    const [here, ours] = await Promise.all([stat(name).catch(() => undefined), file.stat()])
    return here === undefined || here.ino !== ours.ino || here.dev !== ours.dev
  }

  async function writeAll(): Promise<void> {
    while (waiting.length > 0) {
      const lines = waiting
      waiting = []
      waitingBytes = 0
      try {
        const at = await currentFile()
        const bytes = Buffer.from(`${torn ? '\n' : ''}${lines.join('\n')}\n`)
        for (let done = 0; done < bytes.length; ) {
          const { bytesWritten } = await at.file.write(bytes, done)
          done += bytesWritten
          at.bytes += bytesWritten
          torn = done < bytes.length
        }
        if (lost > 0) recovered(lost)
        lost = 0
      } catch (error) {
        if (lost === 0) failed(messageOf(error))
        lost += lines.length
      }
    }
  }

  function start(): void {
    writing ??= writeAll().finally(() => {
      writing = undefined
    })
  }

  async function flush(): Promise<void> {
    await writing
    start()
    await writing
  }

  return {
    flush,
    write(line) {
      if (waitingBytes > BUFFERED_BYTES_MAX) {
        if (lost === 0) failed('the write buffer is full because the disk is too slow')
        lost += 1
        return
      }
      waiting.push(line)
      waitingBytes += line.length
      // Batch the lines written during this tick.
      if (waiting.length === 1 && writing === undefined) setImmediate(start)
    },
    async reopen() {
      await flush()
      const last = current
      current = undefined
      await last?.file.close()
    },
    async close() {
      await flush()
      await current?.file.close()
      current = undefined
    },
  }
}
