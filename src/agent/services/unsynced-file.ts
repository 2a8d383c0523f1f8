/** Keeps the `UnsyncedRecord`, without which a restart could bring a dead instance back into discovery. */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { UnsyncedRecord } from '../../core/local/messages.ts'
import { readObject, readObjects, readString, readStrings } from '../../core/local/untrusted.ts'
import type { Disk } from '../../host/host.ts'
import { recordWriter } from './record-file.ts'

const FILE = 'unsynced.json'
const EMPTY: UnsyncedRecord = { removals: [], lostRoles: [], withdrawnChecks: [] }

export interface UnsyncedFile {
  /** As the last process has left it. */
  previous: UnsyncedRecord
  /** Logs a failure. */
  update(changes: Partial<UnsyncedRecord>): Promise<void>
}

export async function openUnsyncedFile(disk: Pick<Disk, 'readFile' | 'writeFile'>, log: Log): Promise<UnsyncedFile> {
  const warn = (what: string) => (error: unknown) =>
    log.warn(`failed to ${what} the record of unsynced instances`, { file: FILE, error: messageOf(error) })
  const previous = (await disk.readFile(FILE).then(decode).catch(warn('read'))) ?? EMPTY
  const write = recordWriter(disk, FILE, JSON.stringify(previous), warn('save'))
  let record = previous
  return {
    previous,
    update(changes) {
      record = { ...record, ...changes }
      return write(JSON.stringify(record))
    },
  }
}

function decode(bytes: Uint8Array | undefined): UnsyncedRecord {
  const file = bytes && readObject(JSON.parse(Buffer.from(bytes).toString()))
  const removals = readObjects(file?.removals)
    .map(({ id, name, token }) => ({ id: readString(id), name: readString(name), token: readString(token) }))
    .filter(({ id }) => id !== '')
  const lostRoles = readObjects(file?.lostRoles).map(({ id, tags }) => ({
    id: readString(id),
    tags: readStrings(tags) ?? [],
  }))
  return { removals, lostRoles, withdrawnChecks: readStrings(file?.withdrawnChecks) ?? [] }
}
