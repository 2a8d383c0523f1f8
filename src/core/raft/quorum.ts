/** Quorum arithmetic. */

export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1
}

/**
 * Returns the largest value that a majority of `values` reach or exceed, such as the commit index for match indexes.
 * Sorts `values` in place, and returns `none` if it is empty.
 */
export function reachedByMajority(values: number[], none: number): number {
  if (values.length === 0) return none
  values.sort((a, b) => b - a)
  return values[majority(values.length) - 1]!
}
