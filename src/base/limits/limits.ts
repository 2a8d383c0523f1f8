/**
 * Reports that a limit was reached. Every occurrence is counted; the log gets at most one line per limit and interval.
 */
import type { Fields, Log } from '../logging/log.ts'
import type { Instrument, Metrics } from '../metrics/metrics.ts'
import type { Instant, Millis } from '../text/units.ts'

export const LIMIT_LOG_INTERVAL_MS: Millis = 10_000

/** A limit that can be reported. Each is declared as a constant beside the code that enforces it. */
export interface Limit {
  /** The `limit` label of the `limit.reached` counter: the configuration key, if there is one. */
  readonly name: string
  /** What was rejected, why, and what the operator can do. */
  readonly message: string
}

/** @param fields details for the log, such as `client` and `max`; they never become labels */
export type ReportLimit = (limit: Limit, fields?: Fields) => void

export const IGNORE_LIMITS: ReportLimit = () => {}

/**
 * Create one reporter per component, not per connection or request: it holds the state that rate-limits the log lines.
 * The `count` field of a line is the number of occurrences since the previous line.
 */
export function limitReporter(host: { now(): Instant; log: Log; metrics: Metrics }): ReportLimit {
  const states = new Map<string, { counter: Instrument; count: number; quietUntil: Instant }>()
  return ({ name, message }, fields) => {
    let state = states.get(name)
    if (state === undefined) {
      const counter = host.metrics.counter('limit.reached', { limit: name })
      state = { counter, count: 0, quietUntil: Number.NEGATIVE_INFINITY }
      states.set(name, state)
    }
    state.counter.add(1)
    state.count += 1
    const now = host.now()
    if (now < state.quietUntil) return
    const { count } = state
    // Update the state before logging: the log line itself may reach a limit, in the stream of `consul monitor`, and
    // re-enter this function.
    state.count = 0
    state.quietUntil = now + LIMIT_LOG_INTERVAL_MS
    host.log.warn(message, { limit: name, ...fields, count })
  }
}
