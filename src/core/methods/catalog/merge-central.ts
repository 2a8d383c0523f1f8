/**
 * Merges config entries into proxies and gateways for requests with `merge-central-config`. An agent does the same for
 * its own services before registering them (core/local/registry.ts). Source: Consul's
 * agent/configentry/merge_service_config.go.
 */

import { NO_SERVICE, type NodeService, type ServiceNode } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { centralConfigRequest, isCentral, mergedService } from '../../../model/config-entries/central-config.ts'
import type { ServiceConfigResponse } from '../../../model/config-entries/config-entry.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { drain } from '../../store/engine/slices.ts'
import { CONFIG_INDEX_KEY } from '../../store/mesh/config-entry.ts'
import { serviceConfig } from '../mesh/service-config.ts'

/**
 * Cache of merged services, keyed by the original row. Rows are immutable, so a result is valid until a config entry
 * changes.
 */
const mergeCache = new WeakMap<object, { at: number; row: object }>()

function cached<Row extends object>(txn: ReadTxn, row: Row, make: () => Row): Row {
  const at = txn.tableIndex(CONFIG_INDEX_KEY)
  const before = mergeCache.get(row)
  if (before?.at === at) return before.row as Row
  const result = make()
  mergeCache.set(row, { at, row: result })
  return result
}

function merged(txn: ReadTxn, service: NodeService): NodeService {
  return isCentral(service) ? cached(txn, service, () => merge(txn, service)) : service
}

function merge(txn: ReadTxn, service: NodeService): NodeService {
  const config = drain(serviceConfig(txn, centralConfigRequest(service, '', '')))
  return mergedService(service, { ...config, UpstreamConfigs: withoutUnset(config.UpstreamConfigs) })
}

/**
 * Removes unset limits and passive health check fields. Consul sends them as null to agents but omits them when a
 * server merges.
 */
function withoutUnset(configs: ServiceConfigResponse['UpstreamConfigs']): ServiceConfigResponse['UpstreamConfigs'] {
  if (!Array.isArray(configs)) return configs
  return configs.map((one) => {
    const Config = { ...one.Config }
    for (const name of ['limits', 'passive_health_check']) {
      if (Config[name] !== undefined)
        Config[name] = Object.fromEntries(Object.entries(Config[name] as object).filter(isSet))
    }
    return { ...one, Config }
  })
}

function isSet([name, value]: [string, unknown]): boolean {
  return value !== null && !(value === 0n && (name === 'Interval' || name === 'MaxFailures'))
}

/** The index of a response with merged services, which also depends on the config entries. */
export function mergedIndex(txn: ReadTxn, index: number): number {
  return Math.max(index, txn.tableIndex(CONFIG_INDEX_KEY))
}

export function mergedServices(txn: ReadTxn, services: readonly NodeService[]): NodeService[] {
  return services.map((service) => merged(txn, service))
}

export function mergedInstances(txn: ReadTxn, rows: readonly CheckServiceNode[]): CheckServiceNode[] {
  return rows.map((row) => (isCentral(row.Service) ? { ...row, Service: merged(txn, row.Service) } : row))
}

export function mergedServiceNodes(txn: ReadTxn, rows: readonly ServiceNode[]): ServiceNode[] {
  return rows.map((row) => {
    const service = { ...NO_SERVICE, Kind: row.ServiceKind, Service: row.ServiceName, Proxy: row.ServiceProxy }
    if (!isCentral(service)) return row
    return cached(txn, row, () => ({ ...row, ServiceProxy: merge(txn, service).Proxy }))
  })
}
