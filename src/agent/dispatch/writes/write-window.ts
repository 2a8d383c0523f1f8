/**
 * Bounds the writes that are in the Raft pipeline, where they can be neither reordered nor withdrawn. Like a
 * delay-based congestion window, it grows while writes commit quickly, and shrinks while they queue in the log.
 */
import type { Instant, Millis } from '../../../base/text/units.ts'
import { Decaying } from '../../../base/time/decaying.ts'
import { Admission, type AdmissionHost } from '../../../host/admission.ts'

/**
 * In small writes (core/methods/priority.ts). The smallest window causes almost no queueing, and so shows the base
 * latency.
 */
const WINDOW_MIN = 32
const WINDOW_FIRST = 128
const WINDOW_MAX = 16_384
/** What a write may wait in the pipeline, beyond twice the base latency that disks and links cause. */
const QUEUEING_MS: Millis = 50
/** A wide window gives no samples of that latency, so an old one fades until the window has shrunk. */
const BASE_HALF_LIFE_MS: Millis = 10_000
const BASE_SMOOTHING = 1 / 8

export class WriteWindow extends Admission {
  readonly #limits: { slots: number }
  readonly #baseMs = new Decaying(BASE_HALF_LIFE_MS)

  constructor(host: AdmissionHost) {
    const limits = { slots: WINDOW_FIRST }
    super(host, limits)
    this.#limits = limits
  }

  /** @param usedBefore the weight of the other admitted writes when this one was proposed */
  onCommitted(now: Instant, tookMs: Millis, weight: number, usedBefore: number): void {
    const baseMs = this.#baseMs.at(now)
    if (usedBefore < WINDOW_MIN) this.#baseMs.set(now, baseMs + (tookMs - baseMs) * BASE_SMOOTHING)
    const { slots } = this.#limits
    const isSlow = tookMs > QUEUEING_MS + 2 * baseMs
    const isInUse = 2 * (usedBefore + weight) >= slots
    const change = isSlow ? -weight / 2 : isInUse ? weight / 2 : 0
    this.#limits.slots = Math.min(Math.max(slots + change, WINDOW_MIN), WINDOW_MAX)
  }
}
