/** The RPC methods that only the agents of proxies and gateways call, to find what to route to. */
import type { CatalogRequest, DCSpecificRequest, ServiceKind, ServiceSpecificRequest } from '../catalog/catalog.ts'
import type { IndexedCheckServiceNodes } from '../catalog/health-methods.ts'
import type { ServiceDumpRequest } from '../catalog/internal.ts'
import type { PeeredServiceName } from '../config-entries/config-entry.ts'
import type { QueryMeta } from '../query.ts'

export interface IndexedServiceList extends QueryMeta {
  /** Sorted by name. */
  Services: { Name: string }[] | null
}

export interface IndexedPeeredServiceList extends QueryMeta {
  Services: PeeredServiceName[] | null
}

export interface IndexedExportedServiceList extends QueryMeta {
  /** By peer name. Peers to which nothing is exported are omitted. */
  Services: Record<string, { Name: string }[] | null> | null
}

export interface ServiceGatewaysRequest extends ServiceSpecificRequest {
  /** The kind of the gateways. */
  ServiceKind: ServiceKind
}

export interface ProxyQueryMethods {
  /** The names of all services that have instances, including proxies and gateways. */
  'Catalog.ServiceList': { args: CatalogRequest; reply: IndexedServiceList }
  /** The services that intentions let `ServiceName` reach. */
  'Internal.IntentionUpstreams': { args: ServiceSpecificRequest; reply: IndexedServiceList }
  /** The destinations outside the mesh that intentions let `ServiceName` reach. */
  'Internal.IntentionUpstreamsDestination': { args: ServiceSpecificRequest; reply: IndexedServiceList }
  /** The instances of the gateways that lead to the service or destination `ServiceName`. */
  'Internal.ServiceGateways': { args: ServiceGatewaysRequest; reply: IndexedCheckServiceNodes }
  /** The mesh services imported from peers. */
  'Internal.PeeredUpstreams': { args: DCSpecificRequest; reply: IndexedPeeredServiceList }
  'Internal.ExportedPeeredServices': { args: DCSpecificRequest; reply: IndexedExportedServiceList }
  /** The services that are exported to `PeerName`. */
  'Internal.ExportedServicesForPeer': { args: ServiceDumpRequest; reply: IndexedServiceList }
}
