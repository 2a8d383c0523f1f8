/** For `consul snapshot restore`: what an archive takes over from its cluster, and its conversion into a copy. */
import { describeTakeover, turnIntoCopy } from '../../core/store/copy.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { recordedIdentity } from '../../core/store/identity.ts'
import type { IdentityRecord } from '../../model/cluster/identity.ts'
import { readArchive, writeArchive } from '../../wire/archive/archive.ts'
import { readOutline } from '../../wire/archive/outline.ts'
import { encodeState, StateReader } from '../../wire/archive/snapshot.ts'
import { timeOfSnapshotId } from '../../wire/archive/snapshot-meta.ts'

type Archive = AsyncIterable<Uint8Array>

export interface Takeover {
  /** The cluster that took the snapshot. */
  from: IdentityRecord
  parts: string[]
}

export async function takeoverOfArchive(archive: Archive): Promise<Takeover> {
  const { meta, rows } = await readOutline(archive)
  const Servers = meta.configuration.servers.map(({ id }) => id).sort()
  return { from: { ...recordedIdentity(rows), Servers }, parts: describeTakeover(rows) }
}

/**
 * The result is an ordinary archive, so no agent needs to know of copies, and no server ever holds the original.
 * It takes the memory of the whole state.
 * @throws SnapshotError before there is anything to send
 */
export async function copyOfArchive(archive: Archive): Promise<Archive> {
  const { txn } = memoryRows().replace()
  const reader = new StateReader(txn)
  const meta = await readArchive(archive, (bytes) => reader.push(bytes))
  const { lastIndex } = reader.finish()
  turnIntoCopy(txn)
  async function* state(): Archive {
    yield* encodeState(txn, lastIndex)
  }
  let size = 0
  for await (const chunk of state()) size += chunk.length
  return writeArchive({ meta, size, state: state(), now: timeOfSnapshotId(meta.id) ?? 0 })
}
