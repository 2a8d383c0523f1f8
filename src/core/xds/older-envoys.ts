/** Adapts routes to Envoy 1.23 and 1.24, which need two fields that later versions deprecate. */
import type { Slices } from '../../base/slices.ts'
import type { RouteConfiguration, VirtualHost } from '../../model/envoy/types.ts'
import { eachInSteps, eachWithSteps } from './steps.ts'

export function* routesFor(envoyVersion: string, routes: RouteConfiguration[]): Slices<RouteConfiguration[]> {
  if (!/^1\.2[34]\./.test(envoyVersion)) return routes
  return yield* eachWithSteps(routes, function* ({ virtual_hosts, ...configuration }) {
    return { ...adapt(configuration), virtual_hosts: yield* eachWithSteps(virtual_hosts ?? [], adaptHost) }
  })
}

function* adaptHost({ routes, ...host }: VirtualHost): Slices<VirtualHost> {
  return { ...adapt(host), routes: yield* eachInSteps(routes ?? [], adapt) }
}

const adapt = <T>(message: T): T => JSON.parse(JSON.stringify(message, withOlderFields))

function withOlderFields(key: string, value: unknown): unknown {
  if (key === 'weighted_clusters') {
    const { clusters } = value as { clusters: { weight: number }[] }
    return { clusters, total_weight: clusters.reduce((sum, { weight }) => sum + weight, 0) }
  }
  if (key !== 'request_headers_to_add' && key !== 'response_headers_to_add') return value
  return (value as { append_action?: string }[]).map(({ append_action, ...option }) => ({
    append: append_action !== 'OVERWRITE_IF_EXISTS_OR_ADD',
    ...option,
  }))
}
