/**
 * Holds new subscriptions until this server has caught up with their indexes. After a restart, thousands wait while the
 * server replays its log. They share one poll, so that their number does not slow down what they wait for.
 */
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { ERRORS } from '../../../model/errors.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { Replica } from '../../raft/replica.ts'

export const POLL_MS: Millis = 20
export const BEHIND = new GrpcError(GRPC.unavailable, 'this server has not caught up with the requested index')
export const NO_LEADER = new GrpcError(GRPC.unknown, ERRORS['no-leader'].text)

/** A server's progress is one of these, and once it has caught up, its applied index. */
const WITHOUT_LEADER = -2
const WITH_LEADER = -1

export interface CatchUpDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  config: Pick<RuntimeConfig, 'rpcHoldTimeout'>
  store: Pick<Store, 'applied'>
  replica: Pick<Replica, 'role' | 'status' | 'stalled' | 'isCaughtUp'>
  pool: Pick<Pool, 'call'>
}

interface Waiter {
  progressMin: number
  until: Instant
  resolve(): void
  reject(error: GrpcError): void
}

export class CatchUp {
  readonly #deps: CatchUpDeps
  #waiters: Waiter[] = []
  #cancelPoll: Cancel | undefined
  #stopReason: GrpcError | undefined

  constructor(deps: CatchUpDeps) {
    this.#deps = deps
  }

  /** @throws GrpcError if this server cannot serve a subscriber with this index now */
  async reach(clientIndex: Index): Promise<void> {
    const { replica } = this.#deps
    if (replica.stalled() !== undefined) throw BEHIND
    // As for any stale read, the age of the state is unknown until this server has heard from a leader.
    await this.#wait(WITH_LEADER)
    let needed = replica.status().commitIndex
    if (clientIndex > needed) needed = Math.min(clientIndex, await this.#endOfLog().catch(() => clientIndex))
    await this.#wait(needed)
  }

  /** Fails all waits, and all later ones. */
  stop(reason: GrpcError): void {
    this.#stopReason = reason
    this.#cancelPoll?.()
    for (const { reject } of this.#waiters.splice(0)) reject(reason)
  }

  #progress(): number {
    const { replica, store } = this.#deps
    if (replica.role().leader === null && replica.status().lastContact === null) return WITHOUT_LEADER
    // Just after a restart, the commit index is still that of the snapshot, although a leader is known.
    return replica.isCaughtUp() ? store.applied : WITH_LEADER
  }

  #wait(progressMin: number): Promise<void> | undefined {
    const { host, config } = this.#deps
    if (this.#stopReason !== undefined) throw this.#stopReason
    if (this.#progress() >= progressMin) return undefined
    return new Promise((resolve, reject) => {
      this.#waiters.push({ progressMin, until: host.now() + config.rpcHoldTimeout, resolve, reject })
      this.#cancelPoll ??= host.wake(host.now() + POLL_MS, this.#poll)
    })
  }

  readonly #poll = (): void => {
    const { host } = this.#deps
    const [now, progress] = [host.now(), this.#progress()]
    const waiting: Waiter[] = []
    for (const waiter of this.#waiters) {
      const { progressMin, until, resolve, reject } = waiter
      if (progress >= progressMin) host.scheduler.defer('reconnects', resolve)
      else if (now < until) waiting.push(waiter)
      else host.scheduler.defer('refusals', () => reject(progressMin === WITH_LEADER ? NO_LEADER : BEHIND))
    }
    this.#waiters = waiting
    this.#cancelPoll = waiting.length === 0 ? undefined : host.wake(now + POLL_MS, this.#poll)
  }

  /** The leader's last log index. A subscriber's index beyond it is from before a restore or from another cluster. */
  async #endOfLog(): Promise<Index> {
    const { replica, pool } = this.#deps
    const { leading, leader } = replica.role()
    if (leading || leader === null) return replica.status().lastIndex
    return (await pool.call(leader.address, 'Status.RaftStats', {})).LastIndex
  }
}
