/** Wire structs of the internal methods for the web UI (docs/internals/rpc.md). */
import type { ServiceKind } from '../../model/catalog/catalog.ts'
import type {
  HealthChange,
  HealthHistoryRequest,
  IndexedHealthHistory,
  TimedCheck,
} from '../../model/catalog/health-history.ts'
import type {
  CatalogSummary,
  HealthSummary,
  IndexedInstances,
  IndexedNodeDump,
  IndexedServiceTopology,
  InstanceHealth,
  IntentionDecision,
  NodeInfo,
  NodeSummary,
  ServiceDumpRequest,
  ServiceSummary,
  ServiceTopology,
  TopologySource,
} from '../../model/catalog/internal.ts'
import { bool, type Codec, filled, int, list, map, pointer, sparse, struct, text, textOf } from '../schema.ts'
import { IMPORTED, nodeService } from './catalog.ts'
import { gatewayService } from './gateway.ts'
import { healthCheck } from './health.ts'
import { checkServiceNode } from './instances.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, querySource, TO_DATACENTER } from './query.ts'

export const nodeInfo = struct<NodeInfo>({
  ...IMPORTED,
  ID: text,
  Node: text,
  Address: text,
  TaggedAddresses: map(text),
  Meta: map(text),
  Services: list(nodeService),
  Checks: list(healthCheck),
})

const listOf = <T>(element: Codec<T>) => filled(list(element), () => [])

const nodeSummary = struct<NodeSummary>({
  Node: text,
  PeerName: text,
  Address: text,
  Meta: map(text),
  ServiceCount: int,
  ServerPort: int,
  Checks: listOf(
    struct<NodeSummary['Checks'][number]>({ CheckID: text, ServiceID: text, InstanceID: text, Status: text }),
  ),
  HasPassingCheck: bool,
})

const serviceSummary = struct<ServiceSummary>({
  Kind: text,
  Name: text,
  PeerName: text,
  Datacenter: text,
  Tags: listOf(text),
  Nodes: listOf(text),
  FailingNodes: listOf(text),
  ExternalSources: listOf(text),
  InstanceCount: int,
  InstanceHealth: struct<InstanceHealth>({ Passing: int, Warning: int, Critical: int, Maintenance: int }),
  InstancesStarting: sparse(int),
  InstancesFailingBySidecar: sparse(int),
  ProxyFor: listOf(text),
  ChecksPassing: int,
  ChecksWarning: int,
  ChecksCritical: int,
  HasProxy: bool,
  TransparentProxy: bool,
  ConnectNative: bool,
})

export const indexedNodeDump = struct<IndexedNodeDump & Consistency>({
  Summaries: sparse(listOf(nodeSummary)),
  ...QUERY_META,
  Dump: list(nodeInfo),
  ImportedDump: sparse(filled(list(nodeInfo), () => [])),
})

export const indexedInstances = struct<Omit<IndexedInstances, 'streamed' | 'Datacenter'> & Consistency>({
  ...QUERY_META,
  Summaries: sparse(listOf(serviceSummary)),
  Nodes: list(checkServiceNode),
  ImportedNodes: sparse(filled(list(checkServiceNode), () => [])),
  Gateways: sparse(filled(list(gatewayService), () => [])),
})

export const serviceDumpRequest = struct<ServiceDumpRequest>({
  ...IMPORTED,
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  ServiceKind: textOf<ServiceKind>(),
  UseServiceKind: bool,
  Source: querySource,
  Summarize: sparse(textOf<'full' | 'brief'>()),
})

export const healthSummary = struct<HealthSummary>({
  Name: text,
  Total: int,
  Passing: int,
  Warning: int,
  Critical: int,
})

export const catalogSummary = struct<CatalogSummary>({
  Nodes: list(healthSummary),
  Services: list(healthSummary),
  Checks: list(healthSummary),
})

const decisions = map(
  struct<IntentionDecision>({
    Allowed: bool,
    HasPermissions: bool,
    ExternalSource: text,
    HasExact: bool,
    DefaultAllow: bool,
  }),
)
const sources = map(textOf<TopologySource>())

export const indexedServiceTopology = struct<IndexedServiceTopology & Consistency>({
  ...QUERY_META,
  ServiceTopology: pointer(
    struct<ServiceTopology>({
      Upstreams: list(checkServiceNode),
      Downstreams: list(checkServiceNode),
      UpstreamDecisions: decisions,
      DownstreamDecisions: decisions,
      MetricsProtocol: text,
      TransparentProxy: bool,
      UpstreamSources: sources,
      DownstreamSources: sources,
    }),
  ),
  FilteredByACLs: bool,
})

export const healthHistoryRequest = struct<HealthHistoryRequest>({
  ...IMPORTED,
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  Node: text,
  ServiceName: text,
})

const TIMED_CHECK = {
  Node: text,
  CheckID: text,
  Name: text,
  ServiceID: text,
  ServiceName: text,
  PeerName: text,
  Status: text,
  Output: text,
  Time: int,
  Exact: bool,
}

export const indexedHealthHistory = struct<IndexedHealthHistory & Consistency>({
  ...QUERY_META,
  Failing: filled(list(struct<TimedCheck>(TIMED_CHECK)), () => []),
  FailingCount: int,
  Changes: filled(list(struct<HealthChange>({ ...TIMED_CHECK, Previous: text, WithTarget: sparse(bool) })), () => []),
  RecordedSince: int,
  Complete: bool,
})
