/**
 * Compiles the filters of `?filter=` and of the RPC argument `Filter`. They are cached, since a blocking query reruns
 * its filter on each change. The grammar is in parse.ts and the selectable fields are in fields.ts.
 */
import { ConsulError } from '../../model/errors.ts'
import { compile, FilterError, type Predicate } from './evaluate.ts'
import type { Fields } from './fields.ts'
import { FilterSyntaxError, parseFilter } from './parse.ts'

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

/** Maximum number of cached filters per row type, and maximum length of a cached filter. */
const CACHE_MAX = 128
const CACHED_CHARS_MAX = 4096

const caches = new WeakMap<Fields, Map<string, Predicate>>()

/**
 * @returns undefined if the expression is empty
 * @throws ConsulError refused, with Consul's message
 */
export function makeFilter(expression: string | undefined, fields: Fields): ((row: unknown) => boolean) | undefined {
  if (expression === undefined || expression === '') return undefined
  let cache = caches.get(fields)
  if (cache === undefined) {
    cache = new Map()
    caches.set(fields, cache)
  }
  const test = cache.get(expression) ?? compiled(expression, fields)
  cache.delete(expression)
  if (expression.length > CACHED_CHARS_MAX) return test
  if (cache.size >= CACHE_MAX) cache.delete(cache.keys().next().value!)
  cache.set(expression, test)
  return test
}

const PREFIX = 'Failed to create boolean expression evaluator: '

function compiled(expression: string, fields: Fields): Predicate {
  try {
    return compile(parseFilter(expression), fields)
  } catch (error) {
    throw toConsulError(error, PREFIX)
  }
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
    compile(parseFilter(expression), fields)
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
      const test = compile(parseFilter(expression), fields)
      return rows.filter(test)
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
