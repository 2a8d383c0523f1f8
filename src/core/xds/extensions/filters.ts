/** Inserts filters into copies of a proxy's listeners. */
import { pack, unpack } from '../../../model/envoy/any.ts'
import type { Filter, FilterChain, HttpConnectionManager, HttpFilter, Listener } from '../../../model/envoy/types.ts'
import { TCP_PROXY } from '../common/listeners.ts'
import { PERMISSIVE_STAT_PREFIX, PUBLIC_LISTENER } from '../common/names.ts'
import type { ProxyConfig } from '../proxy.ts'
import { check, ExtensionError } from './extension.ts'

export const DIRECTIONS = ['inbound', 'outbound'] as const
export type Direction = (typeof DIRECTIONS)[number]

export const LOCATIONS = [
  'First',
  'Last',
  'BeforeFirstMatch',
  'AfterFirstMatch',
  'BeforeLastMatch',
  'AfterLastMatch',
] as const

export interface Position {
  location: (typeof LOCATIONS)[number]
  filterName: string
}

const MANAGER = 'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'
const BEFORE_ROUTER: Position = { location: 'BeforeFirstMatch', filterName: 'envoy.filters.http.router' }
const BEFORE_TCP_PROXY: Position = { location: 'BeforeFirstMatch', filterName: TCP_PROXY }

/**
 * As in Consul, all listeners but the public one are outbound. A custom public listener is recognized by its mutual
 * TLS.
 */
export function directionOf({ name = '', filter_chains = [] }: Listener): Direction {
  const isPublic =
    name.startsWith(`${PUBLIC_LISTENER}:`) ||
    filter_chains.some(({ transport_socket }) => transport_socket?.typed_config?.require_client_certificate === true)
  return isPublic ? 'inbound' : 'outbound'
}

/** @param direction undefined for all listeners */
export function mapFilters(
  config: ProxyConfig,
  direction: Direction | undefined,
  change: (filters: Filter[]) => Filter[],
): ProxyConfig {
  function changeChain(chain: FilterChain): FilterChain {
    try {
      return { ...chain, filters: change(chain.filters ?? []) }
    } catch (error) {
      // That chain is TCP whatever the service's protocol, and must not keep an extension from the mesh's traffic.
      if (error instanceof ExtensionError && isPermissive(chain)) return chain
      throw error
    }
  }
  const listeners = config.listeners.map((listener) => {
    if (direction !== undefined && directionOf(listener) !== direction) return listener
    const { filter_chains, default_filter_chain } = listener
    return {
      ...listener,
      ...(filter_chains && { filter_chains: filter_chains.map(changeChain) }),
      ...(default_filter_chain && { default_filter_chain: changeChain(default_filter_chain) }),
    }
  })
  return { ...config, listeners }
}

const isPermissive = ({ filters }: FilterChain) => filters?.at(-1)?.typed_config?.stat_prefix === PERMISSIVE_STAT_PREFIX

export function speaksHttp(filters: readonly Filter[]): boolean {
  return filters.some(({ typed_config }) => unpack(MANAGER, typed_config) !== undefined)
}

/** Changes the chain's HTTP connection manager, if it has one. */
export function mapManager(
  filters: readonly Filter[],
  change: (manager: HttpConnectionManager) => HttpConnectionManager,
): Filter[] {
  return filters.map((filter) => {
    const manager = unpack(MANAGER, filter.typed_config)
    return manager === undefined ? filter : { ...filter, typed_config: pack(MANAGER, change(manager)) }
  })
}

export function withHttpFilter(
  manager: HttpConnectionManager,
  filter: HttpFilter,
  position = BEFORE_ROUTER,
): HttpConnectionManager {
  return { ...manager, http_filters: inserted(manager.http_filters ?? [], filter, position) }
}

export function withNetworkFilter(filters: readonly Filter[], filter: Filter, position = BEFORE_TCP_PROXY): Filter[] {
  return inserted(filters, filter, position)
}

/** Envoy rejects a filter after the last one, the router or TCP proxy, so `Last` means before it. */
function inserted<T extends { name?: string }>(
  filters: readonly T[],
  filter: T,
  { location, filterName }: Position,
): T[] {
  const last = Math.max(filters.length - 1, 0)
  if (location === 'First' || location === 'Last') return filters.toSpliced(location === 'First' ? 0 : last, 0, filter)
  // The filters of intentions have a suffix in the chain of a peer, or of a gateway's service.
  const names = filters.map(({ name }) => (name?.startsWith(`${filterName}:`) ? filterName : name))
  const match = location.endsWith('FirstMatch') ? names.indexOf(filterName) : names.lastIndexOf(filterName)
  const index = location.startsWith('After') ? match + 1 : match
  check(match >= 0 && index <= last, `failed to find insert location "${location}" for "${filterName}"`)
  return filters.toSpliced(index, 0, filter)
}
