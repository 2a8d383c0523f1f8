/**
 * Copies the state to a worker thread, row by row. A Raft snapshot does not serve for that: as in Consul, restoring one
 * recomputes indexes and derived tables, so that reads would differ between threads.
 *
 * The main thread calls `exportState` between two log entries, and sends one chunk per event loop tick. The worker
 * passes the chunks to `importState`, and then applies the entries after `applied`.
 */
import type { Index } from '../../../base/text/units.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import type { ReadTxn, TableName, Tables, WriteTxn } from '../../../core/store/engine/rows.ts'
import { TABLE_NAMES } from '../../../core/store/engine/tables.ts'
import { makeStore, type Store } from '../../../core/store/store.ts'
import { fromBatch, toBatches } from '../../../host/process/clone-batches.ts'
import { historyBlocks, loadHistoryBlock } from '../../../wire/archive/kv-history.ts'
import { Reader, Writer } from '../../../wire/msgpack/msgpack.ts'
import { ChunkAssembler, type PendingChunk } from '../../../wire/raft/chunking.ts'
import { dirEntry } from '../../../wire/structs/kv.ts'

/** What `applyEntry` reads and writes. */
export interface ReplicatedState {
  store: Store
  chunks: ChunkAssembler
}

/** A point-in-time view, which later writes and restores do not affect. Iterate over it once. */
export interface StateExport extends Iterable<Uint8Array> {
  /** Index of the last entry in the view. */
  readonly applied: Index
  /** Frees the view and ends the iteration. The end of a loop over the chunks does so too. */
  release(): void
}

const CHUNK_MS = 1
/** Size of a run of encoded KV entries, which takes a fraction of `CHUNK_MS` to make. */
const RUN_BYTES = 16 * 1024

/** Rows follow the marker of their table. No row has a field `marker`. */
type Item =
  | { marker: 'table'; table: TableName }
  | { marker: 'entries'; run: Uint8Array }
  | { marker: 'history'; block: Uint8Array }
  | { marker: 'pending'; chunk: PendingChunk }
  | { marker: 'end'; applied: Index }
  | Tables[TableName]

/**
 * Takes the view at once, and encodes it lazily. Each chunk takes about a millisecond, and its buffer may be
 * transferred.
 */
export function exportState({ store, chunks }: ReplicatedState): StateExport {
  const { applied, rows } = store.snapshot()
  const batches = toBatches(itemsOf(rows, chunks.pending(), applied), CHUNK_MS)
  const release = () => {
    batches.return(undefined)
    rows.release()
  }
  return {
    applied,
    release,
    *[Symbol.iterator]() {
      try {
        yield* batches
      } finally {
        release()
      }
    },
  }
}

function* itemsOf(rows: ReadTxn, pending: PendingChunk[], applied: Index): Generator<Item> {
  for (const table of TABLE_NAMES) {
    yield { marker: 'table', table }
    yield* table === 'kvs' ? entryRuns(rows) : rows.prefix(table, '')
  }
  for (const block of historyBlocks(rows.history(), applied)) yield { marker: 'history', block }
  for (const chunk of pending) yield { marker: 'pending', chunk }
  yield { marker: 'end', applied }
}

/**
 * KV entries are sent as msgpack. Each read creates new objects for them, which V8's serializer would keep alive, and
 * so make every scavenge long.
 */
function* entryRuns(rows: ReadTxn): Generator<Item> {
  const writer = new Writer(2 * RUN_BYTES)
  for (const entry of rows.prefix('kvs', '')) {
    dirEntry.write(writer, entry)
    if (writer.at >= RUN_BYTES) yield { marker: 'entries', run: writer.take() }
  }
  yield { marker: 'entries', run: writer.take() }
}

function putEntries(txn: WriteTxn, run: Uint8Array): void {
  const reader = new Reader(run, 0, run.length, true)
  while (reader.at < run.length) txn.put('kvs', dirEntry.read(reader))
}

/**
 * Loads an export. It returns after the last chunk, without waiting for `source` to end.
 * @param into replaced in one step after the last chunk, which fires its watches as a restore does
 * @throws if `source` ends early, and then leaves `into` unchanged
 */
export async function importState(
  source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  into: ReplicatedState = { store: makeStore(memoryRows()), chunks: new ChunkAssembler() },
): Promise<ReplicatedState> {
  const replacement = into.store.replace()
  const pending: PendingChunk[] = []
  let table: TableName = 'index'
  for await (const batch of source) {
    for (const item of fromBatch(batch) as Iterable<Item>) {
      if (!('marker' in item)) replacement.txn.put(table, item)
      else if (item.marker === 'table') table = item.table
      else if (item.marker === 'entries') putEntries(replacement.txn, item.run)
      else if (item.marker === 'history') loadHistoryBlock(replacement.txn.history(), item.block)
      else if (item.marker === 'pending') pending.push(item.chunk)
      else {
        into.chunks.restore(pending)
        replacement.commit(item.applied)
        return into
      }
    }
  }
  throw new Error('state copy ended before its last chunk')
}
