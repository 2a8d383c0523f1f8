/** The internal RPC methods for the web UI: node and service dumps, overviews and topology. */

import type { GatewayService } from '../mesh/gateway.ts'
import type { IndexedIntentions, IntentionQueryRequest } from '../mesh/intention.ts'
import type { Imported, QueryMeta, QueryOptions, QuerySource, ToDatacenter } from '../query.ts'
import type {
  CatalogRequest,
  DCSpecificRequest,
  NodeService,
  NodeSpecificRequest,
  ServiceKind,
  ServiceSpecificRequest,
} from './catalog.ts'
import type { HealthCheck } from './health.ts'
import type { HealthHistoryRequest, IndexedHealthHistory } from './health-history.ts'
import type { CheckServiceNode, IndexedCheckServiceNodes } from './health-methods.ts'

/** A node with its services and checks. */
export interface NodeInfo extends Imported {
  ID: string
  Node: string
  Address: string
  TaggedAddresses: Record<string, string> | null
  Meta: Record<string, string> | null
  Services: NodeService[] | null
  Checks: HealthCheck[] | null
}

export interface IndexedNodeDump extends QueryMeta {
  Dump: NodeInfo[] | null
  /** Nodes imported from peers. */
  ImportedDump?: NodeInfo[]
}

export interface ServiceDumpRequest extends QueryOptions, ToDatacenter, Imported {
  ServiceKind?: ServiceKind
  /** Filters by `ServiceKind`. */
  UseServiceKind?: boolean
  Source?: QuerySource
}

export interface IndexedInstances extends IndexedCheckServiceNodes {
  /** Instances imported from peers. */
  ImportedNodes?: CheckServiceNode[]
  /** The services that are configured behind gateways. */
  Gateways?: GatewayService[]
}

/** Counts by health status. */
export interface HealthSummary {
  /** "" for the summary of all nodes. */
  Name: string
  Total: number
  Passing: number
  Warning: number
  Critical: number
}

/** Each list is sorted by name. */
export interface CatalogSummary {
  /** One summary for all nodes, each counted by its worst node check. */
  Nodes: HealthSummary[] | null
  /** Instances by service name, each counted by its worst service check. */
  Services: HealthSummary[] | null
  /** By check name. */
  Checks: HealthSummary[] | null
}

/** The intention decision for a connection between two services. */
export interface IntentionDecision {
  Allowed: boolean
  /** L7 permissions decide for each request. */
  HasPermissions: boolean
  /** The external system that manages the intention, such as `kubernetes`. */
  ExternalSource: string
  /** The intention has no wildcards. */
  HasExact: boolean
  /** The decision when no intention matches. */
  DefaultAllow: boolean
}

/** Why a service appears as an upstream or downstream. */
export type TopologySource =
  | 'proxy-registration'
  | 'specific-intention'
  | 'wildcard-intention'
  | 'default-allow'
  /** Config entries route to it, but it has no instances. */
  | 'routing-config'

/**
 * A service's upstreams and downstreams in the mesh. The `*Decisions` and `*Sources` maps are keyed by upstream or
 * downstream service name.
 */
export interface ServiceTopology {
  /** Instances of the upstream services and of their proxies. */
  Upstreams: CheckServiceNode[] | null
  Downstreams: CheckServiceNode[] | null
  UpstreamDecisions: Record<string, IntentionDecision> | null
  DownstreamDecisions: Record<string, IntentionDecision> | null
  /** The protocol that determines which proxy metrics apply. */
  MetricsProtocol: string
  /** All of the service's proxies are in transparent mode. */
  TransparentProxy: boolean
  UpstreamSources: Record<string, TopologySource> | null
  DownstreamSources: Record<string, TopologySource> | null
}

export interface ServiceTopologyRequest extends ServiceSpecificRequest {
  ServiceKind: ServiceKind
}

export interface IndexedServiceTopology extends QueryMeta {
  ServiceTopology: ServiceTopology | null
  /** Results were omitted because the caller may not read them. */
  FilteredByACLs: boolean
}

export interface InternalMethods {
  'Internal.NodeInfo': { args: NodeSpecificRequest; reply: IndexedNodeDump }
  'Internal.NodeDump': { args: CatalogRequest; reply: IndexedNodeDump }
  'Internal.CatalogOverview': { args: DCSpecificRequest; reply: CatalogSummary }
  'Internal.HealthHistory': { args: HealthHistoryRequest; reply: IndexedHealthHistory }
  /** Intentions for all services behind a gateway, which is passed as the destination. */
  'Internal.GatewayIntentions': { args: IntentionQueryRequest; reply: IndexedIntentions }
  'Internal.ServiceTopology': { args: ServiceTopologyRequest; reply: IndexedServiceTopology }
  'Internal.ServiceDump': { args: ServiceDumpRequest; reply: IndexedInstances }
}
