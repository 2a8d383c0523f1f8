/** Divides a budget so that no claim within an equal share is cut. */

/** The highest limit at which the sizes add up to at most the total. Sorts them. */
export function fairShare(sizes: Float64Array, total: number): number {
  let rest = total
  for (const [at, size] of sizes.sort().entries()) {
    const share = rest / (sizes.length - at)
    if (size > share) return share
    rest -= size
  }
  return Number.POSITIVE_INFINITY
}
