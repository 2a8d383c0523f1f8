/** Finds the virtual IPs that nothing uses, but that Consul's rules for applying the log have left allocated. */

import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Command } from '../../model/command.ts'
import { type TerminatingGateway, WILDCARD } from '../../model/config-entries/config-entry.ts'
import type { ServiceVirtualIp } from '../../model/mesh/virtual-ip.ts'
import { NO_TXN_OP } from '../../model/txn.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { configPrefix, fold, serviceNamePrefix } from '../store/engine/tables.ts'
import { releaseVirtualIps } from '../store/mesh/release-virtual-ip.ts'
import { keepsVirtualIp, virtualIp } from '../store/mesh/virtual-ip.ts'
import { isActive, peeringByName } from '../store/peering/peering.ts'

/** The lookups of `isUnused`. */
const UNITS_PER_ADDRESS = 8

/** The names of services, by peer. Local ones are under "". */
export type ServicesByPeer = Map<string, Set<string>>

export function* unusedVirtualIps(txn: ReadTxn): Slices<ServicesByPeer> {
  const slice = new SliceCounter()
  // Beside "*", Consul drops the mapping of a listed service with its last instance, but the gateway keeps its address.
  const listed = new Set<string>()
  for (const entry of txn.prefix('config-entries', configPrefix('terminating-gateway'))) {
    const services = (entry as TerminatingGateway).Services ?? []
    for (const { Name } of services) listed.add(fold(Name))
    if (slice.full(1 + services.length)) yield
  }
  const unused: ServicesByPeer = new Map()
  for (const row of txn.prefix('service-virtual-ips', '')) {
    const { Peer, ServiceName } = row.Service
    if (!listed.has(fold(ServiceName.Name)) && isUnused(txn, row)) {
      unused.set(Peer, (unused.get(Peer) ?? new Set<string>()).add(ServiceName.Name))
    }
    if (slice.full(UNITS_PER_ADDRESS)) yield
  }
  return unused
}

/** @returns the command that frees those of the addresses that are still unused, if there are any */
export function releaseCommand(txn: ReadTxn, peer: string, services: readonly string[]): Command | undefined {
  const unused = services.filter((name) => {
    const row = virtualIp(txn, name, peer)
    return row !== undefined && isUnused(txn, row)
  })
  return unused.length === 0 ? undefined : releaseVirtualIps(peer, unused)
}

/**
 * A sidecar that was registered just before the release of its service's address has lost it.
 * @returns the commands that write such sidecars again, which assigns a new one
 */
export function reassignCommands(txn: ReadTxn, services: readonly string[]): Command[] {
  return services
    .flatMap((name) => [...txn.by('services-by-destination', serviceNamePrefix(name))])
    .map(({ Node, Service }) => ({
      type: 'Txn',
      body: { Ops: [{ ...NO_TXN_OP, Service: { Verb: 'cas', Node, Service } }] },
    }))
}

function isUnused(txn: ReadTxn, { Service, ManualIPs }: ServiceVirtualIp): boolean {
  const name = Service.ServiceName.Name
  // Manual addresses are a user's data, and an instance named "*" would change the mappings of gateways.
  if (ManualIPs?.length || name === WILDCARD) return false
  if (Service.Peer === '') {
    for (const _instance of txn.by('services-by-name', serviceNamePrefix(name))) return false
    for (const _sidecar of txn.by('services-by-destination', serviceNamePrefix(name))) return false
  } else {
    // The importer of an active peering frees its addresses.
    const peering = peeringByName(txn, Service.Peer)
    if (peering !== undefined && isActive(peering)) return false
  }
  return !keepsVirtualIp(txn, name)
}
