/**
 * Validates the patterns of a query's result in time slices, before it is published. The generator cannot pause, and
 * then finds their verdicts cached.
 */

import { storedPatternError } from '../../../base/regexp/regexp.ts'
import type { Slices } from '../../../base/slices.ts'
import { httpPatterns } from '../../../core/methods/mesh/entry-patterns.ts'
import type { ProxyQueries } from '../../../core/xds/reader.ts'

export function* patternValidation(patterns: readonly string[]): Slices<void> {
  for (const pattern of patterns) {
    storedPatternError(pattern)
    yield
  }
}

export function chainPatterns(chain: ProxyQueries['chain']['result']): string[] {
  const routes = Object.values(chain?.Nodes ?? {}).flatMap((node) => node?.Routes ?? [])
  return routes.flatMap(({ Definition }) => httpPatterns(Definition?.Match?.HTTP))
}

export function intentionPatterns(intentions: ProxyQueries['intentions']['result']): string[] {
  return intentions.flatMap(({ Permissions }) => Permissions ?? []).flatMap((each) => httpPatterns(each?.HTTP))
}
