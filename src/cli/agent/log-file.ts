/**
 * The agent's log file, with rotation. The active file always has the configured name and is appended to across
 * restarts. When it reaches its size or age limit it is renamed with a timestamp, and the oldest rotated files are
 * deleted. If the path is a link, its target is rotated; a device, a pipe or /dev/stdout never is.
 * Neither a write error nor a hung disk stops the agent. Source: Consul's logging/logfile.go.
 */

import { type FileHandle, open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { codeOf, openError } from '../../base/errno.ts'
import type { Log } from '../../base/logging/log.ts'
import {
  FLUSH_MS,
  type LineFile,
  LineQueue,
  type QueuedOutput,
  queuedOutput,
  writeLines,
} from '../../host/disk/line-queue.ts'
import { endsMidLine, pruneRotated, regularFileAt, rotatedNames, rotationWarnings } from '../../host/disk/log-path.ts'
import { endsWithSeparator, rename } from '../../host/process/platform/files.ts'

export interface LogFileOptions {
  /** File path, or a directory if it ends with a separator. */
  path: string
  /** Size limit; 0 for none. */
  rotateBytes: number
  /** Age limit; 0 means 24 hours. */
  rotateMs: number
  /** Number of rotated files to keep: 0 keeps all, a negative number keeps none. */
  maxFiles: number
  /** Wall-clock time in fractional milliseconds. */
  clock(): number
  /** Receives the reports of a hung disk, a failed write or rotation, and dropped lines. */
  log: Log
  /** Called for each line that is dropped. */
  dropped?(): void
}

export interface LogFile extends QueuedOutput {
  write(line: string): void
  /** Opens the path again, after another program has rotated the file. Keeps the open file if that fails. */
  reopen(): void
  close(): Promise<void>
}

interface ActiveFile extends LineFile {
  handle: FileHandle
  /** The path after following links; undefined if the file must not be rotated. */
  target: string | undefined
  since: number
  bytes: number
}

const DAY_MS = 86_400_000
const DEFAULT_NAME = 'consul.log'
/** For the rotated files of a log whose name has no extension. */
export const LOG_EXTENSION = '.log'
const MODE = 0o640

export const logFilePath = (path: string) => (endsWithSeparator(path) ? join(path, DEFAULT_NAME) : path)

/** @throws Error when the file cannot be opened */
export async function openLogFile(options: LogFileOptions): Promise<LogFile> {
  const { path, rotateBytes, maxFiles, clock, log, dropped } = options
  const active = logFilePath(path)
  const rotateMs = options.rotateMs > 0 ? options.rotateMs : DAY_MS
  const warn = rotationWarnings(log, active, clock)
  const writeFailed = warn('failed to write to the log file, so lines are lost')
  let lastNanos = 0n
  let mustReopen = false
  let file = await openActive(active, clock)
  if (file.target !== undefined) await prune(file.target)

  async function rotate(target: string): Promise<void> {
    const nanos = BigInt(Math.round(clock() * 1000)) * 1000n
    lastNanos = nanos > lastNanos ? nanos : lastNanos + 1000n
    await rename(target, rotatedNames(target, LOG_EXTENSION).pathAt(lastNanos)).catch((error: unknown) => {
      // The file may have been moved or deleted.
      if (codeOf(error) !== 'ENOENT') throw error
    })
    await prune(target)
    await reopen()
  }

  async function reopen(): Promise<void> {
    const { handle } = file
    mustReopen = false
    file = await openActive(active, clock)
    await handle.close()
  }

  function prune(target: string): Promise<void> {
    return pruneRotated(rotatedNames(target, LOG_EXTENSION), maxFiles).catch(warn('failed to delete an old log file'))
  }

  /** If the directory is missing or not writable, the open file stays in use. */
  async function write(lines: Uint8Array[]): Promise<void> {
    if (mustReopen) await reopen().catch(warn('failed to reopen the log file'))
    for (let from = 0; from < lines.length;) {
      const isFull = rotateBytes > 0 && file.bytes >= rotateBytes
      const isDue = isFull || clock() - file.since >= rotateMs
      if (isDue && file.target !== undefined)
        await rotate(file.target).catch(warn('failed to rotate the log file, so it keeps growing'))
      let room = rotateBytes > file.bytes ? rotateBytes - file.bytes : Number.POSITIVE_INFINITY
      const start = from
      while (from < lines.length && room > 0) room -= lines[from++]!.length
      file.bytes += await writeLines(file, lines.slice(start, from), writeFailed)
    }
  }

  const resumed = (lines: number) => log.warn('dropped log lines while the disk was too slow', { path: active, lines })
  const queue = new LineQueue<Uint8Array>({ path: dirname(active), log, write, dropped, resumed })
  const cancelAtExit = queue.writeAtExit(() => file)
  return {
    write: (line) => queue.write(Buffer.from(`${line}\n`)),
    reopen() {
      mustReopen = true
      queue.wake()
    },
    ...queuedOutput(queue, resumed),
    async close() {
      if (!(await queue.flush(FLUSH_MS))) return
      cancelAtExit()
      await file.handle.close()
    },
  }
}

async function openActive(path: string, clock: () => number): Promise<ActiveFile> {
  try {
    const handle = await open(path, 'a', MODE)
    const { size, birthtimeMs } = await handle.stat()
    const target = await regularFileAt(path)
    const isTorn = target !== undefined && (await endsMidLine(target, size))
    // An existing file keeps its age, so that agents that restart daily still rotate.
    return { handle, fd: handle.fd, isTorn, target, since: size === 0 ? clock() : birthtimeMs || clock(), bytes: size }
  } catch (error) {
    throw new Error(`Failed to setup logging: ${openError(error, path)}`, { cause: error })
  }
}
