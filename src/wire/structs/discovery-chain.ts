/** Wire structs of discovery chains (docs/internals/rpc.md). */
import { meshGateway } from '../../model/config-entries/common.ts'
import {
  type DiscoveryChainRequest,
  type DiscoveryChainResponse,
  discoveryChain,
} from '../../model/mesh/discovery-chain.ts'
import { int, pointer, struct, text } from '../schema.ts'
import { codecOf } from './fields.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

export const discoveryChainRequest = struct<DiscoveryChainRequest>({
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  Name: text,
  EvaluateInDatacenter: text,
  EvaluateInNamespace: text,
  OverrideMeshGateway: codecOf(meshGateway),
  OverrideProtocol: text,
  OverrideConnectTimeout: int,
})

export const discoveryChainResponse = struct<DiscoveryChainResponse & Consistency>({
  ...QUERY_META,
  Chain: pointer(codecOf(discoveryChain)),
})
