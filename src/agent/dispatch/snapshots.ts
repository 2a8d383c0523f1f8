/**
 * Saving the state of a datacenter to an archive, and restoring it from one: where that is done (by the leader, unless a
 * stale one will do, or in another datacenter), and how. A save reads an immutable view of the rows, so that writes go
 * on; a restore is read, checked and stored before any of it counts. Source: agent/consul/snapshot_endpoint.go.
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS } from '../../base/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { demand } from '../../core/methods/refuse.ts'
import type { StateReplacement, Store } from '../../core/store/store.ts'
import type { Host, ReceivedState, SnapshotDisk } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import { noArchive, type SnapshotAnswer, type SnapshotCaller } from '../../model/snapshot.ts'
import { readArchive, writeArchive } from '../../wire/archive/archive.ts'
import { encodeState, type SnapshotError, StateReader, type StateSummary } from '../../wire/archive/snapshot.ts'
import { encodeMeta, snapshotId } from '../../wire/archive/snapshot-meta.ts'
import { describeUnknown, isField, type UnknownPart } from '../../wire/archive/unknown-parts.ts'
import type { ChunkAssembler, PendingChunk } from '../../wire/raft/chunking.ts'
import type { Authorize } from '../acl/rights.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { KeptSnapshots } from '../raft/durable.ts'
import { makePipe, slices } from '../raft/install.ts'
import type { Replica } from '../raft/replica.ts'
import type { UserSnapshot } from '../raft/restores.ts'
import { askSnapshot } from '../rpc/snapshot-stream.ts'
import { releasing } from './releasing.ts'
import type { Router } from './router.ts'

export interface SnapshotsParts {
  config: Pick<RuntimeConfig, 'datacenter'>
  host: Pick<Host, 'now' | 'date' | 'soon' | 'wake' | 'dial'>
  store: Store
  replica: Pick<Replica, 'role' | 'status' | 'verify' | 'barrier' | 'stateMeta' | 'restore'>
  snapshots: SnapshotDisk
  kept: KeptSnapshots
  chunks: ChunkAssembler
  router: Pick<Router, 'of' | 'failed'>
  authorize: Authorize
  /** A server that ends at records and kinds of entries that ours do not know, if there is one. */
  endsAtUnknown(): string | undefined
  /** Does again what a new leader does: the state is another one. */
  reassert(): Promise<void>
  log: Log
}

export function makeSnapshots(parts: SnapshotsParts): SnapshotCaller {
  const { config, host, store, replica, snapshots, chunks, router, log } = parts
  let restoring = false

  async function save(stale: boolean): Promise<SnapshotAnswer> {
    if (!stale) await replica.verify()
    const { leading, leader } = replica.role()
    const contact = leading ? null : replica.status().lastContact
    const meta = replica.stateMeta()
    if (meta.index === 0) throw new ConsulError('refused', 'Raft error when taking snapshot: nothing new to snapshot')
    const pending = chunks.pending()
    const { rows } = store.snapshot()
    const state = () => slices(encodeState(rows, meta.index, pending), host)
    let size = 0
    try {
      // The archive names the size before the bytes; they come out the same a second time, as the view does not change.
      for await (const chunk of state()) size += chunk.length
    } catch (error) {
      rows.release()
      throw error
    }
    const archive = releasing(host, writeArchive({ meta, size, state: state(), now: host.date() }), () =>
      rows.release(),
    )
    const LastContact = contact === null ? 0 : Math.round((host.now() - contact) * NANOS_PER_MS)
    return { meta: { Index: meta.index, LastContact, KnownLeader: leader !== null }, archive }
  }

  async function restore(archive: AsyncIterable<Uint8Array>): Promise<SnapshotAnswer> {
    if (restoring) throw new ConsulError('refused', 'another snapshot is being restored')
    restoring = true
    try {
      const { index, snapshot, unknown } = await receive(archive)
      if (unknown.length > 0) {
        const fault = refusedElsewhere(unknown)
        if (fault !== undefined) {
          await snapshot.discard()
          throw new ConsulError('refused', fault)
        }
        log.warn('the snapshot has what is kept without effect in this version', {
          what: unknown.map(describeUnknown).join(', '),
        })
      }
      try {
        await replica.restore(index, snapshot)
      } catch (error) {
        const why = `Raft error when restoring snapshot: ${messageOf(error)}`
        throw new ConsulError(error instanceof ConsulError ? error.code : 'refused', why, { cause: error })
      }
    } finally {
      restoring = false
    }
    await replica.barrier()
    await parts.reassert()
    return { meta: { Index: 0, LastContact: 0, KnownLeader: false }, archive: noArchive() }
  }

  /** Every server must take what this one restores; fields alone trouble nobody. */
  function refusedElsewhere(unknown: readonly UnknownPart[]): string | undefined {
    const strange = unknown.filter((part) => !isField(part))
    const server = strange.length === 0 ? undefined : parts.endsAtUnknown()
    if (server === undefined) return undefined
    const what = strange.map(describeUnknown).join(', ')
    return `the snapshot is of a later version, and server "${server}" would end at what it holds (${what}): upgrade that server or let it leave, then restore. Nothing was changed`
  }

  /** Reads an archive into rows that nobody sees yet, and onto the disk. Nothing is left of it when it will not do. */
  async function receive(
    archive: AsyncIterable<Uint8Array>,
  ): Promise<{ index: number; snapshot: UserSnapshot; unknown: UnknownPart[] }> {
    const replacement = store.replace()
    const reader = new StateReader(replacement.txn)
    let drained = () => {}
    const pipe = makePipe(() => drained())
    const storing = snapshots.receive!(pipe.chunks).finally(() => pipe.unwanted())
    // Whoever waits for it below hears of it.
    storing.catch(() => {})
    let stored: ReceivedState
    let summary: StateSummary
    let found: Awaited<ReturnType<typeof readArchive>>
    try {
      found = await readArchive(archive, (bytes) => {
        reader.push(bytes)
        if (pipe.write(bytes)) return
        return new Promise<void>((done) => {
          drained = done
        })
      })
      summary = reader.finish()
      pipe.end()
      stored = await storing
    } catch (error) {
      pipe.fail(error)
      await storing.catch(() => {})
      throw refusal(error)
    }
    const { pending, unknown } = summary
    const snapshot = userSnapshot(parts, { replacement, pending, stored, size: found.size })
    return { index: found.index, snapshot, unknown }
  }

  /** In another datacenter each of its servers is tried. */
  async function elsewhere(servers: readonly ServerInfo[], ...asked: Parameters<SnapshotCaller>) {
    const [server] = servers
    if (server === undefined) throw new ConsulError('no-path-to-datacenter')
    try {
      return await askSnapshot(host, server.address, ...asked)
    } catch (error) {
      router.failed(server)
      throw error
    }
  }

  return async (request, archive) => {
    const { Datacenter, AllowStale, Op } = request
    if (Datacenter !== config.datacenter) return elsewhere(router.of(Datacenter), request, archive)
    const { leading, leader } = replica.role()
    if (!AllowStale && !leading) {
      if (leader === null) throw new ConsulError('no-leader')
      return askSnapshot(host, leader.address, request, archive)
    }
    // Whoever reads all secrets could make himself any right: reading takes as much as writing.
    demand(await parts.authorize(request.Token), 'acl', 'write', '')
    if (Op === 'save') return save(AllowStale)
    if (AllowStale) throw new ConsulError('refused', 'stale not allowed for restore')
    log.info('restoring a snapshot')
    return restore(archive)
  }
}

/** A state that was read from an archive: as rows, and as bytes on the disk. */
export interface ReadState {
  replacement: StateReplacement
  pending: PendingChunk[]
  stored: ReceivedState
  size: number
}

export function userSnapshot(
  { host, kept, chunks }: { host: Pick<Host, 'date'>; kept: KeptSnapshots; chunks: ChunkAssembler },
  { replacement, pending, stored, size }: ReadState,
): UserSnapshot {
  let settled = false
  return {
    keep(meta) {
      const id = snapshotId(meta, host.date())
      return stored.keep(id, encodeMeta(meta, id, size))
    },
    commit(index) {
      settled = true
      replacement.commit(index)
      chunks.restore(pending)
      kept.before = kept.newest
      kept.newest = index
    },
    async discard() {
      if (settled) return
      await stored.discard()
      settled = true
    },
  }
}

/** What is wrong with an archive, or with the disk that it was to be stored on, is for the asker to read. */
function refusal(error: unknown): unknown {
  if (error instanceof ConsulError) return error
  if (!(error instanceof Error)) return error
  const known = (error as SnapshotError).name === 'SnapshotError'
  const why = known ? error.message : `failed to read snapshot file: ${error.message}`
  return new ConsulError('refused', why, { cause: error })
}
