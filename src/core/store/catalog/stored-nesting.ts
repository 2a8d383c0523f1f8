/**
 * Finds how deep and how large the free-form values of a proxy's registration may be because of what is stored. An
 * agent sends its whole service with every change of a check, and merges the central defaults into it.
 */

import { FREE_FORM_VALUES_MAX } from '../../../base/limits/table.ts'
import type { NodeService, RegisterRequest } from '../../../model/catalog/catalog.ts'
import { freeFormMaps, type ServiceAllowance } from '../../../model/catalog/service-rules.ts'
import {
  PROXY_CONFIG_GLOBAL,
  type ProxyDefaults,
  type ServiceDefaults,
} from '../../../model/config-entries/config-entry.ts'
import { freeFormValues } from '../../../model/request-limits.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { configKey, serviceKey } from '../engine/tables.ts'

/** @returns the levels of the deepest value in a free-form map of the stored service or of its defaults */
export function storedNesting(txn: ReadTxn, { Node, Service }: RegisterRequest): number {
  if (!Service) return 0
  // Neither the list nor the maps themselves count.
  return levelsOf([...defaultMaps(txn, Service), ...storedMaps(txn, Node, Service)]) - 2
}

export function serviceAllowance(txn: ReadTxn, node: string, service: NodeService): ServiceAllowance {
  return { freeFormMax: () => freeFormMax(txn, node, service), stored: () => storedService(txn, node, service) }
}

/** The number of free-form values that a registration of the service may have. */
function freeFormMax(txn: ReadTxn, node: string, service: NodeService): number {
  const merged = FREE_FORM_VALUES_MAX + freeFormValues(defaultMaps(txn, service))
  return Math.max(merged, freeFormValues(storedMaps(txn, node, service)))
}

function defaultMaps(txn: ReadTxn, service: NodeService): unknown[] {
  const entry = (kind: string, name: string) => txn.get('config-entries', configKey(kind, name))
  const global = entry('proxy-defaults', PROXY_CONFIG_GLOBAL) as ProxyDefaults | undefined
  const own = entry('service-defaults', service.Proxy.DestinationServiceName || service.Service) as
    | ServiceDefaults
    | undefined
  const extensions = [global, own].flatMap((each) => each?.EnvoyExtensions ?? [])
  return [global?.Config, ...extensions.map(({ Arguments }) => Arguments)]
}

function storedService(txn: ReadTxn, node: string, { ID }: NodeService): NodeService | undefined {
  return txn.get('services', serviceKey(node, ID))?.Service
}

function storedMaps(txn: ReadTxn, node: string, service: NodeService): unknown[] {
  const stored = storedService(txn, node, service)
  return stored === undefined ? [] : freeFormMaps(stored)
}

function levelsOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0
  if (value instanceof Uint8Array) return 0
  let deepest = 0
  for (const item of Object.values(value)) deepest = Math.max(deepest, levelsOf(item))
  return deepest + 1
}
