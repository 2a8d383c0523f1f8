/** Reads the outline of a snapshot: the few rows that say whose it is. All other records are skipped undecoded. */
import { memoryRows } from '../../core/store/engine/memory.ts'
import type { ReadTxn, Tables } from '../../core/store/engine/rows.ts'
import { Reader } from '../msgpack/msgpack.ts'
import { type ArchiveMeta, readArchive } from './archive.ts'
import { loadIdentityIndex } from './identity-index.ts'
import { type LoadContext, RECORD_KINDS, type RecordKind } from './records.ts'
import { SnapshotError } from './snapshot.ts'
import { StateCounter } from './tally.ts'

const NAMES = ['Index', 'SystemMetadata', 'ConnectCA', 'ConnectCAConfig', 'FederationState', 'Peering']
const KINDS = new Map(RECORD_KINDS.filter(({ name }) => NAMES.includes(name)).map((kind) => [kind.type, kind]))

export interface Outline {
  meta: ArchiveMeta
  /** If this version cannot decode a record, only the rows before it. The archive may still be good for another. */
  rows: ReadTxn
}

/** Verifies the archive, and throws as `readArchive` does. */
export async function readOutline(archive: AsyncIterable<Uint8Array>): Promise<Outline> {
  const { txn } = memoryRows().replace()
  const to: LoadContext = { txn, node: '', localIndexKeys: new Set(), loadsMappings: false }
  let records: StateCounter | undefined = new StateCounter(
    undefined,
    (type, bytes) => load(KINDS.get(Number(type))!, new Reader(bytes), to),
    new Set(KINDS.keys()),
  )
  const meta = await readArchive(archive, (bytes) => {
    try {
      records?.push(bytes)
    } catch (error) {
      if (!(error instanceof SnapshotError)) throw error
      records = undefined
    }
  })
  return { meta, rows: txn }
}

/** Of the indexes, which also carry the whole KV history, only the one that may hold the identity is kept. */
function load(kind: RecordKind, from: Reader, to: LoadContext): void {
  if (kind.name !== 'Index') return kind.read(from, to)
  const { Key, Value } = kind.decode(from) as Tables['index']
  loadIdentityIndex(to.txn, Key, Value)
}
