/** The order of a table's rows, written as in Consul's URLs: `Name:asc`. */

export interface Order {
  id: string
  descending: boolean
}

export function parseOrder(text: string): Order {
  const [id = '', direction] = text.split(':')
  return { id, descending: direction === 'desc' }
}

/** Compares numbers within names by value: `web-2` precedes `web-10`. */
export const compareText = new Intl.Collator('en', { numeric: true }).compare

/** Rows with equal keys keep their order, in both directions. */
export function sortRows<T>(rows: readonly T[], keyOf: (row: T) => string | number, descending: boolean): T[] {
  const sign = descending ? -1 : 1
  return rows
    .map((row) => ({ row, key: keyOf(row) }))
    .sort(({ key: a }, { key: b }) =>
      typeof a === 'number' && typeof b === 'number' ? sign * (a - b) : sign * compareText(String(a), String(b)),
    )
    .map(({ row }) => row)
}
