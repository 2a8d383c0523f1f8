/** Wire structs of the services behind gateways (docs/internals/rpc.md). */
import {
  gatewayService as fields,
  type GatewayService,
  type IndexedGatewayServices,
  type IndexedServiceDump,
  type ServiceInfo,
} from '../../model/mesh/gateway.ts'
import { type Codec, list, pointer, struct } from '../schema.ts'
import { node, nodeService } from './catalog.ts'
import { codecOf } from './fields.ts'
import { healthCheck } from './health.ts'
import { type Consistency, QUERY_META } from './query.ts'

export const gatewayService: Codec<GatewayService> = codecOf(fields)

export const indexedGatewayServices = struct<IndexedGatewayServices & Consistency>({
  ...QUERY_META,
  Services: list(gatewayService),
})

export const indexedServiceDump = struct<IndexedServiceDump & Consistency>({
  ...QUERY_META,
  Dump: list(
    struct<ServiceInfo>({
      Node: pointer(node),
      Service: pointer(nodeService),
      Checks: list(healthCheck),
      GatewayService: pointer(gatewayService),
    }),
  ),
})
