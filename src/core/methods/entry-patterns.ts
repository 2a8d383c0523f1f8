/** Bounds the regular expressions of a config entry when it is written. Agents compile them for every proxy that uses it. */
import { COMPILE_COST_MAX, compileBudgetError } from '../../base/go-regexp-budget.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import { filterPatterns } from '../filter/filter.ts'

/** An entry can have thousands of routes. The results are cached, and writing one takes a permission. */
const ENTRY_COST_MAX = 10 * COMPILE_COST_MAX

/** The filters of a resolver must be well-formed. */
export function patternsError(entry: ConfigEntry): string | undefined {
  const sets = patternSets(entry)
  // The total comes first: it stops at the first pattern over the budget.
  let problem = compileBudgetError(sets.flat(), ENTRY_COST_MAX)
  for (const patterns of new Map(sets.map((set) => [set.join('\0'), set])).values())
    problem ??= compileBudgetError(patterns)
  return problem
}

/** Each set is compiled at once. */
function patternSets(entry: ConfigEntry): string[][] {
  const apart = (patterns: string[]) => patterns.map((pattern) => [pattern])
  switch (entry.Kind) {
    case 'service-resolver':
      return Object.values(entry.Subsets ?? {}).map(({ Filter }) => filterPatterns(Filter))
    case 'service-router':
      return apart((entry.Routes ?? []).flatMap(({ Match }) => httpPatterns(Match?.HTTP)))
    case 'service-intentions': {
      const permissions = (entry.Sources ?? []).flatMap((source) => source?.Permissions ?? [])
      return apart(permissions.flatMap((permission) => httpPatterns(permission?.HTTP)))
    }
    case 'http-route': {
      const matches = (entry.Rules ?? []).flatMap(({ Matches }) => Matches ?? [])
      const values = matches.flatMap(({ Path, Headers, Query }) => [Path, ...(Headers ?? []), ...(Query ?? [])])
      return apart(values.filter(({ Match }) => Match === 'regex').map(({ Value }) => Value))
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

function httpPatterns(match: HttpMatch | null | undefined): string[] {
  if (!match) return []
  return [match.PathRegex, ...[...(match.Header ?? []), ...(match.QueryParam ?? [])].map(({ Regex }) => Regex)]
}
