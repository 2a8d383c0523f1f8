/** Names the files of persisted registrations as Consul does. */
import { createHash } from 'node:crypto'
import type { PersistFolder } from '../../core/local/local.ts'

type Stored = Record<string, unknown>

/** Extracts the ID that a file is named after. */
const ID_OF: Record<PersistFolder, (stored: Stored) => unknown> = {
  services: ({ Service }) => (Service as Stored | undefined)?.ID,
  checks: ({ Check }) => (Check as Stored | undefined)?.CheckID,
  'checks/state': ({ CheckID }) => CheckID,
  'services/configs': ({ ServiceID }) => ServiceID,
}
export const FOLDERS = Object.keys(ID_OF) as PersistFolder[]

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
export function fileName(folder: PersistFolder, id: string): string {
  return `${folder}/${createHash('sha256').update(id).digest('hex')}`
}

export const folderOf = (name: string): string => name.slice(0, name.lastIndexOf('/'))
