/** Wire structs of nodes and services (docs/internals/rpc.md). */

import type { DeregisterRequest, RegisterRequest, UpdateCheckRequest } from '../../model/catalog/catalog.ts'
import * as nodes from '../../model/catalog/node.ts'
import type { WithOrigin } from '../../model/catalog/origin.ts'
import * as services from '../../model/catalog/service.ts'
import {
  bool,
  type Codec,
  list,
  map,
  openStruct,
  pointer,
  RAFT_INDEX,
  sparse,
  struct,
  text,
  WRITE_REQUEST,
} from '../schema.ts'
import { closedCodecOf, codecOf } from './fields.ts'
import { healthCheck } from './health.ts'
import { WITH_ORIGIN } from './origin.ts'

export const IMPORTED = { PeerName: sparse(text) }

const locality: Codec<nodes.Locality> = codecOf(nodes.locality)
export const node: Codec<nodes.Node> = codecOf(nodes.node)
export const nodeService: Codec<services.NodeService> = codecOf(services.nodeService)
export const serviceNode: Codec<services.ServiceNode> = closedCodecOf(services.serviceNode)

export const registerRequest = openStruct<RegisterRequest>({
  ...WRITE_REQUEST,
  ...RAFT_INDEX,
  ...IMPORTED,
  Locality: sparse(locality),
  ID: text,
  Node: text,
  Address: text,
  TaggedAddresses: map(text),
  NodeMeta: map(text),
  Service: pointer(nodeService),
  Check: pointer(healthCheck),
  Checks: list(healthCheck),
  SkipNodeUpdate: bool,
})

const DEREGISTER = { ...WRITE_REQUEST, ...IMPORTED, Node: text, ServiceID: text, CheckID: text }
export const deregisterRequest = struct<DeregisterRequest>(DEREGISTER)
export const deregisterArgs = struct<DeregisterRequest & WithOrigin>({ ...DEREGISTER, ...WITH_ORIGIN })

export const updateCheckRequest = struct<UpdateCheckRequest>({
  ...WRITE_REQUEST,
  Node: text,
  NodeID: text,
  CheckID: text,
  ServiceID: text,
  Status: text,
  Output: text,
})
