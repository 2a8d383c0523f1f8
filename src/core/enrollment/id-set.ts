/**
 * A set of hashes or random IDs in one string: the first 16 hexadecimal digits of each, sorted. It is cheap to save,
 * send and compare. With a million members, another hash is mistaken for one with a probability below 1e-13.
 */

export type IdSet = string

const WIDTH = 16

const keyOf = (id: string) => id.slice(0, WIDTH).padEnd(WIDTH, '-')

export const idSetOf = (ids: readonly string[]): IdSet => [...new Set(ids.map(keyOf))].sort().join('')

export function hasId(set: IdSet, id: string): boolean {
  const key = keyOf(id)
  return set.startsWith(key, offsetOf(set, key))
}

/** Fast in the usual cases: `added` is small, or nearly equal to `set`. */
export function unionOf(set: IdSet, added: IdSet): IdSet {
  if (set === added || set === '') return added
  const parts: string[] = []
  let [copied, at] = [0, 0]
  for (let from = 0; from + WIDTH <= added.length; from += WIDTH) {
    const key = added.slice(from, from + WIDTH)
    if (!set.startsWith(key, at)) at = offsetOf(set, key)
    if (set.startsWith(key, at)) {
      at += WIDTH
    } else {
      parts.push(set.slice(copied, at), key)
      copied = at
    }
  }
  return parts.join('') + set.slice(copied)
}

/** Where the key is, or would be. */
function offsetOf(set: IdSet, key: string): number {
  let [low, high] = [0, set.length / WIDTH]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (set.slice(middle * WIDTH, (middle + 1) * WIDTH) < key) low = middle + 1
    else high = middle
  }
  return low * WIDTH
}
