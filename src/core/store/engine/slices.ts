/**
 * Reads that may be too large for one event loop tick, written as generators that yield after each time slice and
 * return the result. A caller that runs one over a snapshot can yield to the event loop between slices.
 *
 * Such a read must access its KV entries, or their prefix, before its first yield: a blocking query can check other
 * rows for changes after the last slice (`hasChangedRow` in watch.ts), but not these.
 */
import { SliceCounter, type Slices } from '../../../base/slices.ts'

/** Rows per slice of a cheap step, such as a permission check. Most lists are shorter, and are then read in one go. */
export const CHEAP_ROWS_MAX = 4096

/** `rows.filter(predicate)` for a cheap predicate. */
export function* filterRows<T>(rows: readonly T[], predicate: (row: T) => boolean): Slices<T[]> {
  const found: T[] = []
  const slice = new SliceCounter(CHEAP_ROWS_MAX)
  for (const row of rows) {
    if (slice.full()) yield
    if (predicate(row)) found.push(row)
  }
  return found
}

/** `rows.map(convert)` for a cheap conversion. */
export function* mapRows<T, U>(rows: readonly T[], convert: (row: T) => U): Slices<U[]> {
  const found: U[] = []
  const slice = new SliceCounter(CHEAP_ROWS_MAX)
  for (const row of rows) {
    found.push(convert(row))
    if (slice.full()) yield
  }
  return found
}

/** Collects the rows into a list, optionally filtered by `predicate`. */
export function* collectRows<T>(
  rows: Iterable<T>,
  predicate?: (row: T) => boolean,
  slice = new SliceCounter(),
): Slices<T[]> {
  const found: T[] = []
  for (const row of rows) {
    if (predicate === undefined || predicate(row)) found.push(row)
    if (slice.full()) yield
  }
  return found
}
