/** The mapping of gateways to services, which the store derives from config entries and instances. */
import type { Node, NodeService, ServiceKind, ServiceSpecificRequest } from '../catalog/catalog.ts'
import type { HealthCheck } from '../catalog/health.ts'
import { always, boolean, type Field, type Infer, integer, list, string, struct, wireOmitEmpty } from '../fields.ts'
import type { QueryMeta } from '../query.ts'

const serviceName = struct('ServiceName', { Name: always(string) })

export const gatewayService = struct('GatewayService', {
  Gateway: serviceName,
  Service: serviceName,
  GatewayKind: always(string as Field<string> as Field<ServiceKind>),
  Port: integer,
  Protocol: string,
  Hosts: list(string),
  CAFile: string,
  CertFile: string,
  KeyFile: string,
  SNI: string,
  /** Matched by the "*" in the gateway's config entry, rather than listed by name. */
  FromWildcard: boolean,
  /**
   * "service", or "destination" for an endpoint outside the mesh; "" if no service or destination of that name exists
   * yet.
   */
  ...wireOmitEmpty({ ServiceKind: string }),
  CreateIndex: always(integer),
  ModifyIndex: always(integer),
})
export type GatewayService = Infer<typeof gatewayService>

export interface MappingRow extends GatewayService {
  /**
   * For a service that is listed beside "*". Consul overwrites its mapping with the wildcard's when an instance
   * registers, and deletes that with the last instance. Under `KEEP_LISTED_SERVICES` we keep the listed settings, but
   * allocate the same virtual IPs, for which a mapping that Consul has deleted does not count.
   */
  inConsul?: 'overwritten' | 'deleted'
}

export interface IndexedGatewayServices extends QueryMeta {
  Services: GatewayService[] | null
}

/** An instance behind a gateway, with its mapping. For a service without instances, only the mapping is set. */
export interface ServiceInfo {
  Node: Node | null
  Service: NodeService | null
  Checks: HealthCheck[] | null
  GatewayService: GatewayService | null
}

export interface IndexedServiceDump extends QueryMeta {
  Dump: ServiceInfo[] | null
}

export interface GatewayMethods {
  /** `ServiceName` is the name of the gateway. */
  'Catalog.GatewayServices': { args: ServiceSpecificRequest; reply: IndexedGatewayServices }
  'Internal.GatewayServiceDump': { args: ServiceSpecificRequest; reply: IndexedServiceDump }
}
