/**
 * Brings the Raft log of a data directory to where this version looks for it, and to the encryption that is set: `raft/log`,
 * a folder. Whatever is to change is written anew beside it and then renamed, so a crash leaves the log as it was before or
 * as it is to be, and the next start goes on from there.
 */
import { open, readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Log } from '../../base/log.ts'
import type { Sealing } from '../encryption/sealed-files.ts'
import { decodeSegmentHeader, SEGMENT_HEADER_BYTES } from '../log/format.ts'
import { FOLDER, openRaftLog, type WholeLog, writeRaftLog } from '../log/open.ts'
import { syncFolder, UNFINISHED } from './files.ts'

const FRESH = `${FOLDER}${UNFINISHED}`
/** The log while another takes its name. It counts if that did not happen. */
const ASIDE = 'log.old'
/** How layout 1 had it: the file, its lock, and the mark that there has been one. */
const OLD_LOG = 'log.mdb'
const OLD_FILES = [OLD_LOG, `${OLD_LOG}-lock`, `${OLD_LOG}.begun`]

export interface LogPlaceParts {
  /** The folder `raft` of the data directory. */
  raft: string
  sealing: Sealing
  /** Called before there is a log that older versions could not read. */
  raise(): Promise<void>
  log: Log
}

/**
 * @returns whether all of it is encrypted as it is set now
 * @throws DiskError
 */
export async function settleLog({ raft, sealing, raise, log }: LogPlaceParts): Promise<boolean> {
  const names = await readdir(raft)
  const path = join(raft, FOLDER)
  if (names.includes(FRESH)) await rm(join(raft, FRESH), { recursive: true })
  if (names.includes(ASIDE)) {
    if (names.includes(FOLDER)) await rm(join(raft, ASIDE), { recursive: true })
    else await rename(join(raft, ASIDE), path)
  }
  const seal = sealing.on ? sealing.vault : undefined
  let settled = true
  if (names.includes(FOLDER) || names.includes(ASIDE)) {
    settled = (await isSealedAs(path, sealing.on)) || (await sealAnew())
  } else if (OLD_FILES.some((name) => names.includes(name))) await upgrade()
  await Promise.all(
    OLD_FILES.filter((name) => names.includes(name)).map((name) => rm(join(raft, name), { force: true })),
  )

  return settled

  async function upgrade(): Promise<void> {
    // Loaded here: few starts need it.
    const { openOldLog } = await import('../old-log/old-log.ts')
    const old = openOldLog(join(raft, OLD_LOG))
    if (old === undefined) return
    try {
      const { hardState, first, last } = old
      log.info('upgrading the raft log', { entries: last - first + 1 })
      await writeAnew({ hardState, first, entries: old.entries() })
    } finally {
      old.close()
    }
  }

  async function sealAnew(): Promise<boolean> {
    const before = await openRaftLog(raft, log, sealing.vault)
    const { hardState, entries, last, lost } = await before.load().finally(() => before.close())
    if (lost !== undefined) {
      // Whoever needs the log decides what to do about it.
      log.warn('the raft log keeps its encryption as it was until it is whole again', { error: lost.why })
      return false
    }
    log.info(sealing.on ? 'encrypting the raft log' : 'decrypting the raft log', { entries: entries.length })
    await writeAnew({ hardState, first: entries[0]?.index ?? last + 1, entries })
    return true
  }

  async function writeAnew(whole: WholeLog): Promise<void> {
    await writeRaftLog(join(raft, FRESH), whole, log, seal)
    await raise()
    const isThere = (await readdir(raft)).includes(FOLDER)
    if (isThere) await rename(path, join(raft, ASIDE))
    await rename(join(raft, FRESH), path)
    await syncFolder(raft)
    if (isThere) await rm(join(raft, ASIDE), { recursive: true })
  }
}

async function isSealedAs(folder: string, on: boolean): Promise<boolean> {
  for (const name of await readdir(folder)) {
    const file = await open(join(folder, name))
    try {
      const { buffer } = await file.read(Buffer.alloc(SEGMENT_HEADER_BYTES))
      const segment = decodeSegmentHeader(buffer)
      if (segment !== undefined && segment.sealed !== on) return false
    } finally {
      await file.close()
    }
  }
  return true
}
