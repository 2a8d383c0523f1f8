/**
 * Lets a follower wait until it has applied all that the leader has acknowledged. Callers share one request for the end
 * of the leader's log, so their number does not load the leader.
 */
import { ignoreError } from '../../../base/ignore-error.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { pollUntil, settledWithin, sleep } from '../../../host/sleep.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { Replica } from '../../raft/replica.ts'

/** Minimum pause between two rounds. */
const PAUSE_MS: Millis = 10
const POLL_MS: Millis = 5
/** Of a round: many times the interval at which an idle leader announces its commit index. */
const TIMEOUT_MS: Millis = 1000
/** After a round has timed out, as with a silent leader, nobody waits for this long. */
const BACKOFF_MS: Millis = 10_000

export interface LeaderCatchUpDeps {
  host: Pick<Host, 'now' | 'wake'>
  store: Pick<Store, 'applied'>
  replica: Pick<Replica, 'role'>
  pool: Pick<Pool, 'call'>
}

/** @returns a function whose promise never rejects. It returns undefined on the leader, and without one. */
export function leaderCatchUp({ host, store, replica, pool }: LeaderCatchUpDeps): () => Promise<unknown> | undefined {
  /** Resolves when the next round may ask the leader. */
  let turn: Promise<unknown> = Promise.resolve()
  /** The round that has not asked yet. An earlier answer may precede the caller's write. */
  let next: Promise<unknown> | undefined
  let backoff: { address: string; until: Instant } | undefined

  function leaderAddress(): string | undefined {
    const { leading, leader } = replica.role()
    return leading ? undefined : leader?.address
  }

  function startRound(address: string): Promise<unknown> {
    const deadline = host.now() + TIMEOUT_MS
    const asked = turn.then(() => {
      next = undefined
      return pool.call(address, 'Status.RaftStats', {}, { timeoutMs: TIMEOUT_MS })
    })
    turn = asked.catch(ignoreError('the round ends without a catch-up')).then(() => sleep(host, PAUSE_MS))
    const applied = asked.then(({ LastIndex }) =>
      pollUntil(host, () => store.applied >= LastIndex, { intervalMs: POLL_MS, timeoutMs: deadline - host.now() }),
    )
    return settledWithin(host, TIMEOUT_MS, applied).then(() => {
      if (host.now() >= deadline) backoff = { address, until: host.now() + BACKOFF_MS }
    })
  }

  return () => {
    const address = leaderAddress()
    if (address === undefined || (address === backoff?.address && host.now() < backoff.until)) return undefined
    next ??= startRound(address)
    return next
  }
}
