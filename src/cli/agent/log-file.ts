/**
 * The agent's log file, with rotation. The active file always has the configured name and is appended to across
 * restarts. When it reaches its size or age limit it is renamed with a timestamp, and the oldest rotated files are
 * deleted. Write errors never stop the agent. Source: Consul's logging/logfile.go.
 */

import { closeSync, existsSync, fstatSync, openSync, readdirSync, renameSync, rmSync, writeSync } from 'node:fs'
import { basename, dirname, extname, join } from 'node:path'
import { openError } from '../../base/errno.ts'
import { endsWithSeparator } from '../../host/process/platform/files.ts'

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
}

export interface LogFile {
  write(line: string): void
  /** Opens the path again, after another program has rotated the file. Keeps the open file if that fails. */
  reopen(): void
  close(): void
}

const DAY_MS = 86_400_000
const DEFAULT_NAME = 'consul.log'
const MODE = 0o640

/** @throws Error when the file cannot be opened */
export function openLogFile(options: LogFileOptions): LogFile {
  const { path, rotateBytes, maxFiles, clock } = options
  const folder = endsWithSeparator(path) ? path : dirname(path)
  const name = endsWithSeparator(path) ? DEFAULT_NAME : basename(path)
  const active = join(folder, name)
  const extension = extname(name) || '.log'
  const stem = name.endsWith(extension) ? name.slice(0, -extension.length) : name
  const rotateMs = options.rotateMs || DAY_MS
  let lastNanos = 0n
  let file = open()
  prune()

  function open(): { fd: number; since: number; bytes: number } {
    try {
      const fd = openSync(active, 'a', MODE)
      const { size, birthtimeMs } = fstatSync(fd)
      // An existing file keeps its age, so that agents that restart daily still rotate.
      return { fd, since: size === 0 ? clock() : birthtimeMs || clock(), bytes: size }
    } catch (error) {
      throw new Error(`Failed to setup logging: ${openError(error, active)}`, { cause: error })
    }
  }

  function rotate(): void {
    const nanos = BigInt(Math.round(clock() * 1000)) * 1000n
    lastNanos = nanos > lastNanos ? nanos : lastNanos + 1000n
    // The file may have been moved or deleted.
    if (existsSync(active)) renameSync(active, join(folder, `${stem}-${lastNanos}${extension}`))
    prune()
    reopen()
  }

  function reopen(): void {
    const { fd } = file
    file = open()
    closeSync(fd)
  }

  /** Deletes the oldest rotated files. Their names have equal length, so they sort by time. */
  function prune(): void {
    if (maxFiles === 0) return
    const old = readdirSync(folder).filter(isRotated).sort()
    const stale = maxFiles < 0 ? old.length : old.length - maxFiles
    for (const one of old.slice(0, Math.max(0, stale))) rmSync(join(folder, one), { force: true })
  }

  function isRotated(one: string): boolean {
    return (
      one.startsWith(`${stem}-`) &&
      one.endsWith(extension) &&
      /^\d+$/.test(one.slice(stem.length + 1, -extension.length))
    )
  }

  return {
    write(line) {
      const bytes = Buffer.from(`${line}\n`)
      const full = rotateBytes > 0 && file.bytes >= rotateBytes
      try {
        if (full || clock() - file.since >= rotateMs) rotate()
      } catch {
        // The directory may be missing or not writable: keep using the open file.
      }
      try {
        // A write may be partial, for example when the disk fills up.
        for (let at = 0; at < bytes.length; ) {
          const written = writeSync(file.fd, bytes, at)
          at += written
          file.bytes += written
        }
      } catch {
        // The disk may be full. Logging to stdout continues.
      }
    },
    reopen() {
      try {
        reopen()
      } catch {
        // As for a rotation.
      }
    },
    close() {
      closeSync(file.fd)
    },
  }
}
