/**
 * Creates a data directory from imported data, before an agent first starts on it. It becomes usable when `finish`
 * resolves; until then a server rejects it because the log is missing.
 */

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Log } from '../../base/logging/log.ts'
import type { SnapshotDisk } from '../host.ts'
import { BEGUN, type ImportedLog, FOLDER as LOG, writeRaftLog } from '../log/open.ts'
import { rename, rm, syncFolder } from '../process/platform/files.ts'
import { DiskError, diskError, hasCode } from './error.ts'
import { type Files, openFiles, UNFINISHED, writeFileDurably } from './files.ts'
import { makeFolders } from './folders.ts'
import { LAYOUT, LAYOUT_FILES_ONLY, writeLayout } from './layout.ts'
import { lockDirectory } from './lock.ts'
import { openSnapshotDisk } from './snapshots.ts'

const FOLDER_MODE = 0o755
/** Ignored when checking that the directory is empty, because every new file system has it. */
export const LOST_AND_FOUND = 'lost+found'

export interface NewData {
  files: Pick<Files, 'write'>
  /** Only for a server. */
  openSnapshots(): Promise<SnapshotDisk>
  /** Call once, after writing the snapshot. */
  writeLog(source: ImportedLog): Promise<void>
  finish(): Promise<void>
  /** Removes everything that was written. */
  discard(): Promise<void>
}

/**
 * The files belong to the user of this process. Root writes another user's directory through claimed-directory.ts.
 * @param isPrivate no agent can reach the directory, so it is not locked
 * @throws DiskError if the directory is not empty
 */
export async function makeData(path: string, log: Log, isPrivate = false): Promise<NewData> {
  const what = `data directory "${path}"`
  const raft = join(path, 'raft')
  const found = await namesIn(path, what)
  if (found !== undefined && found.length > 0) throw notEmptyError(path, found)
  const created = await makeFolders(path, FOLDER_MODE).catch((error: unknown) => {
    throw diskError(what, error)
  })
  const files = openFiles(path)
  const locking = isPrivate ? undefined : lockDirectory(path)
  const lock = await locking?.catch(async (error: unknown) => {
    if (created !== undefined) await rm(created, { recursive: true, force: true })
    throw error
  })
  let hasLog = false

  /**
   * Creates the `raft` directory and the marker file that tells a server that a log should exist, so that it detects a
   * missing one.
   */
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
    async writeLog(source) {
      await prepareRaft()
      await writeRaftLog(join(raft, LOG) + UNFINISHED, source, log)
      hasLog = true
    },
    async finish() {
      try {
        await writeLayout(path, { layout: hasLog ? LAYOUT : LAYOUT_FILES_ONLY })
        if (hasLog) {
          await rename(join(raft, LOG) + UNFINISHED, join(raft, LOG))
          await syncFolder(raft)
        }
      } catch (error) {
        throw diskError(what, error)
      } finally {
        lock?.release()
      }
    },
    async discard() {
      lock?.release()
      if (created !== undefined) await rm(created, { recursive: true, force: true })
      else for (const name of (await namesIn(path, what)) ?? []) await rm(join(path, name), { recursive: true })
    },
  }
}

/** @returns undefined if the directory does not exist */
async function namesIn(path: string, what: string): Promise<string[] | undefined> {
  try {
    return (await readdir(path)).filter((name) => name !== LOST_AND_FOUND).sort()
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined
    throw diskError(what, error)
  }
}

export function notEmptyError(path: string, names: readonly string[]): DiskError {
  const examples = names.length > 3 ? `${names.slice(0, 3).join(', ')} and more` : names.join(', ')
  const problem = `data directory "${path}" is not empty: it holds ${examples}`
  return new DiskError('foreign', `${problem}. Move that away, or choose another directory`)
}
