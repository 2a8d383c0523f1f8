/** Ranks names against a search. Case is ignored, and every word of the search must occur in the name. */

export interface Match<T> {
  item: T
  /** Lower is better: 0 the whole name, 1 its start, 2 the start of a word in it, 3 elsewhere, 4 an alias. */
  rank: number
}

export function wordsOf(search: string): string[] {
  return search.toLowerCase().split(/\s+/).filter(Boolean)
}

/** @returns undefined if a word is missing */
export function rankOf(name: string, words: readonly string[]): number | undefined {
  const lower = name.toLowerCase()
  if (!words.every((word) => lower.includes(word))) return undefined
  if (lower === words.join(' ')) return 0
  const at = lower.indexOf(words[0] ?? '')
  if (at === 0) return 1
  return /[\p{L}\p{N}]/u.test(lower[at - 1]!) ? 3 : 2
}

/**
 * One pass over the items, without sorting them all. Among equal ranks, shorter names come first.
 * @param aliasesOf other texts that find an item, such as its tags
 */
export function bestMatches<T>(
  items: Iterable<T>,
  words: readonly string[],
  countMax: number,
  nameOf: (item: T) => string,
  aliasesOf?: (item: T) => readonly string[],
): { best: Match<T>[]; count: number } {
  const best: (Match<T> & { length: number })[] = []
  let count = 0
  for (const item of items) {
    const name = nameOf(item)
    let rank = rankOf(name, words)
    if (rank === undefined && aliasesOf && rankOf([name, ...aliasesOf(item)].join('\n'), words) !== undefined) rank = 4
    if (rank === undefined) continue
    count++
    const { length } = name
    const at = best.findLastIndex((other) => other.rank < rank || (other.rank === rank && other.length <= length)) + 1
    if (at < countMax) best.splice(at, 0, { item, rank, length })
    if (best.length > countMax) best.pop()
  }
  return { best, count }
}
