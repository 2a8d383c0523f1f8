/**
 * Tells a source that has moved on from one that has lost writes. Indexes cannot: a restore may raise or reuse them.
 * So each leadership and each restore of a source begins an epoch, and records how far the previous one had got.
 */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Index } from '../../base/text/units.ts'
import type { StoredDeclarations } from '../../model/sites/declarations.ts'
import type { KVPullReply, SourcePosition } from '../../model/sites/kv-replication.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { kvKey } from '../store/engine/tables.ts'
import type { CopyRecord, StoredRecord } from '../store/sites/copies.ts'
import { Digester, entryUnits, type NewHash } from './spans.ts'

/** A copy that has missed more elections than this sets aside what it replaces. */
const ANCESTORS_MAX = 64

export const NO_POSITION: SourcePosition = { Epoch: '', Index: 0 }

export function newRecord(DeclaredAt: Index): CopyRecord {
  return { DeclaredAt, Stage: 'waiting', Position: NO_POSITION, Written: '', Ancestors: [], SetAside: [] }
}

/** Whether the keys of a primary datacenter are all of the prefix. Those of a promoted one may not be. */
export function isSource(
  datacenter: string,
  { Origin }: StoredDeclarations['prefix'],
  record: CopyRecord | undefined,
): boolean {
  return record === undefined ? Origin === datacenter : record.Stage === 'complete' || record.Stage === 'source'
}

/**
 * A promoted copy has no ancestors, since its keys may be behind its position.
 * @param start its index is that of the last write to any key before the epoch
 */
export function beginEpoch(record: CopyRecord, start: SourcePosition): CopyRecord {
  const previous = { Epoch: record.Position.Epoch, Index: start.Index }
  const Ancestors = record.Stage === 'source' ? [previous, ...record.Ancestors].slice(0, ANCESTORS_MAX) : []
  return { ...record, Stage: 'source', Position: start, Ancestors }
}

/** Whether the source has had everything that the copy has, so that whatever differs was replaced on purpose. */
export function continues(source: Pick<KVPullReply, 'Epoch' | 'Index' | 'Ancestors'>, copy: CopyRecord): boolean {
  const { Epoch, Index } = copy.Position
  return (
    copy.Stage !== 'source' && [source, ...source.Ancestors].some((each) => each.Epoch === Epoch && each.Index >= Index)
  )
}

/** Whether a copy has entries that the copying has not written. A leader of Consul or an older release accepts them. */
export function* hasOwnWrites(txn: ReadTxn, prefix: string, copy: StoredRecord, newHash: NewHash): Slices<boolean> {
  const slice = new SliceCounter()
  const later = new Digester(newHash)
  for (const entry of txn.prefix('kvs', kvKey(prefix))) {
    if (entry.ModifyIndex > copy.ModifyIndex) later.add(entry)
    if (slice.full(entryUnits(entry))) yield
  }
  return later.bytes > 0 && later.digest() !== copy.Written
}
