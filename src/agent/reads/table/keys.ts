/**
 * The key under which an agent's views, sources and cache entries find the result of a read. Two reads have the same
 * key only if they have the same result. An absent argument equals an empty one, as on the wire.
 */
import type { ReadArgs } from './methods.ts'

/** The options that say how to read and not what, and the arguments that the key has in another form. */
const NOT_SELECTORS = new Set([
  ...['MinQueryIndex', 'MaxQueryTime', 'AllowStale', 'RequireConsistent', 'UseCache', 'MaxStaleDuration'],
  ...['MaxAge', 'MustRevalidate', 'StaleIfError', 'Token', 'ServiceName', 'Node', 'Key', 'TagFilter', 'ServiceTags'],
  'RereadAfterLoss',
])

/** Every argument counts unless it is known not to, so that a new one cannot merge two results. */
export function queryKey(method: string, args: ReadArgs, ownDatacenter = ''): string {
  const selectors: string[] = []
  for (const field in args) {
    const value = args[field as keyof ReadArgs]
    if (!value || NOT_SELECTORS.has(field) || (field === 'Datacenter' && value === ownDatacenter)) continue
    if (field !== 'Source' || args.Source!.Node || args.Source!.Ip) selectors.push(field + JSON.stringify(value))
  }
  return plainKey(selectors.length === 0 ? method : `${method} ${selectors.sort()}`, args)
}

/** The key of a read that selects by name and tags alone. A name may contain any character, so it has its length. */
export function plainKey(method: string, args: ReadArgs): string {
  const name = args.ServiceName ?? args.Node ?? args.Key ?? ''
  const head = args.TagFilter ? method + JSON.stringify(args.ServiceTags ?? []) : method
  return `${head} ${name.length} ${name}${args.Token ?? ''}`
}
