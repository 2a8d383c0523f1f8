/**
 * Detects a connection to another agent that has gone silent. TCP reports nothing for minutes if the peer is frozen,
 * powered off or forgotten by a firewall, so every wait on a peer has a deadline for progress: any bytes from it.
 *
 *     silence    0.3 s: probe    0.35 s: stalled    0.75 s: suspect    3.5 s: replace
 *
 * A connection that only waits for events starts there after 4.5 s. On a slow or lossy path the times grow.
 */

import type { Instant, Millis } from '../../base/text/units.ts'
import { Decaying } from '../../base/time/decaying.ts'
import type { Cancel, Host } from '../host.ts'

const PROBE_MS: Millis = 300
/** A DNS query must get past two silent servers within 2 s. */
const SUSPECT_MS: Millis = 750
/** Outlasts a pause of the peer of 3 s. */
export const SILENCE_MS: Millis = 3_500
/** Consul's timeout of dials and of Raft requests. */
export const SILENCE_MS_MAX: Millis = 10_000
/** A server may have 10,000 such connections. The age of what they deliver stays below the 5 s that DNS calls stale. */
export const IDLE_PROBE_MS: Millis = 4_500
/** A silence that outlasts the probe's round trip by this much is a stall: a slow response does not explain it. */
const STALL_MS: Millis = 50
/** A stall counts as at least this, so that after two the timeout outlasts five retransmissions, which take 6.2 s. */
const STALL_WEIGHT_MS: Millis = 1_000
/** TCP doubles its timeout with each lost retransmission, so a path with short stalls soon has a long one. */
const SILENCE_MARGIN = 4
const SILENCE_HALF_LIFE_MS: Millis = 15_000
const ROUND_TRIP_STEP_MS: Millis = 50
/** If a timer is later than this, this process has not run, and may have unread input. */
const LATE_MS: Millis = 100

export class SilentConnection extends Error {}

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

export interface Watched {
  /** `response`: the peer owes bytes soon. `event`: only blocking queries or streams are open. */
  awaits(): 'response' | 'event' | undefined
  /** Makes the peer send something. */
  probe?(): void
  /** Called once per silence, for urgent work that another peer can do. */
  onStall?(): void
  /** Called once per silence, for other work that another peer can do. */
  onSuspect?(): void
  /** The connection must be closed. */
  onSilent(error: Error): void
}

export class Watchdog {
  /** When the peer last sent anything. */
  heardAt: Instant = Number.NEGATIVE_INFINITY
  isSuspect = false
  readonly #host: Pick<Host, 'now' | 'wake'>
  readonly #path: PathTiming
  readonly #watched: Watched
  /** Since when the peer owes bytes. */
  #since: Instant | undefined
  #hasProbed = false
  #hasStalled = false
  #wasLate = false
  #wakeAt: Instant = Number.POSITIVE_INFINITY
  #cancel: Cancel | undefined

  constructor(host: Pick<Host, 'now' | 'wake'>, path: PathTiming, watched: Watched) {
    this.#host = host
    this.#path = path
    this.#watched = watched
  }

  /** Call when a request has been counted in `awaits`. */
  onRequest(): void {
    if (this.#since !== undefined) return
    const now = this.#host.now()
    if (this.#watched.awaits() === 'response') this.#since = now
    this.#arm(this.#since === undefined ? Math.max(now, this.heardAt + IDLE_PROBE_MS + PROBE_MS) : now + PROBE_MS)
  }

  /** Call when bytes arrive. */
  onHeard(): void {
    const now = this.#host.now()
    this.heardAt = now
    if (this.#since === undefined) return
    // A silence that this process has slept through says nothing about the path.
    if (now - this.#wakeAt <= LATE_MS) this.#path.onResponse(now, now - this.#since)
    this.#since = undefined
    this.#hasProbed = this.#hasStalled = this.isSuspect = false
    this.#arm(now + PROBE_MS)
  }

  stop(): void {
    this.#cancel?.()
    this.#wakeAt = Number.NEGATIVE_INFINITY
  }

  /** Moves the timer only forward, so that a busy connection sets few. */
  #arm(at: Instant): void {
    if (at >= this.#wakeAt) return
    this.#cancel?.()
    this.#wakeAt = at
    this.#cancel = this.#host.wake(at, () => this.#onTimer())
  }

  #onTimer(): void {
    const now = this.#host.now()
    const lateMs = now - this.#wakeAt
    this.#wakeAt = Number.POSITIVE_INFINITY
    this.#wasLate = lateMs > LATE_MS && !this.#wasLate
    if (this.#since === undefined) {
      const awaited = this.#watched.awaits()
      if (awaited === undefined) return
      const probeAt = this.heardAt + PROBE_MS + (awaited === 'event' ? IDLE_PROBE_MS : 0)
      if (now < probeAt) return this.#arm(probeAt)
      this.#since = now - PROBE_MS
    } else if (this.#wasLate) {
      this.#since += lateMs
      return this.#arm(now + LATE_MS)
    }
    this.#escalate(now, this.#since)
  }

  #escalate(now: Instant, since: Instant): void {
    const timeoutMs = this.#path.timeoutMs(now)
    if (now >= since + timeoutMs) {
      this.stop()
      this.#path.onTimeout()
      return this.#watched.onSilent(
        new SilentConnection(`i/o timeout: no response for ${(timeoutMs / 1000).toFixed(1)}s`),
      )
    }
    const suspectAt = since + Math.min(this.#path.suspectMs, timeoutMs)
    if (now < since + PROBE_MS) return this.#arm(since + PROBE_MS)
    const stallAt = this.#watched.onStall ? Math.min(since + this.#path.stallMs, suspectAt) : suspectAt
    this.#arm(now < stallAt ? stallAt : now < suspectAt ? suspectAt : since + timeoutMs)
    if (!this.#hasProbed) {
      this.#hasProbed = true
      this.#watched.probe?.()
    }
    if (now >= stallAt && !this.#hasStalled) {
      this.#hasStalled = true
      this.#watched.onStall?.()
    }
    if (now < suspectAt || this.isSuspect) return
    this.isSuspect = true
    this.#watched.onSuspect?.()
  }
}
