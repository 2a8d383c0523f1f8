/** Wire structs of federation states (docs/internals/rpc.md). */
import type {
  DatacenterIndexedCheckServiceNodes,
  FederationState,
  FederationStateQuery,
  FederationStateRequest,
  FederationStateResponse,
  IndexedFederationStates,
} from '../../model/mesh/federation-state.ts'
import { time } from '../go-time.ts'
import { int, list, map, openStruct, pointer, RAFT_INDEX, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'
import { checkServiceNode } from './instances.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS } from './query.ts'

export const federationState = openStruct<FederationState>({
  ...RAFT_INDEX,
  Datacenter: text,
  MeshGateways: list(checkServiceNode),
  UpdatedAt: time,
  PrimaryModifyIndex: int,
})

export const federationStateRequest = struct<FederationStateRequest>({
  ...WRITE_REQUEST,
  Op: textOf<FederationStateRequest['Op']>(),
  State: pointer(federationState),
})

export const federationStateQuery = struct<FederationStateQuery>({
  ...QUERY_OPTIONS,
  Datacenter: text,
  TargetDatacenter: text,
})

export const federationStateResponse = struct<FederationStateResponse & Consistency>({
  ...QUERY_META,
  State: pointer(federationState),
})

export const indexedFederationStates = struct<IndexedFederationStates & Consistency>({
  ...QUERY_META,
  States: list(federationState),
})

export const datacenterInstances = struct<DatacenterIndexedCheckServiceNodes & Consistency>({
  ...QUERY_META,
  DatacenterNodes: map(list(checkServiceNode)),
})
