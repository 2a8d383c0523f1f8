/**
 * Finds services in the files that share an ID but not an endpoint, as when a file is copied for a second instance. Only
 * the last is registered. Consul starts with them, so only a reload that adds such a service is refused.
 */
import { quoteGo } from '../../../base/go/quote.ts'
import type { NodeService } from '../../../model/catalog/service.ts'

type Definitions = readonly { service: NodeService }[]

const endpointOf = ({ Service, Address, Port, SocketPath }: NodeService) =>
  `${Service} at ${SocketPath || `${Address}:${Port}`}`

/** @returns a message for each such ID */
export function idCollisions(definitions: Definitions): Map<string, string> {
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

/** Those of the configuration that is in effect. */
export class KnownCollisions {
  #known: Map<string, string>

  constructor(definitions: Definitions) {
    this.#known = idCollisions(definitions)
  }

  /** @throws instead of loading, if the definitions have a new one */
  async refusingNew(definitions: Definitions, load: () => Promise<void>): Promise<void> {
    const collisions = idCollisions(definitions)
    for (const [id, message] of collisions) if (!this.#known.has(id)) throw new Error(message)
    await load()
    this.#known = collisions
  }
}
