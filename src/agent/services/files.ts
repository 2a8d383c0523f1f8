/**
 * What was registered over HTTP, as files in the data directory: one each. They are written one after another, so that the
 * last word on a file is the one that stays.
 */
import { createHash } from 'node:crypto'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { PersistFolder } from '../../core/local/local.ts'
import { DiskError } from '../../host/disk/error.ts'
import type { Disk } from '../../host/host.ts'

type Stored = Record<string, unknown>

/** Where a file has the ID by which it is named. */
const ID_OF: Record<PersistFolder, (stored: Stored) => unknown> = {
  services: ({ Service }) => (Service as Stored | undefined)?.ID,
  checks: ({ Check }) => (Check as Stored | undefined)?.CheckID,
  'checks/state': ({ CheckID }) => CheckID,
  'services/configs': ({ ServiceID }) => ServiceID,
}
export const FOLDERS = Object.keys(ID_OF) as PersistFolder[]

export interface LocalFiles {
  /** What is there; files that cannot be read are left out. */
  read(): Promise<Record<'services' | 'checks' | 'states' | 'configs', unknown[]>>
  /** @param ticket of the request that causes it: once one of its files cannot be saved, its other changes are skipped */
  save(folder: PersistFolder, id: string, value: unknown, ticket?: number): void
  forget(folder: PersistFolder, id: string, ticket?: number): void
  /** Resolves when all changes so far have ended; rejects when one of that request's failed. Call it once per request. */
  written(ticket?: number): Promise<void>
}

export function localFiles(
  disk: Pick<Disk, 'listFiles' | 'readFile' | 'writeFile' | 'removeFile'>,
  log: Log,
): LocalFiles {
  let last: Promise<void> = Promise.resolve()
  /** By ticket. */
  const failures = new Map<number, { error: unknown; skipsRest: boolean }>()

  function next(run: () => Promise<void>, ticket?: number, skipsRest = false): void {
    last = last.then(async () => {
      if (ticket !== undefined && failures.get(ticket)?.skipsRest) return
      try {
        await run()
      } catch (error) {
        log.error('failed to write to the data directory', { error: messageOf(error) })
        if (ticket !== undefined) failures.set(ticket, { error, skipsRest })
      }
    })
  }

  async function written(ticket?: number): Promise<void> {
    await last
    if (ticket === undefined) return
    const failure = failures.get(ticket)
    failures.delete(ticket)
    if (failure !== undefined) throw failure.error
  }

  async function readAll(folder: PersistFolder): Promise<unknown[]> {
    const values = new Map<string, unknown>()
    for (const name of oldestFirst(await disk.listFiles(folder))) {
      const file = `${folder}/${name}`
      try {
        const bytes = await disk.readFile(file)
        if (bytes === undefined) continue
        const stored: unknown = JSON.parse(Buffer.from(bytes).toString())
        const own = ownName(folder, stored) ?? file
        // Else a registration that is taken back would return at the next start.
        if (own !== file) rename(file, own, bytes)
        values.set(own, stored)
      } catch (error) {
        if (error instanceof DiskError && error.fault !== 'corrupt') throw error
        log.error('failed to read a registration from the data directory: it is left out', {
          file,
          error: String(error),
        })
      }
    }
    return [...values.values()]
  }

  function rename(from: string, to: string, bytes: Uint8Array): void {
    next(async () => {
      if ((await disk.readFile(to)) === undefined) await disk.writeFile(to, bytes)
      await disk.removeFile(from)
    })
  }

  return {
    async read() {
      const [services, checks, states, configs] = await Promise.all(FOLDERS.map(readAll))
      return { services: services!, checks: checks!, states: states!, configs: configs! }
    },
    save: (folder, id, value, ticket) =>
      next(() => disk.writeFile(fileName(folder, id), Buffer.from(JSON.stringify(value))), ticket, true),
    forget: (folder, id, ticket) => next(() => disk.removeFile(fileName(folder, id)), ticket),
    written,
  }
}

/**
 * Consul before 1.10 named the files by a shorter digest. Where an ID has two, the one with the longer name counts.
 * Source: Consul's agent/agent.go (loadServices, loadChecks).
 */
export function oldestFirst(names: readonly string[]): string[] {
  return [...names].sort((a, b) => a.length - b.length)
}

/** @returns undefined for what has no ID */
export function ownName(folder: PersistFolder, stored: unknown): string | undefined {
  const id = typeof stored === 'object' && stored !== null ? ID_OF[folder](stored as Stored) : undefined
  return typeof id === 'string' && id !== '' ? fileName(folder, id) : undefined
}

/** Ids are any text, so files are named by a digest of them. */
function fileName(folder: PersistFolder, id: string): string {
  return `${folder}/${createHash('sha256').update(id).digest('hex')}`
}
