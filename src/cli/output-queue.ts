/**
 * Standard output and error of the commands that serve others. A reader that stalls, such as journald or a terminal
 * after Ctrl-S, must not stop them, nor must a hung disk: lines are queued within a bound, and dropped beyond it.
 */

import { attempt } from '../base/attempt.ts'
import { codeOf } from '../base/errno.ts'
import type { Log } from '../base/logging/log.ts'
import { LineQueue, type QueuedOutput, queuedOutput, writeLines } from '../host/disk/line-queue.ts'
import { loadLibc, socketOption } from '../host/net/libc.ts'
import { isWindows } from '../host/process/platform/os.ts'
import { type OutputLosses, StreamQueue, type StreamWriter } from './stream-queue.ts'

const { fstatSync, readFileSync, readlinkSync, writeSync } = process.getBuiltinModule('node:fs')

export interface QueuedFile extends QueuedOutput {
  write(line: Uint8Array): void
}

export type Output = StreamQueue | QueuedFile

export type Outputs = Partial<Record<1 | 2, Output | undefined>>

export interface Redirectable {
  /** Makes `out` and `err` write to these queues. Commands call `stopBlocking`. */
  writeThrough?(outputs: Outputs): void
}

/**
 * Makes `io.out` and `io.err` queue their lines from now on, if they are those of the process.
 * @param log receives the report of a gap in the output
 * @param dropped called for each line that is dropped
 */
export function stopBlocking(io: Redirectable, log: Log, dropped?: () => void): Outputs {
  if (io.writeThrough === undefined) return {}
  const outputs = queueOutputs(log, dropped)
  io.writeThrough(outputs)
  return outputs
}

/** A descriptor without a queue, such as /dev/null, is written directly. */
function queueOutputs(log: Log, dropped?: () => void): Outputs {
  const resumed = (lines: number) => log.warn('dropped log lines while their reader was stalled', { lines })
  const queue = (fd: 1 | 2, losses: OutputLosses) =>
    statOf(fd)?.isFile() ? queueFile(fd, log, losses) : queueStream(fd, losses)
  // With `2>&1`, one queue keeps the lines whole and in order.
  const isShared = isOpenAs(1, statOf(2))
  const err = isShared ? undefined : queue(2, { dropped, resumed })
  const unreported = (lines: number) => err?.write(Buffer.from(`==> dropped ${lines} lines of standard output\n`))
  const out = queue(1, { dropped, resumed, unreported })
  return { 1: out, 2: isShared ? out : err }
}

export function isOpenAs(fd: 1 | 2, file: { dev: bigint; ino: bigint } | undefined): boolean {
  const open = statOf(fd)
  return file !== undefined && file.dev === open?.dev && file.ino === open.ino
}

const statOf = (fd: number) => attempt(() => fstatSync(fd, { bigint: true }))

function queueFile(fd: 1 | 2, log: Log, losses: OutputLosses): QueuedFile {
  const path = attempt(() => readlinkSync(`/proc/self/fd/${fd}`)) ?? `standard ${fd === 1 ? 'output' : 'error'}`
  const file = { fd, isTorn: false }
  const write = async (lines: Uint8Array[]) => void (await writeLines(file, lines))
  const queue = new LineQueue<Uint8Array>({ path, log, write, ...losses })
  queue.writeAtExit(() => file)
  return { write: (line) => queue.write(line), ...queuedOutput(queue, losses.resumed) }
}

/** Undefined on Windows, which has no non-blocking writes. */
function queueStream(fd: 1 | 2, losses: OutputLosses): StreamQueue | undefined {
  const writer = isWindows ? undefined : nonBlockingWriter(fd)
  if (writer === undefined) return undefined
  const queue = new StreamQueue(writer, losses)
  process.on('exit', () => queue.finish())
  return queue
}

/** The part of Node's internal stream handle that is used. Without it, writes block. */
interface StreamHandle {
  setBlocking?(blocking: boolean): number
}

/**
 * The descriptor is non-blocking only during a write. Other processes share the mode: they do not expect it, and each
 * child that inherits the descriptor resets it.
 */
function nonBlockingWriter(fd: 1 | 2): StreamWriter | undefined {
  const handle: StreamHandle | undefined = Reflect.get(fd === 1 ? process.stdout : process.stderr, '_handle')
  const setBlocking = handle?.setBlocking?.bind(handle)
  if (setBlocking === undefined) return undefined
  setBlocking(true)
  return {
    makeRoom: (bytes) => enlargeBuffer(fd, bytes),
    tryWrite(bytes) {
      setBlocking(false)
      try {
        return writeSync(fd, bytes)
      } catch (error) {
        return codeOf(error) === 'EAGAIN' ? 0 : undefined
      } finally {
        setBlocking(true)
      }
    },
  }
}

const [F_SETPIPE_SZ, F_GETPIPE_SZ] = [1031, 1032]
const [SOL_SOCKET, SO_SNDBUF] = [1, 7]
/** A full socket may exceed its size by one segment. */
const SEGMENT_BYTES = 64 * 1024

/** Needs `node:ffi`. Has no effect on a terminal, or beyond the system's limits. */
function enlargeBuffer(fd: number, bytes: number): void {
  const libc = loadLibc()
  if (libc === undefined) return
  const pipeBytes = libc.fcntl(fd, F_GETPIPE_SZ, 0)
  if (pipeBytes > 0) return void libc.fcntl(fd, F_SETPIPE_SZ, pipeBytes + bytes)
  // The kernel doubles the size that is set (socket(7)).
  const size = (socketOption(libc, fd, SOL_SOCKET, SO_SNDBUF) ?? Number.POSITIVE_INFINITY) / 2
  // A privileged parent, such as systemd, may have exceeded the limit. Setting any size would then shrink the buffer.
  const canGrow = size < Number(attempt(() => readFileSync('/proc/sys/net/core/wmem_max', 'latin1')))
  const larger = Int32Array.of(size + bytes + SEGMENT_BYTES)
  if (canGrow) libc.setsockopt(fd, SOL_SOCKET, SO_SNDBUF, larger, larger.byteLength)
}
