/**
 * Archives a server's state, with or without the entries of its log that it has not applied. On a follower those may
 * have been acknowledged, and after a restart they can be everything since the last snapshot.
 */
import type { Slices } from '../../base/slices.ts'
import type { Entry, SnapshotMeta } from '../../core/raft/messages.ts'
import type { Raft } from '../../core/raft/raft.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore, type Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { writeArchive } from '../../wire/archive/archive.ts'
import { encodeState, readState } from '../../wire/archive/snapshot.ts'
import { ChunkAssembler } from '../../wire/raft/chunking.ts'
import { ApplyError, startEntry } from './apply.ts'
import { yieldingBetween } from './install.ts'

interface State {
  store: Store
  chunks: ChunkAssembler
}

export interface WholeStateDeps extends State {
  host: Pick<Host, 'now' | 'date' | 'soon' | 'gzip' | 'scheduler'>
  raft: Pick<Raft, 'status' | 'entriesAfter'>
}

type Chunks = AsyncIterable<Uint8Array>
/** @param stateBytes the size of the state before compression */
type WriteArchive = (archive: Chunks, stateBytes: number) => Promise<void>

/** Captures the state before it returns. It takes no copy of it in memory. */
export function archiveAppliedState(deps: WholeStateDeps, write: WriteArchive): Promise<void> {
  return archiveState(deps.host, deps, { ...endOfLog(deps), index: deps.store.applied }, write)
}

/**
 * Captures the state and the log before it returns.
 * @returns the number of entries that were left out, because they cannot be applied
 */
export async function archiveWholeState(deps: WholeStateDeps, write: WriteArchive): Promise<number> {
  const { host, raft, store } = deps
  const meta = endOfLog(deps)
  const { applied } = store
  const unapplied = raft.entriesAfter(applied)
  if (!unapplied.some(({ type }) => type === 'command')) return archiveState(host, deps, meta, write).then(() => 0)
  // Readers must not see entries that may be uncommitted, so they are applied to a copy.
  const copy = { store: makeStore(memoryRows()), chunks: new ChunkAssembler() }
  try {
    if (applied > 0) {
      const replacement = copy.store.replace()
      const read = (encoded: () => Chunks) => readState(encoded(), replacement.txn, applied)
      const { pending } = await withEncoded(host, deps, applied, read)
      replacement.commit(applied)
      copy.chunks.restore(pending)
    }
    const skipped = await host.scheduler.run(applyAll(copy, unapplied))
    await archiveState(host, copy, meta, write)
    return skipped
  } finally {
    copy.store.close()
  }
}

function endOfLog({ host, raft }: WholeStateDeps): SnapshotMeta {
  const { lastIndex, lastTerm, committedConfigurationIndex, configuration } = raft.status(host.now())
  return {
    index: lastIndex,
    term: lastTerm,
    configuration,
    configurationIndex: Math.max(1, committedConfigurationIndex),
  }
}

function archiveState(host: WholeStateDeps['host'], state: State, meta: SnapshotMeta, write: WriteArchive) {
  return withEncoded(host, state, meta.index, async (encoded) => {
    let size = 0
    for await (const chunk of encoded()) size += chunk.length
    await write(writeArchive({ meta, size, state: encoded(), now: host.date() }, host.gzip), size)
  })
}

async function withEncoded<T>(
  host: WholeStateDeps['host'],
  state: State,
  index: number,
  use: (encoded: () => Chunks) => Promise<T>,
): Promise<T> {
  const pending = state.chunks.pending()
  const { rows } = state.store.snapshot()
  return use(() => yieldingBetween(encodeState(rows, index, pending), host)).finally(() => rows.release())
}

function* applyAll({ store, chunks }: State, entries: readonly Entry[]): Slices<number> {
  let skipped = 0
  for (const entry of entries) {
    try {
      const outcome = startEntry(store, chunks, entry)
      if (outcome !== undefined && !('kind' in outcome)) yield* outcome
    } catch (error) {
      if (!(error instanceof ApplyError)) throw error
      skipped++
    }
    yield
  }
  return skipped
}
