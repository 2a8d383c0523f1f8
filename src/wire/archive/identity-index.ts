/**
 * The cluster's identity in the form of a table index. Consul 1.8 cannot load system metadata, but every version keeps
 * unknown indexes. So a state that has no other system metadata is written in this form, and stays readable for 1.8.
 */
import type { ReadTxn, Tables, WriteTxn } from '../../core/store/engine/rows.ts'
import { exactKey } from '../../core/store/engine/tables.ts'
import { IDENTITY_KEY } from '../../model/cluster/identity.ts'

const PREFIX = `${IDENTITY_KEY}:`

export function identityAsIndex(rows: ReadTxn): Tables['index'][] {
  const row = rows.get('system-metadata', exactKey(IDENTITY_KEY))
  return row === undefined ? [] : [{ Key: `${PREFIX}${row.CreateIndex}:${row.Value}`, Value: row.ModifyIndex }]
}

/** @returns false for any other index */
export function loadIdentityIndex(txn: WriteTxn, key: string, ModifyIndex: number): boolean {
  if (!key.startsWith(PREFIX)) return false
  const [, created = '0', Value = ''] = /^(\d{1,15}):(.*)$/s.exec(key.slice(PREFIX.length)) ?? []
  // Another version may have kept this form beside a later row.
  const isLatest = ModifyIndex > (txn.get('system-metadata', exactKey(IDENTITY_KEY))?.ModifyIndex ?? -1)
  if (isLatest) txn.put('system-metadata', { Key: IDENTITY_KEY, Value, CreateIndex: Number(created), ModifyIndex })
  return true
}
