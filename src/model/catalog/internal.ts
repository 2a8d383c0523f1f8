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

/** A node as the web UI lists it. */
export interface NodeSummary {
  Node: string
  /** "" for a local node. */
  PeerName: string
  Address: string
  Meta: Record<string, string> | null
  /** Instances, each together with its sidecar. */
  ServiceCount: number
  /** The RPC port of a server, otherwise 0. */
  ServerPort: number
  /**
   * The node's own checks, and the failing ones of its services. `InstanceID` is, for a sidecar, that of its instance.
   */
  Checks: { CheckID: string; ServiceID: string; InstanceID: string; Status: string }[]
  /** Also true for a check of a service. */
  HasPassingCheck: boolean
}

export interface NodeDumpRequest extends CatalogRequest {
  /** Asks for `Summaries` instead of the nodes. Consul and earlier releases ignore it. */
  Summarize?: boolean
}

export interface IndexedNodeDump extends QueryMeta {
  Summaries?: NodeSummary[]
  Dump: NodeInfo[] | null
  /** Nodes imported from peers. */
  ImportedDump?: NodeInfo[]
}

export interface ServiceDumpRequest extends QueryOptions, ToDatacenter, Imported {
  ServiceKind?: ServiceKind
  /** Filters by `ServiceKind`. */
  UseServiceKind?: boolean
  Source?: QuerySource
  /**
   * Asks for `Summaries` instead of the instances; `brief` ones have no `Nodes`. Consul and earlier releases ignore it.
   */
  Summarize?: 'full' | 'brief'
}

/** Instances by health, each with its sidecar. */
export type InstanceHealth = Record<'Passing' | 'Warning' | 'Critical' | 'Maintenance', number>

/** All instances of a service, as the web UI lists them. */
export interface ServiceSummary {
  Kind: string
  Name: string
  /** "" for a local service. */
  PeerName: string
  Datacenter: string
  Tags: string[]
  Nodes: string[]
  /** Those with a failing check of their own. */
  FailingNodes: string[]
  ExternalSources: string[]
  InstanceCount: number
  InstanceHealth: InstanceHealth
  /** Those of the critical instances whose critical checks have not run yet. Absent if there are none. */
  InstancesStarting?: number
  /** Those of the critical instances of which only the sidecar fails, so that DNS returns them. Absent if none. */
  InstancesFailingBySidecar?: number
  ProxyFor: string[]
  /** The distinct checks of the instances, their proxies and the nodes of both. */
  ChecksPassing: number
  ChecksWarning: number
  ChecksCritical: number
  HasProxy: boolean
  /** It has proxies, and all are transparent. */
  TransparentProxy: boolean
  ConnectNative: boolean
}

export interface IndexedInstances extends IndexedCheckServiceNodes {
  /** Sorted by name. */
  Summaries?: ServiceSummary[]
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
  'Internal.NodeDump': { args: NodeDumpRequest; reply: IndexedNodeDump }
  'Internal.CatalogOverview': { args: DCSpecificRequest; reply: CatalogSummary }
  'Internal.HealthHistory': { args: HealthHistoryRequest; reply: IndexedHealthHistory }
  /** Intentions for all services behind a gateway, which is passed as the destination. */
  'Internal.GatewayIntentions': { args: IntentionQueryRequest; reply: IndexedIntentions }
  'Internal.ServiceTopology': { args: ServiceTopologyRequest; reply: IndexedServiceTopology }
  'Internal.ServiceDump': { args: ServiceDumpRequest; reply: IndexedInstances }
}
