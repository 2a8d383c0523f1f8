/** The derivations of a mesh gateway: where it finds other datacenters' gateways, the local servers and services. */

import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { ClusterLoadAssignment, LbEndpoint } from '../../../model/envoy/types.ts'
import { hostnameEndpoints, loadAssignment } from '../common/endpoints.ts'
import type { CatalogReader } from '../reader.ts'

type Instances = readonly CheckServiceNode[]

interface Local {
  datacenter: string
}

interface Remote {
  datacenter: string
  /** Whether the local gateway carries the servers' traffic. */
  federates: boolean
}

/** Federation states also name the datacenters that the WAN pool lacks, as after a restart or during a first join. */
export function otherDatacenters(reader: CatalogReader, { datacenter }: Local): string[] {
  const known = new Set([...reader.read('datacenters', {}), ...Object.keys(reader.read('federatedGateways', {}))])
  known.delete(datacenter)
  return [...known].sort()
}

export function gatewayEndpoints(reader: CatalogReader, args: Remote & { name: string }): ClusterLoadAssignment {
  return loadAssignment(reader, args.name, remoteGateways(reader, args), { wan: true })
}

/** Empty if the datacenter's gateways have IP addresses. */
export function gatewayHostnames(reader: CatalogReader, args: Remote): LbEndpoint[] {
  return hostnameEndpoints(remoteGateways(reader, args), { wan: true })
}

/**
 * The newer of a datacenter's catalog and its federation state. Either can be outdated: the first while the datacenter
 * is unreachable, the second while the primary is. The catalog is not awaited if the federation state can stand in for
 * it, nor if the request for it would have to pass this very gateway.
 */
function remoteGateways(reader: CatalogReader, { datacenter, federates }: Remote): Instances {
  const states = reader.read('federatedGateways', {})
  const published = (Object.hasOwn(states, datacenter) && states[datacenter]) || []
  const registered = reader.read(federates || published.length > 0 ? 'meshGatewaysSoFar' : 'meshGateways', {
    datacenter,
  })
  return lastChange(published) > lastChange(registered) ? published : registered
}

/** Both sources have the Raft indexes of the gateways' own datacenter. */
function lastChange(gateways: Instances): number {
  const rows = gateways.flatMap(({ Node, Service, Checks }) => [Node, Service, ...Checks])
  return rows.reduce((last, { ModifyIndex }) => Math.max(last, ModifyIndex), -1)
}

const servers = (reader: CatalogReader, datacenter: string) =>
  reader.read('instances', { service: 'consul', datacenter, connect: false })

export function serverNodes(reader: CatalogReader, { datacenter }: Local): string[] {
  const nodes = new Set(servers(reader, datacenter).map(({ Node }) => Node.Node))
  if (nodes.size === 0) reader.warn('no servers to expose: the token needs service:read on "consul" and node:read')
  return [...nodes]
}

/** @param args.node null for all servers */
export function serverEndpoints(
  reader: CatalogReader,
  { name, datacenter, node }: Local & { name: string; node: string | null },
): ClusterLoadAssignment {
  const chosen = servers(reader, datacenter).filter(({ Node }) => node === null || Node.Node === node)
  return loadAssignment(reader, name, chosen, { wan: false })
}

export function isInMesh(reader: CatalogReader, { service, datacenter }: Local & { service: string }): boolean {
  return reader.read('instances', { service, datacenter, connect: true }).length > 0
}
