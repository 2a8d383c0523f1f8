/**
 * Detects a connection to another agent that has gone silent. TCP reports nothing for minutes if the peer is frozen,
 * powered off or forgotten by a firewall, so every wait on a peer has a deadline for progress: any bytes from it.
 *
 *     silence    0.3 s: probe    0.35 s: stalled    0.75 s: suspect    3.5 s: replace
 *
 * A connection that only waits for events starts there after 4.5 s. On a slow or lossy path the times grow.
 */

import type { Instant, Millis } from '../../base/text/units.ts'
import type { Cancel, Host } from '../host.ts'
import { Abandoned } from './abandoned.ts'
import { type PathTiming, PROBE_MS } from './paths.ts'

/** A server may have 10,000 such connections. The age of what they deliver stays below the 5 s that DNS calls stale. */
export const IDLE_PROBE_MS: Millis = 4_500
/** So much of the time before a promised notice counts towards the timeout, which keeps a call's failover below 5 s. */
const NOTICE_COUNTED_MS: Millis = 1_500
/** If a timer is later than this, this process has not run, and may have unread input. */
const LATE_MS: Millis = 100

export class SilentConnection extends Abandoned {}

export interface Watched {
  /** `response`: the peer owes bytes soon. `event`: only blocking queries or streams are open. */
  awaits(): 'response' | 'event' | undefined
  /** While a response is due: how much later than usual the peer is probed again after its last bytes. */
  patienceMs?(): Millis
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
  /** The silence before that, as far as it counts towards the timeout. */
  #silentMs: Millis = 0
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
  onRequest(now: Instant = this.#host.now()): void {
    if (this.#since !== undefined) return
    if (this.#watched.awaits() === 'response') this.#since = now
    this.#arm(this.#since === undefined ? Math.max(now, this.heardAt + IDLE_PROBE_MS + PROBE_MS) : now + PROBE_MS)
  }

  /** Call when bytes arrive. */
  onHeard(): void {
    const now = this.#host.now()
    this.heardAt = now
    if (this.#since === undefined) return
    // A silence that this process has slept through says nothing about the path.
    if (now - this.#wakeAt <= LATE_MS && now >= this.#since) this.#path.onResponse(now, now - this.#since)
    this.#since = undefined
    this.#silentMs = 0
    this.#hasProbed = this.#hasStalled = this.isSuspect = false
    this.#arm(now + PROBE_MS)
  }

  /**
   * Call when the peer has said that it will send more within this time. It is not suspect before that is over. One
   * byte says nothing about the path: the handshake after it may still be too slow for the timeout.
   */
  onNotice(nextMs: Millis): void {
    this.heardAt = this.#host.now()
    this.#hasProbed = this.#hasStalled = this.isSuspect = false
    this.#since = this.heardAt + nextMs
    this.#silentMs = Math.min(nextMs, NOTICE_COUNTED_MS)
    this.#arm(this.#since + PROBE_MS)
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
      const probeAt =
        this.heardAt + PROBE_MS + (awaited === 'event' ? IDLE_PROBE_MS : (this.#watched.patienceMs?.() ?? 0))
      if (now < probeAt) return this.#arm(probeAt)
      this.#since = now - PROBE_MS
    } else if (this.#wasLate) {
      this.#since += lateMs
      return this.#arm(now + LATE_MS)
    }
    this.#escalate(now, this.#since)
  }

  #escalate(now: Instant, since: Instant): void {
    const timeoutMs = this.#path.timeoutMs(now) - this.#silentMs
    if (now >= since + timeoutMs) {
      this.stop()
      this.#path.onTimeout()
      return this.#watched.onSilent(
        new SilentConnection(`i/o timeout: no response for ${((timeoutMs + this.#silentMs) / 1000).toFixed(1)}s`),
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
