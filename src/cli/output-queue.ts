/**
 * Standard output and error of the commands that serve others. A reader that stalls, such as journald or a terminal
 * after Ctrl-S, must not stop them, nor must a hung disk: lines are queued within a bound, and dropped beyond it.
 */

import { attempt } from '../base/attempt.ts'
import { codeOf } from '../base/errno.ts'
import type { Log } from '../base/logging/log.ts'
import type { Millis } from '../base/text/units.ts'
import { FLUSH_MS, LineQueue, writeLines } from '../host/disk/line-queue.ts'
import { isWindows } from '../host/process/platform/os.ts'

const { fstatSync, readlinkSync, writeSync } = process.getBuiltinModule('node:fs')

export const QUEUE_BYTES_MAX = 4 * 1024 * 1024
const RETRY_MS: Millis = 10
/** How long the process waits for the reader before it exits. */
const EXIT_WAIT_MS: Millis = 1_000

export interface OutputLosses {
  /** Called for each line that is dropped. */
  dropped?: (() => void) | undefined
  /** Called when the reader has caught up, with the number of lines that it has missed. */
  resumed(lines: number): void
}

export interface Output {
  write(line: Uint8Array): void
  flush?(): Promise<unknown>
}

export type Outputs = Partial<Record<1 | 2, Output | undefined>>

/** A descriptor without a queue, such as /dev/null, is written directly. */
export function queueOutputs(log: Log, dropped?: () => void): Outputs {
  const resumed = (lines: number) => log.warn('dropped log lines while their reader was stalled', { lines })
  const queue = (fd: 1 | 2) =>
    fileOf(fd) === undefined ? queueStream(fd, { dropped, resumed }) : queueFile(fd, log, { dropped, resumed })
  const out = queue(1)
  // With `2>&1`, one queue keeps the lines in order.
  return { 1: out, 2: fileOf(1) !== undefined && fileOf(1) === fileOf(2) ? out : queue(2) }
}

/** @returns the identity of a regular file */
function fileOf(fd: number): string | undefined {
  const found = attempt(() => fstatSync(fd, { bigint: true }))
  return found?.isFile() ? `${found.dev} ${found.ino}` : undefined
}

function queueFile(fd: 1 | 2, log: Log, losses: OutputLosses): Output {
  const path = attempt(() => readlinkSync(`/proc/self/fd/${fd}`)) ?? `standard ${fd === 1 ? 'output' : 'error'}`
  const write = async (lines: Uint8Array[]) => void (await writeLines(fd, lines))
  const queue = new LineQueue<Uint8Array>({ path, log, write, ...losses })
  queue.writeAtExit(() => fd)
  return { write: (line) => queue.write(line), flush: () => queue.flush(FLUSH_MS) }
}

/** @returns the number of bytes written; 0 if the reader is behind */
export type TryWrite = (bytes: Uint8Array) => number

export interface OutputQueue {
  write(line: Uint8Array): void
  /** Writes what the reader accepts now. @returns whether the queue is empty */
  drain(): boolean
}

/** Undefined on Windows, which has no non-blocking writes. */
function queueStream(fd: 1 | 2, losses: OutputLosses): OutputQueue | undefined {
  const tryWrite = isWindows ? undefined : nonBlockingWriter(fd)
  if (tryWrite === undefined) return undefined
  const queue = makeOutputQueue(tryWrite, losses)
  process.on('exit', () => {
    const deadline = performance.now() + EXIT_WAIT_MS
    const never = new Int32Array(new SharedArrayBuffer(4))
    while (!queue.drain() && performance.now() < deadline) Atomics.wait(never, 0, 0, 1)
  })
  return queue
}

export function makeOutputQueue(tryWrite: TryWrite, losses: OutputLosses): OutputQueue {
  /** Holds the bytes from `start` to `end`. Allocated only while the reader is behind. */
  let backlog: Buffer | undefined
  let start = 0
  let end = 0
  let dropped = 0
  let retry: NodeJS.Timeout | undefined

  function write(line: Uint8Array): void {
    const written = backlog === undefined ? tryWrite(line) : 0
    if (written === line.length) return
    // Dropping continues until the queue is empty, so that the log has one gap and not many.
    if (written === 0 && (dropped > 0 || end - start + line.length > QUEUE_BYTES_MAX)) {
      dropped += 1
      losses.dropped?.()
    } else enqueue(line.subarray(written))
    retry ??= setInterval(drain, RETRY_MS).unref()
  }

  function enqueue(bytes: Uint8Array): void {
    backlog ??= Buffer.allocUnsafeSlow(Math.max(QUEUE_BYTES_MAX, bytes.length))
    if (end + bytes.length > backlog.length) {
      backlog.copyWithin(0, start, end)
      end -= start
      start = 0
    }
    backlog.set(bytes, end)
    end += bytes.length
  }

  function drain(): boolean {
    if (backlog !== undefined) start += tryWrite(backlog.subarray(start, end))
    if (start < end) return false
    clearInterval(retry)
    const lost = dropped
    ;[backlog, retry, start, end, dropped] = [undefined, undefined, 0, 0, 0]
    if (lost > 0) losses.resumed(lost)
    return backlog === undefined
  }

  return { write, drain }
}

/** The part of Node's internal stream handle that is used. Without it, writes block. */
interface StreamHandle {
  setBlocking?(blocking: boolean): number
}

/**
 * The descriptor is non-blocking only during a write. Other processes share the mode: they do not expect it, and each
 * child that inherits the descriptor resets it.
 */
function nonBlockingWriter(fd: 1 | 2): TryWrite | undefined {
  const handle: StreamHandle | undefined = Reflect.get(fd === 1 ? process.stdout : process.stderr, '_handle')
  const setBlocking = handle?.setBlocking?.bind(handle)
  if (setBlocking === undefined) return undefined
  setBlocking(true)
  return (bytes) => {
    setBlocking(false)
    try {
      return writeSync(fd, bytes)
    } catch (error) {
      // After any other error, such as a closed pipe, the output is discarded.
      return codeOf(error) === 'EAGAIN' ? 0 : bytes.length
    } finally {
      setBlocking(true)
    }
  }
}
