/** All that the log wants of a disk: one folder of files. */
import type { Cancel } from '../host.ts'

export interface LogFiles {
  /** For people. */
  readonly path: string
  /** What it does not name will not come back. */
  list(): Promise<string[]>
  read(name: string): Promise<Uint8Array>
  /**
   * Makes a file of `bytes` bytes: `head`, then `fill` again and again. It resolves when all of it is durable, with its
   * name; a crash leaves all of it or nothing that `list` names, and so does a failure.
   */
  create(name: string, head: Uint8Array, fill: Uint8Array, bytes: number): Promise<void>
  /** For writing. */
  open(name: string): Promise<LogFile>
  /** May come back after a power cut, until the next `list` or `create`. */
  remove(name: string): Promise<void>
  /** Bytes available on the file system; undefined if it does not report them. */
  freeBytes?(): Promise<number | undefined>
  random(bytes: number): Uint8Array
  wake(afterMs: number, run: () => void): Cancel
}

export interface LogFile {
  /** Over what is there, within the file. Resolves when durable; the bytes must not change until then. */
  write(at: number, bytes: Uint8Array): Promise<void>
  /** Of what anybody wrote, as far as the system still means to store it. */
  sync(): Promise<void>
  close(): Promise<void>
}
