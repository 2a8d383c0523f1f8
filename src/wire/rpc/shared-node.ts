/** Codecs of the RPC methods of the shared node (model/catalog/shared-node.ts). */

import type { Empty } from '../../model/catalog/catalog.ts'
import type { WithOrigin } from '../../model/catalog/origin.ts'
import type {
  IndexedSharedInstances,
  SharedCheckRequest,
  SharedDeregisterRequest,
  SharedInstance,
  SharedInstancesRequest,
  SharedMaintenanceRequest,
  SharedServiceRequest,
  SharedWriteReply,
} from '../../model/catalog/shared-node.ts'
import { bool, type Codec, filled, list, struct, text, WRITE_REQUEST } from '../schema.ts'
import { nodeService } from '../structs/catalog.ts'
import { healthCheck } from '../structs/health.ts'
import { WITH_ORIGIN } from '../structs/origin.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from '../structs/query.ts'

const listOf = <T>(element: Codec<T>) => filled(list(element), (): T[] => [])
const WRITE = { ...WRITE_REQUEST, Node: text }
const INSTANCE = { Service: nodeService, Checks: listOf(healthCheck) }
const found = struct<SharedWriteReply>({ Found: bool })

export const SHARED_NODE_CODECS = {
  'Agentless.RegisterService': {
    args: struct<SharedServiceRequest>({ ...WRITE, ...INSTANCE, ReplaceChecks: bool }),
    reply: struct<Empty>({}),
  },
  'Agentless.RegisterCheck': { args: struct<SharedCheckRequest>({ ...WRITE, Check: healthCheck }), reply: found },
  'Agentless.Deregister': {
    args: struct<SharedDeregisterRequest & WithOrigin>({ ...WRITE, ...WITH_ORIGIN, ServiceID: text, CheckID: text }),
    reply: found,
  },
  'Agentless.Maintenance': {
    args: struct<SharedMaintenanceRequest & WithOrigin>({
      ...WRITE,
      ...WITH_ORIGIN,
      ServiceID: text,
      Enable: bool,
      Reason: text,
    }),
    reply: found,
  },
  'Agentless.Instances': {
    args: struct<SharedInstancesRequest>({
      ...QUERY_OPTIONS,
      ...TO_DATACENTER,
      Node: text,
      ServiceID: text,
      ServiceName: text,
      WithChecks: bool,
    }),
    reply: struct<IndexedSharedInstances & Consistency>({
      ...QUERY_META,
      Instances: listOf(struct<SharedInstance>(INSTANCE)),
    }),
  },
}
