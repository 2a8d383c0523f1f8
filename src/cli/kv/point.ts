/** The flags that name a point in the history of the KV store. */

import { quoteGo } from '../../base/go/quote.ts'
import type { Millis } from '../../base/text/units.ts'
import { parseAge } from '../../base/time/age.ts'
import { namedFlag } from '../flag-kinds.ts'

export function pointFlag<const Name extends string>(name: Name, help: string) {
  return namedFlag(
    name,
    'point',
    `${help} A point is an index, an RFC 3339 time, or a duration before now, such as 10m.`,
  )
}

export const AT_FLAG = pointFlag('at', 'Read the keys as they were at this point of their history.')

/** How far the servers' clocks may be ahead of this one. */
const CLOCK_SKEW_MS: Millis = 60_000

/**
 * @returns the value of the API's `at`, or undefined without the flag
 * @throws Error for an invalid point
 */
export function parsePoint(text: string | undefined): string | undefined {
  if (text === undefined || /^\d+$/.test(text)) return text
  if (/^\d{4}-\d\d-\d\dT/i.test(text)) return pastTime(text)
  const ageMs = parseAge(text)
  if (ageMs !== undefined) return new Date(Date.now() - ageMs).toISOString()
  throw new Error(
    `invalid point ${quoteGo(text)}: expected an index, a time such as 2026-01-31T12:00:00Z, or a duration such as 10m`,
  )
}

/** The servers read a time in the future as now, so a mistake in the time zone would pass for "nothing has changed". */
function pastTime(text: string): string {
  if (!/(Z|[+-]\d\d:\d\d)$/i.test(text)) {
    throw new Error(`the point ${quoteGo(text)} needs a time zone: Z for UTC, or an offset such as +01:00`)
  }
  if (Date.parse(text) > Date.now() + CLOCK_SKEW_MS) {
    throw new Error(
      `the point ${quoteGo(text)} is in the future: check its time zone. It is now ${new Date().toISOString()}`,
    )
  }
  return text
}
