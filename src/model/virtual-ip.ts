/**
 * Virtual addresses of services of the mesh, as servers of Consul since 1.11 give them out while they apply the log. An
 * address is 240.0.0.0 and the number that stands in the last four bytes of `IP`.
 */
import type { PeeredServiceName } from './config-entries/config-entry.ts'
import type { QueryOptions, RaftIndex, ToDatacenter } from './query.ts'

export interface ServiceVirtualIp extends RaftIndex {
  Service: PeeredServiceName
  /** 16 bytes, as Go keeps addresses; null in commands. */
  IP: Uint8Array | null
  /** Given by operators beside it. */
  ManualIPs: string[] | null
}

/** The number given out last, and one that was given back. There is one row of either at most. */
export interface FreeVirtualIp {
  IP: Uint8Array | null
  IsCounter: boolean
}

export interface VirtualIpRequest extends QueryOptions, ToDatacenter {
  ServiceName: string
  /** The cluster that the service belongs to; this one unless given. */
  PeerName?: string
}

export interface AssignVirtualIpsRequest extends QueryOptions, ToDatacenter {
  Service: string
  ManualVIPs: string[] | null
}

export interface AssignVirtualIpsResponse {
  /** False where the service has no address at all. */
  Found: boolean
  /** Who had one of the addresses before. */
  UnassignedFrom: PeeredServiceName[] | null
}

export interface VirtualIpMethods {
  /** "" where it has none. */
  'Catalog.VirtualIPForService': { args: VirtualIpRequest; reply: string }
  'Internal.AssignManualServiceVIPs': { args: AssignVirtualIpsRequest; reply: AssignVirtualIpsResponse }
}
