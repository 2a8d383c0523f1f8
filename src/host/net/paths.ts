/**
 * What an agent knows of its paths to other agents, from which watchdog.ts takes its deadlines. Loss that one
 * connection has met will also stall the others to that peer, and a quiet connection would learn of it only by timing
 * out.
 */
import type { Instant, Millis } from '../../base/text/units.ts'
import { Decaying } from '../../base/time/decaying.ts'

export const PROBE_MS: Millis = 300
/** A DNS query must get past two silent servers within 2 s. */
const SUSPECT_MS: Millis = 750
/** Outlasts a pause of the peer of 3 s. */
export const SILENCE_MS: Millis = 3_500
/** Consul's timeout of dials and of Raft requests. */
export const SILENCE_MS_MAX: Millis = 10_000
/** A silence that outlasts the probe's round trip by this much is a stall: a slow response does not explain it. */
const STALL_MS: Millis = 50
/** A stall counts as at least this, so that after two the timeout outlasts five retransmissions, which take 6.2 s. */
const STALL_WEIGHT_MS: Millis = 1_000
/** TCP doubles its timeout with each lost retransmission, so a path with short stalls soon has a long one. */
const SILENCE_MARGIN = 4
const SILENCE_HALF_LIFE_MS: Millis = 15_000
const ROUND_TRIP_STEP_MS: Millis = 50
/** This many peers are remembered. Addresses can change without limit. */
const PEERS_MAX = 1_024

/** What is known of the path to a peer. It outlives the connections. */
export class PathTiming {
  /** The sum of the recent stalls that have ended. */
  readonly #silence: Decaying
  #timeouts = 0
  /** Follows the fastest responses, and rises slowly, so that one pause of the peer does not count. */
  #roundTripMs: Millis = 0

  /** @param sibling that of another kind of connection to the peer, whose stalls count for both */
  constructor(sibling?: PathTiming) {
    this.#silence = sibling === undefined ? new Decaying(SILENCE_HALF_LIFE_MS) : sibling.#silence
  }

  get suspectMs(): Millis {
    return Math.max(SUSPECT_MS, PROBE_MS + 1.25 * this.#roundTripMs)
  }

  /** After this long, the probe's response is overdue. */
  get stallMs(): Millis {
    return PROBE_MS + this.#roundTripMs + STALL_MS
  }

  /** Whether a connection has timed out, and none has delivered anything since. */
  get hasTimedOut(): boolean {
    return this.#timeouts > 0
  }

  /** The factor by which deadlines on this path are longer than on a good one. */
  slowness(now: Instant): number {
    return Math.min(Math.max(SILENCE_MS, SILENCE_MARGIN * this.#silence.at(now)), SILENCE_MS_MAX) / SILENCE_MS
  }

  timeoutMs(now: Instant): Millis {
    return Math.min(SILENCE_MS * this.slowness(now) * 2 ** this.#timeouts, SILENCE_MS_MAX)
  }

  onResponse(now: Instant, silenceMs: Millis): void {
    this.#timeouts = 0
    if (silenceMs > this.stallMs)
      this.#silence.set(now, Math.min(this.#silence.at(now) + Math.max(silenceMs, STALL_WEIGHT_MS), SILENCE_MS_MAX / 2))
    this.#roundTripMs = Math.min(silenceMs, 2 * this.#roundTripMs + ROUND_TRIP_STEP_MS)
  }

  onTimeout(): void {
    this.#timeouts++
  }
}

/** Not Raft's appends: a slow disk stalls those too. */
type Kind = 'rpc' | 'grpc' | 'heartbeat'

export class Paths {
  readonly #byAddress = new Map<string, Partial<Record<Kind, PathTiming>>>()

  /** @param address `host:port` */
  to(address: string, kind: Kind): PathTiming {
    const timings = this.#byAddress.get(address) ?? {}
    if (timings[kind] !== undefined) return timings[kind]
    if (this.#byAddress.size >= PEERS_MAX) this.#byAddress.clear()
    this.#byAddress.set(address, timings)
    timings[kind] = new PathTiming(Object.values(timings)[0])
    return timings[kind]
  }
}
