/** Reads a config entry that may not exist. */
import { ApiError, type ConfigEntries, type ConfigEntry } from '../../../src/api/index.ts'
import { isSameEntry } from './document.ts'
import { type EntryId, idOfEntry } from './kinds.ts'

export async function readEntry(config: ConfigEntries, { kind, name }: EntryId): Promise<ConfigEntry | null> {
  try {
    const { value } = await config.get(kind, name)
    // Browsers and agents resolve `..` and `//` in a path, which then leads to another entry.
    if (isSameEntry(idOfEntry(value), { kind, name })) return value
    throw new Error(`the HTTP API cannot address an entry named ${JSON.stringify(name)}`)
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return null
    throw error
  }
}
