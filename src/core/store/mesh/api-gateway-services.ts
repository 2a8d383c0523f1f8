/**
 * The services behind API gateways. They are read from the leader's bindings, not stored as mappings: Consul 1.16 has
 * no such rows, and all servers must derive the same tables.
 */
import type { ApiGateway, BoundApiGateway } from '../../../model/config-entries/config-entry.ts'
import { type GatewayRoute, routeHostnames, routeServices } from '../../../model/config-entries/gateway-routes.ts'
import { withDefaults } from '../../../model/fields.ts'
import { type GatewayService, gatewayService } from '../../../model/mesh/gateway.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { configKey, fold } from '../engine/tables.ts'
import { entriesOf } from './chain-entries.ts'

/** One mapping for each service and port, sorted by both. */
export function apiGatewayMappings(txn: ReadTxn, name: string): GatewayService[] {
  const entry = (kind: string, of: string) => txn.get('config-entries', configKey(kind, of))
  const bound = entry('bound-api-gateway', name) as BoundApiGateway | undefined
  const gateway = entry('api-gateway', name) as ApiGateway | undefined
  if (bound === undefined || gateway === undefined) return []
  const listeners = new Map(gateway.Listeners?.map((each) => [each.Name, each]))
  const found = new Map<string, { service: string; Port: number; Protocol: string; hosts: Set<string> }>()
  for (const { Name, Routes } of bound.Listeners ?? []) {
    const listener = listeners.get(Name)
    for (const reference of Routes ?? []) {
      const route = entry(reference.Kind, reference.Name) as GatewayRoute | undefined
      if (listener === undefined || route === undefined) continue
      const { Port, Protocol } = listener
      const hosts = route.Kind === 'http-route' ? routeHostnames(route, listener).filter((host) => host !== '*') : []
      for (const service of new Set(routeServices(route))) {
        const key = `${fold(service)}\0${String(Port).padStart(5, '0')}`
        if (!found.has(key)) found.set(key, { service, Port, Protocol, hosts: new Set() })
        for (const host of hosts) found.get(key)!.hosts.add(host)
      }
    }
  }
  const { CreateIndex, ModifyIndex } = bound
  const common = { Gateway: { Name: gateway.Name }, GatewayKind: 'api-gateway' as const, CreateIndex, ModifyIndex }
  return [...found.keys()].sort().map((key) => {
    const { service, Port, Protocol, hosts } = found.get(key)!
    const Hosts = hosts.size === 0 ? null : [...hosts]
    return withDefaults(gatewayService, { ...common, Service: { Name: service }, Port, Protocol, Hosts })
  })
}

/** The names of the API gateways that route to a service. */
export function apiGatewaysOf(txn: ReadTxn, service: string): string[] {
  const wanted = fold(service)
  return [...entriesOf(txn, 'bound-api-gateway')]
    .filter(({ Services }) => Object.keys(Services ?? {}).some((name) => fold(name) === wanted))
    .map(({ Name }) => Name)
}
