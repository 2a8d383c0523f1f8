/**
 * Deletes the expired backups of one destination. It neither counts nor deletes those of other data, so the empty
 * cluster of a recovery cannot push out the backups that the recovery needs.
 */
import { systemErrorMessage } from '../../../base/errno.ts'
import type { Log } from '../../../base/logging/log.ts'
import { BACKUP_NAME_PREFIX, expiredBackups } from '../../../core/backup/names.ts'
import { isSameData, type Origin } from '../../../core/backup/origin.ts'
import type { Chunks, Destination } from '../../../host/backup/destination.ts'
import { decryptBackup, isEncryptedBackup, keyIdOf, withHead } from '../../../host/backup/envelope.ts'
import type { MasterKey } from '../../../host/encryption/key-file.ts'
import { SnapshotError } from '../../../wire/archive/snapshot.ts'
import { parseNote, readOrigin } from './origin.ts'

/** The backup that has just been verified. */
export interface NewBackup {
  name: string
  origin: Origin
  /** All keys of the key file. */
  keys: readonly MasterKey[]
}

/** A `damaged` file cannot be restored, and expires whatever its origin. A `locked` one needs another key. */
type Found = Origin | 'damaged' | 'locked' | 'missing'

export class Retention {
  readonly #destination: Destination
  readonly #deps: { log: Log; signal: AbortSignal }
  /** By name, for the files of the latest listing, so that each is read once. */
  #origins = new Map<string, Origin>()
  #reportedCount = 0

  constructor(destination: Destination, deps: { log: Log; signal: AbortSignal }) {
    this.#destination = destination
    this.#deps = deps
  }

  /** For a destination that does not rotate: whether storing the backup would overwrite one of other data. */
  async wouldOverwriteOther(backup: NewBackup): Promise<boolean> {
    const found = await this.#examine(this.#destination.staticName, backup.keys).catch((error: unknown) => {
      // S3 also responds so for a missing object, if the credentials may not list the bucket.
      if (error instanceof Error && 'status' in error && error.status === 403) return 'missing' as const
      throw error
    })
    return isOfOtherData(found, backup)
  }

  /** A file that cannot be read or deleted does not keep the others. */
  async deleteExpired(backup: NewBackup, retain: number): Promise<void> {
    const [destination, { log, signal }] = [this.#destination, this.#deps]
    if (destination.staticName !== '' || retain === 0) return
    const names = new Set(await destination.list(BACKUP_NAME_PREFIX))
    this.#origins = new Map([...this.#origins].filter(([name]) => names.has(name))).set(backup.name, backup.origin)
    const older = expiredBackups([...names], 1, backup.name)
    if (older.length < retain) return
    let failure: unknown
    const failed = (error: unknown) => {
      if (failure !== undefined && isUnreachable(error)) throw error
      failure ??= error
    }
    const [own, others]: [string[], string[]] = [[], []]
    for (const name of older) {
      signal.throwIfAborted()
      const found = this.#origins.get(name) ?? (await this.#examine(name, backup.keys).catch(failed)) ?? 'missing'
      if (typeof found === 'object') this.#origins.set(name, found)
      if (isOfOtherData(found, backup)) others.push(name)
      else if (found !== 'missing') own.push(name)
    }
    this.#report(others)
    for (const name of expiredBackups(own, retain, backup.name)) {
      signal.throwIfAborted()
      const deleted = () => log.debug('Deleted old snapshot', { name, from: destination.label })
      await destination.remove(name).then(deleted, failed)
    }
    if (failure !== undefined) throw failure
  }

  async #examine(name: string, keys: readonly MasterKey[]): Promise<Found> {
    const noted = parseNote(await this.#destination.noteOf?.(name))
    return noted ?? (await this.#destination.read(name, (file) => examineFile(name, file, keys))) ?? 'missing'
  }

  #report(others: readonly string[]): void {
    if (others.length > this.#reportedCount) {
      const message = 'Keeping snapshots of another cluster or encryption key: delete them once they are not needed'
      const fields = { count: others.length, oldest: others[0], newest: others.at(-1), in: this.#destination.label }
      this.#deps.log.warn(message, fields)
    }
    this.#reportedCount = others.length
  }
}

function isOfOtherData(found: Found, { origin }: NewBackup): boolean {
  return found === 'locked' || (typeof found === 'object' && !isSameData(found, origin))
}

async function examineFile(name: string, file: Chunks, keys: readonly MasterKey[]): Promise<Found> {
  try {
    const { head, whole } = await withHead(file)
    if (!isEncryptedBackup(head)) return await readOrigin(whole)
    return keys.some(({ id }) => id === keyIdOf(head)) ? await readOrigin(decryptBackup(keys, whole)) : 'locked'
  } catch (error) {
    if (error instanceof SnapshotError) return 'damaged'
    throw new Error(`cannot read ${name}: ${systemErrorMessage(error)}`, { cause: error })
  }
}

/** Each further request would wait for its timeouts too. */
const isUnreachable = (error: unknown) => error instanceof Error && 'kind' in error && error.kind === 'network'
