/** The key under which a client agent's views, sources and cache entries find the result of a read. */
import type { NodeSpecificRequest, ServiceSpecificRequest } from '../../model/catalog/catalog.ts'
import type { KeyRequest } from '../../model/kv/kv.ts'

type KeyArgs = Partial<ServiceSpecificRequest & NodeSpecificRequest & KeyRequest>

/**
 * Two reads have the same key only if they have the same result, whatever their consistency modes. An absent argument
 * equals an empty one, as on the wire. Names may contain any character, so they are prefixed with their length.
 * @param ownDatacenter makes a read that names this datacenter equal to one that names none
 */
export function queryKey(method: string, given: object, ownDatacenter = ''): string {
  const args: KeyArgs = given
  const { Token = '', Datacenter = '' } = args
  const name = args.ServiceName ?? args.Node ?? args.Key ?? ''
  let selectors: string[] | undefined
  for (const field in args) {
    const value = args[field as keyof KeyArgs]
    if (!value || !selects(field, args, name)) continue
    selectors ??= []
    selectors.push(field + JSON.stringify(value))
  }
  const key = `${method} ${Token.length} ${Token}${name.length} ${name}`
  const place = Datacenter === '' || Datacenter === ownDatacenter ? '' : JSON.stringify(Datacenter)
  return selectors === undefined ? key + place : key + place + selectors.sort().join()
}

/** Whether an argument may change the result, and is not in the key already. One that is not listed here does. */
function selects(field: string, args: KeyArgs, name: string): boolean {
  switch (field) {
    case 'ServiceName':
    case 'Node':
    case 'Key':
      return args[field] !== name
    case 'ServiceTags':
      return args.TagFilter === true
    case 'Source':
      return Boolean(args.Source!.Node || args.Source!.Ip)
    case 'Token':
    case 'Datacenter':
    case 'AllowStale':
    case 'RequireConsistent':
    case 'MaxStaleDuration':
    case 'MinQueryIndex':
    case 'MaxQueryTime':
    case 'UseCache':
    case 'MaxAge':
    case 'MustRevalidate':
    case 'StaleIfError':
      return false
    default:
      return true
  }
}
