/**
 * A file to which lines are added and never waited for: they gather in memory, and what has gathered is written at once. With
 * a limit of size or age there are several, named after the moment at which each begins; without one, somebody else may
 * take the file away, and a new one begins.
 */
import { constants } from 'node:fs'
import { type FileHandle, open, readdir, rm, stat } from 'node:fs/promises'
import { basename, dirname, extname, join } from 'node:path'
import { messageOf } from '../../base/message-of.ts'
import type { EventFile, EventFileOptions } from '../host.ts'
import { makeFolders } from './folders.ts'

/** Lines that wait for a slow disk; more are lost. */
const WAITING_BYTES_MAX = 16 << 20
/** How often it is looked whether the file is still where it was. */
const LOOK_MS = 1000
const FOLDER_MODE = 0o700

interface Open {
  file: FileHandle
  path: string
  since: number
  bytes: number
  /** Nobody can take away what is no file, such as /dev/stdout. */
  plain: boolean
}

/** @throws Error when the file cannot be opened */
export async function openEventFile(options: EventFileOptions): Promise<EventFile> {
  const { path, mode, rotateBytes, rotateMs, maxFiles, clock, failed, recovered } = options
  const ending = extname(path)
  const stem = basename(path, ending)
  const folder = dirname(path)
  const rotates = rotateBytes > 0 || rotateMs > 0
  let waiting: string[] = []
  let waitingBytes = 0
  let writing: Promise<void> | undefined
  let lost = 0
  /** Part of a line stands at the end. */
  let torn = false
  let looked = clock()
  let lastName = 0n
  let current: Open | undefined = await begin()

  async function begin(): Promise<Open> {
    await makeFolders(folder, FOLDER_MODE)
    const now = clock()
    const name = rotates ? join(folder, `${stem}-${nameOf(now)}${ending}`) : path
    const file = await open(name, constants.O_APPEND | constants.O_CREAT | constants.O_WRONLY, mode)
    const found = await file.stat()
    // Whatever the process takes away from new files.
    if (found.isFile() && found.size === 0) await file.chmod(mode)
    return { file, path: name, since: now, bytes: found.size, plain: found.isFile() }
  }

  /** Nanoseconds, so that each is later than the one before. */
  function nameOf(now: number): bigint {
    const nanos = BigInt(Math.round(now * 1000)) * 1000n
    lastName = nanos > lastName ? nanos : lastName + 1n
    return lastName
  }

  async function prune(): Promise<void> {
    if (maxFiles === 0) return
    const own = (name: string) =>
      name.startsWith(`${stem}-`) &&
      name.endsWith(ending) &&
      /^\d+$/.test(name.slice(stem.length + 1, -ending.length || undefined))
    const old = (await readdir(folder)).filter((name) => own(name) && join(folder, name) !== current?.path).sort()
    const stale = maxFiles < 0 ? old : old.slice(0, Math.max(0, old.length - maxFiles))
    for (const name of stale) await rm(join(folder, name), { force: true })
  }

  async function renew(): Promise<void> {
    const last = current
    current = await begin()
    torn = false
    await last?.file.close().catch(() => {})
    if (rotates) await prune().catch(() => {})
  }

  /** The file to write to now. */
  async function takeFile(): Promise<Open> {
    if (current === undefined || (await isGone(current))) await renew()
    // What cannot be followed by another goes on.
    else if (isOver(current)) await renew().catch(() => {})
    return current!
  }

  function isOver({ since, bytes }: Open): boolean {
    return (rotateBytes > 0 && bytes >= rotateBytes) || (rotateMs > 0 && clock() - since >= rotateMs)
  }

  async function isGone({ path: name, plain, file }: Open): Promise<boolean> {
    const now = clock()
    if (!plain || now - looked < LOOK_MS) return false
    looked = now
    const [here, ours] = await Promise.all([stat(name).catch(() => undefined), file.stat()])
    return here === undefined || here.ino !== ours.ino || here.dev !== ours.dev
  }

  async function writeAll(): Promise<void> {
    while (waiting.length > 0) {
      const lines = waiting
      waiting = []
      waitingBytes = 0
      try {
        const at = await takeFile()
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
      if (waitingBytes > WAITING_BYTES_MAX) {
        if (lost === 0) failed('it is written too slowly')
        lost += 1
        return
      }
      waiting.push(line)
      waitingBytes += line.length
      // What else comes in this turn goes with it.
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
