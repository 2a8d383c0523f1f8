/** Quorum arithmetic. */

export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1
}

/**
 * Returns the largest value that a majority of `values` reach or exceed, such as the commit index for match indexes.
 * Returns `none` if there is none. Each read on a leader calls this, and for so few values counting is cheaper than
 * sorting.
 */
export function reachedByMajority(values: readonly number[], none: number): number {
  if (values.length === 0) return none
  let largest = Number.NEGATIVE_INFINITY
  for (const value of values) {
    let reached = 0
    for (const other of values) if (other >= value) reached++
    if (value > largest && reached >= majority(values.length)) largest = value
  }
  return largest
}
