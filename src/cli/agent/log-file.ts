/**
 * The agent's log in a file: always the one that was named, to which each start adds. When it is full or old enough it is
 * renamed after that moment, and a new one begins; the oldest of the renamed ones go. A file that cannot be written never
 * ends the agent. Source: Consul's logging/logfile.go.
 */

import { closeSync, existsSync, fstatSync, openSync, readdirSync, renameSync, rmSync, writeSync } from 'node:fs'
import { basename, dirname, extname, join } from 'node:path'
import { openError } from '../../base/system-words.ts'

export interface LogFileOptions {
  /** With a final slash, a folder. */
  path: string
  /** 0: whatever the size. */
  rotateBytes: number
  /** 0: a day. */
  rotateMs: number
  /** Old files that are kept: 0 for all, below 0 for none. */
  maxFiles: number
  /** Wall time in milliseconds, with fractions. */
  clock(): number
}

export interface LogFile {
  write(line: string): void
  close(): void
}

const DAY_MS = 86_400_000
const DEFAULT_NAME = 'consul.log'
const MODE = 0o640

/** @throws Error when the file cannot be opened */
export function openLogFile(options: LogFileOptions): LogFile {
  const { path, rotateBytes, maxFiles, clock } = options
  const folder = path.endsWith('/') ? path : dirname(path)
  const name = path.endsWith('/') ? DEFAULT_NAME : basename(path)
  const active = join(folder, name)
  const ending = extname(name) || '.log'
  const stem = name.endsWith(ending) ? name.slice(0, -ending.length) : name
  const rotateMs = options.rotateMs || DAY_MS
  let lastNanos = 0n
  let file = open()
  prune()

  function open(): { fd: number; since: number; bytes: number } {
    try {
      const fd = openSync(active, 'a', MODE)
      const { size, birthtimeMs } = fstatSync(fd)
      // What earlier starts wrote is as old as it is: agents that start daily rotate, too.
      return { fd, since: size === 0 ? clock() : birthtimeMs || clock(), bytes: size }
    } catch (error) {
      throw new Error(`Failed to setup logging: ${openError(error, active)}`, { cause: error })
    }
  }

  function rotate(): void {
    const nanos = BigInt(Math.round(clock() * 1000)) * 1000n
    lastNanos = nanos > lastNanos ? nanos : lastNanos + 1000n
    // Somebody may have taken it away already.
    if (existsSync(active)) renameSync(active, join(folder, `${stem}-${lastNanos}${ending}`))
    prune()
    const { fd } = file
    file = open()
    closeSync(fd)
  }

  /** The names are as long as one another, so their order is that of their times. */
  function prune(): void {
    if (maxFiles === 0) return
    const old = readdirSync(folder).filter(isRotated).sort()
    const stale = maxFiles < 0 ? old.length : old.length - maxFiles
    for (const one of old.slice(0, Math.max(0, stale))) rmSync(join(folder, one), { force: true })
  }

  function isRotated(one: string): boolean {
    return (
      one.startsWith(`${stem}-`) && one.endsWith(ending) && /^\d+$/.test(one.slice(stem.length + 1, -ending.length))
    )
  }

  return {
    write(line) {
      const bytes = Buffer.from(`${line}\n`)
      const full = rotateBytes > 0 && file.bytes >= rotateBytes
      try {
        if (full || clock() - file.since >= rotateMs) rotate()
      } catch {
        // The folder may be gone, or ours no more: what is open goes on.
      }
      try {
        // A write may be short, as when the disk fills up.
        for (let at = 0; at < bytes.length; ) {
          const written = writeSync(file.fd, bytes, at)
          at += written
          file.bytes += written
        }
      } catch {
        // The disk may be full: the log on standard output goes on.
      }
    },
    close() {
      closeSync(file.fd)
    },
  }
}
