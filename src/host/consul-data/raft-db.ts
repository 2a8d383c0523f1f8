/**
 * Reads a Consul server's BoltDB Raft log, `raft/raft.db`. The bucket `logs` holds the entries by index, and `conf`
 * holds the term and vote. Source: hashicorp/raft-boltdb (bolt_store.go, util.go), hashicorp/raft (raft.go).
 */
import type { Index } from '../../base/text/units.ts'
import type { Entry, HardState } from '../../core/raft/messages.ts'
import { MsgpackError } from '../../wire/msgpack/msgpack.ts'
import { decodeStoredEntry } from '../../wire/raft/entry.ts'
import { DiskError, diskError } from '../disk/error.ts'
import { BoltError, type BoltFile, openBoltFile } from './bolt-file.ts'

export interface ConsulLog {
  hardState: HardState
  /** The log is the entries from `first` to `last`. If empty, `last` is `first` - 1. */
  first: Index
  last: Index
  /**
   * Yields all entries in order.
   * @throws DiskError
   */
  entries(): Generator<Entry>
  close(): void
}

const INDEX_BYTES = 8

/** @throws DiskError that names the file and the problem */
export function openRaftDb(path: string): ConsulLog {
  const file = withDiskErrors(path, () => openBoltFile(path))
  try {
    const { first, last } = withDiskErrors(path, () => extentOf(file))
    const hardState = withDiskErrors(path, () => hardStateFrom(file.records('conf')))
    return { hardState, first, last, entries: () => readEntries(file, first, last, path), close: file.close }
  } catch (error) {
    file.close()
    throw error
  }
}

/**
 * A server that installed a snapshot retains obsolete entries before a gap, so the log is the range after the last gap.
 */
function extentOf(file: BoltFile): { first: Index; last: Index } {
  let first = 1
  let last = 0
  for (const { key } of file.records('logs')) {
    const index = numberOf(key)
    if (index !== last + 1) first = index
    last = index
  }
  return { first, last }
}

/** @param order byte order of the stored integers */
export function hardStateFrom(
  records: Iterable<{ key: Buffer; value: Buffer }>,
  order: 'big' | 'little' = 'big',
): HardState {
  const conf = new Map([...records].map(({ key, value }) => [key.toString(), value]))
  const number = (name: string) => {
    const value = conf.get(name)
    if (value === undefined) return 0
    return numberOf(order === 'big' ? value : Buffer.from(value).reverse())
  }
  return {
    term: number('CurrentTerm'),
    votedTerm: number('LastVoteTerm'),
    votedFor: conf.get('LastVoteCand')?.toString() ?? '',
    floor: null,
  }
}

function numberOf(bytes: Buffer): number {
  const number = bytes.length === INDEX_BYTES ? Number(bytes.readBigUInt64BE()) : Number.NaN
  if (!Number.isSafeInteger(number)) throw new BoltError(`invalid ${bytes.length}-byte integer`)
  return number
}

function* readEntries(file: BoltFile, first: Index, last: Index, path: string): Generator<Entry> {
  const records = file.records('logs')
  for (let next = first; next <= last;) {
    const found = withDiskErrors(path, () => records.next())
    if (found.done) throw corrupt(path, `entry ${next} is missing`)
    const { key, value } = found.value
    if (numberOf(key) < first) continue
    const entry = withDiskErrors(path, () => decodeStoredEntry(value))
    if (entry.index !== next) throw corrupt(path, `expected entry ${next}, found entry ${entry.index}`)
    yield entry
    next += 1
  }
}

export function withDiskErrors<T>(path: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof BoltError || error instanceof MsgpackError) throw corrupt(path, error.message, error)
    throw diskError(`raft log "${path}"`, error)
  }
}

export function corrupt(path: string, what: string, cause?: unknown): DiskError {
  return new DiskError('corrupt', `raft log "${path}": ${what}`, { cause })
}
