/** Records the `X-Consul-Index` of reads, and finds reads whose index is lower than that of an earlier one. */

export interface IndexedRead {
  /** Reads of one scope must agree: a key, or for stale reads a key on one server. */
  scope: string
  /** The agent and the request, for the failure message. */
  source: string
  index: number
  invokedAt: number
  completedAt: number
}

/**
 * @returns the first read that began after another of its scope had completed with a higher index, and that other read
 */
export function findIndexRegression(reads: readonly IndexedRead[]): [IndexedRead, IndexedRead] | undefined {
  for (const ofScope of Map.groupBy(reads, ({ scope }) => scope).values()) {
    const completed = ofScope.toSorted((a, b) => a.completedAt - b.completedAt)
    let highest: IndexedRead | undefined
    let next = 0
    for (const read of ofScope.toSorted((a, b) => a.invokedAt - b.invokedAt)) {
      for (; completed[next]!.completedAt < read.invokedAt; next++) {
        if (completed[next]!.index > (highest?.index ?? 0)) highest = completed[next]
      }
      if (highest !== undefined && read.index < highest.index) return [read, highest]
    }
  }
  return undefined
}
