/**
 * Leader election: the candidate that holds the lock on a key leads. Its session depends on its renewals alone, not on
 * the health of an agent, so that a leader outlasts an agent's restart and an election among the servers.
 *
 *     await using election = await consul.elect('service/web/leader', { signal })
 *     for await (const { lost } of election) await lead(lost)
 */
/// <reference lib="esnext.disposable" preserve="true" />
import { parseGoDuration } from '../../base/go/duration.ts'
import type { Millis } from '../../base/text/units.ts'
import { type RequestOptions, requestOptions } from '../transport/client.ts'
import { Backoff, isTransient, pause, warnOnce } from '../transport/retry.ts'
import { childOf, disposable } from '../transport/signals.ts'
import { type Leader, leaderOf } from './leader.ts'
import { acquireLock, type CoordinationDeps, type Held, type LockPolicy } from './lock.ts'

const NANOS_PER_MS = 1e6
const TTL_DEFAULT = '15s'
const MONITOR_WAIT_MS: Millis = 15_000
/** After a term, other candidates go first. */
const REST_MS: Millis = 1000

/** The signal aborts the current term's `lost`, and ends the iteration. */
export interface ElectOptions extends RequestOptions {
  /** Stored in the key, so that others can see who leads. */
  value?: string | Uint8Array<ArrayBuffer>
  /** A leader that cannot renew its session for this long steps down. Default: "15s". */
  ttl?: string
  /**
   * How long nobody is elected after a leader has failed to release the key, in case it is still at work. With fencing
   * tokens, it can be "0s". Default: "15s".
   */
  lockDelay?: string
  /** Receives each error that is retried. */
  onError?(error: unknown): void
}

/** One term as the leader. */
export interface Leadership {
  /** Aborts when the term ends for any reason. Stop working then. */
  readonly lost: AbortSignal
  /** Higher than that of every earlier term. Undefined with Consul and earlier releases. */
  readonly fencingToken: number | undefined
}

/**
 * Yields each time this candidate is elected. The key is released when the loop's body ends, and the campaign goes on.
 * Errors that a retry would not cure, such as a missing permission, are thrown if they occur at the start.
 */
export interface Election extends AsyncIterable<Leadership>, AsyncDisposable {
  /** Reads who leads now, which may be this candidate; null if nobody does. */
  leader(): Promise<Leader | null>
  /** Ends the campaign, and releases the key without waiting for the loop's body. */
  stop(): Promise<void>
}

export function elect(deps: CoordinationDeps, key: string, options: ElectOptions): Election {
  const { value, ttl = TTL_DEFAULT, onError = () => {} } = options
  const stopped = childOf(options.signal)
  const { signal } = stopped
  const backoff = new Backoff()
  const warn = warnOnce('elect', key)
  let hasStarted = false
  const progress = () => {
    hasStarted = true
    backoff.reset()
  }
  const policy: LockPolicy = {
    session: { NodeChecks: [], LockDelay: options.lockDelay },
    // Renewals start after half of the TTL, so this leaves time to try another agent.
    sessionTimeoutMs: Math.min(options.timeoutMs || Infinity, (parseGoDuration(ttl) ?? 0) / NANOS_PER_MS / 4),
    onWait: progress,
    monitorWaitMs: MONITOR_WAIT_MS,
    monitorRetry: {
      next(error) {
        onError(error)
        return backoff.next()
      },
      reset: progress,
    },
  }
  const lockOptions = { ...requestOptions(options), signal, value, ttl, sessionName: `Election on ${key}` }
  let attempt: Promise<Held | null> | undefined
  let released: Promise<void> | undefined

  /** A failed release is retried in the background. */
  function release(): Promise<void> | undefined {
    released ??= attempt?.then(
      (held) => held?.release().catch(onError),
      () => {},
    )
    return released
  }

  /** @returns null once it is stopped */
  async function win(): Promise<Held | null> {
    while (!signal.aborted) {
      try {
        released = undefined
        attempt = acquireLock(deps, key, lockOptions, policy)
        return await attempt
      } catch (error) {
        if (signal.aborted) break
        if (!hasStarted && !isTransient(error)) throw error
        if (!hasStarted && !options.onError) warn(error)
        onError(error)
        await pause(backoff.next(), signal)
      }
    }
    return null
  }

  async function* terms(): AsyncGenerator<Leadership> {
    try {
      for (let held = await win(); held !== null; held = await win()) {
        progress()
        const { signal: lost } = childOf(held.lost, signal)
        if (!lost.aborted) yield { lost, fencingToken: held.fencingToken }
        await release()
        await pause(REST_MS, signal)
      }
    } finally {
      await stop()
    }
  }

  async function stop(): Promise<void> {
    stopped.abort(new Error('the election was stopped'))
    await release()
  }

  const iterator = terms()
  const leader = async () => leaderOf((await deps.kv.get(key, { ...requestOptions(options), signal: undefined })).value)
  return disposable({ leader, stop, [Symbol.asyncIterator]: () => iterator }, stop)
}
