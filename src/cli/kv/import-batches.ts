/**
 * Writes runs of ordinary keys of an import as transactions, each of which costs one round trip and one fsync. All other
 * keys, and those of a transaction that has failed, are left to single writes, whose errors name the key.
 */
import type { Consul } from '../../api/index.ts'
import type { ImportEntry } from './import-file.ts'

/** What every version of Consul takes. */
const KEYS_MAX = 64
/** A shorter run gains little. */
const KEYS_MIN = 8
/** Of keys and values. In Base64 and JSON, this stays below the default of `txn_max_req_len`. */
const BYTES_MAX = 256 << 10
/** Keys that mean the same in a URL's path and in JSON: no empty or relative segment, and only printable ASCII. */
const ORDINARY_KEY = /^(?:(?!\.\.?(?:\/|$))[ -.0-~]+(?:\/|$))+$/

/** @returns the entries from `from` on that one transaction can write, or none */
export function batchAt(entries: readonly ImportEntry[], from: number): ImportEntry[] {
  const batch: ImportEntry[] = []
  let bytes = 0
  for (const entry of entries.slice(from, from + KEYS_MAX)) {
    const { key, value, namespace, expiresAt } = entry
    bytes += key.length + value.length
    if (bytes > BYTES_MAX || namespace || expiresAt !== undefined || !ORDINARY_KEY.test(key)) break
    batch.push(entry)
  }
  return batch.length < KEYS_MIN ? [] : batch
}

/** @returns whether it has certainly been written */
export function writeBatch({ txn }: Pick<Consul, 'txn'>, batch: readonly ImportEntry[]): Promise<boolean> {
  const ops = batch.map(({ key, value, flags }) => ({
    KV: { Verb: 'set' as const, Key: key, Value: value, Flags: flags },
  }))
  return txn(ops).then(
    ({ committed }) => committed,
    () => false,
  )
}
