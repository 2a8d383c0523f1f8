/**
 * Snapshot save and restore, including forwarding to the leader (unless a stale save is allowed) or to another
 * datacenter. A save reads an immutable view of the rows, so writes continue. A restore is read, validated and stored
 * on disk before it takes effect. Source: agent/consul/snapshot_endpoint.go.
 */

import { ignoreError } from '../../../base/ignore-error.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { serverCrashingOnUnknown } from '../../../core/gossip/older-server.ts'
import { requirePermission } from '../../../core/methods/errors.ts'
import type { SnapshotMeta } from '../../../core/raft/messages.ts'
import type { StateReplacement } from '../../../core/store/store.ts'
import type { Host, ReceivedState } from '../../../host/host.ts'
import { pollUntil } from '../../../host/sleep.ts'
import type { SnapshotRequest } from '../../../model/cluster/snapshot.ts'
import { noArchive, type SnapshotCaller, type SnapshotResponse } from '../../../model/cluster/snapshot.ts'
import { ConsulError, ERRORS } from '../../../model/errors.ts'
import { readArchive, writeArchive } from '../../../wire/archive/archive.ts'
import { encodeState, type SnapshotError, StateReader, type StateSummary } from '../../../wire/archive/snapshot.ts'
import { encodeMeta, snapshotId } from '../../../wire/archive/snapshot-meta.ts'
import { describeUnknown, isField, type UnknownPart } from '../../../wire/archive/unknown-parts.ts'
import type { ChunkAssembler, PendingChunk } from '../../../wire/raft/chunking.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { requestSnapshot } from '../../network/rpc/snapshot-stream.ts'
import { makePipe, yieldingBetween } from '../../raft/install.ts'
import type { RaftState } from '../../raft/open.ts'
import type { RetainedSnapshots } from '../../raft/open-state.ts'
import { lastLostIndex } from '../../raft/restore-index.ts'
import type { UserSnapshot } from '../../raft/restores.ts'
import { resumeFrom } from '../../raft/resume.ts'
import { stateAge, statusOf } from '../reads/freshness.ts'
import { releasing } from '../reads/releasing.ts'
import type { Forwarding } from '../servers/forwarding.ts'
import { confirmLeadership } from '../writes/confirm-leadership.ts'

const REPLAY_WAIT_MS: Millis = 30_000
const REPLAY_POLL_MS: Millis = 50
const NOT_REPLAYED = `${ERRORS['no-leader'].text}: this server has not applied its log since it started, so its state is incomplete. Start the other servers, or recover with raft/peers.json`

type SnapshotsHost = Pick<Host, 'now' | 'gzip' | 'date' | 'soon' | 'wake' | 'log'>

interface SnapshotServer {
  raft: RaftState
  pools: Pick<Pools, 'lanMembers'>
  forwarding: Forwarding
  acls: { authorize: Authorize }
}

export class Snapshots {
  readonly #datacenter: string
  readonly #host: SnapshotsHost
  readonly #log: Log
  readonly #server: SnapshotServer
  #afterRestore = async () => {}
  #restoring = false

  constructor({ config, host }: { config: { datacenter: string }; host: SnapshotsHost }, server: SnapshotServer) {
    this.#datacenter = config.datacenter
    this.#host = host
    this.#log = host.log.named('server').named('snapshot')
    this.#server = server
  }

  /** Sets the step that completes a restore on the leader, once the state is replaced. */
  afterRestore(run: () => Promise<void>): void {
    this.#afterRestore = run
  }

  readonly call: SnapshotCaller = async (request, archive) => {
    const { raft, forwarding, acls } = this.#server
    const { Datacenter, AllowStale, Op } = request
    if (Datacenter !== this.#datacenter) return this.#forwardToDatacenter(request, archive)
    const { leading, leader } = raft.replica.role()
    const isBehind = leader !== null && (raft.replica.stalled() !== undefined || this.#isIncomplete())
    if ((!AllowStale || isBehind) && !leading) {
      if (leader === null) throw new ConsulError('no-leader')
      return requestSnapshot(forwarding.dialer, leader.address, request, archive)
    }
    if (!AllowStale && !raft.replica.leaseHolds()) await confirmLeadership(raft.replica)
    if (AllowStale) await this.#awaitReplay()
    // A snapshot contains all token secrets, so saving one requires `acl:write` just like restoring.
    requirePermission(await acls.authorize(request.Token), 'acl', 'write', '')
    if (Op === 'save') return this.#save(AllowStale)
    if (AllowStale) throw new ConsulError('refused', 'stale not allowed for restore')
    this.#log.info('restoring a snapshot')
    return this.#restore(archive, request.Token)
  }

  /**
   * Resumes this stalled or paused server with the state of another, which may be a Consul server. It needs no leader.
   */
  async copyFrom(address: string, Token: string): Promise<void> {
    const { raft, forwarding } = this.#server
    const request = { Datacenter: this.#datacenter, Token, AllowStale: true, Op: 'save' } as const
    await this.#exclusively(async () => {
      const { archive } = await requestSnapshot(forwarding.dialer, address, request, noArchive())
      const { meta, snapshot } = await this.#receive(archive)
      await resumeFrom(this.#host, raft.replica, meta, snapshot)
      this.#log.warn('replaced the state with that of another server', { from: address, index: meta.index })
    })
  }

  /** Whether this server has restarted, and its state still lacks entries that it may have served before. */
  #isIncomplete(): boolean {
    const { replica } = this.#server.raft
    if (replica.hasServedState() || replica.stalled() !== undefined) return false
    const { appliedIndex, lastIndex } = replica.status()
    return appliedIndex < lastIndex
  }

  /** Operators save a state without a leader in order to rebuild the cluster from it, so it must not be an old one. */
  async #awaitReplay(): Promise<void> {
    const timeoutMs = this.#server.raft.replica.hasServedState() === false ? REPLAY_WAIT_MS : 0
    if (await pollUntil(this.#host, () => !this.#isIncomplete(), { intervalMs: REPLAY_POLL_MS, timeoutMs })) return
    throw new ConsulError('no-leader', NOT_REPLAYED)
  }

  async #exclusively(run: () => Promise<void>): Promise<void> {
    if (this.#restoring) throw new ConsulError('refused', 'another snapshot is being restored')
    this.#restoring = true
    try {
      await run()
    } finally {
      this.#restoring = false
    }
  }

  async #save(stale: boolean): Promise<SnapshotResponse> {
    const host = this.#host
    const { store, replica, chunks } = this.#server.raft
    if (!stale) await replica.verify()
    const { leader } = replica.role()
    const LastContact = stateAge(host, statusOf(replica))
    const meta = replica.stateMeta()
    if (meta.index === 0) throw new ConsulError('refused', 'Raft error when taking snapshot: nothing new to snapshot')
    const pending = chunks.pending()
    const { rows } = store.snapshot()
    const isExact = this.#server.raft.isExact()
    const state = () => yieldingBetween(encodeState(rows, meta.index, pending, isExact), host)
    let size = 0
    try {
      // The archive needs the size before the data, so encode twice. The view is immutable, so both passes give the
      // same bytes.
      for await (const chunk of state()) size += chunk.length
    } catch (error) {
      rows.release()
      throw error
    }
    const archive = releasing(host, writeArchive({ meta, size, state: state(), now: host.date() }, host.gzip), () =>
      rows.release(),
    )
    return { meta: { Index: meta.index, LastContact, KnownLeader: leader !== null }, archive }
  }

  async #restore(archive: AsyncIterable<Uint8Array>, token: string): Promise<SnapshotResponse> {
    const { replica, copies } = this.#server.raft
    let previousState: string | undefined
    await this.#exclusively(async () => {
      const { index, snapshot, unknown } = await this.#receive(archive, Number.POSITIVE_INFINITY)
      try {
        // The caller decides how long the upload takes, and its token may have been deleted meanwhile.
        requirePermission(await this.#server.acls.authorize(token), 'acl', 'write', '')
        const problem = this.#incompatibility(unknown)
        if (problem !== undefined) throw new ConsulError('refused', problem)
      } catch (error) {
        await snapshot.discard()
        throw error
      }
      if (unknown.length > 0) {
        this.#log.warn('snapshot contains data that this version stores but does not use', {
          what: unknown.map(describeUnknown).join(', '),
        })
      }
      previousState = await copies.beforeRestore()
      try {
        await replica.restore(index, snapshot)
      } catch (error) {
        const message = `Raft error when restoring snapshot: ${messageOf(error)}`
        throw new ConsulError(error instanceof ConsulError ? error.code : 'refused', message, { cause: error })
      }
    })
    await replica.barrier()
    await this.#afterRestore()
    return { meta: { Index: 0, LastContact: 0, KnownLeader: false }, archive: noArchive(), previousState }
  }

  /**
   * Returns the reason to reject the restore if some server could not load the snapshot. Unknown fields alone are
   * harmless.
   */
  #incompatibility(unknown: readonly UnknownPart[]): string | undefined {
    const unsupported = unknown.filter((part) => !isField(part))
    const server = unsupported.length === 0 ? undefined : serverCrashingOnUnknown(this.#server.pools.lanMembers())
    if (server === undefined) return undefined
    const what = unsupported.map(describeUnknown).join(', ')
    return `the snapshot is from a newer version, and server "${server}" would crash on its contents (${what}): upgrade or remove that server, then restore again. Nothing was changed`
  }

  /** Reads an archive into uncommitted rows and onto the disk. Cleans up both on failure. */
  async #receive(
    archive: AsyncIterable<Uint8Array>,
    loadedAt?: number,
  ): Promise<{ index: number; meta: SnapshotMeta; snapshot: UserSnapshot; unknown: UnknownPart[] }> {
    const host = this.#host
    const { store, replica, snapshots, retained, chunks, restored } = this.#server.raft
    const startedAt = host.now()
    const replacement = store.replace()
    const reader = new StateReader(replacement.txn, loadedAt)
    let drained = () => {}
    const pipe = makePipe(() => drained())
    const storing = snapshots.receive!(pipe.chunks).finally(() => pipe.unwanted())
    storing.catch(ignoreError('it is awaited below'))
    let stored: ReceivedState
    let summary: StateSummary
    let contents: Awaited<ReturnType<typeof readArchive>>
    try {
      const onState = (bytes: Uint8Array) => {
        reader.push(bytes)
        if (pipe.write(bytes)) return
        return new Promise<void>((done) => {
          drained = done
        })
      }
      contents = await readArchive(archive, onState, host.gzip)
      summary = reader.finish()
      pipe.end()
      stored = await storing
    } catch (error) {
      pipe.fail(error)
      await storing.catch(ignoreError('the error that has caused this cleanup is the one to report'))
      throw toClientError(error)
    }
    const { pending, unknown } = summary
    const received = userSnapshot({ host, retained, chunks }, { replacement, pending, stored, size: contents.size })
    const readMs = host.now() - startedAt
    const snapshot: UserSnapshot = {
      ...received,
      commit(at) {
        received.commit(at)
        restored.add(readMs)
      },
    }
    const { index, term, configuration, configurationIndex } = contents
    const meta = { index, term, configuration, configurationIndex }
    return { index: lastLostIndex(contents, replica.stateMeta(), host.date()), meta, snapshot, unknown }
  }

  /** Forwards to the preferred server of another datacenter. After a failure, the next request uses another server. */
  async #forwardToDatacenter(request: SnapshotRequest, archive: AsyncIterable<Uint8Array>) {
    const { dialer, router, localTokens } = this.#server.forwarding
    const Token = await localTokens.outgoingToken(request.Token)
    const [server] = router.of(request.Datacenter)
    if (server === undefined) throw new ConsulError('no-path-to-datacenter')
    try {
      return await requestSnapshot(dialer, server.address, { ...request, Token }, archive)
    } catch (error) {
      router.failed(server)
      throw error
    }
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
