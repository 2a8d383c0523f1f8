/**
 * The latest writes of the key/value store. The highest index under a prefix is that of the last write there whose entry is
 * still as it was written, so that whoever was woken by a write finds it here, without a look at all entries under the prefix.
 */

/** Of each, the key and an index are kept. Looking through them takes some microseconds. */
const WRITES_MAX = 1024

export class LatestWrites {
  private readonly keys: string[] = []
  /** Never falling. */
  private readonly indexes: number[] = []
  /** No entry whose last write is not kept here has a higher one. */
  private bound = 0
  private highest = 0

  note(key: string, index: number): void {
    if (index < this.highest) {
      // A restored state comes in the order of its keys, and what is taken back had an older index.
      this.forget(this.keys.length)
      this.bound = this.highest
      return
    }
    this.highest = index
    if (this.keys.length === 2 * WRITES_MAX) this.forget(WRITES_MAX)
    this.keys.push(key)
    this.indexes.push(index)
  }

  /**
   * @param known an index that counts as well
   * @param indexOf the entry's, now or in the snapshot that is read
   * @returns the highest of `known` and all entries under the prefix; undefined when the latest writes do not tell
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

  private forget(count: number): void {
    if (count === 0) return
    this.bound = this.indexes[count - 1]!
    this.keys.splice(0, count)
    this.indexes.splice(0, count)
  }
}
