/** Wire structs of service virtual IPs. */
import type { PeeredServiceName } from '../../model/config-entries/config-entry.ts'
import type {
  AssignVirtualIpsRequest,
  AssignVirtualIpsResponse,
  FreeVirtualIp,
  ServiceVirtualIp,
  VirtualIpRequest,
} from '../../model/virtual-ip.ts'
import { bool, bytes, list, openStruct, RAFT_INDEX, sparse, struct, text } from '../schema.ts'
import { QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

export const peeredServiceName = openStruct<PeeredServiceName>({
  ServiceName: openStruct<{ Name: string }>({ Name: text }),
  Peer: text,
})

export const serviceVirtualIp = openStruct<ServiceVirtualIp>({
  ...RAFT_INDEX,
  Service: peeredServiceName,
  IP: bytes,
  ManualIPs: list(text),
})

export const freeVirtualIp = openStruct<FreeVirtualIp>({ IP: bytes, IsCounter: bool })

export const virtualIpRequest = struct<VirtualIpRequest>({
  ...{ ...QUERY_OPTIONS, ...TO_DATACENTER },
  ServiceName: text,
  PeerName: sparse(text),
})

export const assignVirtualIpsRequest = struct<AssignVirtualIpsRequest>({
  ...{ ...QUERY_OPTIONS, ...TO_DATACENTER },
  Service: text,
  ManualVIPs: list(text),
})

export const assignVirtualIpsResponse = struct<AssignVirtualIpsResponse>({
  Found: bool,
  UnassignedFrom: list(peeredServiceName),
})
