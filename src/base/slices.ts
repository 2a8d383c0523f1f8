/** Work that may be too long for one event loop tick, written as a generator that yields after each time slice. */
export type Slices<T> = Generator<void, T>

/** Runs the work to completion. */
export function drain<T>(slices: Generator<unknown, T>): T {
  for (;;) {
    const step = slices.next()
    if (step.done === true) return step.value
  }
}

/** Returns the result if the work finishes within one slice, otherwise undefined. */
export function firstSlice<T>(slices: Slices<T>): T | undefined {
  const step = slices.next()
  if (step.done === true) return step.value
  slices.return(undefined as never)
  return undefined
}

/** Rows per slice: about a millisecond, even for rows decoded from bytes. */
const ROWS_MAX = 1024
/** A value counts as one extra row per this many bytes, because values are copied when read. */
const BYTES_PER_ROW = 512

/** Counts the rows of a slice. */
export class SliceCounter {
  private rows = 0

  /** @returns true when it is time to yield */
  full(bytes = 0): boolean {
    this.rows += 1 + bytes / BYTES_PER_ROW
    if (this.rows < ROWS_MAX) return false
    this.rows = 0
    return true
  }
}

/** A millisecond or two. */
const UNITS_PER_SLICE = 1024

/** Counts work for generators that call each other, in units of about a microsecond. */
export class Pace {
  #units = 0

  /** @returns true when it is time to yield */
  due(units = 1): boolean {
    this.#units += units
    if (this.#units < UNITS_PER_SLICE) return false
    this.#units = 0
    return true
  }
}
