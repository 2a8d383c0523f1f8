/** View state in the URL's query, so that a search, its filters and its order can be shared. */
import { createContext } from 'preact'
import { useContext, useMemo } from 'preact/hooks'
import { navigate, type Route } from '../../router.ts'
import { type Facet, type Narrowed, narrow } from './facets.ts'

/** The current route, provided by the shell. */
export const RouteContext = createContext<Route>({ datacenter: '', path: [], query: new URLSearchParams() })

/** @returns the parameter's value, or "" */
export function useQuery(name: string): string {
  return useContext(RouteContext).query.get(name) ?? ''
}

/** @returns the values of a parameter such as `status=critical,warning`; the same array while they do not change */
export function useQueryList(name: string): readonly string[] {
  const value = useQuery(name)
  return useMemo(() => itemsOf(value), [value])
}

/** How many rows of a list are shown, which "Show more" raises. Back needs them all to find its place. */
export function useLimit(first: number): [number, (limit: number) => void] {
  const limit = Math.max(first, Number.parseInt(useQuery('limit'), 10) || 0)
  return [limit, (more) => updateQuery({ limit: String(more) })]
}

/** Applies a search and the filters of the URL. For a long list, memoize all three arguments. */
export function useFacets<T, K extends string>(
  all: readonly T[],
  matches: (row: T) => boolean,
  facets: Readonly<Record<K, Facet<T>>>,
): Narrowed<T, K> {
  const { query } = useContext(RouteContext)
  const selections = JSON.stringify(Object.keys(facets).map((name) => query.get(name)))
  return useMemo(
    () => narrow(all, matches, facets, (name) => itemsOf(query.get(name) ?? '')),
    [all, matches, facets, selections],
  )
}

const itemsOf = (value: string) => value.split(',').filter(Boolean).map(unescapeItem)

/** A value as an item of a list parameter, for a link. */
export const escapeItem = (item: string): string => item.replaceAll('%', '%25').replaceAll(',', '%2C')
const unescapeItem = (item: string) => item.replaceAll('%2C', ',').replaceAll('%25', '%')

/** Empty values remove their parameters. The history entry is replaced, so that Back returns to the previous page. */
export function updateQuery(changes: Readonly<Record<string, string | readonly string[]>>): void {
  const url = new URL(location.href)
  for (const [name, change] of Object.entries(changes)) {
    const value = typeof change === 'string' ? change : change.map(escapeItem).join(',')
    if (value === '') url.searchParams.delete(name)
    else url.searchParams.set(name, value)
  }
  url.search = url.search.replaceAll('%2C', ',').replaceAll('%3A', ':')
  navigate(url.href, { replace: true })
}
