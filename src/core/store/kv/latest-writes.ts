/**
 * A buffer of recent KV writes. The highest ModifyIndex under a prefix is that of the latest write under it whose entry
 * has not changed since. So a blocking query woken by a write finds its index here without scanning the prefix.
 */

/** Number of writes retained, as key and index. Scanning them takes a few microseconds. */
const WRITES_MAX = 1024

export class LatestWrites {
  private readonly keys: string[] = []
  /** In non-decreasing order. */
  private readonly indexes: number[] = []
  /** Upper bound on the index of any entry whose last write is not in the buffer. */
  private bound = 0
  private highest = 0

  record(key: string, index: number): void {
    if (index < this.highest) {
      // Indexes go backwards during a restore, which loads in key order, and during a rollback.
      this.dropOldest(this.keys.length)
      this.bound = this.highest
      return
    }
    this.highest = index
    if (this.keys.length === 2 * WRITES_MAX) this.dropOldest(WRITES_MAX)
    this.keys.push(key)
    this.indexes.push(index)
  }

  /**
   * @param known a lower bound for the result
   * @param indexOf returns an entry's ModifyIndex in the state or snapshot being read
   * @returns the maximum of `known` and all indexes under the prefix, or undefined if the buffer cannot determine it
   */
  highestUnder(prefix: string, known: number, indexOf: (key: string) => number | undefined): number | undefined {
    for (let at = this.keys.length - 1; at >= 0; at--) {
      const index = this.indexes[at]!
      if (index <= known) return known
      const key = this.keys[at]!
      if (key.startsWith(prefix) && indexOf(key) === index) return index
    }
    return known >= this.bound ? known : undefined
  }

  private dropOldest(count: number): void {
    if (count === 0) return
    this.bound = this.indexes[count - 1]!
    this.keys.splice(0, count)
    this.indexes.splice(0, count)
  }
}
