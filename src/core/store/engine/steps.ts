/**
 * A write that can touch any number of rows, as a generator. It yields the cost of each small step, so that its caller
 * decides where a time slice ends. Rows may be iterated across steps: nothing else writes in between.
 */
import type { Slices } from '../../../base/slices.ts'

/** Yields units of about a microsecond. */
export type Steps<T> = Generator<number, T>

export const UNITS_PER_SLICE = 2048

/** Looking up a row, or writing a table index. */
export const LOOKUP = 2
/** Writing or deleting a row, with its indexes. */
export const ROW_WRITE = 8

/** A step costs a unit more for this many bytes of a value that it copies. */
const BYTES_PER_UNIT = 512

export const valueWrite = (value: Uint8Array | null): number => ROW_WRITE + (value?.length ?? 0) / BYTES_PER_UNIT

/** Makes each slice a step that ends its time slice. */
export function* stepsOf<T>(slices: Slices<T>): Steps<T> {
  for (;;) {
    const step = slices.next()
    if (step.done === true) return step.value
    yield Number.POSITIVE_INFINITY
  }
}

/** Groups steps into time slices. */
export function* slicesOf<T>(steps: Steps<T>): Slices<T> {
  for (;;) {
    const step = runSteps(steps, UNITS_PER_SLICE)
    if (step.done === true) return step.value
    yield
  }
}

/** Runs steps until they have cost `unitsMax`, or are done. @returns the last one */
export function runSteps<T>(steps: Steps<T>, unitsMax: number): IteratorResult<number, T> {
  for (let units = 0; ; ) {
    const step = steps.next()
    if (step.done === true) return step
    units += step.value
    if (units >= unitsMax) return step
  }
}
