/** The file system interface that the WAL needs: one directory of files. */
import type { Cancel } from '../host.ts'

export interface LogFiles {
  /** For messages. */
  readonly path: string
  /** Lists the files. A file that is not listed cannot reappear after a crash. */
  list(): Promise<string[]>
  read(name: string): Promise<Uint8Array>
  /**
   * Atomically and durably creates a file of `bytes` bytes: `head`, followed by repetitions of `fill`. After a crash or
   * a failure, `list` shows either the complete file or nothing.
   */
  create(name: string, head: Uint8Array, fill: Uint8Array, bytes: number): Promise<void>
  /** Opens a file for writing. */
  open(name: string): Promise<LogFile>
  /** The file may reappear after a power loss, until the next `list` or `create`. */
  remove(name: string): Promise<void>
  /** Bytes available on the file system; undefined if it does not report them. */
  freeBytes?(): Promise<number | undefined>
  random(bytes: number): Uint8Array
  wake(afterMs: number, run: () => void): Cancel
}

export interface LogFile {
  /** Overwrites or appends bytes, and resolves when they are durable. The buffer must not change until then. */
  write(at: number, bytes: Uint8Array): Promise<void>
  /** fdatasync: flushes the dirty pages of the file, including those of other writers. */
  sync(): Promise<void>
  close(): Promise<void>
}
