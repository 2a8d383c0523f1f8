/**
 * The queue in front of every log on a disk: the log file, the audit log, and standard output that is redirected to a
 * file. No caller waits for the disk. One batch is written at a time, so a hung disk holds one thread of the pool per
 * file. Lines beyond a bound are dropped and counted.
 */
import { LINE_QUEUE_BYTES_MAX } from '../../base/limits/table.ts'
import type { Log } from '../../base/logging/log.ts'
import type { Millis } from '../../base/text/units.ts'
import { settledWithin } from '../sleep.ts'
import { HangWatch, SYSTEM_CLOCK } from './hang-watch.ts'

// Not an `import`: every command loads this module (see main/main.ts).
const { write } = process.getBuiltinModule('node:fs')

/** How long an exit or a reload waits for a log. */
export const FLUSH_MS: Millis = 1_000
/** How long an exit waits for a reader that keeps reading. For one that does not, it waits `FLUSH_MS`. */
export const FLUSH_MS_MAX: Millis = 5_000
/** Enough for a thread of the pool to write a batch to the page cache. */
const BATCH_MS: Millis = 50

/** What an output has not written. A restart hands it to the next program, which may be another version. */
export interface Backlog<Line = Uint8Array> {
  lines: Line[]
  /** The number of further lines that are lost, and have not been reported. */
  lost: number
}

export interface QueuedOutput {
  /** Waits for the queued lines, but not for a disk or a reader that hangs. */
  flush(): Promise<unknown>
  /** Empties the queue. */
  take(): Backlog
  /** Continues with what `take` returned in the previous program. */
  restore(backlog: Backlog): void
}

export interface LineQueueOptions<Line> {
  /** Named in `log` when the disk hangs. */
  path: string
  log: Log
  /** Must not reject. The batch is empty after `wake`. */
  write(batch: Line[]): Promise<void>
  /** Called for each line that is dropped. */
  dropped?: (() => void) | undefined
  /** Called when lines are accepted again, with the number that were dropped. */
  resumed(lines: number): void
}

export class LineQueue<Line extends string | Uint8Array> {
  readonly #options: LineQueueOptions<Line>
  readonly #watch: HangWatch
  #waiting: Line[] = []
  #bytes = 0
  #dropped = 0
  #batchLines = 0
  #isDue = false
  #isWriting = false
  #written: Promise<void> = Promise.resolve()

  constructor(options: LineQueueOptions<Line>) {
    this.#options = options
    this.#watch = new HangWatch(SYSTEM_CLOCK, options.log, options.path)
  }

  write(line: Line): void {
    // Dropping continues until the queue is empty, so that the log has one gap and not many.
    if (this.#dropped > 0 || this.#bytes >= LINE_QUEUE_BYTES_MAX) {
      this.#dropped += 1
      this.#options.dropped?.()
      return
    }
    this.#waiting.push(line)
    this.#bytes += line.length
    this.wake()
  }

  /** Causes another batch, even if no line is waiting. */
  wake(): void {
    this.#isDue = true
    if (this.#isWriting) return
    this.#isWriting = true
    this.#written = this.#writeAll()
  }

  /** @returns whether the lines have reached the kernel in that time */
  flush(waitMs: Millis): Promise<boolean> {
    return settledWithin(SYSTEM_CLOCK, waitMs, this.#written)
  }

  /** Empties the queue. The batch that is being written counts as lost, although a part of it may have arrived. */
  take(): Backlog<Line> {
    const backlog = { lines: this.#waiting.splice(0), lost: this.#dropped + this.#batchLines }
    for (const line of backlog.lines) this.#bytes -= line.length
    this.#dropped = this.#batchLines = 0
    return backlog
  }

  /**
   * Hands the waiting lines to the thread pool if the process exits without a flush, as after an uncaught exception.
   * The exit waits for the pool.
   * @returns a function that cancels this
   */
  writeAtExit(this: LineQueue<Uint8Array>, file: () => LineFile): () => void {
    const onExit = () => {
      if (this.#waiting.length === 0) return
      // The event loop has ended, so the completion of the previous batch cannot be awaited.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BATCH_MS)
      void writeLines(file(), this.#waiting.splice(0))
    }
    process.on('exit', onExit)
    return () => void process.off('exit', onExit)
  }

  async #writeAll(): Promise<void> {
    while (this.#isDue) {
      const batch = this.#waiting
      const bytes = this.#bytes
      this.#waiting = []
      this.#isDue = false
      this.#batchLines = batch.length
      await this.#watch.track(this.#options.write(batch))
      this.#batchLines = 0
      this.#bytes -= bytes
      if (this.#bytes > 0 || this.#dropped === 0) continue
      const lost = this.#dropped
      this.#dropped = 0
      this.#options.resumed(lost)
    }
    this.#isWriting = false
  }
}

/** @param resumed reports the lines that the previous program has lost */
export function queuedOutput(queue: LineQueue<Uint8Array>, resumed: (lines: number) => void): QueuedOutput {
  return {
    flush: () => queue.flush(FLUSH_MS),
    take: () => queue.take(),
    restore({ lines, lost }) {
      for (const line of lines) queue.write(line)
      if (lost > 0) resumed(lost)
    },
  }
}

/** An open file of lines. */
export interface LineFile {
  fd: number
  /** It ends with a partial line, which the next write ends first. */
  isTorn: boolean
}

const NEWLINE = 0x0a

/**
 * Writes at the descriptor's position. An error, such as a full disk, discards the rest and goes to `failed`.
 * @returns the number of bytes written
 */
export function writeLines(
  file: LineFile,
  lines: readonly Uint8Array[],
  failed?: (error: Error) => void,
): Promise<number> {
  const bytes = Buffer.concat(file.isTorn && lines.length > 0 ? [Uint8Array.of(NEWLINE), ...lines] : lines)
  return new Promise((resolve) => {
    const next = (from: number, error?: Error): void => {
      if (from > 0) file.isTorn = error !== undefined && bytes[from - 1] !== NEWLINE
      if (error !== undefined) failed?.(error)
      if (error !== undefined || from === bytes.length) resolve(from)
      else write(file.fd, bytes, from, (error, written) => (error === null ? next(from + written) : next(from, error)))
    }
    next(0)
  })
}
