/**
 * Compiles the filters of `?filter=` and of the RPC argument `Filter`. They are cached, since a blocking query reruns
 * its filter on each change. The grammar is in parse.ts and the selectable fields are in fields.ts.
 */

import { BoundedCache } from '../../base/bounded-cache.ts'
import { compileBudgetError, MatchBudget, MatchBudgetError } from '../../base/go-regexp-budget.ts'
import { ConsulError } from '../../model/errors.ts'
import { compile, FilterError, type Predicate } from './evaluate.ts'
import type { Fields } from './fields.ts'
import { FilterSyntaxError, parseFilter } from './parse.ts'
import { FilterPatterns, patternsOf } from './patterns.ts'

export {
  AGENT_SERVICE_FIELDS,
  CHECK_SERVICE_NODE_FIELDS,
  EXPORTED_SERVICE_FIELDS,
  type Field,
  type Fields,
  HEALTH_CHECK_FIELDS,
  INTENTION_FIELDS,
  MEMBER_FIELDS,
  NODE_FIELDS,
  NODE_INFO_FIELDS,
  NODE_SERVICE_FIELDS,
  SERVICE_DEFAULTS_FIELDS,
  SERVICE_NODE_FIELDS,
} from './fields.ts'

interface Compiled {
  test: Predicate
  patterns: FilterPatterns
}

/** Memory of a compiled filter per character, without its patterns. */
const BYTES_PER_CHAR = 100
const PREFIX = 'Failed to create boolean expression evaluator: '

const cache = new BoundedCache<Compiled>({ bytesMax: 32 << 20 })
/** Each row type has a prefix for its keys in the cache. */
const keyPrefixes = new WeakMap<Fields, string>()
let rowTypes = 0

/**
 * The predicate has the match budget of one request, and throws ConsulError refused when that is spent.
 * @returns undefined if the expression is empty
 * @throws ConsulError refused, with Consul's message
 */
export function makeFilter(expression: string | undefined, fields: Fields): Predicate | undefined {
  return expression ? withBudget(cached(expression, fields)) : undefined
}

/** Like `makeFilter`, for the events of a stream. Refuses a filter that could exceed its match budget later. */
export function makeStreamFilter(expression: string | undefined, fields: Fields): Predicate | undefined {
  if (!expression) return undefined
  const { test, patterns } = cached(expression, fields)
  if (new MatchBudget(patterns.costs).isUnlimited) return test
  throw new ConsulError('refused', 'the filter is too expensive for a stream')
}

/** For a stored filter, which has no budgets. @returns undefined if it is invalid for these fields */
export function makeStoredFilter(expression: string, fields: Fields): Predicate | undefined {
  try {
    return expression === '' ? () => true : compile(parseFilter(expression), fields, new FilterPatterns())
  } catch (error) {
    if (error instanceof FilterSyntaxError || error instanceof FilterError) return undefined
    throw error
  }
}

function cached(expression: string, fields: Fields): Compiled {
  if (!keyPrefixes.has(fields)) keyPrefixes.set(fields, `${++rowTypes} `)
  const key = keyPrefixes.get(fields) + expression
  try {
    const found = cache.get(key)
    if (found !== undefined) return found
    const compiled = compileWithinBudget(expression, fields)
    const patternBytes = [...new Set(compiled.patterns.costs)].reduce((sum, { bytes }) => sum + bytes, 0)
    cache.set(key, compiled, expression.length * BYTES_PER_CHAR + patternBytes)
    return compiled
  } catch (error) {
    throw toConsulError(error, PREFIX)
  }
}

function compileWithinBudget(expression: string, fields: Fields): Compiled {
  const parsed = parseFilter(expression)
  const problem = compileBudgetError(patternsOf(parsed))
  if (problem !== undefined) throw new FilterError(problem)
  const patterns = new FilterPatterns()
  return { test: compile(parsed, fields, patterns), patterns }
}

function withBudget({ test, patterns }: Compiled): Predicate {
  const budget = new MatchBudget(patterns.costs)
  if (budget.isUnlimited) return test
  return (row) => {
    budget.nextRow()
    patterns.budget = budget
    try {
      return test(row)
    } catch (error) {
      throw error instanceof MatchBudgetError ? new ConsulError('refused', error.message, { cause: error }) : error
    }
  }
}

/** @throws FilterSyntaxError */
export function filterPatterns(expression: string): string[] {
  return expression === '' ? [] : patternsOf(parseFilter(expression))
}

/** Checks only the syntax, for filters that are stored and applied later. */
export function filterSyntaxError(expression: string): string | undefined {
  if (expression === '') return undefined
  try {
    parseFilter(expression)
    return undefined
  } catch (error) {
    if (error instanceof FilterSyntaxError) return error.message
    throw error
  }
}

/** @returns go-bexpr's error message if the filter is invalid for these fields */
export function filterValidationError(expression: string, fields: Fields): string | undefined {
  if (expression === '') return undefined
  try {
    compileWithinBudget(expression, fields)
    return undefined
  } catch (error) {
    if (error instanceof FilterSyntaxError || error instanceof FilterError) return error.message
    throw error
  }
}

function toConsulError(error: unknown, prefix: string): unknown {
  if (!(error instanceof FilterSyntaxError) && !(error instanceof FilterError)) return error
  return new ConsulError('refused', prefix + error.message, { cause: error })
}

/**
 * Filters rows, validating the selectors only if there is a row. This is how Consul filters the agent's own checks
 * (agent/agent_endpoint.go, AgentChecks).
 * @throws ConsulError refused
 */
export function filterLazily<Row>(expression: string, fields: Fields, rows: readonly Row[]): readonly Row[] {
  if (expression === '') return rows
  if (rows.length > 0) {
    try {
      return rows.filter(withBudget(compileWithinBudget(expression, fields)))
    } catch (error) {
      throw toConsulError(error, error instanceof FilterSyntaxError ? PREFIX : '')
    }
  }
  try {
    parseFilter(expression)
  } catch (error) {
    throw toConsulError(error, PREFIX)
  }
  return rows
}
