/**
 * Who calls whom by what proxies have registered, and whose calls need no registration. Worked out once for each state of the
 * registrations, when somebody asks: a list by the called service would cost every registration, and few look at it.
 */
import type { NodeService } from '../../../model/catalog.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { SliceCounter, type Slices } from '../engine/slices.ts'
import { counterKey, fold } from '../engine/tables.ts'

export interface MeshLinks {
  /** By the folded name of the called service: the services whose proxies have it as an upstream. */
  callers: ReadonlyMap<string, ReadonlySet<string>>
  /** By folded name: services that may call any other, as traffic is redirected to a proxy, or as they speak for themselves. */
  free: ReadonlyMap<string, string>
  /** By folded name: services that are neither proxies nor gateways. */
  plain: ReadonlyMap<string, string>
}

const NONE: MeshLinks = { callers: new Map(), free: new Map(), plain: new Map() }
/** By the row of the counter `services`, which is another one after each registration. */
const remembered = new WeakMap<object, MeshLinks>()

export function* meshLinks(txn: ReadTxn): Slices<MeshLinks> {
  txn.counter('services')
  const version = txn.get('index', counterKey('services'))
  if (version === undefined) return NONE
  const known = remembered.get(version)
  if (known !== undefined) return known

  const callers = new Map<string, Set<string>>()
  const free = new Map<string, string>()
  const plain = new Map<string, string>()
  const slice = new SliceCounter()
  for (const { Service } of txn.prefix('services', '')) {
    if (slice.full()) yield
    if (Service.Kind === '') plain.set(fold(Service.Service), Service.Service)
    if (Service.Connect.Native) free.set(fold(Service.Service), Service.Service)
    if (Service.Kind !== 'connect-proxy') continue
    const caller = Service.Proxy.DestinationServiceName
    if (Service.Proxy.Mode === 'transparent') free.set(fold(caller), caller)
    for (const name of registeredCalls(Service)) {
      const called = fold(name)
      const all = callers.get(called)
      if (all === undefined) callers.set(called, new Set([caller]))
      else all.add(caller)
    }
  }
  const links = { callers, free, plain }
  remembered.set(version, links)
  return links
}

/** The services that a proxy has as upstreams. Whom a prepared query finds, only the query knows. */
export function registeredCalls(proxy: NodeService): string[] {
  return (proxy.Proxy.Upstreams ?? [])
    .filter(({ DestinationType }) => DestinationType !== 'prepared_query')
    .map(({ DestinationName }) => DestinationName)
}
