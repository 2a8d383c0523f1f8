/**
 * Compiles the filters of `?filter=` and of the RPC argument `Filter`. They are cached, since a blocking query reruns
 * its filter on each change. The grammar is in parse.ts and the selectable fields are in fields.ts.
 */

import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { COMPILE_COST_MAX, FILTER_COST_MAX, MATCH_STEPS_MAX } from '../../base/limits/table.ts'
import { MatchBudgetError, slicedBudgetError, totalCost } from '../../base/regexp/budget.ts'
import type { PatternCost } from '../../base/regexp/cost.ts'
import { drain, type Slices } from '../../base/slices.ts'
import { ConsulError } from '../../model/errors.ts'
import { FilterError } from './errors.ts'
import { compile } from './evaluate.ts'
import { Evaluation, type Term } from './evaluation.ts'
import type { Fields } from './fields.ts'
import { FilterSyntaxError, type Match, parseFilter, parseInSlices } from './parse.ts'
import { FilterPatterns, matchesOf, patternCosts } from './patterns.ts'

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
  /** Set if the whole filter is one `==` on a top-level field. */
  equality?: Match | undefined
  patterns: FilterPatterns
  /** Set if only a stored filter may use it. */
  overBudget: string | undefined
  /** Whether the patterns are compiled in time slices, by the first request that gets to them. */
  deferred: boolean
}

/** Memory of a compiled filter without its patterns. */
const BYTES_PER_COMPARISON = 1000
const BYTES_PER_CHAR = 8
/** What each character of the filter adds to that. It pays for a list of names, however long. */
const COST_PER_CHAR = 3
/** For the selector of a binding rule, which only an operator may write, and which is validated in one step. */
const SELECTOR_COST_MAX = 250_000
/** Patterns up to this cost are compiled with the filter. */
const IMMEDIATE_COST_MAX = 4000
/** A longer filter is parsed in time slices. */
const IMMEDIATE_CHARS_MAX = 32 << 10
/** About 2 ms. */
const SLICE_STEPS = 400_000
const PREFIX = 'Failed to create boolean expression evaluator: '

const cache = new BoundedCache<Compiled>({ bytesMax: 32 << 20 })
/** Each row type has a prefix for its keys in the cache. */
const keyPrefixes = new WeakMap<Fields, string>()
let rowTypes = 0

/** The filter of one request. Its methods throw ConsulError refused if a deferred part turns out to be invalid. */
export class Filter {
  /** A long filter is compiled by its first `select`. */
  #compiled: Compiled | (() => Slices<Compiled>)
  #evaluation: Evaluation | undefined

  constructor(compiled: Compiled | (() => Slices<Compiled>)) {
    this.#compiled = compiled
  }

  /** The value that every matching row has in this field, if the filter plainly says so. An index can then find them. */
  requiredValue(field: string): string | undefined {
    const equality = typeof this.#compiled === 'function' ? undefined : this.#compiled.equality
    return equality?.selector[0] === field ? equality.value : undefined
  }

  /**
   * Returns the matching rows, and yields by the work done.
   * @param view what the filter sees of a row
   * @param steps the work before the first yield
   */
  *select<Row>(rows: readonly Row[], view?: (row: Row) => unknown, steps?: number): Slices<Row[]> {
    if (typeof this.#compiled === 'function') this.#compiled = yield* refusing(this.#compiled())
    const { first, patterns } = this.#compiled
    while (!patterns.isComplete) {
      yield
      withConsulErrors(() => patterns.compileNext())
    }
    this.#evaluation ??= new Evaluation(first, patterns.regexps, SLICE_STEPS)
    const evaluation = this.#evaluation
    if (steps !== undefined) evaluation.steps = steps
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
    const step = this.select(rows, undefined, MATCH_STEPS_MAX).next()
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
  if (!expression) return undefined
  const compiling = () => cached(expression, fields, isStored)
  return new Filter(expression.length > IMMEDIATE_CHARS_MAX ? compiling : drain(refusing(compiling())))
}

/** Like `compileFilter`, for the results of a stream. Refuses a filter that needs time slices to compile. */
export function compileStreamFilter(expression: string | undefined, fields: Fields): Filter | undefined {
  if (!expression) return undefined
  const compiled =
    expression.length > IMMEDIATE_CHARS_MAX ? undefined : drain(refusing(cached(expression, fields, () => false)))
  if (compiled === undefined || compiled.deferred)
    throw new ConsulError('refused', 'the filter is too expensive for a stream')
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

function* cached(expression: string, fields: Fields, isStored: () => boolean): Slices<Compiled> {
  if (!keyPrefixes.has(fields)) keyPrefixes.set(fields, `${++rowTypes} `)
  const key = keyPrefixes.get(fields) + expression
  const found = cache.get(key)
  if (found !== undefined) {
    if (found.overBudget !== undefined && !isStored()) throw new FilterError(found.overBudget)
    return found
  }
  const parsed = yield* parseInSlices(expression)
  const costs = yield* patternCosts(parsed)
  const overBudget = budgetError(expression, costs)
  if (overBudget !== undefined && !isStored()) throw new FilterError(overBudget)
  const deferred = totalCost(costs, 'compile') > IMMEDIATE_COST_MAX
  const patterns = new FilterPatterns(deferred)
  const isEquality = parsed.kind === 'match' && parsed.operator === 'Equal' && parsed.selector.length === 1
  const equality = isEquality ? parsed : undefined
  const compiled = { first: yield* compile(parsed, fields, patterns), equality, patterns, overBudget, deferred }
  const bytes = matchesOf(parsed).length * BYTES_PER_COMPARISON + expression.length * BYTES_PER_CHAR
  cache.set(key, compiled, bytes + totalCost(costs, 'bytes'))
  return compiled
}

function compileNow(expression: string, fields: Fields, costMax = COMPILE_COST_MAX): Compiled {
  const parsed = parseFilter(expression)
  const problem = slicedBudgetError(drain(patternCosts(parsed)), 'compile', costMax)
  if (problem !== undefined) throw new FilterError(problem)
  const patterns = new FilterPatterns(false)
  return { first: drain(compile(parsed, fields, patterns)), patterns, overBudget: undefined, deferred: false }
}

function budgetError(expression: string, costs: readonly PatternCost[]): string | undefined {
  return slicedBudgetError(costs, 'compile', FILTER_COST_MAX + COST_PER_CHAR * expression.length)
}

/** @throws FilterSyntaxError */
export function filterBudgetError(expression: string): string | undefined {
  return expression === '' ? undefined : budgetError(expression, drain(patternCosts(parseFilter(expression))))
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
    compileNow(expression, fields, SELECTOR_COST_MAX)
    return undefined
  } catch (error) {
    if (error instanceof FilterSyntaxError || error instanceof FilterError) return error.message
    throw error
  }
}

function* refusing<T>(slices: Slices<T>, prefix = PREFIX): Slices<T> {
  for (;;) {
    const step = withConsulErrors(() => slices.next(), prefix)
    if (step.done === true) return step.value
    yield
  }
}

function withConsulErrors<T>(run: () => T, prefix = PREFIX): T {
  try {
    return run()
  } catch (error) {
    if (!(error instanceof FilterSyntaxError) && !(error instanceof FilterError)) throw error
    const message = (error instanceof FilterSyntaxError ? PREFIX : prefix) + error.message
    throw new ConsulError('refused', message, { cause: error, kind: 'invalid-filter' })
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
    yield* refusing(parseInSlices(expression))
    return rows
  }
  return yield* new Filter(
    yield* refusing(
      cached(expression, fields, () => false),
      '',
    ),
  ).select(rows)
}
