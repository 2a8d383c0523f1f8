/** Copies, moves, exports and imports KV trees, preserving each key's 64-bit flags. */
import type { Consul, KVPair } from '../src/api/index.ts'
import { bytesOf, toBase64 } from './values.ts'

export type Key = Pick<KVPair, 'Key' | 'Flags' | 'Value' | 'ExpiresAt'>

/** How many keys `writeKeys` would write without their expiry. */
export const countExpiring = (keys: readonly Key[]): number => keys.filter((key) => key.ExpiresAt).length

const CONCURRENCY = 8

/** Formats keys like `consul kv export`. */
export function exported(keys: readonly Key[]): string {
  const rows = keys.map(({ Key, Flags, Value, ExpiresAt }) => {
    const fields = [`"key": ${JSON.stringify(Key)}`, `"flags": ${Flags}`, `"value": "${toBase64(Value)}"`]
    if (ExpiresAt) fields.push(`"expires_at": ${JSON.stringify(ExpiresAt)}`)
    return `\t{\n\t\t${fields.join(',\n\t\t')}\n\t}`
  })
  return `[\n${rows.join(',\n')}\n]\n`
}

type Reviver = (name: string, value: unknown, context?: { source?: string }) => unknown
const parse = JSON.parse as (text: string, reviver: Reviver) => unknown

/** @throws if the text is not a valid export */
export function readExported(text: string): Key[] {
  const rows = parse(text.replace(/^\ufeff/, ''), (name, value, context) =>
    name === 'flags' ? BigInt(context?.source ?? String(value)) : value,
  )
  if (!Array.isArray(rows)) throw new Error('not a KV export: expected a JSON array')
  return rows.map((row: { key?: unknown; flags?: bigint; value?: unknown; expires_at?: string }) => {
    if (typeof row?.key !== 'string') throw new Error('not a KV export: an entry has no "key"')
    const Value = bytesOf({ text: String(row.value ?? ''), binary: true })
    return { Key: row.key, Flags: row.flags ?? 0n, Value, ExpiresAt: row.expires_at }
  })
}

/**
 * Writes no expiry: by a browser's wrong clock, the time that is left could end a key early.
 * @param overwrite replace existing keys
 * @returns the keys that were skipped because they exist
 */
export async function writeKeys(consul: Consul, keys: readonly Key[], overwrite: boolean): Promise<string[]> {
  const present: string[] = []
  await eachOf(keys, async ({ Key, Flags, Value }) => {
    const written = await consul.kv.put(Key, Value, { flags: Flags, ...(overwrite ? {} : { cas: 0 }) })
    if (!written) present.push(Key)
  })
  return present
}

/** Writes all copies before deleting anything, and keeps source keys that were modified in the meantime. */
export async function moveTree(
  consul: Consul,
  pairs: readonly KVPair[],
  from: string,
  to: string,
  keepSource: boolean,
): Promise<string[]> {
  const copies = pairs.map((pair) => ({ ...pair, Key: to + pair.Key.slice(from.length) }))
  const present = await writeKeys(consul, copies, false)
  if (keepSource || present.length > 0) return present
  await eachOf(pairs, ({ Key, ModifyIndex }) => consul.kv.delete(Key, { cas: ModifyIndex }))
  return []
}

/** @param key a single key, or a prefix if it ends with a slash */
export async function treeOf(consul: Consul, key: string): Promise<KVPair[]> {
  if (key === '' || key.endsWith('/')) return (await consul.kv.list(key)).value
  const { value } = await consul.kv.get(key)
  return value === null ? [] : [value]
}

async function eachOf<T>(items: readonly T[], run: (item: T) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < items.length; at += CONCURRENCY) await Promise.all(items.slice(at, at + CONCURRENCY).map(run))
}
