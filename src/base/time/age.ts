/** Parses ages, which are often longer than Go's durations can conveniently say. */
import { parseGoDuration } from '../go/duration.ts'
import { type Millis, NANOS_PER_MS } from '../text/units.ts'

const DAY_MS: Millis = 86_400_000

/** Parses a Go duration, or a number of days such as `7d`. */
export function parseAge(text: string): Millis | undefined {
  if (/^\d{1,5}d$/.test(text)) return Number.parseInt(text, 10) * DAY_MS
  const nanos = parseGoDuration(text)
  return nanos === undefined || nanos < 0 ? undefined : nanos / NANOS_PER_MS
}
