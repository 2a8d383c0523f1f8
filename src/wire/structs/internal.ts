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
  IntentionDecision,
  NodeInfo,
  ServiceDumpRequest,
  ServiceTopology,
  TopologySource,
} from '../../model/catalog/internal.ts'
import { bool, filled, int, list, map, pointer, sparse, struct, text, textOf } from '../schema.ts'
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

export const indexedNodeDump = struct<IndexedNodeDump & Consistency>({
  ...QUERY_META,
  Dump: list(nodeInfo),
  ImportedDump: sparse(filled(list(nodeInfo), () => [])),
})

export const indexedInstances = struct<Omit<IndexedInstances, 'streamed'> & Consistency>({
  ...QUERY_META,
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
  Changes: filled(list(struct<HealthChange>({ ...TIMED_CHECK, Previous: text })), () => []),
  RecordedSince: int,
  Complete: bool,
})
