/**
 * Finds how deeply a proxy's registration may be nested because of what an earlier version has stored. An agent sends its
 * whole service with every change of a check, and merges the central defaults into it.
 */
import type { RegisterRequest } from '../../../model/catalog/catalog.ts'
import {
  PROXY_CONFIG_GLOBAL,
  type ProxyDefaults,
  type ServiceDefaults,
} from '../../../model/config-entries/config-entry.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { configKey, serviceKey } from '../engine/tables.ts'

/** @returns the levels of the deepest value in a free-form map of the stored service or of its defaults */
export function storedNesting(txn: ReadTxn, { Node, Service }: RegisterRequest): number {
  if (!Service) return 0
  const entry = (kind: string, name: string) => txn.get('config-entries', configKey(kind, name))
  const global = entry('proxy-defaults', PROXY_CONFIG_GLOBAL) as ProxyDefaults | undefined
  const own = entry('service-defaults', Service.Proxy.DestinationServiceName || Service.Service) as
    | ServiceDefaults
    | undefined
  const stored = txn.get('services', serviceKey(Node, Service.ID))?.Service.Proxy
  const extensions = [global, own, stored].flatMap((each) => each?.EnvoyExtensions ?? [])
  const maps = [
    ...[global, stored, ...(stored?.Upstreams ?? [])].map((each) => each?.Config),
    ...extensions.map(({ Arguments }) => Arguments),
  ]
  // Neither the list nor the maps themselves count.
  return levelsOf(maps) - 2
}

function levelsOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0
  if (value instanceof Uint8Array) return 0
  let deepest = 0
  for (const item of Object.values(value)) deepest = Math.max(deepest, levelsOf(item))
  return deepest + 1
}
