/**
 * Resolves a mesh destination to its instances and the identity that each must present. Source: Consul's
 * connect/resolver.go.
 */
import type { CheckServiceNode, Consul } from '../api/index.ts'

export interface Destination {
  /** The name of a service, or of a prepared query. */
  name: string
  /** Set if `name` is a prepared query. */
  query?: boolean
  datacenter?: string
}

export interface Instance {
  host: string
  port: number
  /** The identity expected in its certificate. The trust domain is implied by the signing CA. */
  id: { datacenter: string; service: string }
}

/** @returns the healthy instances in random order. Rejects if there are none or the lookup fails. */
export async function findInstances(
  consul: Consul,
  { name, query, datacenter }: Destination,
  signal?: AbortSignal,
): Promise<Instance[]> {
  const options = { datacenter, signal, stale: true }
  const found = query
    ? ((await consul.query.execute(name, { ...options, connect: true }))?.Nodes ?? [])
    : (await consul.health.connect(name, { ...options, passing: true })).value
  const instances = found.flatMap(instanceOf)
  if (instances.length === 0) throw new Error(`no healthy instances of "${name}" found`)
  return shuffled(instances)
}

function instanceOf({ Node, Service }: CheckServiceNode): Instance[] {
  if (Node === null || Service === null) return []
  const service = Service.Connect?.Native ? Service.Service : Service.Proxy.DestinationServiceName
  if (service === '') return []
  return [{ host: Service.Address || Node.Address, port: Service.Port, id: { datacenter: Node.Datacenter, service } }]
}

function shuffled<T>(all: T[]): T[] {
  for (let i = all.length - 1; i > 0; i--) {
    const j = Math.floor(Math.random() * (i + 1))
    ;[all[i], all[j]] = [all[j]!, all[i]!]
  }
  return all
}
