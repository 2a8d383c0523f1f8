/** The gRPC service `DataplaneService`: what consul-dataplane needs before it starts Envoy. */
import { quoteGo } from '../../../base/go/quote.ts'
import { requireStoredPermission } from '../../../core/acl/denied.ts'
import { mergedWithoutUpstreams } from '../../../core/methods/catalog/merge-central.ts'
import { nodeById } from '../../../core/store/catalog/catalog.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { nodeKey, serviceKey } from '../../../core/store/engine/tables.ts'
import { accessLogs } from '../../../core/xds/common/access-logs.ts'
import type { Node, NodeService } from '../../../model/catalog/catalog.ts'
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import { unary } from '../../../serve/grpc/methods.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import {
  type BootstrapRequest,
  DATAPLANE_FEATURE,
  GET_BOOTSTRAP_PARAMS,
  GET_FEATURES,
  SERVICE_KINDS,
} from '../../../wire/grpc/public.ts'
import { admitRead, authenticate, type ServiceDeps } from './service-deps.ts'

const FEATURES = Object.values(DATAPLANE_FEATURE).map((Name) => ({ Name, Supported: Name !== DATAPLANE_FEATURE.fips }))

export function dataplaneMethods(deps: ServiceDeps): GrpcMethods {
  const { config, store, resolveToken } = deps
  return {
    [GET_FEATURES.path]: unary(GET_FEATURES, async (_, call) => {
      await admitRead(deps, call)
      await authenticate(deps, call)
      return { Features: FEATURES }
    }),

    [GET_BOOTSTRAP_PARAMS.path]: unary(GET_BOOTSTRAP_PARAMS, async (request, call) => {
      await admitRead(deps, call)
      const { authorizer } = await resolveToken(call.token)
      const { node, service } = store.read((txn) => findInstance(txn, request))
      requireStoredPermission(
        authorizer,
        'service',
        'read',
        service.Service,
        `service ID ${quoteGo(request.ServiceID)}`,
      )
      const { Kind, Service, Proxy: proxy } = store.read((txn) => mergedWithoutUpstreams(txn, service))
      return {
        ServiceKind: SERVICE_KINDS[Kind] ?? 0,
        Service: Kind === 'connect-proxy' ? proxy.DestinationServiceName : Service,
        Namespace: 'default',
        Partition: 'default',
        Datacenter: config.datacenter,
        Config: proxy.Config ?? {},
        NodeID: node.ID,
        NodeName: node.Node,
        AccessLogs: accessLogs(proxy.AccessLogs).map((logger) => JSON.stringify(logger)),
      }
    }),
  }
}

/** @throws GrpcError */
function findInstance(txn: ReadTxn, request: BootstrapRequest): { node: Node; service: NodeService } {
  const { NodeID, NodeName, ServiceID } = request
  if (NodeID === '' && NodeName === '') {
    throw new GrpcError(GRPC.invalidArgument, 'Node ID or name required to lookup the service')
  }
  const node = NodeID === '' ? txn.get('nodes', nodeKey(NodeName)) : nodeById(txn, NodeID)
  if (node === undefined) throw new GrpcError(GRPC.notFound, 'node not found')
  const row = txn.get('services', serviceKey(node.Node, ServiceID))
  if (row === undefined) throw new GrpcError(GRPC.notFound, 'Service not found')
  return { node, service: row.Service }
}
