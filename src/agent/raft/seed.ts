/**
 * A seed is the state that `consul snapshot restore -data-dir` has left in a data directory. Its server has an empty
 * log, and serves nothing from it. The founder turns its seed into the first snapshot of a new cluster; the others
 * receive that snapshot from the leader, and drop theirs (docs/internals/founding.md).
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Server, SnapshotMeta } from '../../core/raft/messages.ts'
import { systemMetadata } from '../../core/store/system-metadata.ts'
import type { Disk, Host } from '../../host/host.ts'
import { drawId } from '../../model/cluster/identity.ts'
import type { ServerStats } from '../../model/cluster/status.ts'
import { FOUNDING_SEED } from '../../model/cluster/system-metadata.ts'
import { refused } from '../../model/errors.ts'
import type { SeedMeta } from '../../wire/archive/seed-meta.ts'
import { readState } from '../../wire/archive/snapshot.ts'
import { decodeMeta, encodeMeta, snapshotId } from '../../wire/archive/snapshot-meta.ts'
import type { RaftIdentity } from './identity.ts'
import type { InstallDeps } from './install.ts'
import type { Replica } from './replica.ts'
import { lastLostIndex } from './restore-index.ts'
import type { Transport } from './transport.ts'

/** Tells a directory whose seed is damaged from an empty one. */
export const SEED_MARKER = 'raft/seed'

export interface SeedDeps extends Pick<InstallDeps, 'store' | 'snapshots' | 'retained' | 'chunks'> {
  host: Pick<Host, 'date' | 'random'>
  identity: Pick<RaftIdentity, 'keep'>
  disk: Pick<Disk, 'readFile' | 'removeFile'>
  replica: Pick<Replica, 'status' | 'startFrom' | 'onReplaced'>
  /** This server's Raft address. */
  address: string
  dataDir: string
  log: Log
}

/** @throws ConsulError if the directory was prepared, and its seed cannot be used */
export async function openSeed(deps: SeedDeps, found: SeedMeta | undefined): Promise<Seed> {
  const isEmpty = deps.replica.status().lastIndex === 0
  if ((await deps.disk.readFile(SEED_MARKER)) !== undefined) {
    if (!isEmpty) await removeSeed(deps)
    else if (found === undefined) throw damaged(deps)
  }
  return new Seed(deps, isEmpty ? found : undefined)
}

export class Seed {
  readonly #deps: SeedDeps
  #held: SeedMeta | undefined
  #intent: 'undecided' | 'found' | 'join' = 'undecided'
  #foundedFrom: string | undefined

  constructor(deps: SeedDeps, held: SeedMeta | undefined) {
    const recorded = () => deps.store.read((txn) => systemMetadata(txn, FOUNDING_SEED))
    this.#deps = deps
    this.#held = held
    this.#foundedFrom = recorded()
    deps.replica.onReplaced(() => {
      if (this.#held !== undefined) void removeSeed(deps)
      this.#held = undefined
      this.#foundedFrom = recorded()
    })
  }

  /** "" if this server holds no seed. */
  get id(): string {
    return this.#held?.ID ?? ''
  }

  /** A founder reports a log while it still stores its first snapshot, so that no other server founds meanwhile. */
  addTo(stats: ServerStats): ServerStats {
    const Seed = this.id || this.#foundedFrom
    if (Seed === undefined) return stats
    return { ...stats, Seed, LastIndex: stats.LastIndex || Number(this.#intent === 'found') }
  }

  /** The reply to `Status.Peers`. Consul and earlier releases bootstrap beside a server that reports none. */
  reportedPeers(): string[] {
    if (this.#held !== undefined) return [this.#deps.address]
    return this.#deps.replica.status().configuration.servers.map(({ address }) => address)
  }

  /** Closes Raft connections until `join`, since a leader with other data would supersede the seed. */
  guard(accept: Transport['accept']): Transport['accept'] {
    return (conn) => {
      if (this.#held === undefined || this.#intent === 'join') return accept(conn)
      conn.destroy()
      return { data() {}, end() {}, close() {} }
    }
  }

  join(): void {
    this.#intent = 'join'
  }

  /** After a crash, the directory has either the seed or the new cluster's first snapshot. */
  async found(servers: Server[]): Promise<void> {
    this.#intent = 'found'
    const { host, store, snapshots, retained, chunks, replica } = this.#deps
    const configuration = { servers }
    const saved = { id: this.#held!.SnapshotID, index: this.#held!.Index, configuration: { servers: [] } }
    const index = lastLostIndex(saved, { index: 0, configuration }, host.date()) + 1
    const meta: SnapshotMeta = { index, term: 1, configuration, configurationIndex: 1 }
    const open = async () => (await snapshots.open()) ?? Promise.reject(damaged(this.#deps))
    const replacement = store.replace()
    const { pending } = await readState((await open()).state, replacement.txn, index)
    const { state, size } = await open()
    const id = snapshotId(meta, host.date())
    await snapshots.save(id, encodeMeta(meta, id, size), state)
    replica.startFrom(meta, () => {
      replacement.commit(index)
      chunks.restore(pending)
      retained.newest = index
    })
    // No other server can lead first, and until the election any cluster's leader could overwrite a log without an ID.
    this.#deps.identity.keep(drawId(host.random))
  }
}

/** Call once a snapshot has superseded the seed. After a failure, the next start tries again. */
async function removeSeed({ snapshots, disk, log }: SeedDeps): Promise<void> {
  try {
    const newest = await snapshots.open()
    if (newest !== null) await snapshots.removeFallback?.(decodeMeta(newest.meta).id)
    await disk.removeFile(SEED_MARKER)
  } catch (error) {
    log.warn('failed to remove the prepared state, which is no longer needed', { error: messageOf(error) })
  }
}

function damaged({ dataDir }: SeedDeps): Error {
  return refused(
    `the prepared state in ${dataDir} is incomplete or damaged: empty that directory, and run consul snapshot restore -data-dir again`,
  )
}
