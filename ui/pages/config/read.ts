/** Reads a config entry that may not exist. */
import { ApiError, type ConfigEntries, type ConfigEntry } from '../../../src/api/index.ts'
import type { EntryId } from './kinds.ts'

export async function readEntry(config: ConfigEntries, { kind, name }: EntryId): Promise<ConfigEntry | null> {
  try {
    return (await config.get(kind, name)).value
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return null
    throw error
  }
}
