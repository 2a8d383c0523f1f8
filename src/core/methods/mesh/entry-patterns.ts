/**
 * Bounds the regular expressions of a config entry when it is written. Agents parse them for every proxy that uses it.
 */
import { ENTRY_COST_MAX } from '../../../base/limits/table.ts'
import { costsOf, slicedBudgetError } from '../../../base/regexp/budget.ts'
import type { ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import { filterBudgetError } from '../../filter/filter.ts'

/** The filters of a resolver must be well-formed. */
export function patternsError(entry: ConfigEntry): string | undefined {
  if (entry.Kind !== 'service-resolver')
    return slicedBudgetError(costsOf(proxyPatterns(entry)), 'parse', ENTRY_COST_MAX)
  for (const { Filter } of Object.values(entry.Subsets ?? {})) {
    const problem = filterBudgetError(Filter)
    if (problem !== undefined) return problem
  }
  return undefined
}

/** The patterns that Envoy runs. */
export function proxyPatterns(entry: ConfigEntry): string[] {
  switch (entry.Kind) {
    case 'service-router':
      return (entry.Routes ?? []).flatMap(({ Match }) => httpPatterns(Match?.HTTP))
    case 'service-intentions': {
      const permissions = (entry.Sources ?? []).flatMap((source) => source?.Permissions ?? [])
      return permissions.flatMap((permission) => httpPatterns(permission?.HTTP))
    }
    case 'http-route': {
      const matches = (entry.Rules ?? []).flatMap(({ Matches }) => Matches ?? [])
      const values = matches.flatMap(({ Path, Headers, Query }) => [Path, ...(Headers ?? []), ...(Query ?? [])])
      return values.filter(({ Match }) => Match === 'regex').map(({ Value }) => Value)
    }
    default:
      return []
  }
}

interface HttpMatch {
  PathRegex: string
  Header: readonly { Regex: string }[] | null
  QueryParam?: readonly { Regex: string }[] | null
}

export function httpPatterns(match: HttpMatch | null | undefined): string[] {
  if (!match) return []
  return [match.PathRegex, ...[...(match.Header ?? []), ...(match.QueryParam ?? [])].map(({ Regex }) => Regex)]
}
