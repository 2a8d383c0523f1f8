/** Load assignments: the addresses, health and weights of service instances and gateways. */

import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Address, ClusterLoadAssignment, LbEndpoint } from '../../../model/envoy/types.ts'
import { bestAddress } from '../../mesh/best-address.ts'
import type { CatalogReader } from '../reader.ts'
import { isHostname, isIp, socketAddress } from './values.ts'

type Instances = readonly CheckServiceNode[]

const WEIGHT_MAX = 128

const isPort = (port: number) => port >= 0 && port <= 65_535

function weightOf({ Service, Checks }: CheckServiceNode): number {
  if (!Service.Weights) return 1
  return Checks.some(({ Status }) => Status === 'warning') ? Service.Weights.Warning : Service.Weights.Passing
}

/** An instance with weight 0 gets no traffic, which Envoy can express only as unhealthy. */
export function isHealthy(instance: CheckServiceNode, onlyPassing = false): boolean {
  const fails = (status: string) => (onlyPassing ? status !== 'passing' : status === 'critical')
  return weightOf(instance) > 0 && !instance.Checks.some(({ Status }) => fails(Status))
}

export interface EndpointOptions {
  /** Whether to use WAN addresses: always, never, or for instances outside the given datacenter. */
  wan: boolean | { outside: string }
  onlyPassing?: boolean
  /** Marks all endpoints as unhealthy. */
  unhealthy?: boolean
}

function addressOf(instance: CheckServiceNode, { wan }: EndpointOptions): { address: string; port: number } {
  if (typeof wan === 'boolean') return bestAddress(instance, wan)
  const { Datacenter } = instance.Node
  return bestAddress(instance, Datacenter !== '' && Datacenter !== wan.outside)
}

export function lbEndpoint(instance: CheckServiceNode, options: EndpointOptions): LbEndpoint {
  const { address, port } = addressOf(instance, options)
  return {
    endpoint: { address: socketAddress(address, port) },
    health_status: !options.unhealthy && isHealthy(instance, options.onlyPassing) ? 'HEALTHY' : 'UNHEALTHY',
    load_balancing_weight: Math.min(Math.max(weightOf(instance), 1), WEIGHT_MAX),
  }
}

/** The load assignment of an EDS cluster. It omits instances without an IP address, for which Envoy would reject it. */
export function loadAssignment(
  reader: Pick<CatalogReader, 'warn'>,
  name: string,
  instances: Instances,
  options: EndpointOptions,
): ClusterLoadAssignment {
  const usable = instances.filter((instance) => {
    const { address, port } = addressOf(instance, options)
    if (isIp(address) && isPort(port)) return true
    const where = `instance "${instance.Service.ID}" on node "${instance.Node.Node}"`
    reader.warn(`skipping ${where}: Envoy needs an IP address and port, not "${address}:${port}"`)
    return false
  })
  return { cluster_name: name, endpoints: [{ lb_endpoints: usable.map((instance) => lbEndpoint(instance, options)) }] }
}

/** The load assignment of a static or DNS cluster. */
export function staticAssignment(name: string, addresses: readonly Address[]): ClusterLoadAssignment {
  return { cluster_name: name, endpoints: [{ lb_endpoints: addresses.map((address) => ({ endpoint: { address } })) }] }
}

/**
 * If instances have hostnames, the endpoints for a DNS cluster: the healthy ones of them, otherwise the last. Empty if
 * none has a valid one: a malformed address must not displace the instances with IP addresses.
 */
export function hostnameEndpoints(instances: Instances, options: EndpointOptions): LbEndpoint[] {
  const named = instances.filter((instance) => {
    const { address, port } = addressOf(instance, options)
    return isHostname(address) && isPort(port)
  })
  const healthy = named.filter((instance) => isHealthy(instance, options.onlyPassing))
  return (healthy.length > 0 ? healthy : named.slice(-1)).map((instance) => lbEndpoint(instance, options))
}

export interface ServiceEndpoints {
  /** The cluster's name. */
  name: string
  service: string
  /** Set for an imported service, which is always reached through gateways. */
  peer?: string
  datacenter: string
  /** The datacenter of the proxy. */
  localDatacenter: string
  /** Whether to list the service's proxies, or its own instances. */
  connect: boolean
  /** The filter expression of a subset, or "". */
  filter: string
  onlyPassing: boolean
  /** The mesh gateway mode. `local` and `remote` apply only to other datacenters. */
  gatewayMode: string
}

/** Derives the load assignment of a service or subset. */
export function serviceEndpoints(reader: CatalogReader, args: ServiceEndpoints): ClusterLoadAssignment {
  if (args.peer !== undefined) return peerEndpoints(reader, args, args.peer)
  const [instances, options] = dialedInstances(reader, args)
  return loadAssignment(reader, args.name, instances, options)
}

/** Derives the endpoints of a service or subset for a DNS cluster. Empty if EDS can carry them. */
export function serviceHostnames(reader: CatalogReader, args: ServiceEndpoints): LbEndpoint[] {
  const [instances, options] = dialedInstances(reader, args)
  return hostnameEndpoints(instances, options)
}

/** The service's instances, or the gateways before them, which are unhealthy while no instance is healthy. */
function dialedInstances(reader: CatalogReader, args: ServiceEndpoints): [Instances, EndpointOptions] {
  const { service, datacenter, localDatacenter, connect, filter, onlyPassing, gatewayMode } = args
  const instances = reader.read('instances', { service, datacenter, connect, ...(filter !== '' && { filter }) })
  const remote = datacenter !== localDatacenter
  if (!remote || (gatewayMode !== 'local' && gatewayMode !== 'remote')) return [instances, { wan: remote, onlyPassing }]
  const wan = gatewayMode === 'remote'
  const gateways = reader.read('meshGateways', { datacenter: wan ? datacenter : localDatacenter })
  return [gateways, { wan, unhealthy: !instances.some((instance) => isHealthy(instance, onlyPassing)) }]
}

function peerEndpoints(reader: CatalogReader, args: ServiceEndpoints, peer: string): ClusterLoadAssignment {
  const { name, service, localDatacenter: datacenter, gatewayMode } = args
  const remote = reader.read('importedInstances', { peer, service })
  if (gatewayMode !== 'local') return loadAssignment(reader, name, remote, { wan: true })
  const unhealthy = !remote.some((gateway) => isHealthy(gateway))
  return loadAssignment(reader, name, reader.read('meshGateways', { datacenter }), { wan: false, unhealthy })
}
