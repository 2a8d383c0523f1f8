/**
 * Repeats a bootstrap request until a server grants it. The agent serves nothing meanwhile, so it must notice the end
 * of an outage within seconds. But all agents of a cluster may be waiting, so every delay grows with its size.
 */
import type { Instant, Millis } from '../../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin, sleep, untilAborted } from '../../../host/sleep.ts'
import { ConsulError, type ErrorCode } from '../../../model/errors.ts'

/** About Consul's 1 s to 60 s. The jitter spreads out the agents that have started together. */
export const BACKOFF: BackoffPolicy = { firstMs: 1_250, maxMs: 75_000, jitter: 0.5 }
/** The longest interval between two rounds in a small cluster. */
const INTERVAL_MS_MIN: Millis = 4_000
/** With the jitter, all agents together then make fewer requests than the 50 per second that a CA signs by default. */
const INTERVAL_MS_PER_MEMBER: Millis = 30
/** A server without a leader holds a request for `rpc_hold_timeout`, by default 7 s. */
const RESPONSE_MS_MIN: Millis = 8_000

/** Any other response comes from working servers, which refuse this agent or are overloaded. */
const OUTAGE_CODES: ReadonlySet<ErrorCode> = new Set([
  'no-leader',
  'not-leader',
  'leadership-lost',
  'shutting-down',
  'disk-full',
] as const)

/** The request to one server. */
export interface Attempt<T> {
  address: string
  /** @param onConnected called after the TLS handshake */
  send(signal: AbortSignal, onConnected: () => void): Promise<T>
}

export interface AttemptsDeps<T> {
  host: Pick<Host, 'now' | 'wake' | 'random'>
  /** The size of the cluster when the agent last ran; 0 if it is unknown. */
  members: number
  /** Yields an attempt for each server, in the order of preference. */
  round(signal: AbortSignal): AsyncIterable<Attempt<T>>
  /** @param error set if the round itself has thrown */
  onRoundFailed(error?: unknown): void
  /** Called when working servers have refused a request. */
  onRefused?(): void
}

/** @returns undefined if the signal is aborted first */
export async function attemptUntilGranted<T>(deps: AttemptsDeps<T>, signal: AbortSignal): Promise<T | undefined> {
  const attempts = new Attempts(deps)
  signal.addEventListener('abort', attempts.end)
  if (signal.aborted) attempts.end()
  try {
    return await attempts.run()
  } finally {
    signal.removeEventListener('abort', attempts.end)
  }
}

class Attempts<T> {
  readonly #deps: AttemptsDeps<T>
  readonly #intervalMs: Millis
  readonly #responseMs: Millis
  readonly #ended = new AbortController()
  /** When the latest request to each address was sent, while it has no result. */
  readonly #unanswered = new Map<string, Instant>()
  /** The number of rounds that are waiting for a server, as opposed to a lookup. */
  #waiting = 0
  #isRefused = false
  #granted: T | undefined

  constructor(deps: AttemptsDeps<T>) {
    this.#deps = deps
    this.#intervalMs = Math.min(Math.max(INTERVAL_MS_MIN, deps.members * INTERVAL_MS_PER_MEMBER), BACKOFF.maxMs)
    this.#responseMs = Math.max(RESPONSE_MS_MIN, this.#intervalMs)
  }

  readonly end = () => this.#ended.abort()

  async run(): Promise<T | undefined> {
    const { host } = this.#deps
    const { signal } = this.#ended
    const duringOutage = { ...BACKOFF, maxMs: this.#intervalMs }
    for (let rounds = 1, refusals = 0; !signal.aborted; rounds++) {
      const startedAt = host.now()
      this.#isRefused = false
      const round = this.#round()
      // A slow lookup of further addresses goes on, but does not keep the known ones from being tried again.
      while (!(await this.#within(INTERVAL_MS_MIN / 2, round)) && this.#waiting > 0);
      refusals = this.#isRefused ? refusals + 1 : 0
      const random = host.random.float()
      const delayMs = Math.max(backoffMs(duringOutage, rounds, random), backoffMs(BACKOFF, refusals, random))
      await sleep(host, startedAt + delayMs - host.now(), signal)
    }
    return this.#granted
  }

  async #round(): Promise<void> {
    const { round, onRoundFailed } = this.#deps
    const { signal } = this.#ended
    try {
      for await (const attempt of round(signal)) {
        if (!signal.aborted) await this.#try(attempt)
        if (signal.aborted) return
      }
      if (!signal.aborted) onRoundFailed()
    } catch (error) {
      if (!signal.aborted) onRoundFailed(error)
    }
  }

  /**
   * Resolves when it is time for the next server. The request stays open, since this one may only be slow. A server
   * that has connected gets longer: each request that reaches the leader costs a signature, and perhaps a token.
   */
  async #try({ address, send }: Attempt<T>): Promise<void> {
    const { host } = this.#deps
    const sentAt = host.now()
    if (sentAt - (this.#unanswered.get(address) ?? Number.NEGATIVE_INFINITY) < this.#responseMs) return
    this.#unanswered.set(address, sentAt)
    let isConnected = false
    const result = send(this.#ended.signal, () => {
      isConnected = true
    })
      .then(
        (granted) => {
          if (!this.#ended.signal.aborted) this.#granted = granted
          this.end()
        },
        (error: unknown) => {
          if (!(error instanceof ConsulError) || OUTAGE_CODES.has(error.code)) return
          this.#isRefused = true
          this.#deps.onRefused?.()
        },
      )
      .finally(() => this.#unanswered.get(address) === sentAt && this.#unanswered.delete(address))
    this.#waiting++
    const isOver = await this.#within(this.#intervalMs / 4, result)
    if (!isOver && isConnected) await this.#within(sentAt + this.#responseMs - host.now(), result)
    this.#waiting--
  }

  /** @returns whether the work or the whole search has ended in that time */
  async #within(ms: Millis, work: Promise<unknown>): Promise<boolean> {
    const { signal } = this.#ended
    return signal.aborted || settledWithin(this.#deps.host, ms, untilAborted(work, signal))
  }
}
