/** Parses and formats Go durations ("1m30s", "500ms"). Source: Go's package time. */
import { DURATION_CHARS_MAX } from '../limits/table.ts'
import { trimTrailing } from '../text/trim.ts'
import type { Nanos } from '../text/units.ts'

const UNIT_NS: Record<string, number> = { ns: 1, us: 1e3, µs: 1e3, μs: 1e3, ms: 1e6, s: 1e9, m: 60e9, h: 3600e9 }
const PART = /(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|μs|ms|s|m|h)/y
/** Matches a number followed by any unit, valid or not. */
const ANY_PART = /(?:\d+(?:\.\d*)?|\.\d+)([^\d.]*)/y
/** Go stores durations as signed 64-bit nanoseconds. */
const INT64_END = 2n ** 63n
/** The largest number that fits in 64 bits. It stands for Go's maximum, which is 1,023 ns more. */
export const DURATION_MAX: Nanos = 2 ** 63 - 1024
const MAX_TEXT = '2562047h47m16.854775807s'
const MIN_TEXT = '-2562047h47m16.854775808s'
/** Go ignores the digits of a fraction that do not fit in 64 bits. */
const FRACTION_DIGITS_MAX = 18

/** @returns nanoseconds, or undefined when `text` is not a duration (also "5" without a unit) or is too large. */
export function parseGoDuration(text: string): Nanos | undefined {
  if (text.length > DURATION_CHARS_MAX) return undefined
  const negative = text.startsWith('-')
  const body = negative || text.startsWith('+') ? text.slice(1) : text
  if (body === '0') return 0
  if (body === '') return undefined
  let total = 0n
  PART.lastIndex = 0
  while (PART.lastIndex < body.length) {
    const part = PART.exec(body)
    if (part === null) return undefined
    total += nanosOf(part[1]!, UNIT_NS[part[2]!]!)
  }
  if (negative) return total > INT64_END ? undefined : Number(-total)
  return total >= INT64_END ? undefined : Math.min(Number(total), DURATION_MAX)
}

/** As in Go, only the fraction is multiplied in floating point. */
function nanosOf(decimal: string, unit: number): bigint {
  const [whole = '', fraction = ''] = decimal.split('.')
  const digits = fraction.slice(0, FRACTION_DIGITS_MAX)
  return BigInt(whole) * BigInt(unit) + BigInt(Math.trunc(Number(digits) * (unit / 10 ** digits.length)))
}

/** Returns Go's error message for an invalid duration. */
export function goDurationError(text: string): string {
  if (text.length > DURATION_CHARS_MAX) return `time: invalid duration: longer than ${DURATION_CHARS_MAX} characters`
  // Go's package time quotes the input without escaping it.
  const quoted = `"${text}"`
  const body = text.replace(/^[+-]/, '')
  // Match one part at a time: a single regexp for all parts would backtrack exponentially.
  ANY_PART.lastIndex = 0
  for (let part = ANY_PART.exec(body); part !== null; part = ANY_PART.exec(body)) {
    const unit = part[1]!
    if (unit === '') return `time: missing unit in duration ${quoted}`
    if (!Object.hasOwn(UNIT_NS, unit)) return `time: unknown unit "${unit}" in duration ${quoted}`
  }
  return `time: invalid duration ${quoted}`
}

/**
 * Prints like Go's `Duration.String`: "0s", "1.5ms", "15s", "1m0s", "24h0m0s". Values beyond Go's range become its
 * ends.
 */
export function formatGoDuration(nanos: Nanos): string {
  if (nanos === 0) return '0s'
  if (Math.abs(nanos) >= DURATION_MAX) return nanos > 0 ? MAX_TEXT : MIN_TEXT
  const sign = nanos < 0 ? '-' : ''
  // A duration that is computed from milliseconds may have a fraction, and must not become 0, which often means
  // unlimited.
  const n = Math.max(1, Math.round(Math.abs(nanos)))
  if (n < 1e3) return `${sign}${n}ns`
  if (n < 1e6) return `${sign}${trimZeros(n / 1e3, 3)}µs`
  if (n < 1e9) return `${sign}${trimZeros(n / 1e6, 6)}ms`
  const fraction = n % 1e9
  const totalSeconds = Math.round((n - fraction) / 1e9)
  const hours = Math.floor(totalSeconds / 3600)
  const minutes = Math.floor(totalSeconds / 60) % 60
  const seconds = `${trimZeros((totalSeconds % 60) + fraction / 1e9, 9)}s`
  if (hours > 0) return `${sign}${hours}h${minutes}m${seconds}`
  return minutes > 0 ? `${sign}${minutes}m${seconds}` : sign + seconds
}

function trimZeros(value: number, digits: number): string {
  const text = value.toFixed(digits)
  return text.includes('.') ? trimTrailing(trimTrailing(text, '0'), '.') : text
}
