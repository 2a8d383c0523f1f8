/**
 * A server's part in a comparison or a rebuild, both of which the leader runs (comparer.ts). A digest would let a
 * caller confirm a guess at a table's content, so a server performs a step only once its leader has confirmed the
 * step's secret.
 */
import { secretsEqual } from '../../../base/logging/secrets.ts'
import { messageOf } from '../../../base/message-of.ts'
import { uuid } from '../../../base/random.ts'
import type { Index, Millis } from '../../../base/text/units.ts'
import type { RowsSnapshot } from '../../../core/store/engine/rows.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { pollUntil, settledWithin } from '../../../host/sleep.ts'
import type { ReplicaDigests, ReplicaStepRequest } from '../../../model/cluster/replicas.ts'
import { refused } from '../../../model/errors.ts'
import type { Snapshots } from '../../dispatch/handlers/snapshots.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { RaftState } from '../../raft/open.ts'
import { DIGEST_FORMAT, digestTables } from './digest.ts'

export type Step = Pick<ReplicaStepRequest, 'Step'> & Partial<ReplicaStepRequest>

const STEP_MS: Record<Step['Step'], Millis> = {
  confirm: 5000,
  prepare: 10_000,
  barrier: 30_000,
  digest: 300_000,
  rebuild: 600_000,
}
/** How long a follower may take to apply the log up to the compared index. */
const CATCH_UP_MS: Millis = 20_000
const POLL_MS: Millis = 50
/** A view keeps replaced rows in memory, so it ends even if the leader never asks for its digests. */
const PREPARED_MS: Millis = 90_000
/** Other work writes barriers too, and a follower cannot tell them from that of the comparison. */
const VIEWS_MAX = 64

const DONE: ReplicaDigests = { Format: DIGEST_FORMAT, Tables: {} }

export interface StepsDeps {
  datacenter: string
  host: Host
  raft: Pick<RaftState, 'id' | 'store' | 'replica' | 'copies'>
  snapshots: Pick<Snapshots, 'copyFrom'>
  pool: Pick<Pool, 'call'>
}

export class ReplicaSteps {
  readonly #deps: StepsDeps
  readonly #stopped = { aborted: false }
  /** Sent only with the steps that this server requests as leader. */
  #secret: string | undefined
  /** While a comparison is prepared: the state at each barrier since. */
  #prepared: { views: Map<Index, RowsSnapshot>; after: Index; cancel: Cancel } | undefined

  constructor(deps: StepsDeps) {
    this.#deps = deps
    deps.raft.replica.onBarrier((index) => {
      const prepared = this.#prepared
      if (prepared === undefined || index <= prepared.after || prepared.views.size >= VIEWS_MAX) return
      prepared.views.set(index, deps.raft.store.snapshot().rows)
    })
  }

  stop(): void {
    this.#stopped.aborted = true
    this.#release()
  }

  /** Has a server perform a step, which may be this one. The deadline also covers connecting. */
  async request({ id, address }: { id: string; address: string }, step: Step): Promise<ReplicaDigests> {
    const { datacenter: Datacenter, host, raft, pool } = this.#deps
    this.#secret ??= uuid(host.random)
    const request = { Datacenter, Index: 0, Secret: this.#secret, ...step }
    const timeoutMs = STEP_MS[step.Step]
    const reply =
      id === raft.id ? this.handle(request) : pool.call(address, 'Operator.ReplicaStep', request, { timeoutMs })
    if (!(await settledWithin(host, timeoutMs, reply))) throw refused('it did not respond in time')
    return reply
  }

  /** Writes a barrier, at which the prepared servers keep a view of their state. @returns its index */
  async markIndex(): Promise<Index> {
    await this.#deps.raft.replica.barrier()
    const index = [...(this.#prepared?.views.keys() ?? [])].at(-1)
    if (index === undefined) throw refused('the comparison was interrupted: try again')
    return index
  }

  async handle(request: ReplicaStepRequest): Promise<ReplicaDigests> {
    const { Step, Index, Secret } = request
    const { replica } = this.#deps.raft
    const { leading, leader } = replica.role()
    const isForLeader = Step === 'confirm' || Step === 'barrier'
    if (!leading && leader !== null && !isForLeader) await this.request(leader, { Step: 'confirm', Secret })
    else if (!leading || this.#secret === undefined || !secretsEqual(this.#secret, Secret))
      throw refused('the request is not from the current leader')
    if (Step === 'digest') return this.#digest(Index)
    if (Step === 'prepare') this.#prepare(Index)
    else if (Step === 'barrier') await replica.barrier()
    else if (Step === 'rebuild') await this.#rebuild(request)
    else if (Step !== 'confirm') throw refused('this version does not know the step')
    return DONE
  }

  #prepare(after: Index): void {
    const { host } = this.#deps
    this.#requireApplying()
    this.#release()
    if (this.#stopped.aborted) return
    this.#prepared = { views: new Map(), after, cancel: host.wake(host.now() + PREPARED_MS, () => this.#release()) }
  }

  #release(): void {
    this.#prepared?.cancel()
    for (const view of this.#prepared?.views.values() ?? []) view.release()
    this.#prepared = undefined
  }

  #requireApplying(): void {
    const stall = this.#deps.raft.replica.stalled()
    if (stall !== undefined) throw refused(stall.isPause ? 'it is being rebuilt' : 'it is stalled')
  }

  async #digest(index: Index): Promise<ReplicaDigests> {
    const { host, raft } = this.#deps
    const prepared = this.#prepared
    const isAppliedOrSuperseded = () => raft.store.applied >= index || this.#prepared !== prepared
    await pollUntil(host, isAppliedOrSuperseded, { intervalMs: POLL_MS, timeoutMs: CATCH_UP_MS })
    const view = prepared?.views.get(index)
    if (this.#prepared !== prepared) throw refused('the comparison was interrupted')
    prepared?.views.delete(index)
    this.#release()
    if (view === undefined) throw refused('it is catching up with the log')
    try {
      const Tables = await host.scheduler.run(digestTables(view), this.#stopped, 'background')
      return { Format: DIGEST_FORMAT, Tables }
    } finally {
      view.release()
    }
  }

  /** Takes the leader's state. The log is kept, so this server counts towards the quorum throughout. */
  async #rebuild({ Secret, Token = '' }: ReplicaStepRequest): Promise<void> {
    const { raft, snapshots } = this.#deps
    const { leading, leader } = raft.replica.role()
    if (leading || leader === null) throw refused('the leader has changed')
    this.#requireApplying()
    await raft.copies.beforeRebuild().catch((error: unknown) => {
      throw refused(`it cannot save its present state first: ${messageOf(error)}`)
    })
    // Saving a large state takes a while.
    if (raft.replica.role().leader?.address !== leader.address) throw refused('the leader has changed')
    this.#requireApplying()
    const resume = raft.replica.pause()
    try {
      // The leader's snapshot then ends after every snapshot of the old state, so that a restart loads it.
      await this.request(leader, { Step: 'barrier', Secret })
      await snapshots.copyFrom(leader.address, Token)
    } finally {
      resume()
    }
  }
}
