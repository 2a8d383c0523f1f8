/** Performs the changes that files.ts has queued, one at a time, on a disk that may fail or hang. */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { DiskError } from '../../host/disk/error.ts'
import { DiskHung } from '../../host/disk/hang-watch.ts'
import { HUNG_FILES_MAX } from '../../host/disk/watched-disk.ts'
import type { Disk } from '../../host/host.ts'
import { type Contents, Journal, onlyRemoves } from './journal.ts'
import { readFiles } from './read-files.ts'

export type SmallFiles = Pick<Disk, 'listFiles' | 'readFile' | 'writeFile' | 'removeFile'>
export type Failure = { error: unknown } | undefined

export interface FileWriter {
  read(): ReturnType<typeof readFiles>
  configure(services: string[]): void
  commit(definitions: Contents): Promise<Failure>
  /** Only logs an error. */
  putStates(states: Contents): Promise<void>
  /** Keeps a transaction that hangs from continuing after the directory has been unlocked. */
  close(): void
}

/** @param onHang returns the function to call when the disk responds again */
export function fileWriter(disk: SmallFiles, log: Log, onHang: (error: DiskHung) => () => void): FileWriter {
  const journal = new Journal({ get, put })
  /** Removals that failed. Unlike a registration, a deregistration stays in effect, so they are tried again. */
  const unremoved: Contents = new Map()
  /** The files that may exist, once they have been listed. No other needs to be read or removed. */
  let existing: Set<string> | undefined
  let isClosed = false

  async function commit(contents: Contents): Promise<undefined> {
    if (unremoved.size > 0) await journal.commit(unremoved).then(() => unremoved.clear(), report)
    if (onlyRemoves(contents) && unremoved.size < HUNG_FILES_MAX) {
      for (const name of contents.keys()) unremoved.set(name, null)
    }
    await journal.commit(contents)
    for (const name of contents.keys()) unremoved.delete(name)
  }

  function report(error: unknown): Failure {
    // A hang is logged once, where it is detected.
    if (!(error instanceof DiskHung) && !isClosed)
      log.error('failed to write to the data directory', { error: messageOf(error) })
    return { error }
  }

  async function get(name: string): Promise<string | null> {
    if (existing?.has(name) === false) return null
    try {
      const bytes = await outlastHang(disk.readFile(name))
      return bytes === undefined ? null : Buffer.from(bytes).toString()
    } catch (error) {
      // A file that cannot be decrypted can still be replaced or removed.
      if (error instanceof DiskError && error.kind === 'corrupt') return ''
      throw error
    }
  }

  async function put(name: string, text: string | null): Promise<void> {
    if (isClosed) throw new DiskError('io', 'the data directory is closed')
    if (text !== null) {
      existing?.add(name)
      await outlastHang(disk.writeFile(name, Buffer.from(text)))
    } else if (existing?.has(name) !== false) {
      await outlastHang(disk.removeFile(name))
      existing?.delete(name)
    }
  }

  /** A transaction must know the outcome of each operation, so only the requests stop waiting. */
  async function outlastHang<T>(operation: Promise<T>): Promise<T> {
    try {
      return await operation
    } catch (error) {
      if (!(error instanceof DiskHung) || error.outcome === undefined) throw error
      // The disk may hang again while the operation is still queued.
      return outlastHang((error.outcome as Promise<T>).finally(onHang(error)))
    }
  }

  return {
    async read() {
      const found = await readFiles(disk, await journal.load(), log)
      existing = found.listed
      return found
    },
    configure(services) {
      journal.configured = new Set(services)
    },
    commit: (definitions) => commit(definitions).catch(report),
    async putStates(states) {
      for (const [name, text] of states) await put(name, text).catch(report)
    },
    close() {
      isClosed = true
    },
  }
}
