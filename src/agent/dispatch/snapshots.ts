/**
 * Snapshot save and restore, including forwarding to the leader (unless a stale save is allowed) or to another
 * datacenter. A save reads an immutable view of the rows, so writes continue. A restore is read, validated and stored
 * on disk before it takes effect. Source: agent/consul/snapshot_endpoint.go.
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { requirePermission } from '../../core/methods/errors.ts'
import type { StateReplacement, Store } from '../../core/store/store.ts'
import type { Host, ReceivedState, SnapshotDisk } from '../../host/host.ts'
import { noArchive, type SnapshotCaller, type SnapshotResponse } from '../../model/cluster/snapshot.ts'
import { ConsulError } from '../../model/errors.ts'
import { readArchive, writeArchive } from '../../wire/archive/archive.ts'
import { encodeState, type SnapshotError, StateReader, type StateSummary } from '../../wire/archive/snapshot.ts'
import { encodeMeta, snapshotId } from '../../wire/archive/snapshot-meta.ts'
import { describeUnknown, isField, type UnknownPart } from '../../wire/archive/unknown-parts.ts'
import type { ChunkAssembler, PendingChunk } from '../../wire/raft/chunking.ts'
import type { Authorize } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { makePipe, yieldingBetween } from '../raft/install.ts'
import type { RetainedSnapshots } from '../raft/open-state.ts'
import type { Replica } from '../raft/replica.ts'
import type { UserSnapshot } from '../raft/restores.ts'
import { requestSnapshot } from '../rpc/snapshot-stream.ts'
import { stateAge, statusOf } from './freshness.ts'
import type { LocalTokens } from './local-tokens.ts'
import { releasing } from './releasing.ts'
import { lastLostIndex } from './restore-index.ts'
import type { Router } from './router.ts'

export interface SnapshotsDeps {
  config: Pick<RuntimeConfig, 'datacenter'>
  host: Pick<Host, 'now' | 'date' | 'soon' | 'wake' | 'dial'>
  store: Store
  replica: Replica
  snapshots: SnapshotDisk
  retained: RetainedSnapshots
  chunks: ChunkAssembler
  router: Pick<Router, 'of' | 'failed'>
  localTokens: Pick<LocalTokens, 'outgoingToken'>
  authorize: Authorize
  /** The name of a server that would crash on unknown record types or config entry kinds, if there is one. */
  incompatibleServer(): string | undefined
  /** Reruns the leader's initialization after a restore has replaced the state. */
  reassert(): Promise<void>
  log: Log
}

export function makeSnapshots(deps: SnapshotsDeps): SnapshotCaller {
  const { config, host, store, replica, snapshots, chunks, router, log } = deps
  let restoring = false

  async function save(stale: boolean): Promise<SnapshotResponse> {
    if (!stale) await replica.verify()
    const { leader } = replica.role()
    const LastContact = stateAge(host, statusOf(replica))
    const meta = replica.stateMeta()
    if (meta.index === 0) throw new ConsulError('refused', 'Raft error when taking snapshot: nothing new to snapshot')
    const pending = chunks.pending()
    const { rows } = store.snapshot()
    const state = () => yieldingBetween(encodeState(rows, meta.index, pending), host)
    let size = 0
    try {
      // The archive needs the size before the data, so encode twice. The view is immutable, so both passes give the
      // same bytes.
      for await (const chunk of state()) size += chunk.length
    } catch (error) {
      rows.release()
      throw error
    }
    const archive = releasing(host, writeArchive({ meta, size, state: state(), now: host.date() }), () =>
      rows.release(),
    )
    return { meta: { Index: meta.index, LastContact, KnownLeader: leader !== null }, archive }
  }

  async function restore(archive: AsyncIterable<Uint8Array>): Promise<SnapshotResponse> {
    if (restoring) throw new ConsulError('refused', 'another snapshot is being restored')
    restoring = true
    try {
      const { index, snapshot, unknown } = await receive(archive)
      if (unknown.length > 0) {
        const problem = incompatibility(unknown)
        if (problem !== undefined) {
          await snapshot.discard()
          throw new ConsulError('refused', problem)
        }
        log.warn('snapshot contains data that this version stores but does not use', {
          what: unknown.map(describeUnknown).join(', '),
        })
      }
      try {
        await replica.restore(index, snapshot)
      } catch (error) {
        const message = `Raft error when restoring snapshot: ${messageOf(error)}`
        throw new ConsulError(error instanceof ConsulError ? error.code : 'refused', message, { cause: error })
      }
    } finally {
      restoring = false
    }
    await replica.barrier()
    await deps.reassert()
    return { meta: { Index: 0, LastContact: 0, KnownLeader: false }, archive: noArchive() }
  }

  /**
   * Returns the reason to reject the restore if some server could not load the snapshot. Unknown fields alone are
   * harmless.
   */
  function incompatibility(unknown: readonly UnknownPart[]): string | undefined {
    const unsupported = unknown.filter((part) => !isField(part))
    const server = unsupported.length === 0 ? undefined : deps.incompatibleServer()
    if (server === undefined) return undefined
    const what = unsupported.map(describeUnknown).join(', ')
    return `the snapshot is from a newer version, and server "${server}" would crash on its contents (${what}): upgrade or remove that server, then restore again. Nothing was changed`
  }

  /** Reads an archive into uncommitted rows and onto the disk. Cleans up both on failure. */
  async function receive(
    archive: AsyncIterable<Uint8Array>,
  ): Promise<{ index: number; snapshot: UserSnapshot; unknown: UnknownPart[] }> {
    const replacement = store.replace()
    const reader = new StateReader(replacement.txn)
    let drained = () => {}
    const pipe = makePipe(() => drained())
    const storing = snapshots.receive!(pipe.chunks).finally(() => pipe.unwanted())
    // The rejection is handled where it is awaited below.
    storing.catch(() => {})
    let stored: ReceivedState
    let summary: StateSummary
    let contents: Awaited<ReturnType<typeof readArchive>>
    try {
      contents = await readArchive(archive, (bytes) => {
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
      throw toClientError(error)
    }
    const { pending, unknown } = summary
    const snapshot = userSnapshot(deps, { replacement, pending, stored, size: contents.size })
    return { index: lastLostIndex(contents, replica.stateMeta(), host.date()), snapshot, unknown }
  }

  /** Forwards to the preferred server of another datacenter. After a failure, the next request uses another server. */
  async function forwardToDatacenter(servers: readonly ServerInfo[], ...args: Parameters<SnapshotCaller>) {
    const [server] = servers
    if (server === undefined) throw new ConsulError('no-path-to-datacenter')
    try {
      return await requestSnapshot(host, server.address, ...args)
    } catch (error) {
      router.failed(server)
      throw error
    }
  }

  return async (request, archive) => {
    const { Datacenter, AllowStale, Op } = request
    if (Datacenter !== config.datacenter) {
      const Token = await deps.localTokens.outgoingToken(request.Token)
      return forwardToDatacenter(router.of(Datacenter), { ...request, Token }, archive)
    }
    const { leading, leader } = replica.role()
    if (!AllowStale && !leading) {
      if (leader === null) throw new ConsulError('no-leader')
      return requestSnapshot(host, leader.address, request, archive)
    }
    // A snapshot contains all token secrets, so saving one requires `acl:write` just like restoring.
    requirePermission(await deps.authorize(request.Token), 'acl', 'write', '')
    if (Op === 'save') return save(AllowStale)
    if (AllowStale) throw new ConsulError('refused', 'stale not allowed for restore')
    log.info('restoring a snapshot')
    return restore(archive)
  }
}

/** State read from an archive: the uncommitted rows, and the copy on disk. */
export interface ReadState {
  replacement: StateReplacement
  pending: PendingChunk[]
  stored: ReceivedState
  size: number
}

export function userSnapshot(
  { host, retained, chunks }: { host: Pick<Host, 'date'>; retained: RetainedSnapshots; chunks: ChunkAssembler },
  { replacement, pending, stored, size }: ReadState,
): UserSnapshot {
  let settled = false
  return {
    persist(meta) {
      const id = snapshotId(meta, host.date())
      return stored.keep(id, encodeMeta(meta, id, size))
    },
    commit(index) {
      settled = true
      replacement.commit(index)
      chunks.restore(pending)
      retained.previous = retained.newest
      retained.newest = index
    },
    async discard() {
      if (settled) return
      await stored.discard()
      settled = true
    },
  }
}

/** Converts an archive or disk error into one that is returned to the caller. */
function toClientError(error: unknown): unknown {
  if (error instanceof ConsulError) return error
  if (!(error instanceof Error)) return error
  const isSnapshotError = (error as SnapshotError).name === 'SnapshotError'
  const message = isSnapshotError ? error.message : `failed to read snapshot file: ${error.message}`
  return new ConsulError('refused', message, { cause: error })
}
