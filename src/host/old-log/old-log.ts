/**
 * The Raft log as formats 1 and 2 of the data directory have it, for the upgrade to the next: a file of LMDB with an entry
 * under its index, and under 0 the vote and which entries count. Here it is only read.
 */
import { existsSync, statSync } from 'node:fs'
import { type Entry, type HardState, NO_HARD_STATE } from '../../core/raft/messages.ts'
import { CorruptEntry, decodeEntry, decodeLogState, type LogState } from '../../wire/raft/log.ts'
import { DiskError, diskError, REPLACE_DATA_DIR } from '../disk/error.ts'
import { LmdbFault, type LmdbFile, openLmdbFile } from './lmdb-file.ts'

const STATE_KEY = 0
/** Beside the log, from before its first write on: a log that is gone is then no new one. */
export const BEGUN = '.begun'

export interface OldLog {
  hardState: HardState
  /** Entries from `first` to `last` are the log. Empty: `last` = `first` - 1. */
  first: number
  last: number
  /** In order, none left out. @throws DiskError */
  entries(): Generator<Entry>
  close(): void
}

/**
 * @returns undefined when there never was a log
 * @throws DiskError
 */
export function openOldLog(path: string): OldLog | undefined {
  if (!existsSync(path) || statSync(path).size === 0) {
    if (existsSync(path + BEGUN)) throw corrupt(path, 'it is gone or empty')
    return undefined
  }
  const file = readingOf(path, () => openLmdbFile(path))
  try {
    const { hardState, first, last } = readingOf(path, () => readState(file, path))
    return { hardState, first, last, entries: () => readEntries(file, first, last, path), close: file.close }
  } catch (error) {
    file.close()
    throw error
  }
}

function readState(file: LmdbFile, path: string): LogState {
  for (const { key, value } of file.records(STATE_KEY)) {
    if (key !== STATE_KEY) throw corrupt(path, `it has entry ${key}, but not the vote`)
    return decoded(path, 'the record of the vote', () => decodeLogState(value))
  }
  return { hardState: NO_HARD_STATE, first: 1, last: 0 }
}

function* readEntries(file: LmdbFile, first: number, last: number, path: string): Generator<Entry> {
  let next = first
  const records = last < first ? undefined : file.records(first)
  while (next <= last) {
    const found = readingOf(path, () => records!.next())
    if (found.done || found.value.key !== next) throw corrupt(path, `entry ${next} is missing`)
    const { value } = found.value
    yield decoded(path, `entry ${next}`, () => decodeEntry(next, value))
    next += 1
  }
}

function readingOf<T>(path: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof LmdbFault) throw corrupt(path, error.message, error)
    throw diskError(`raft log "${path}"`, error)
  }
}

function decoded<T>(path: string, what: string, decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    if (!(error instanceof CorruptEntry)) throw error
    throw corrupt(path, `${what} is corrupt: ${error.message}`, error)
  }
}

function corrupt(path: string, what: string, cause?: unknown): DiskError {
  return new DiskError('corrupt', `raft log "${path}": ${what}. ${REPLACE_DATA_DIR}`, { cause })
}
