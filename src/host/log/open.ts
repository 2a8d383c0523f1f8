/**
 * Opens the Raft log of a data directory: the segments in `raft/log` (log.ts), and a marker file next to it. The marker
 * is written before anything is acknowledged, so that a missing log is not mistaken for a new one. Its text says that
 * the log has a tail marker.
 */

import { execFile } from 'node:child_process'
import { readFile, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index } from '../../base/text/units.ts'
import type { Entry, HardState } from '../../core/raft/messages.ts'
import { diskError, hasCode } from '../disk/error.ts'
import { writeFileDurably } from '../disk/files.ts'
import { makeFolders } from '../disk/folders.ts'
import type { LogDisk } from '../host.ts'
import { syncFolder } from '../process/platform/files.ts'
import { entryBytes } from './body.ts'
import { openLogFiles } from './files.ts'
import type { RecordCipher } from './format.ts'
import { openLog } from './log.ts'
import type { MarkerWitness } from './tail-marker.ts'

/** Relative to the `raft` directory. */
export const FOLDER = 'log'
/** File system type in Linux's statfs. */
const BTRFS = 0x9123683e
/** Marker file in the `raft` directory, present once a log has existed. */
export const BEGUN = 'log.begun'
/** The texts of that file once the log has a tail marker. Earlier releases leave it empty, and ignore its text. */
const MARKED_PLAIN = 'TAIL\n'
const MARKED_SEALED = 'TAIL encrypted\n'
/** Owner only, because entries contain tokens. */
const FOLDER_MODE = 0o700
/** Approximate size of each write during an import. */
const IMPORT_BATCH_BYTES = 1 << 20

/**
 * @param raft the existing `raft` directory of a data directory
 * @param seal omit to store records unencrypted
 * @throws DiskError
 */
export async function openRaftLog(raft: string, log: Log, seal?: RecordCipher): Promise<LogDisk> {
  const folder = join(raft, FOLDER)
  const marker = join(raft, BEGUN)
  const text = await readBegun(marker)
  let isWritten = text !== undefined
  const witness: MarkerWitness = {
    sealed: text === MARKED_PLAIN || text === MARKED_SEALED ? text === MARKED_SEALED : undefined,
    async record(sealed) {
      try {
        await writeFileDurably(marker, new TextEncoder().encode(sealed ? MARKED_SEALED : MARKED_PLAIN))
        isWritten = true
      } catch (error) {
        // A full disk must not prevent startup. The next start tries again.
        log.warn('failed to record that the raft log has a tail marker', { path: marker, error: messageOf(error) })
      }
    },
  }
  await prepare(folder)
  const opened = await openLog({ files: openLogFiles(folder), log, seal, mustExist: text !== undefined, witness })
  if (!isWritten) await writeFileDurably(marker, new Uint8Array())
  return opened
}

export interface ImportedLog {
  hardState: HardState
  /** Index of the first entry, or of the next one if the log is empty. */
  first: Index
  /** Contiguous entries. They are streamed rather than held in memory. */
  entries: Iterable<Entry> | AsyncIterable<Entry>
}

/**
 * Imports a log. When this resolves everything is durable, and the directory can be renamed to `raft/log`.
 * @param folder is created if missing, and must otherwise be empty
 */
export async function writeRaftLog(folder: string, source: ImportedLog, log: Log, seal?: RecordCipher): Promise<void> {
  await prepare(folder)
  const disk = await openLog({ files: openLogFiles(folder), log, seal })
  const write = (entries: Entry[]) => disk.write({ truncateFrom: null, entries, hardState: null, compactTo: null })
  try {
    const { hardState, first } = source
    await disk.write({ truncateFrom: null, entries: [], hardState, compactTo: first - 1 })
    let batch: Entry[] = []
    let bytes = 0
    for await (const entry of source.entries) {
      batch.push(entry)
      bytes += entryBytes(entry)
      if (bytes < IMPORT_BATCH_BYTES) continue
      await write(batch)
      batch = []
      bytes = 0
    }
    if (batch.length > 0) await write(batch)
  } finally {
    await disk.close()
  }
}

async function prepare(folder: string): Promise<void> {
  if ((await makeFolders(folder, FOLDER_MODE)) === undefined) return
  await disableCopyOnWrite(folder)
  await syncFolder(dirname(folder))
}

/**
 * Btrfs is copy-on-write, so on a full disk even writes to preallocated space fail. `chattr +C` disables that for new
 * files in the directory. It also disables data checksums, but records have their own.
 */
async function disableCopyOnWrite(folder: string): Promise<void> {
  try {
    if ((await statfs(folder)).type === BTRFS) await promisify(execFile)('chattr', ['+C', folder])
  } catch {
    // Without chattr the log still works, except on a full disk.
  }
}

async function readBegun(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8')
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined
    throw diskError(`raft log "${path}"`, error)
  }
}
