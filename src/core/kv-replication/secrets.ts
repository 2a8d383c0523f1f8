/**
 * Takes the marks of secret keys along with a copy. The secondary keeps them as the inventory of a set without objects,
 * so that every release of `consul export` finds them through any agent, also without the primary or the declaration.
 */
import type { Command } from '../../model/command.ts'
import {
  copySet,
  headKey,
  INVENTORY_FORMAT,
  INVENTORY_PREFIX,
  type InventoryHead,
  parseHead,
  setOfKey,
  setPrefix,
  teamKeys,
  teamOfSet,
} from '../../model/kv/inventory.ts'
import { overlap } from '../../model/sites/kv-replication.ts'
import { NO_TXN_OP } from '../../model/txn.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { kvKey } from '../store/engine/tables.ts'
import type { NewHash } from './spans.ts'

/** Each reply of a source has the marks. Beyond this, the whole prefix counts as secret. */
const MARKS_LENGTH_MAX = 64 << 10
const NO_OBJECTS = '{"Members":[],"Claims":[]}'

const bytesOf = (text: string) => new TextEncoder().encode(text)
const bounded = (prefix: string, marks: string[]) => (marks.join().length > MARKS_LENGTH_MAX ? [prefix] : marks)

/** The prefixes within `prefix` that this datacenter's inventories mark as secret. */
export function secretsWithin(txn: ReadTxn, prefix: string): string[] {
  const marks = new Set<string>()
  for (const { Key, Value } of txn.prefix('kvs', kvKey(INVENTORY_PREFIX))) {
    const set = setOfKey(Key)
    const team = teamOfSet(set)
    // Teams may write any name with `@`, and can mark only their own keys.
    if (Key !== headKey(set) || (team === undefined && set.startsWith('@'))) continue
    const scope = team === undefined ? '' : teamKeys(team)
    for (const mark of marksIn(Value) ?? [scope])
      if (mark.startsWith(scope) && overlap(mark, prefix)) marks.add(mark.length > prefix.length ? mark : prefix)
  }
  return bounded(prefix, [...marks])
}

/** @returns undefined if the head is damaged */
function marksIn(head: Uint8Array | null): string[] | undefined {
  const marks: unknown = head && parseHead(head)?.SecretPrefixes
  return Array.isArray(marks) && marks.every((mark) => typeof mark === 'string') ? marks : undefined
}

/**
 * A mark is never removed, since a source that was restored or promoted may have lost it.
 * @returns undefined if the copy's inventory has all of `marks`
 */
export function markCommand(
  txn: ReadTxn,
  Datacenter: string,
  prefix: string,
  marks: readonly string[],
  newHash: NewHash,
): Command | undefined {
  const digestOf = (text: string) => {
    const hash = newHash()
    hash.update(bytesOf(text))
    return hash.digest('hex').slice(0, 16)
  }
  const [set, Digest] = [copySet(prefix, digestOf(prefix)), digestOf(NO_OBJECTS)]
  const stored = new Set(marksIn(txn.get('kvs', kvKey(headKey(set)))?.Value ?? null))
  if (stored.has(prefix) || marks.every((mark) => stored.has(mark))) return undefined
  const SecretPrefixes = bounded(prefix, [...stored.union(new Set(marks))])
  const head: InventoryHead = {
    Format: INVENTORY_FORMAT,
    Run: '',
    Prefixes: [prefix],
    SecretPrefixes,
    Digest,
    Parts: 1,
  }
  const put = (Key: string, text: string) => {
    const DirEnt = { Key, Value: bytesOf(text), Flags: 0n, LockIndex: 0, Session: '', CreateIndex: 0, ModifyIndex: 0 }
    return { ...NO_TXN_OP, KV: { Verb: 'set', DirEnt } } as const
  }
  const Ops = [put(`${setPrefix(set)}${Digest}/0`, NO_OBJECTS), put(headKey(set), JSON.stringify(head))]
  return { type: 'Txn', body: { Datacenter, Token: '', Ops } }
}
