/**
 * Remembers the deregistrations that an agent reports by gossip because it cannot sync them. A token that may not read
 * the catalog could not find them after a restart, and the instances would return to discovery.
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { UnsyncedRemoval } from '../../core/local/messages.ts'
import { readObjects, readString } from '../../core/local/untrusted.ts'
import type { Disk } from '../../host/host.ts'
import { recordWriter } from './record-file.ts'

/** A JSON list of `UnsyncedRemoval`. */
const FILE = 'unsynced-removals'

export interface UnsyncedRemovals {
  /** Those of the last process. */
  previous: UnsyncedRemoval[]
  /** Replaces the record. Logs a failure. */
  record(removals: readonly UnsyncedRemoval[]): Promise<void>
}

export async function openUnsyncedRemovals(
  disk: Pick<Disk, 'readFile' | 'writeFile'>,
  log: Log,
): Promise<UnsyncedRemovals> {
  const warn = (what: string) => (error: unknown) =>
    log.warn(`failed to ${what} the deregistrations that the catalog lacks`, { file: FILE, error: messageOf(error) })
  const previous = (await disk.readFile(FILE).then(decode).catch(warn('read'))) ?? []
  const write = recordWriter(disk, FILE, JSON.stringify(previous), warn('save'))
  return { previous, record: (removals) => write(JSON.stringify(removals)) }
}

function decode(bytes: Uint8Array | undefined): UnsyncedRemoval[] {
  if (bytes === undefined) return []
  return readObjects(JSON.parse(Buffer.from(bytes).toString()))
    .map(({ id, name, token }) => ({ id: readString(id), name: readString(name), token: readString(token) }))
    .filter(({ id }) => id !== '')
}
