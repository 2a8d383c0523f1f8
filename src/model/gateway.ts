/** Which services stand behind which gateways: rows that the store derives from configuration entries and instances. */
import type { Node, NodeService, ServiceKind, ServiceSpecificRequest } from './catalog.ts'
import { always, boolean, type Field, type Infer, integer, list, string, struct, wireOmitEmpty } from './fields.ts'
import type { HealthCheck } from './health.ts'
import type { QueryMeta } from './query.ts'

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
  /** Not named by the gateway's entry, but met by its "*". */
  FromWildcard: boolean,
  /** "service", or "destination" for one outside the mesh; "" while there is neither. */
  ...wireOmitEmpty({ ServiceKind: string }),
  CreateIndex: always(integer),
  ModifyIndex: always(integer),
})
export type GatewayService = Infer<typeof gatewayService>

export interface IndexedGatewayServices extends QueryMeta {
  Services: GatewayService[] | null
}

/** An instance behind a gateway, and what the gateway says of its service; without any, only that. */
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
  /** `ServiceName` is the gateway's. */
  'Catalog.GatewayServices': { args: ServiceSpecificRequest; reply: IndexedGatewayServices }
  'Internal.GatewayServiceDump': { args: ServiceSpecificRequest; reply: IndexedServiceDump }
}
