/**
 * Finds services in the files that share an ID but not an endpoint, as when a file is copied for a second instance. Only
 * the last is registered. Consul starts with them, so only a reload that adds such a service is refused.
 */
import { quoteGo } from '../../../base/go/quote.ts'
import type { NodeService } from '../../../model/catalog/service.ts'

const endpointOf = ({ Service, Address, Port, SocketPath }: NodeService) =>
  `${Service} at ${SocketPath || `${Address}:${Port}`}`

/** @returns a message for each such ID */
export function idCollisions(definitions: readonly { service: NodeService }[]): Map<string, string> {
  const endpoints = new Map<string, string>()
  const collisions = new Map<string, string>()
  for (const { service } of definitions) {
    const [id, endpoint] = [service.ID || service.Service, endpointOf(service)]
    const earlier = endpoints.get(id) ?? endpoint
    if (earlier !== endpoint)
      collisions.set(
        id,
        `service ${endpoint} replaces ${earlier}, since both have the ID ${quoteGo(id)}; give each its own id, or remove one`,
      )
    endpoints.set(id, endpoint)
  }
  return collisions
}
