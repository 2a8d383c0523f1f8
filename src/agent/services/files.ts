/**
 * Persists registrations made over HTTP in the data directory, one file each. Writes are serialized, so the last change
 * to a file wins. The state of a TTL check only spares it a critical status after a restart, so a heartbeat neither
 * fails with the disk nor waits long for it.
 */
import { createHash } from 'node:crypto'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import type { PersistFolder } from '../../core/local/local.ts'
import { DiskError } from '../../host/disk/error.ts'
import { type Clock, DiskHung } from '../../host/disk/hang-watch.ts'
import type { Disk } from '../../host/host.ts'
import { settledWithin } from '../../host/sleep.ts'

type Stored = Record<string, unknown>

/** Extracts the ID that a file is named after. */
const ID_OF: Record<PersistFolder, (stored: Stored) => unknown> = {
  services: ({ Service }) => (Service as Stored | undefined)?.ID,
  checks: ({ Check }) => (Check as Stored | undefined)?.CheckID,
  'checks/state': ({ CheckID }) => CheckID,
  'services/configs': ({ ServiceID }) => ServiceID,
}
export const FOLDERS = Object.keys(ID_OF) as PersistFolder[]

/** On a healthy disk, the state of a check is durable when its heartbeat is acknowledged. */
export const STATE_WAIT_MS: Millis = 100

export interface LocalFiles {
  /** Reads all persisted registrations, skipping unreadable files. */
  read(): Promise<Record<'services' | 'checks' | 'states' | 'configs', unknown[]>>
  /** @param ticket identifies the request: after one of its files fails to save, its remaining changes are skipped */
  save(folder: PersistFolder, id: string, value: unknown, ticket?: number): void
  forget(folder: PersistFolder, id: string, ticket?: number): void
  /**
   * Resolves when the queued changes of registrations have finished, and rejects if one of this request's failed. Call
   * it once per request.
   */
  written(ticket?: number): Promise<void>
  /** Resolves when all queued changes have finished, also those of check states. */
  settled(): Promise<void>
}

export function localFiles(
  disk: Pick<Disk, 'listFiles' | 'readFile' | 'writeFile' | 'removeFile'>,
  clock: Clock,
  log: Log,
): LocalFiles {
  let last: Promise<void> = Promise.resolve()
  let lastRegistration = last
  /** Failures by ticket. */
  const failures = new Map<number, { error: unknown; skipsRest: boolean }>()
  /** The check states whose write has not started, by file. A heartbeat replaces the value, which bounds the queue. */
  const states = new Map<string, { value: unknown; saved: Promise<void> }>()
  /** The write of each heartbeat, by ticket. */
  const heartbeats = new Map<number, Promise<void>>()

  function schedule(run: () => Promise<void>, ticket?: number, skipsRest = false): Promise<void> {
    last = last.then(async () => {
      if (ticket !== undefined && failures.get(ticket)?.skipsRest) return
      try {
        await run()
      } catch (error) {
        // A hang is logged once, where it is detected.
        if (!(error instanceof DiskHung))
          log.error('failed to write to the data directory', { error: messageOf(error) })
        if (ticket !== undefined) failures.set(ticket, { error, skipsRest })
      }
    })
    return last
  }

  function enqueue(run: () => Promise<void>, ticket?: number, skipsRest = false): void {
    lastRegistration = schedule(run, ticket, skipsRest)
  }

  const write = (name: string, value: unknown) => disk.writeFile(name, Buffer.from(JSON.stringify(value)))

  function saveState(name: string, value: unknown, ticket?: number): void {
    const state = states.get(name) ?? {
      value,
      saved: schedule((): Promise<void> => {
        if (states.get(name) === state) states.delete(name)
        return write(name, state.value)
      }),
    }
    state.value = value
    states.set(name, state)
    if (ticket !== undefined) heartbeats.set(ticket, state.saved)
  }

  async function written(ticket?: number): Promise<void> {
    if (ticket === undefined) return lastRegistration
    const heartbeat = heartbeats.get(ticket)
    heartbeats.delete(ticket)
    await (heartbeat === undefined ? lastRegistration : settledWithin(clock, STATE_WAIT_MS, heartbeat))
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
        const canonical = canonicalName(folder, stored) ?? file
        // Move the file to its canonical name. Deregistration deletes only that name, so the entry would otherwise come
        // back at the next start.
        if (canonical !== file) rename(file, canonical, bytes)
        values.set(canonical, stored)
      } catch (error) {
        if (error instanceof DiskError && error.kind !== 'corrupt') throw error
        log.error('failed to read a persisted registration, skipping it', {
          file,
          error: String(error),
        })
      }
    }
    return [...values.values()]
  }

  function rename(from: string, to: string, bytes: Uint8Array): void {
    enqueue(async () => {
      if ((await disk.readFile(to)) === undefined) await disk.writeFile(to, bytes)
      await disk.removeFile(from)
    })
  }

  return {
    async read() {
      const [services, checks, states, configs] = await Promise.all(FOLDERS.map(readAll))
      return { services: services!, checks: checks!, states: states!, configs: configs! }
    },
    save(folder, id, value, ticket) {
      if (folder === 'checks/state') saveState(fileName(folder, id), value, ticket)
      else enqueue(() => write(fileName(folder, id), value), ticket, true)
    },
    forget(folder, id, ticket) {
      const name = fileName(folder, id)
      // A later state must be written after the removal.
      states.delete(name)
      enqueue(() => disk.removeFile(name), ticket)
    },
    written,
    settled: () => last,
  }
}

/**
 * Sorts shorter file names first. Consul before 1.10 named the files with a shorter digest; if an ID has two files, the
 * longer name is read last and wins. Source: Consul's agent/agent.go (loadServices, loadChecks).
 */
export function oldestFirst(names: readonly string[]): string[] {
  return [...names].sort((a, b) => a.length - b.length)
}

/** @returns the canonical file name, or undefined if the value has no ID */
export function canonicalName(folder: PersistFolder, stored: unknown): string | undefined {
  const id = typeof stored === 'object' && stored !== null ? ID_OF[folder](stored as Stored) : undefined
  return typeof id === 'string' && id !== '' ? fileName(folder, id) : undefined
}

/** IDs are arbitrary strings, so files are named by their digest. */
function fileName(folder: PersistFolder, id: string): string {
  return `${folder}/${createHash('sha256').update(id).digest('hex')}`
}
