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
  const needed = majority(values.length)
  let largest = Number.NEGATIVE_INFINITY
  for (let i = 0; i < values.length; i++) {
    const value = values[i]!
    if (value <= largest) continue
    let reached = 0
    for (let other = 0; other < values.length; other++) if (values[other]! >= value) reached++
    if (reached >= needed) largest = value
  }
  return largest
}
