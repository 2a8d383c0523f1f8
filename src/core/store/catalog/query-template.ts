/**
 * Prepared query templates. Every string in the `Service` section may contain `${…}` expressions, which are evaluated
 * against the requested name. A template is validated when it is stored, so all servers of a cluster must agree on the
 * result. Source: Consul's agent/consul/prepared_query.
 */

import { COMPILE_COST_MAX, PATTERN_LENGTH_MAX, TEMPLATE_CHARS_MAX } from '../../../base/limits/table.ts'
import { compileBudgetError, MatchBudgetError, MatchMeter } from '../../../base/regexp/budget.ts'
import { compileLoggedGoRegexp, type GoRegexp, GoRegexpError } from '../../../base/regexp/regexp.ts'
import {
  type PreparedQuery,
  type QueryFailoverTarget,
  type ServiceQuery,
  TEMPLATE_TYPE,
} from '../../../model/catalog/prepared-query.ts'
import type { QuerySource } from '../../../model/query.ts'
import { type Expression, evaluateHil, HilError, hasConditions, parseHil } from '../../hil/hil.ts'

export function isTemplate(query: PreparedQuery): boolean {
  return query.Template.Type !== ''
}

/** For all uses of names and groups in one rendering. A template can repeat them thousands of times. */
const SUBSTITUTED_CHARS_MAX = 256 << 10

class SubstitutionLimitError extends Error {
  override name = 'SubstitutionLimitError'
  constructor() {
    super(`the template substitutes more than ${SUBSTITUTED_CHARS_MAX} characters: use a shorter name`)
  }
}

interface Compiled {
  query: PreparedQuery
  /** Parsed expressions by field path, as it appears in error messages. */
  expressions: Map<string, Expression>
  /** Only a program that exceeds the budget, and may not fit the cache of programs, stays with its row. */
  oversized: GoRegexp | undefined
}

/** Compiled templates, cached for the lifetime of the row. */
const compiledCache = new WeakMap<PreparedQuery, Compiled>()

/**
 * Compiles a template and validates it by rendering it with its own name.
 * @param limited whether the limits of a request apply; they never do to the log
 * @returns the compiled template, or an error message
 */
export function compileTemplate(query: PreparedQuery, limited = false): Compiled | string {
  if (query.Template.Type !== TEMPLATE_TYPE) return `Bad Template.Type '${query.Template.Type}'`
  const expressions = new Map<string, Expression>()
  try {
    mapStrings(query.Service, (path, text) => {
      try {
        expressions.set(path, parseHil(text))
      } catch (error) {
        if (error instanceof HilError) throw new HilError(`Bad format '${text}' in Service${path}: ${error.message}`)
        throw error
      }
      return text
    })
    const regexp = compileLoggedGoRegexp(query.Template.Regexp)
    const compiled: Compiled = {
      query,
      expressions,
      oversized: regexp.cost.compile > COMPILE_COST_MAX ? regexp : undefined,
    }
    const rendered = render(compiled, query.Name, {}, limited)
    return typeof rendered === 'string' ? rendered : compiled
  } catch (error) {
    if (error instanceof HilError) return error.message
    if (error instanceof GoRegexpError) return `Bad Regexp: ${error.message}`
    throw error
  }
}

/** Refuses a new template that is too expensive to compile. Applying the log never does. */
export function templateSizeError(query: PreparedQuery): string | undefined {
  const { Regexp } = query.Template
  if (Regexp.length > PATTERN_LENGTH_MAX) return `Template.Regexp is limited to ${PATTERN_LENGTH_MAX} characters`
  let chars = 0
  mapStrings(query.Service, (path, text) => {
    chars += path.length + text.length
    return text
  })
  if (chars > TEMPLATE_CHARS_MAX) return `the strings of a template are limited to ${TEMPLATE_CHARS_MAX} characters`
  return compileBudgetError([Regexp])
}

export interface TemplateProblem {
  message: string
  /** The template is valid, but executing it exceeds a limit. */
  isLimit: boolean
}

/** Says why a template cannot be executed even for its own name. */
export function templateProblem(query: PreparedQuery): TemplateProblem | undefined {
  const found = orLimitError(() => ({ compiled: compileTemplate(query, true) }))
  if (typeof found === 'string') return { message: found, isLimit: true }
  return typeof found.compiled === 'string' ? { message: found.compiled, isLimit: false } : undefined
}

const CONDITION = /[?=<>!&|]|true|false/
/** `usesConditions` runs before a request is authorized, so it judges more text than this by its characters alone. */
const PARSED_CHARS_MAX = 4096

/** Whether a template has a conditional, a comparison or a boolean. */
export function usesConditions(query: PreparedQuery): boolean {
  const candidates: string[] = []
  mapStrings(query.Service, (_, text) => {
    const start = text.indexOf('${')
    if (start >= 0 && CONDITION.test(text.slice(start, text.lastIndexOf('}')))) candidates.push(text)
    return text
  })
  return candidates.join('').length > PARSED_CHARS_MAX || candidates.some(hasConditions)
}

function orLimitError<T>(run: () => T): T | string {
  try {
    return run()
  } catch (error) {
    if (error instanceof MatchBudgetError || error instanceof SubstitutionLimitError) return error.message
    throw error
  }
}

/** @returns the query rendered for `name`, or an error message */
export function renderTemplate(query: PreparedQuery, name: string, source: QuerySource): PreparedQuery | string {
  let compiled = compiledCache.get(query)
  if (compiled === undefined) {
    const fresh = compileTemplate(query)
    if (typeof fresh === 'string') return fresh
    compiled = fresh
    compiledCache.set(query, compiled)
  }
  return orLimitError(() => render(compiled, name, source, true))
}

function regexpOf({ query, oversized }: Compiled): GoRegexp {
  return oversized ?? compileLoggedGoRegexp(query.Template.Regexp)
}

function render(compiled: Compiled, name: string, source: QuerySource, limited: boolean): PreparedQuery | string {
  const { query, expressions } = compiled
  const groups = regexpOf(compiled).groups(name, limited ? new MatchMeter() : undefined) ?? []
  let substituted = 0
  const scope = {
    names: {
      'name.full': name,
      'name.prefix': query.Name,
      'name.suffix': name.startsWith(query.Name) ? name.slice(query.Name.length) : name,
      'agent.segment': source.Segment ?? '',
    },
    match: (index: number) => groups[index] ?? '',
    onSubstitute({ length }: string) {
      substituted += length
      if (limited && substituted > SUBSTITUTED_CHARS_MAX) throw new SubstitutionLimitError()
    },
  }
  try {
    const service = mapStrings(query.Service, (path, text) => {
      try {
        return evaluateHil(expressions.get(path)!, scope)
      } catch (error) {
        if (!(error instanceof HilError)) throw error
        throw new HilError(`Bad evaluation for '${text}' in Service${path}: ${error.message}`)
      }
    })
    if (query.Template.RemoveEmptyTags) service.Tags = (service.Tags ?? []).filter((tag) => tag !== '')
    return { ...query, Service: service }
  } catch (error) {
    if (error instanceof HilError) return error.message
    throw error
  }
}

/**
 * Returns a copy with every string mapped, except the keys of maps. Fields are visited in the order of Consul's struct.
 */
export function mapStrings(service: ServiceQuery, transform: (path: string, text: string) => string): ServiceQuery {
  const list = (path: string, texts: string[] | null) =>
    texts?.map((text, i) => transform(`${path}[${i}]`, text)) ?? null
  const map = (path: string, texts: Record<string, string> | null) =>
    texts && Object.fromEntries(Object.entries(texts).map(([key, text]) => [key, transform(`${path}[${key}]`, text)]))
  const { Failover, Peer, SamenessGroup } = service
  const target = ({ Peer, Datacenter }: QueryFailoverTarget, i: number) => ({
    Peer: transform(`.Failover.Targets[${i}].Peer`, Peer),
    Datacenter: transform(`.Failover.Targets[${i}].Datacenter`, Datacenter),
  })
  return {
    ...service,
    Service: transform('.Service', service.Service),
    ...(SamenessGroup && { SamenessGroup: transform('.SamenessGroup', SamenessGroup) }),
    Failover: {
      ...Failover,
      Datacenters: list('.Failover.Datacenters', Failover.Datacenters),
      ...(Failover.Targets && { Targets: Failover.Targets.map(target) }),
    },
    IgnoreCheckIDs: list('.IgnoreCheckIDs', service.IgnoreCheckIDs),
    Near: transform('.Near', service.Near),
    Tags: list('.Tags', service.Tags),
    NodeMeta: map('.NodeMeta', service.NodeMeta),
    ServiceMeta: map('.ServiceMeta', service.ServiceMeta),
    ...(Peer && { Peer: transform('.Peer', Peer) }),
  }
}
