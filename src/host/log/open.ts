/**
 * The Raft log of a data directory: `raft/log`, a folder of segments (log.ts), and beside it a mark that there has been one,
 * from before anything was acknowledged: a log that is gone is then no new one.
 */
import { execFile } from 'node:child_process'
import { access, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { Log } from '../../base/log.ts'
import type { Index } from '../../base/units.ts'
import type { Entry, HardState } from '../../core/raft/messages.ts'
import { syncFolder, writeFileDurably } from '../disk/files.ts'
import { makeFolders } from '../disk/folders.ts'
import type { LogDisk } from '../host.ts'
import { entryBytes } from './body.ts'
import { openLogFiles } from './files.ts'
import type { Seal } from './format.ts'
import { openLog } from './log.ts'

/** In the folder `raft`. */
export const FOLDER = 'log'
/** As Linux numbers it. */
const BTRFS = 0x9123683e
/** Beside it, once there has been a log. */
export const BEGUN = 'log.begun'
/** Entries hold tokens. */
const FOLDER_MODE = 0o700
/** Of entries that are written at once. */
const SLICE_BYTES = 1 << 20

/**
 * @param raft the folder `raft` of a data directory, which exists
 * @param seal absent: records lie there as they are
 * @throws DiskError
 */
export async function openRaftLog(raft: string, log: Log, seal?: Seal): Promise<LogDisk> {
  const folder = join(raft, FOLDER)
  const mark = join(raft, BEGUN)
  const begun = await exists(mark)
  await prepare(folder)
  const opened = await openLog({ files: openLogFiles(folder), log, seal, begun })
  if (!begun) await writeFileDurably(mark, new Uint8Array())
  return opened
}

export interface WholeLog {
  hardState: HardState
  /** Index of the first entry, or of the one that comes first when there is none yet. */
  first: Index
  /** Without gaps. Only some of them are held at a time. */
  entries: Iterable<Entry> | AsyncIterable<Entry>
}

/**
 * Writes a log from elsewhere. Once it resolves all of it is durable, and the folder may be renamed to `raft/log`.
 * @param folder is made; if it is there, it is empty
 */
export async function writeRaftLog(folder: string, whole: WholeLog, log: Log, seal?: Seal): Promise<void> {
  await prepare(folder)
  const disk = await openLog({ files: openLogFiles(folder), log, seal })
  const write = (entries: Entry[]) => disk.write({ truncateFrom: null, entries, hardState: null, compactTo: null })
  try {
    const { hardState, first } = whole
    await disk.write({ truncateFrom: null, entries: [], hardState, compactTo: first - 1 })
    let slice: Entry[] = []
    let bytes = 0
    for await (const entry of whole.entries) {
      slice.push(entry)
      bytes += entryBytes(entry)
      if (bytes < SLICE_BYTES) continue
      await write(slice)
      slice = []
      bytes = 0
    }
    if (slice.length > 0) await write(slice)
  } finally {
    await disk.close()
  }
}

async function prepare(folder: string): Promise<void> {
  if ((await makeFolders(folder, FOLDER_MODE)) === undefined) return
  await writeInPlace(folder)
  await syncFolder(dirname(folder))
}

/**
 * Btrfs puts what is written over something else in a new place, so that a full disk takes not even what room was made for. It
 * can be told otherwise for the files that a folder will have; records have checksums of their own.
 */
async function writeInPlace(folder: string): Promise<void> {
  try {
    if ((await statfs(folder)).type === BTRFS) await promisify(execFile)('chattr', ['+C', folder])
  } catch {
    // Without that program it works as well, until the disk is full.
  }
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  )
}
