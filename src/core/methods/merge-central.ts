/**
 * Proxies and gateways as configuration entries complete them: for whoever asks with `merge-central-config`. An agent does
 * the same for its own before it registers them (core/local/registry.ts). Source: Consul's agent/configentry/merge_service_config.go.
 */
import { NO_SERVICE, type NodeService, type ServiceNode } from '../../model/catalog.ts'
import { centralQuestion, isCentral, mergedService } from '../../model/config-entries/central-config.ts'
import type { ServiceConfigResponse } from '../../model/config-entries/config-entry.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { CONFIG_COUNTER } from '../store/mesh/config-entry.ts'
import { serviceConfig } from './service-config.ts'

/** Rows are never changed in place: what was merged holds until a configuration entry changes. */
const mergedBefore = new WeakMap<object, { at: number; row: object }>()

function remembered<Row extends object>(txn: ReadTxn, row: Row, make: () => Row): Row {
  const at = txn.counter(CONFIG_COUNTER)
  const before = mergedBefore.get(row)
  if (before?.at === at) return before.row as Row
  const made = make()
  mergedBefore.set(row, { at, row: made })
  return made
}

function merged(txn: ReadTxn, service: NodeService): NodeService {
  return isCentral(service) ? remembered(txn, service, () => merge(txn, service)) : service
}

function merge(txn: ReadTxn, service: NodeService): NodeService {
  const answer = serviceConfig(txn, centralQuestion(service, '', ''))
  return mergedService(service, { ...answer, UpstreamConfigs: withoutUnset(answer.UpstreamConfigs) })
}

/** Agents are told with nulls what limits and health checks leave open, and whoever asks a server is not told of it. */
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

/** The index at which an answer with merged services is as it is. */
export function mergedIndex(txn: ReadTxn, index: number): number {
  return Math.max(index, txn.counter(CONFIG_COUNTER))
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
    return remembered(txn, row, () => ({ ...row, ServiceProxy: merge(txn, service).Proxy }))
  })
}
