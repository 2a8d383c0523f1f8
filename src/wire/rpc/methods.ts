/**
 * The MessagePack codecs of every RPC method's arguments and reply (docs/internals/rpc.md). The table's type makes it
 * exhaustive: a method without a codec does not compile, except for the gRPC-only methods (wire/rpc/grpc-methods.ts).
 * The methods themselves are defined in core/methods.
 */

import type {
  CatalogRequest,
  DCSpecificRequest,
  Empty,
  IndexedNodeServiceList,
  IndexedNodeServices,
  IndexedNodes,
  IndexedServiceNodes,
  IndexedServices,
  NodeService,
  NodeSpecificRequest,
  ServiceKind,
  ServiceSpecificRequest,
} from '../../model/catalog/catalog.ts'
import type { IndexedCoordinates } from '../../model/catalog/coordinate.ts'
import type {
  ChecksInStateRequest,
  IndexedCheckServiceNodes,
  IndexedHealthChecks,
} from '../../model/catalog/health-methods.ts'
import type { ServiceTopologyRequest } from '../../model/catalog/internal.ts'
import type { EventFireRequest } from '../../model/cluster/event.ts'
import type { ServerCondition, ServerStats, WatchAges, WatchProbe } from '../../model/cluster/status.ts'
import type { ConfigEntryListAllRequest } from '../../model/config-entries/config-entry.ts'
import type { IndexedDirEntries, IndexedKeyList, KeyListRequest, KeyRequest } from '../../model/kv/kv.ts'
import type { IndexedSessions, SessionSpecificRequest } from '../../model/kv/session.ts'
import type { IntentionListRequest } from '../../model/mesh/intention.ts'
import type { QueryMeta, QueryOptions } from '../../model/query.ts'
import type { Args, Method, Reply } from '../../model/rpc.ts'
import {
  bool,
  bytes,
  type Codec,
  filled,
  int,
  list,
  map,
  optional,
  pointer,
  sparse,
  struct,
  text,
  textOf,
  untyped,
} from '../schema.ts'
import { ACL_METHOD_CODECS } from '../structs/acl-methods.ts'
import { autoConfigRequest, autoConfigResponse, signedResponse } from '../structs/auto-config.ts'
import { autopilotConfig, autopilotSetConfigRequest } from '../structs/autopilot.ts'
import {
  deregisterArgs,
  IMPORTED,
  node,
  nodeService,
  registerRequest,
  serviceNode,
  updateCheckRequest,
} from '../structs/catalog.ts'
import {
  configEntryDeleteResponse,
  configEntryQuery,
  configEntryRequest,
  configEntryResponse,
  indexedConfigEntries,
  indexedGenericConfigEntries,
  serviceConfigRequest,
  serviceConfigResponse,
} from '../structs/config-entry.ts'
import { caConfiguration, caRequest, caSignRequest, indexedCaRoots, issuedCert } from '../structs/connect-ca.ts'
import { coordinateUpdateRequest, datacenterMap, nodeCoordinate } from '../structs/coordinate.ts'
import { aclDenials, denialsRequest } from '../structs/denials.ts'
import { diagnoseReply, diagnoseRequest } from '../structs/diagnostics.ts'
import { discoveryChainRequest, discoveryChainResponse } from '../structs/discovery-chain.ts'
import { DRAIN_CODECS } from '../structs/drain.ts'
import { ENROLLMENT_CODECS } from '../structs/enrollment.ts'
import { FAILOVER_CODECS } from '../structs/failover.ts'
import {
  featureGateSetResponse,
  indexedEnabledGates,
  indexedFeatureGates,
  setFeatureGateRequest,
} from '../structs/feature-gates.ts'
import {
  datacenterInstances,
  federationStateQuery,
  federationStateRequest,
  federationStateResponse,
  indexedFederationStates,
} from '../structs/federation-state.ts'
import { extendedStruct } from '../structs/fields.ts'
import { indexedGatewayServices, indexedServiceDump } from '../structs/gateway.ts'
import { healthCheck } from '../structs/health.ts'
import { HISTORY_CODECS } from '../structs/history.ts'
import { checkServiceNode } from '../structs/instances.ts'
import {
  indexedIntentionMatches,
  indexedIntentions,
  intentionCheckResponse,
  intentionQuery,
  intentionRequest,
} from '../structs/intention.ts'
import {
  catalogSummary,
  healthHistoryRequest,
  indexedHealthHistory,
  indexedInstances,
  indexedNodeDump,
  indexedServiceTopology,
  serviceDumpRequest,
} from '../structs/internal.ts'
import { keyringRequest, keyringResponses } from '../structs/keyring.ts'
import { dirEntry, kvsReply, kvsRequest } from '../structs/kv.ts'
import { KV_PAGE_CODECS } from '../structs/kv-page.ts'
import { KV_REPLICATION_CODECS } from '../structs/kv-replication.ts'
import {
  autopilotState,
  backupRecords,
  dismissServerRequest,
  dismissServerResponse,
  entryStatus,
  entryStepRequest,
  operatorHealthReply,
  raftConfigurationResponse,
  raftRemovePeerRequest,
  skipEntryRequest,
  skipEntryResult,
  transferLeaderRequest,
  transferLeaderResponse,
  usage,
  usageRequest,
} from '../structs/operator.ts'
import {
  indexedPreparedQueries,
  preparedQueryExecuteRemoteRequest,
  preparedQueryExecuteRequest,
  preparedQueryExecuteResponse,
  preparedQueryExplainResponse,
  preparedQueryRequest,
  preparedQuerySpecificRequest,
} from '../structs/prepared-query.ts'
import {
  indexedExportedServiceList,
  indexedImportedServices,
  indexedPeeredServiceList,
  indexedResolvedExports,
  indexedServiceList,
} from '../structs/proxy-queries.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, querySource, TO_DATACENTER } from '../structs/query.ts'
import {
  compareReplicasRequest,
  rebuildReplicaRequest,
  rebuiltReplica,
  replicaComparison,
  replicaDigests,
  replicaStepRequest,
} from '../structs/replicas.ts'
import { session, sessionRequest } from '../structs/session.ts'
import { DECLARATION_CODECS } from '../structs/sites.ts'
import { topReport, topRequest } from '../structs/top.ts'
import { txnArgs, txnReadRequest, txnReadResponse, txnResponse } from '../structs/txn.ts'
import { USE_CODECS } from '../structs/use.ts'
import { assignVirtualIpsRequest, assignVirtualIpsResponse, virtualIpRequest } from '../structs/virtual-ip.ts'
import { AGENTLESS_CODECS } from './agentless.ts'
import type { GrpcOnlyMethod } from './grpc-methods.ts'
import { KV_HISTORY_CODECS } from './kv-history.ts'
import { SHARED_NODE_CODECS } from './shared-node.ts'

const empty: Codec<Empty> = struct<Empty>({} as Record<string, never>)
const read = struct<QueryOptions>(QUERY_OPTIONS)
const NODE_FILTER = { NodeMetaFilters: map(text), Source: querySource }
const dcSpecific = struct<DCSpecificRequest>({ ...QUERY_OPTIONS, ...TO_DATACENTER, ...NODE_FILTER })
const CATALOG_REQUEST = { ...QUERY_OPTIONS, ...TO_DATACENTER, ...NODE_FILTER, ...IMPORTED }
const catalogRequest = struct<CatalogRequest>(CATALOG_REQUEST)
const nodeDumpRequest = struct<Args<'Internal.NodeDump'>>({ ...CATALOG_REQUEST, Summarize: sparse(bool) })
/** `Kinds` was added in Consul 1.9 so that a server returns only the config entry kinds that the caller knows. */
const configEntryList = extendedStruct<ConfigEntryListAllRequest>(
  { ...QUERY_OPTIONS, ...TO_DATACENTER, ...NODE_FILTER, Kinds: list(text) },
  ['Kinds'],
)
/**
 * A request without `Legacy` comes from a datacenter that replicates legacy intentions
 * (core/methods/mesh/intention.ts).
 */
const intentionList = struct<IntentionListRequest>({
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  ...NODE_FILTER,
  Legacy: optional(bool),
})
const nodeSpecific = struct<NodeSpecificRequest>({
  ...IMPORTED,
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  Node: text,
  MergeCentralConfig: sparse(bool),
})
const SERVICE_SPECIFIC = {
  ...IMPORTED,
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  ...NODE_FILTER,
  ServiceName: text,
  ServiceTag: text,
  ServiceTags: list(text),
  ServiceAddress: text,
  TagFilter: bool,
  Connect: bool,
  Ingress: bool,
  APIGateway: sparse(bool),
  HealthFilterType: sparse(int),
  Failover: sparse(int),
  MergeCentralConfig: sparse(bool),
}
const serviceSpecific = struct<ServiceSpecificRequest>(SERVICE_SPECIFIC)
const serviceOfKind = struct<ServiceTopologyRequest>({
  ...SERVICE_SPECIFIC,
  ServiceKind: textOf<ServiceKind>(),
})
const checksInState = struct<ChecksInStateRequest>({
  ...IMPORTED,
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  ...NODE_FILTER,
  State: text,
})
const key = struct<KeyRequest>({ ...QUERY_OPTIONS, ...TO_DATACENTER, Key: text })
const keyList = struct<KeyListRequest>({ ...QUERY_OPTIONS, ...TO_DATACENTER, Prefix: text, Seperator: text })
const sessionSpecific = struct<SessionSpecificRequest>({
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  SessionID: text,
  Session: text,
})

const noTags = (): string[] => []
const services: Codec<Record<string, string[]>> = filled(map(filled(list(text), noTags)), () => ({}))
const noServices = (): Record<string, NodeService> => ({})

const indexedNodes = struct<IndexedNodes & Consistency>({ ...QUERY_META, Nodes: list(node) })
const indexedServices = struct<IndexedServices & Consistency>({ ...QUERY_META, Services: services })
const indexedServiceNodes = struct<IndexedServiceNodes & Consistency>({
  ...QUERY_META,
  ServiceNodes: list(serviceNode),
})
const indexedNodeServices = struct<IndexedNodeServices & Consistency>({
  ...QUERY_META,
  NodeServices: pointer(
    struct<NonNullable<IndexedNodeServices['NodeServices']>>({
      Node: node,
      Services: filled(map(nodeService), noServices),
    }),
  ),
  HasNodesBelow: sparse(bool),
})
const indexedNodeServiceList = struct<IndexedNodeServiceList & Consistency>({
  ...QUERY_META,
  NodeServices: struct<IndexedNodeServiceList['NodeServices']>({ Node: pointer(node), Services: list(nodeService) }),
})
const indexedHealthChecks = struct<IndexedHealthChecks & Consistency>({
  ...QUERY_META,
  HealthChecks: list(healthCheck),
})
const indexedCheckServiceNodes = struct<Omit<IndexedCheckServiceNodes, 'streamed'> & Consistency>({
  ...QUERY_META,
  Nodes: list(checkServiceNode),
  Datacenter: sparse(text),
})
const indexedDirEntries = struct<IndexedDirEntries & Consistency>({ ...QUERY_META, Entries: list(dirEntry) })
const indexedKeyList = struct<IndexedKeyList & Consistency>({ ...QUERY_META, Keys: list(text) })
const indexedSessions = struct<IndexedSessions & Consistency>({ ...QUERY_META, Sessions: list(session) })
const eventFire = struct<EventFireRequest>({ ...QUERY_OPTIONS, ...TO_DATACENTER, Name: text, Payload: bytes })
const indexedCoordinates = struct<IndexedCoordinates & Consistency>({
  ...QUERY_META,
  Coordinates: list(nodeCoordinate),
})
const meta = struct<QueryMeta & Consistency>(QUERY_META)
const serverCondition = struct<ServerCondition>({
  AgeMs: pointer(int),
  QuorumAgeMs: pointer(int),
  KnownLeader: bool,
  LeaderUnreachable: bool,
  Degraded: textOf(),
  DiskMs: int,
  CpuMs: int,
})
const watchProbe = struct<WatchProbe>({ Watches: optional(list(int)), Streams: optional(list(int)) })
const serverStats = struct<ServerStats>({
  LastContact: text,
  LastIndex: int,
  LastTerm: int,
  CertificateError: sparse(text),
  DiskError: sparse(text),
  Seed: sparse(text),
  Restarting: sparse(bool),
  NonVoter: sparse(bool),
  WaitingHandshakes: sparse(int),
  Condition: optional(serverCondition),
  WatchAges: optional(struct<WatchAges>({ WatchesMs: list(int), StreamsMs: list(int), StreamIndexes: list(int) })),
})
const texts: Codec<string[]> = filled(list(text), () => [])

export interface MethodCodec<M extends Method> {
  args: Codec<Args<M>>
  reply: Codec<Reply<M>>
}

export const METHOD_CODECS: { [M in Exclude<Method, GrpcOnlyMethod>]: MethodCodec<M> } = {
  ...ACL_METHOD_CODECS,
  'KVS.Apply': { args: kvsRequest, reply: kvsReply },
  ...KV_PAGE_CODECS,
  ...KV_HISTORY_CODECS,
  ...AGENTLESS_CODECS,
  ...SHARED_NODE_CODECS,
  ...DRAIN_CODECS,
  ...DECLARATION_CODECS,
  ...HISTORY_CODECS,
  ...FAILOVER_CODECS,
  ...USE_CODECS,
  ...KV_REPLICATION_CODECS,
  'KVS.Get': { args: key, reply: indexedDirEntries },
  'KVS.List': { args: key, reply: indexedDirEntries },
  'KVS.ListKeys': { args: keyList, reply: indexedKeyList },
  'Catalog.Register': { args: registerRequest, reply: empty },
  'Catalog.Deregister': { args: deregisterArgs, reply: empty },
  'Catalog.UpdateCheck': { args: updateCheckRequest, reply: empty },
  'Catalog.ListDatacenters': { args: read, reply: texts },
  'Catalog.ListNodes': { args: catalogRequest, reply: indexedNodes },
  'Catalog.ListServices': { args: catalogRequest, reply: indexedServices },
  'Catalog.ServiceNodes': { args: serviceSpecific, reply: indexedServiceNodes },
  'Catalog.NodeServices': { args: nodeSpecific, reply: indexedNodeServices },
  'Catalog.NodeServiceList': { args: nodeSpecific, reply: indexedNodeServiceList },
  'Health.ChecksInState': { args: checksInState, reply: indexedHealthChecks },
  'Health.NodeChecks': { args: nodeSpecific, reply: indexedHealthChecks },
  'Health.ServiceChecks': { args: serviceSpecific, reply: indexedHealthChecks },
  'Health.ServiceNodes': { args: serviceSpecific, reply: indexedCheckServiceNodes },
  'ConfigEntry.Apply': { args: configEntryRequest, reply: bool },
  'ConfigEntry.Delete': { args: configEntryRequest, reply: configEntryDeleteResponse },
  'ConfigEntry.Get': { args: configEntryQuery, reply: configEntryResponse },
  'ConfigEntry.ResolveExports': { args: dcSpecific, reply: indexedResolvedExports },
  'Internal.ListImports': { args: dcSpecific, reply: indexedImportedServices },
  'ConfigEntry.List': { args: configEntryQuery, reply: indexedConfigEntries },
  'ConfigEntry.ListAll': { args: configEntryList, reply: indexedGenericConfigEntries },
  'ConfigEntry.ResolveServiceConfig': { args: serviceConfigRequest, reply: serviceConfigResponse },
  'Intention.Apply': { args: intentionRequest, reply: text },
  'Intention.Get': { args: intentionQuery, reply: indexedIntentions },
  'Intention.List': { args: intentionList, reply: indexedIntentions },
  'ConnectCA.Roots': { args: dcSpecific, reply: indexedCaRoots },
  'ConnectCA.ConfigurationGet': { args: dcSpecific, reply: caConfiguration },
  'ConnectCA.ConfigurationSet': { args: caRequest, reply: untyped as Codec<null> },
  'ConnectCA.Sign': { args: caSignRequest, reply: issuedCert },
  'ConnectCA.SignIntermediate': { args: caSignRequest, reply: text },
  'AutoEncrypt.Sign': { args: caSignRequest, reply: signedResponse },
  'AutoConfig.InitialConfiguration': { args: autoConfigRequest, reply: autoConfigResponse },
  'Intention.Match': { args: intentionQuery, reply: indexedIntentionMatches },
  'Intention.Check': { args: intentionQuery, reply: intentionCheckResponse },
  'DiscoveryChain.Get': { args: discoveryChainRequest, reply: discoveryChainResponse },
  'Catalog.GatewayServices': { args: serviceSpecific, reply: indexedGatewayServices },
  'Session.Apply': { args: sessionRequest, reply: text },
  'Session.Get': { args: sessionSpecific, reply: indexedSessions },
  'Session.List': { args: sessionSpecific, reply: indexedSessions },
  'Session.NodeSessions': { args: nodeSpecific, reply: indexedSessions },
  'Session.Renew': { args: sessionSpecific, reply: indexedSessions },
  'Coordinate.ListDatacenters': { args: empty, reply: list(datacenterMap) },
  'Coordinate.ListNodes': { args: dcSpecific, reply: indexedCoordinates },
  'Coordinate.Node': { args: nodeSpecific, reply: indexedCoordinates },
  'Coordinate.Update': { args: coordinateUpdateRequest, reply: empty },
  'Status.Ping': { args: empty, reply: empty },
  'Status.Leader': { args: dcSpecific, reply: text },
  'Status.Peers': { args: dcSpecific, reply: texts },
  'Status.RaftStats': { args: watchProbe, reply: serverStats },
  'Operator.RaftGetConfiguration': { args: dcSpecific, reply: raftConfigurationResponse },
  'Operator.RaftRemovePeerByAddress': { args: raftRemovePeerRequest, reply: empty },
  'Operator.RaftRemovePeerByID': { args: raftRemovePeerRequest, reply: empty },
  'Operator.AutopilotGetConfiguration': { args: dcSpecific, reply: autopilotConfig },
  'Operator.AutopilotSetConfiguration': { args: autopilotSetConfigRequest, reply: bool },
  'Internal.KeyringOperation': { args: keyringRequest, reply: keyringResponses },
  'Operator.ServerHealth': { args: dcSpecific, reply: operatorHealthReply },
  'Operator.Federation': { args: dcSpecific, reply: diagnoseReply },
  'Operator.Diagnose': { args: diagnoseRequest, reply: diagnoseReply },
  'Operator.Denials': { args: denialsRequest, reply: aclDenials },
  'Operator.Top': { args: topRequest, reply: topReport },
  'Operator.RaftSkipEntry': { args: skipEntryRequest, reply: skipEntryResult },
  'Operator.RaftEntryStep': { args: entryStepRequest, reply: entryStatus },
  'Operator.AutopilotState': { args: dcSpecific, reply: autopilotState },
  'Operator.DismissServer': { args: dismissServerRequest, reply: dismissServerResponse },
  'Operator.Replicas': { args: dcSpecific, reply: replicaComparison },
  'Operator.CompareReplicas': { args: compareReplicasRequest, reply: replicaComparison },
  'Operator.RebuildReplica': { args: rebuildReplicaRequest, reply: rebuiltReplica },
  'Operator.ReplicaStep': { args: replicaStepRequest, reply: replicaDigests },
  ...ENROLLMENT_CODECS,
  'Operator.Backups': { args: dcSpecific, reply: backupRecords },
  'Operator.FeatureGates': { args: dcSpecific, reply: indexedFeatureGates },
  'Operator.SetFeatureGate': { args: setFeatureGateRequest, reply: featureGateSetResponse },
  'Internal.EnabledGates': { args: dcSpecific, reply: indexedEnabledGates },
  'Operator.Usage': { args: usageRequest, reply: usage },
  'Operator.TransferLeader': { args: transferLeaderRequest, reply: transferLeaderResponse },
  'Catalog.VirtualIPForService': { args: virtualIpRequest, reply: text },
  'Internal.AssignManualServiceVIPs': { args: assignVirtualIpsRequest, reply: assignVirtualIpsResponse },
  'Internal.EventFire': { args: eventFire, reply: meta },
  'FederationState.Apply': { args: federationStateRequest, reply: bool },
  'FederationState.Get': { args: federationStateQuery, reply: federationStateResponse },
  'FederationState.List': { args: dcSpecific, reply: indexedFederationStates },
  'FederationState.ListMeshGateways': { args: dcSpecific, reply: datacenterInstances },
  'Internal.GatewayServiceDump': { args: serviceSpecific, reply: indexedServiceDump },
  'Internal.NodeInfo': { args: nodeSpecific, reply: indexedNodeDump },
  'Internal.NodeDump': { args: nodeDumpRequest, reply: indexedNodeDump },
  'Internal.HealthHistory': { args: healthHistoryRequest, reply: indexedHealthHistory },
  'Internal.CatalogOverview': { args: dcSpecific, reply: catalogSummary },
  'Internal.GatewayIntentions': { args: intentionQuery, reply: indexedIntentions },
  'Internal.ServiceTopology': { args: serviceOfKind, reply: indexedServiceTopology },
  'Internal.ServiceDump': { args: serviceDumpRequest, reply: indexedInstances },
  'Catalog.ServiceList': { args: catalogRequest, reply: indexedServiceList },
  'Internal.IntentionUpstreams': { args: serviceSpecific, reply: indexedServiceList },
  'Internal.IntentionUpstreamsDestination': { args: serviceSpecific, reply: indexedServiceList },
  'Internal.ServiceGateways': { args: serviceOfKind, reply: indexedCheckServiceNodes },
  'Internal.PeeredUpstreams': { args: dcSpecific, reply: indexedPeeredServiceList },
  'Internal.ExportedPeeredServices': { args: dcSpecific, reply: indexedExportedServiceList },
  'Internal.ExportedServicesForPeer': { args: serviceDumpRequest, reply: indexedServiceList },
  'Txn.Apply': { args: txnArgs, reply: txnResponse },
  'Txn.Read': { args: txnReadRequest, reply: txnReadResponse },
  'PreparedQuery.Apply': { args: preparedQueryRequest, reply: text },
  'PreparedQuery.Get': { args: preparedQuerySpecificRequest, reply: indexedPreparedQueries },
  'PreparedQuery.List': { args: dcSpecific, reply: indexedPreparedQueries },
  'PreparedQuery.Explain': { args: preparedQueryExecuteRequest, reply: preparedQueryExplainResponse },
  'PreparedQuery.Execute': { args: preparedQueryExecuteRequest, reply: preparedQueryExecuteResponse },
  'PreparedQuery.ExecuteRemote': { args: preparedQueryExecuteRemoteRequest, reply: preparedQueryExecuteResponse },
}

const SERVICES = new Set(Object.keys(METHOD_CODECS).map((name) => name.slice(0, name.indexOf('.'))))

/** Whether this is a known RPC service (the part of a method name before the dot). */
export const isService = (name: string): boolean => SERVICES.has(name)

/**
 * Whether the method is one that agents call while they may have no valid certificate. These are served only on
 * bootstrap connections.
 */
export const isBootstrapMethod = (name: string): boolean => /^(AutoEncrypt|AutoConfig|Enrollment)\./.test(name)

/** @returns undefined for an unknown method */
export function methodCodec(name: string): MethodCodec<Method> | undefined {
  return Object.hasOwn(METHOD_CODECS, name)
    ? (METHOD_CODECS[name as keyof typeof METHOD_CODECS] as MethodCodec<Method>)
    : undefined
}
