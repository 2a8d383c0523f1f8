/**
 * Decides whether a converted server may have voted. The conversion of a take-over leaves a marker. The server removes
 * it just before it opens its Raft log, and a take-over that gives up renames it. Only one of them can succeed, so
 * Consul never returns to its old data after a vote. A directory without the marker counts as started.
 */
import { access, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { rename, syncFolder } from '../process/platform/files.ts'
import { DiskError, hasCode } from './error.ts'
import { writeFileDurably } from './files.ts'

const UNSTARTED = 'proconsul.unstarted'
const ABANDONED = 'proconsul.abandoned'

export const markUnstarted = (folder: string) => writeFileDurably(join(folder, UNSTARTED), new Uint8Array())

/** The point of no return. @throws DiskError if the take-over has been given up */
export async function recordFirstStart(folder: string): Promise<void> {
  if (await succeedsUnlessMissing(unlink(join(folder, UNSTARTED)))) await syncFolder(folder)
  if (await isAbandoned(folder))
    throw new DiskError('foreign', `data directory "${folder}" is from a take-over that was given up: run that again`)
}

/** @returns whether no server has opened this directory's log, and none ever will */
export async function preventFirstStart(folder: string): Promise<boolean> {
  if (await succeedsUnlessMissing(rename(join(folder, UNSTARTED), join(folder, ABANDONED)))) await syncFolder(folder)
  return isAbandoned(folder)
}

const isAbandoned = (folder: string) => succeedsUnlessMissing(access(join(folder, ABANDONED)))

async function succeedsUnlessMissing(call: Promise<void>): Promise<boolean> {
  try {
    await call
    return true
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return false
    throw error
  }
}
