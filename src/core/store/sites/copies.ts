/**
 * What a datacenter stores about each replicated prefix, as system metadata (docs/internals/kv-replication.md). Unlike
 * the declarations, these rows are its own.
 */
import type { Index } from '../../../base/text/units.ts'
import { COPY_PREFIX } from '../../../model/cluster/system-metadata.ts'
import type { Command } from '../../../model/command.ts'
import type { KVSetAside, SourcePosition } from '../../../model/sites/kv-replication.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { exactKey } from '../engine/tables.ts'
import { kindPrefix } from './declarations.ts'

export interface CopyRecord {
  /** `declaredAt` of the declaration. A record of an earlier one means nothing, since anyone could write meanwhile. */
  DeclaredAt: Index
  /** From `claimed` on, a secondary refuses writes. From `complete` on, a primary is a source. */
  Stage: 'waiting' | 'claimed' | 'complete' | 'source'
  /** Of a copy: it is stored before the keys, so they are never ahead of it. Of a source: the start of its epoch. */
  Position: SourcePosition
  /** Of a copy: the digest of the entries that the command after this record writes. */
  Written: string
  /** Of a source: the last positions of its earlier epochs, newest first. */
  Ancestors: SourcePosition[]
  /** Newest first. */
  SetAside: KVSetAside[]
}

const rowAt = (txn: ReadTxn, key: string) => txn.get('system-metadata', exactKey(key))

/** The index at which this datacenter got the declaration; undefined without one. */
export const declaredAt = (txn: ReadTxn, prefix: string): Index | undefined =>
  rowAt(txn, kindPrefix('prefix') + prefix)?.ModifyIndex

export type StoredRecord = CopyRecord & { ModifyIndex: Index }

/** Also that of an earlier declaration, of which only `SetAside` still counts. */
export function lastRecord(txn: ReadTxn, prefix: string): StoredRecord | undefined {
  const row = rowAt(txn, COPY_PREFIX + prefix)
  return row && { ...(JSON.parse(row.Value) as CopyRecord), ModifyIndex: row.ModifyIndex }
}

export function copyRecord(txn: ReadTxn, prefix: string): StoredRecord | undefined {
  const record = lastRecord(txn, prefix)
  return record?.DeclaredAt === declaredAt(txn, prefix) ? record : undefined
}

/** Also those whose declaration is gone. */
export const recordedPrefixes = (txn: ReadTxn): string[] =>
  Array.from(txn.prefix('system-metadata', exactKey(COPY_PREFIX)), ({ Key }) => Key.slice(COPY_PREFIX.length))

/** Those whose keys a secondary holds as copies. */
export const claimedPrefixes = (txn: ReadTxn): string[] =>
  recordedPrefixes(txn).filter((prefix) => (copyRecord(txn, prefix)?.Stage ?? 'waiting') !== 'waiting')

/** @param record undefined to delete it */
export function recordCommand(Datacenter: string, prefix: string, record: CopyRecord | undefined): Command {
  const Value = record ? JSON.stringify({ ...record, ModifyIndex: undefined }) : ''
  const Entry = { Key: COPY_PREFIX + prefix, Value, CreateIndex: 0, ModifyIndex: 0 }
  return { type: 'SystemMetadata', body: { Datacenter, Op: record ? 'upsert' : 'delete', Entry } }
}
