/** Facts about the routes of API gateways that both the leader's controller and the Envoy generator need. */
import type { ConfigEntry } from './config-entry.ts'
import type { ApiGateway, HttpRoute, TcpRoute } from './gateways.ts'

export type GatewayRoute = HttpRoute | TcpRoute
export type ApiListener = NonNullable<ApiGateway['Listeners']>[number]

/** The services that a route sends traffic to, in order, with repetitions. */
export function routeServices(route: GatewayRoute): string[] {
  const services = route.Kind === 'tcp-route' ? route.Services : route.Rules?.flatMap((rule) => rule.Services ?? [])
  return (services ?? []).map(({ Name }) => Name)
}

/** Whether all weights of one of its rules are 0, which a write turns into 1 by default. */
export function hasOnlyZeroWeights(entry: ConfigEntry): boolean {
  if (entry.Kind !== 'http-route') return false
  return (entry.Rules ?? []).some(({ Services }) => Services?.length && Services.every(({ Weight }) => Weight === 0))
}

/** The listener protocol that a route needs; `http` stands for `http2` and `grpc` too. */
export function routeProtocol({ Kind }: GatewayRoute): 'http' | 'tcp' {
  return Kind === 'tcp-route' ? 'tcp' : 'http'
}

/**
 * The hostnames that a route serves on a listener; `*` stands for all. As in Consul, a listener for `*.example.com`
 * admits every name that ends in `example.com`, including that name itself.
 */
export function routeHostnames({ Hostnames }: HttpRoute, listener: ApiListener): string[] {
  const pattern = listener.Hostname || '*'
  if (Hostnames === null || Hostnames.length === 0) return [pattern]
  if (!pattern.startsWith('*')) return Hostnames.filter((hostname) => hostname === pattern)
  const suffix = pattern.replace(/^\*\.?/, '')
  return Hostnames.filter((hostname) => hostname.endsWith(suffix))
}
