/** The format of `consul kv export`, with exact 64-bit flags. */
import type { KVPair } from '../../../src/api/index.ts'
import { bytesOf, toBase64 } from '../../values.ts'
import { parseFlags } from './draft.ts'

export type Key = Pick<KVPair, 'Key' | 'Flags' | 'Value' | 'ExpiresAt'>

export function exported(keys: readonly Key[]): string {
  const rows = keys.map(({ Key, Flags, Value, ExpiresAt }) => {
    const fields = [`"key": ${JSON.stringify(Key)}`, `"flags": ${Flags}`, `"value": "${toBase64(Value)}"`]
    if (ExpiresAt) fields.push(`"expires_at": ${JSON.stringify(ExpiresAt)}`)
    return `\t{\n\t\t${fields.join(',\n\t\t')}\n\t}`
  })
  return `[\n${rows.join(',\n')}\n]\n`
}

/** Quoted before parsing, to keep all digits. Quotes within a string are escaped, so it cannot match there. */
const FLAGS = /"flags"\s*:\s*(-?\d[\d.eE+-]*)/gi

/** @throws if the text is not a valid export */
export function readExported(text: string): Key[] {
  const rows: unknown = JSON.parse(text.replace(/^\ufeff/, '').replace(FLAGS, '"flags":"$1"'))
  if (!Array.isArray(rows)) throw new Error('not a KV export: expected a JSON array')
  const keys = rows.map((row: Record<string, unknown> | null): Key => {
    // As in `consul kv import`, field names are case-insensitive, so the response of `?recurse` is accepted too.
    const fields = Object.entries(row ?? {}).map(([name, each]) => [name.toLowerCase(), each] as const)
    const { key: Key, flags, value, expires_at } = Object.fromEntries(fields.filter(([, each]) => each !== null))
    if (typeof Key !== 'string' || Key === '') throw new Error('not a KV export: an entry has no "key"')
    const invalid = (field: string) => new Error(`not a KV export: invalid "${field}" of ${JSON.stringify(Key)}`)
    const Flags = parseFlags(String(flags ?? 0))
    if (Flags === undefined) throw invalid('flags')
    const ExpiresAt = expires_at ? String(expires_at) : undefined
    if (ExpiresAt !== undefined && Number.isNaN(Date.parse(ExpiresAt))) throw invalid('expires_at')
    // The digits of a number would pass for base64.
    if (typeof (value ?? '') !== 'string') throw invalid('value')
    try {
      return { Key, Flags, Value: bytesOf({ text: String(value ?? ''), binary: true }), ExpiresAt }
    } catch {
      throw invalid('value')
    }
  })
  // Of several entries for a key the last one counts, as in `consul kv import`.
  return [...new Map(keys.map((key) => [key.Key, key])).values()]
}
