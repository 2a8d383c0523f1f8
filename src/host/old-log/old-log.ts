/**
 * Reads the Raft log of data directory formats 1 and 2, in order to upgrade it. It is an LMDB file with each entry
 * under its index, and the hard state and index range under key 0.
 */
import { existsSync, statSync } from 'node:fs'
import { type Entry, type HardState, NO_HARD_STATE } from '../../core/raft/messages.ts'
import { CorruptEntry, decodeEntry, decodeLogState, type LogState } from '../../wire/raft/log.ts'
import { DiskError, diskError, REPLACE_DATA_DIR } from '../disk/error.ts'
import { LmdbError, type LmdbFile, openLmdbFile } from './lmdb-file.ts'

const STATE_KEY = 0
/**
 * Suffix of a marker file that is created before the first write, so that a missing log is not mistaken for a new one.
 */
export const BEGUN = '.begun'

export interface OldLog {
  hardState: HardState
  /** The log is the entries from `first` to `last`. If empty, `last` is `first` - 1. */
  first: number
  last: number
  /**
   * Yields all entries in order.
   * @throws DiskError
   */
  entries(): Generator<Entry>
  close(): void
}

/**
 * @returns undefined if no log has ever existed
 * @throws DiskError
 */
export function openOldLog(path: string): OldLog | undefined {
  if (!existsSync(path) || statSync(path).size === 0) {
    if (existsSync(path + BEGUN)) throw corrupt(path, 'missing or empty')
    return undefined
  }
  const file = withDiskErrors(path, () => openLmdbFile(path))
  try {
    const { hardState, first, last } = withDiskErrors(path, () => readState(file, path))
    return { hardState, first, last, entries: () => readEntries(file, first, last, path), close: file.close }
  } catch (error) {
    file.close()
    throw error
  }
}

function readState(file: LmdbFile, path: string): LogState {
  for (const { key, value } of file.records(STATE_KEY)) {
    if (key !== STATE_KEY) throw corrupt(path, `entry ${key} exists, but the hard state is missing`)
    return decoded(path, 'the hard state', () => decodeLogState(value))
  }
  return { hardState: NO_HARD_STATE, first: 1, last: 0 }
}

function* readEntries(file: LmdbFile, first: number, last: number, path: string): Generator<Entry> {
  let next = first
  const records = last < first ? undefined : file.records(first)
  while (next <= last) {
    const found = withDiskErrors(path, () => records!.next())
    if (found.done || found.value.key !== next) throw corrupt(path, `entry ${next} is missing`)
    const { value } = found.value
    yield decoded(path, `entry ${next}`, () => decodeEntry(next, value))
    next += 1
  }
}

function withDiskErrors<T>(path: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof LmdbError) throw corrupt(path, error.message, error)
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
