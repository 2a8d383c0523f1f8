/** A config entry as the text in the editor, and which entry a text would write. */
import type { ConfigEntry } from '../../../src/api/index.ts'
import { type EntryId, isKind, KINDS } from './kinds.ts'

/** Fields that the servers set. `Status` changes without any write, so it must not cause a conflict. */
const SERVER_FIELDS = ['CreateIndex', 'ModifyIndex', 'Hash', 'Status']

export function textOf(entry: ConfigEntry): string {
  const fields = Object.entries(entry).filter(([name]) => !SERVER_FIELDS.includes(name))
  const first = fields.filter(([name]) => name === 'Kind' || name === 'Name')
  return JSON.stringify(Object.fromEntries([...first, ...fields]), null, 2)
}

/**
 * The entry that a text names. The API accepts keys in any case, so a text with two spellings of `Kind` or `Name` is
 * refused as ambiguous.
 */
export function targetOf(text: string): EntryId | 'syntax' | 'kind' | 'name' {
  if (objectIn(text) === undefined) return 'syntax'
  const kind = fieldIn(text, 'kind')
  if (kind === '') return 'kind'
  // The servers ignore the names of these kinds.
  const name =
    isKind(kind) && (kind === 'mesh' || kind === 'proxy-defaults') ? KINDS[kind].onlyName! : fieldIn(text, 'name')
  return name === '' ? 'name' : { kind, name }
}

/** Names of entries are case-insensitive. */
export function isSameEntry(a: EntryId, b: EntryId): boolean {
  return a.kind === b.kind && a.name.toLowerCase() === b.name.toLowerCase()
}

/** The `Name` of a text that may be incomplete; undefined unless it is a JSON object. */
export function nameIn(text: string): string | undefined {
  const fields = objectIn(text)
  return fields && (typeof fields.Name === 'string' ? fields.Name : '')
}

/** @param text for which `nameIn` is defined */
export function withName(text: string, Name: string): string {
  return JSON.stringify({ ...objectIn(text), Name }, null, 2)
}

/** The value of the only key with this lower-case name; "" if there is none, or several. */
export function fieldIn(text: string, key: 'kind' | 'name'): string {
  const found = Object.entries(objectIn(text) ?? {}).filter(([name]) => name.toLowerCase() === key)
  return found.length === 1 && typeof found[0]![1] === 'string' ? found[0]![1] : ''
}

function objectIn(text: string): Record<string, unknown> | undefined {
  try {
    const parsed: unknown = JSON.parse(text)
    return typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed) ? { ...parsed } : undefined
  } catch {
    return undefined
  }
}
