/**
 * Prepared query templates. Every string in the `Service` section may contain `${…}` expressions, which are evaluated
 * against the requested name. A template is validated when it is stored, so all servers of a cluster must agree on the
 * result. Source: Consul's agent/consul/prepared_query.
 */
import { compileGoRegexp, type GoRegexp, GoRegexpError } from '../../../base/go-regexp.ts'
import { type PreparedQuery, type ServiceQuery, TEMPLATE_TYPE } from '../../../model/prepared-query.ts'
import type { QuerySource } from '../../../model/query.ts'
import { type Expression, evaluateHil, HilError, parseHil } from '../../hil/hil.ts'

export function isTemplate(query: PreparedQuery): boolean {
  return query.Template.Type !== ''
}

interface Compiled {
  query: PreparedQuery
  /** Parsed expressions by field path, as it appears in error messages. */
  expressions: Map<string, Expression>
  regexp: GoRegexp | undefined
}

/** Compiled templates, cached for the lifetime of the row. */
const compiledCache = new WeakMap<PreparedQuery, Compiled>()

/**
 * Compiles a template and validates it by rendering it with its own name.
 * @returns the compiled template, or an error message
 */
export function compileTemplate(query: PreparedQuery): Compiled | string {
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
    const { Regexp } = query.Template
    const regexp = Regexp === '' ? undefined : compileGoRegexp(Regexp)
    const compiled: Compiled = { query, expressions, regexp }
    const rendered = render(compiled, query.Name, {})
    return typeof rendered === 'string' ? rendered : compiled
  } catch (error) {
    if (error instanceof HilError) return error.message
    if (error instanceof GoRegexpError) return `Bad Regexp: ${error.message}`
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
  return render(compiled, name, source)
}

function render({ query, expressions, regexp }: Compiled, name: string, source: QuerySource): PreparedQuery | string {
  const groups = regexp?.groups(name) ?? []
  const scope = {
    names: {
      'name.full': name,
      'name.prefix': query.Name,
      'name.suffix': name.startsWith(query.Name) ? name.slice(query.Name.length) : name,
      'agent.segment': source.Segment ?? '',
    },
    match: (index: number) => groups[index] ?? '',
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
function mapStrings(service: ServiceQuery, transform: (path: string, text: string) => string): ServiceQuery {
  const list = (path: string, texts: string[] | null) =>
    texts?.map((text, i) => transform(`${path}[${i}]`, text)) ?? null
  const map = (path: string, texts: Record<string, string> | null) =>
    texts && Object.fromEntries(Object.entries(texts).map(([key, text]) => [key, transform(`${path}[${key}]`, text)]))
  return {
    ...service,
    Service: transform('.Service', service.Service),
    Failover: { ...service.Failover, Datacenters: list('.Failover.Datacenters', service.Failover.Datacenters) },
    IgnoreCheckIDs: list('.IgnoreCheckIDs', service.IgnoreCheckIDs),
    Near: transform('.Near', service.Near),
    Tags: list('.Tags', service.Tags),
    NodeMeta: map('.NodeMeta', service.NodeMeta),
    ServiceMeta: map('.ServiceMeta', service.ServiceMeta),
  }
}
