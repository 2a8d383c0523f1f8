/**
 * A data directory that is filled from elsewhere before an agent first starts on it. What is written counts once `finish`
 * resolves: until then a server refuses the directory, since it misses its log.
 */
import { lchown, readdir, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Log } from '../../base/log.ts'
import type { SnapshotDisk } from '../host.ts'
import { BEGUN, FOLDER as LOG, type WholeLog, writeRaftLog } from '../log/open.ts'
import { DiskError, diskError, hasCode } from './error.ts'
import { type Files, openFiles, syncFolder, UNFINISHED, writeFileDurably } from './files.ts'
import { makeFolders } from './folders.ts'
import { LAYOUT, LAYOUT_OF_FILES, writeLayout } from './layout.ts'
import { lockDirectory } from './lock.ts'
import { openSnapshotDisk } from './snapshots.ts'

const FOLDER_MODE = 0o755
/** Every new file system has it. */
const OF_NOBODY = 'lost+found'

export interface Owner {
  uid: number
  gid: number
}

export interface NewData {
  files: Pick<Files, 'write'>
  /** For a server. */
  openSnapshots(): Promise<SnapshotDisk>
  /** Once, after the snapshot. */
  writeLog(whole: WholeLog): Promise<void>
  finish(): Promise<void>
  /** Leaves the directory as it was found. */
  discard(): Promise<void>
}

/**
 * @param owner of the files, where this process may give them away and the directory is not there yet
 * @throws DiskError when there is something already
 */
export async function makeData(path: string, owner: Owner, log: Log): Promise<NewData> {
  const what = `data directory "${path}"`
  const raft = join(path, 'raft')
  const found = await namesIn(path, what)
  if (found !== undefined && found.length > 0) {
    const some = found.length > 3 ? `${found.slice(0, 3).join(', ')} and more` : found.join(', ')
    throw new DiskError('foreign', `${what} is not empty: it holds ${some}`)
  }
  const made = await makeFolders(path, FOLDER_MODE).catch((error: unknown) => {
    throw diskError(what, error)
  })
  const files = openFiles(path)
  const belongs = made === undefined ? await stat(path) : owner
  const lock = await lockDirectory(path).catch(async (error: unknown) => {
    if (made !== undefined) await rm(made, { recursive: true, force: true })
    throw error
  })
  let hasLog = false

  /** Folders, and the mark by which a server knows that its log is missing. */
  async function prepareRaft(): Promise<void> {
    await makeFolders(raft, FOLDER_MODE)
    await writeFileDurably(join(raft, BEGUN), new Uint8Array())
  }

  return {
    files,
    async openSnapshots() {
      await prepareRaft()
      const folder = join(raft, 'snapshots')
      await makeFolders(folder, FOLDER_MODE)
      return openSnapshotDisk(folder, log)
    },
    async writeLog(whole) {
      await prepareRaft()
      await writeRaftLog(join(raft, LOG) + UNFINISHED, whole, log)
      hasLog = true
    },
    async finish() {
      try {
        await writeLayout(path, { layout: hasLog ? LAYOUT : LAYOUT_OF_FILES })
        if (process.getuid?.() === 0) await giveTo(made ?? path, belongs)
        if (hasLog) {
          await rename(join(raft, LOG) + UNFINISHED, join(raft, LOG))
          await syncFolder(raft)
        }
      } catch (error) {
        throw diskError(what, error)
      } finally {
        lock.release()
      }
    },
    async discard() {
      lock.release()
      if (made !== undefined) await rm(made, { recursive: true, force: true })
      else for (const name of (await namesIn(path, what)) ?? []) await rm(join(path, name), { recursive: true })
    },
  }
}

/** @returns undefined when it is not there */
async function namesIn(path: string, what: string): Promise<string[] | undefined> {
  try {
    return (await readdir(path)).filter((name) => name !== OF_NOBODY).sort()
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined
    throw diskError(what, error)
  }
}

async function giveTo(path: string, { uid, gid }: Owner): Promise<void> {
  await lchown(path, uid, gid)
  if (!(await stat(path)).isDirectory()) return
  for (const name of await readdir(path)) if (name !== OF_NOBODY) await giveTo(join(path, name), { uid, gid })
}
