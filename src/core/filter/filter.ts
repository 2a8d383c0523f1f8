/**
 * Compiles the filters of `?filter=` and of the RPC argument `Filter`. They are cached, since a blocking query reruns
 * its filter on each change. The grammar is in parse.ts and the selectable fields are in fields.ts.
 */

import { BoundedCache } from '../../base/bounded-cache.ts'
import {
  COMPILE_COST_MAX,
  costsOf,
  MATCH_STEPS_MAX,
  MatchBudgetError,
  slicedBudgetError,
  totalCost,
} from '../../base/go-regexp-budget.ts'
import type { PatternCost } from '../../base/go-regexp-cost.ts'
import type { Slices } from '../../base/slices.ts'
import { ConsulError } from '../../model/errors.ts'
import { FilterError } from './errors.ts'
import { compile } from './evaluate.ts'
import { Evaluation, type Term } from './evaluation.ts'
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
  first: Term
  patterns: FilterPatterns
  /** Set if only a stored filter may use it. */
  overBudget: string | undefined
  /** Whether the patterns are compiled in time slices, by the first request that gets to them. */
  deferred: boolean
}

/** Memory of a compiled filter per character, without its patterns. */
const BYTES_PER_CHAR = 100
/** For compiling all patterns of a filter. */
const FILTER_COST_MAX = 10 * COMPILE_COST_MAX
/** Patterns up to this cost are compiled with the filter. */
const IMMEDIATE_COST_MAX = 4000
/** About 2 ms. */
const SLICE_STEPS = 400_000
const PREFIX = 'Failed to create boolean expression evaluator: '

const cache = new BoundedCache<Compiled>({ bytesMax: 32 << 20 })
/** Each row type has a prefix for its keys in the cache. */
const keyPrefixes = new WeakMap<Fields, string>()
let rowTypes = 0

/** The filter of one request. Its methods throw ConsulError refused if a deferred pattern turns out to be invalid. */
export class Filter {
  readonly #patterns: FilterPatterns
  readonly #evaluation: Evaluation

  constructor({ first, patterns }: Compiled) {
    this.#patterns = patterns
    this.#evaluation = new Evaluation(first, patterns.regexps, SLICE_STEPS)
  }

  /**
   * Returns the matching rows, and yields by the work done.
   * @param view what the filter sees of a row
   */
  *select<Row>(rows: readonly Row[], view?: (row: Row) => unknown): Slices<Row[]> {
    while (!this.#patterns.isComplete) {
      yield
      withConsulErrors(() => this.#patterns.compileNext())
    }
    const evaluation = this.#evaluation
    const selected: Row[] = []
    for (const row of rows) {
      let matches = evaluation.test(view === undefined ? row : view(row))
      for (; matches === undefined; matches = evaluation.resume()) {
        yield
        evaluation.steps = SLICE_STEPS
      }
      if (matches) selected.push(row)
    }
    return selected
  }

  /**
   * Like `select`, for callers that cannot yield. They need a filter from `compileStreamFilter`.
   * @returns undefined if that takes more than the match budget; the filter must then not be used again
   */
  selectNow<Row>(rows: readonly Row[]): Row[] | undefined {
    this.#evaluation.steps = MATCH_STEPS_MAX
    const step = this.select(rows).next()
    return step.done === true ? step.value : undefined
  }
}

/**
 * @param isStored whether the expression is part of the state, which the compile budget does not apply to
 * @returns undefined if the expression is empty
 * @throws ConsulError refused, with Consul's message
 */
export function compileFilter(
  expression: string | undefined,
  fields: Fields,
  isStored: () => boolean = () => false,
): Filter | undefined {
  return expression ? new Filter(withConsulErrors(() => cached(expression, fields, isStored))) : undefined
}

/** Like `compileFilter`, for the results of a stream. Refuses a filter that needs time slices to compile. */
export function compileStreamFilter(expression: string | undefined, fields: Fields): Filter | undefined {
  if (!expression) return undefined
  const compiled = withConsulErrors(() => cached(expression, fields, () => false))
  if (compiled.deferred) throw new ConsulError('refused', 'the filter is too expensive for a stream')
  return new Filter(compiled)
}

/** Whether a stored filter matches the row. One that is invalid for these fields does not. */
export function* matchesStored(expression: string, fields: Fields, row: unknown): Slices<boolean> {
  try {
    const filter = compileFilter(expression, fields, () => true)
    return filter === undefined || (yield* filter.select([row])).length > 0
  } catch (error) {
    if (error instanceof ConsulError) return false
    throw error
  }
}

/**
 * Tests one row without yielding.
 * @throws ConsulError refused if the filter is invalid or exceeds a budget
 */
export function matchesNow(expression: string, fields: Fields, row: unknown): boolean {
  if (expression === '') return true
  const selected = new Filter(withConsulErrors(() => compileNow(expression, fields))).selectNow([row])
  if (selected === undefined) throw new ConsulError('refused', new MatchBudgetError().message)
  return selected.length > 0
}

function cached(expression: string, fields: Fields, isStored: () => boolean): Compiled {
  if (!keyPrefixes.has(fields)) keyPrefixes.set(fields, `${++rowTypes} `)
  const key = keyPrefixes.get(fields) + expression
  const found = cache.get(key)
  if (found !== undefined) {
    if (found.overBudget !== undefined && !isStored()) throw new FilterError(found.overBudget)
    return found
  }
  const parsed = parseFilter(expression)
  const costs = costsOf(patternsOf(parsed))
  const overBudget = filterBudgetError(costs)
  if (overBudget !== undefined && !isStored()) throw new FilterError(overBudget)
  const deferred = totalCost(costs, 'compile') > IMMEDIATE_COST_MAX
  const patterns = new FilterPatterns(deferred)
  const compiled = { first: compile(parsed, fields, patterns), patterns, overBudget, deferred }
  cache.set(key, compiled, expression.length * BYTES_PER_CHAR + totalCost(costs, 'bytes'))
  return compiled
}

function compileNow(expression: string, fields: Fields): Compiled {
  const parsed = parseFilter(expression)
  const problem = slicedBudgetError(costsOf(patternsOf(parsed)), 'compile', COMPILE_COST_MAX)
  if (problem !== undefined) throw new FilterError(problem)
  const patterns = new FilterPatterns(false)
  return { first: compile(parsed, fields, patterns), patterns, overBudget: undefined, deferred: false }
}

export function filterBudgetError(costs: readonly PatternCost[]): string | undefined {
  return slicedBudgetError(costs, 'compile', FILTER_COST_MAX)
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
    compileNow(expression, fields)
    return undefined
  } catch (error) {
    if (error instanceof FilterSyntaxError || error instanceof FilterError) return error.message
    throw error
  }
}

function withConsulErrors<T>(run: () => T, prefix = PREFIX): T {
  try {
    return run()
  } catch (error) {
    if (!(error instanceof FilterSyntaxError) && !(error instanceof FilterError)) throw error
    const message = (error instanceof FilterSyntaxError ? PREFIX : prefix) + error.message
    throw new ConsulError('refused', message, { cause: error })
  }
}

/**
 * Filters rows, validating the selectors only if there is a row. This is how Consul filters the agent's own checks
 * (agent/agent_endpoint.go, AgentChecks).
 * @throws ConsulError refused
 */
export function* selectLazily<Row>(expression: string, fields: Fields, rows: readonly Row[]): Slices<readonly Row[]> {
  if (expression === '') return rows
  if (rows.length === 0) {
    withConsulErrors(() => parseFilter(expression))
    return rows
  }
  return yield* new Filter(withConsulErrors(() => cached(expression, fields, () => false), '')).select(rows)
}
