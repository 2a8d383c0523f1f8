/** The rule for the filters of a list: they combine, match exactly, and count the rows that the others leave. */

/** A filter, whose name is that of its query parameter. */
export interface Facet<T> {
  valuesOf(row: T): readonly string[]
  /** Further values that select the row, and that no menu offers. */
  aliasesOf?(row: T): readonly string[]
  /** A row needs all selected values, as for tags. Otherwise it needs one of them. */
  needsAll?: boolean
}

export type Tally = ReadonlyMap<string, number>

export interface Narrowed<T, K extends string> {
  rows: T[]
  /** How many rows each value would select. A value that the other filters exclude has 0, unless `needsAll`. */
  counts: Record<K, Tally>
}

/** @param matches the search */
export function narrow<T, K extends string>(
  all: readonly T[],
  matches: (row: T) => boolean,
  facets: Readonly<Record<K, Facet<T>>>,
  selectionOf: (name: K) => readonly string[],
): Narrowed<T, K> {
  const filters = (Object.keys(facets) as K[]).map((name) => ({
    ...facets[name],
    name,
    selected: selectionOf(name),
    counts: new Map<string, number>(),
  }))
  const rows = all.filter((row) => {
    const isFound = matches(row)
    const values = filters.map(({ valuesOf }) => valuesOf(row))
    const unmet = filters.filter(({ selected, needsAll, aliasesOf }, at) => {
      const has = (value: string) => values[at]!.includes(value) || aliasesOf?.(row).includes(value)
      return needsAll ? !selected.every(has) : selected.length > 0 && !selected.some(has)
    })
    for (const [at, filter] of filters.entries()) {
      const { counts, needsAll } = filter
      const isCounted = isFound && unmet.every((each) => each === filter && !needsAll)
      if (!isCounted && needsAll) continue
      for (const value of values[at]!) counts.set(value, (counts.get(value) ?? 0) + Number(isCounted))
    }
    return isFound && unmet.length === 0
  })
  return {
    rows,
    counts: Object.fromEntries(filters.map(({ name, counts }) => [name, counts as Tally])) as Record<K, Tally>,
  }
}
