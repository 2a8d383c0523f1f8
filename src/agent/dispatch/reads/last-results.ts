/**
 * The last result of each group of blocking queries. Most indexes are those of whole tables, so only a comparison tells
 * that a change concerned other rows. A result that is not retained costs no more than a needless wake-up.
 */
import { BoundedCache } from '../../../base/cache/bounded-cache.ts'
import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Store } from '../../../core/store/store.ts'

/** A comparison runs within one tick. Rows that have not changed are compared by identity. */
const ITEMS_MAX = 20_000
/** The heap cost of an item that is not a row of the store. */
const ITEM_BYTES = 256
const BYTES_MAX = 64 << 20

export interface LastResult {
  index: Index
  /** See `Read.compared`. */
  compared: object
  lastRestore: Store['lastRestore']
}

export class LastResults {
  readonly #cache = new BoundedCache<LastResult>({ bytesMax: BYTES_MAX })

  /** @returns the index of the previous result, if that is lower and the two are otherwise equal */
  replace(key: string, result: LastResult): Index | undefined {
    const last = this.#cache.get(key)
    const isSameState = last !== undefined && last.lastRestore === result.lastRestore
    if (isSameState && last.index === result.index) return undefined
    const items = countItems(result.compared, 2)
    if (items > ITEMS_MAX) return void this.delete(key)
    const isEqual = isSameState && deepEqual(last.compared, result.compared)
    // The reads keep waiting beyond the higher index.
    if (isEqual && result.index < last.index) return undefined
    this.#cache.set(key, result, items * ITEM_BYTES)
    return isEqual ? last.index : undefined
  }

  delete(key: string): void {
    this.#cache.delete(key)
  }
}

/** The entries of the lists and maps down to that depth. It stops counting above `ITEMS_MAX`. */
function countItems(value: unknown, depth: number): number {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return 0
  const items = Array.isArray(value) ? value : Object.values(value)
  let count = items.length
  // The items of a long list are rows, or hold a few.
  if (depth === 0 || (Array.isArray(value) && value.length > 1)) return count
  for (let i = 0; i < items.length && count <= ITEMS_MAX; i++) count += countItems(items[i], depth - 1)
  return count
}
