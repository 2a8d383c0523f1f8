/**
 * `/v1/internal/…`: the endpoints of the web UI, and federation states. Consul does not guarantee their stability, but
 * they are the same in all 1.8 releases.
 */
import type { Index } from '../../base/text/units.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { HealthHistory } from '../../model/catalog/health-history.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import type { AssignVirtualIpsResponse } from '../../model/mesh/virtual-ip.ts'
import {
  type Caller,
  decodeJson,
  escapePath,
  expectOk,
  type ReadOptions,
  type Reply,
  type RequestOptions,
} from '../transport/client.ts'
import type { Intention } from './intention.ts'

export type { HealthChange, HealthHistory, TimedCheck } from '../../model/catalog/health-history.ts'

/** A node with its services and checks. */
export interface UiNode {
  ID: string
  Node: string
  /** The cluster peer that it was imported from. */
  PeerName?: string
  Address: string
  TaggedAddresses: Record<string, string> | null
  Meta: Record<string, string> | null
  Services: NodeService[]
  Checks: HealthCheck[]
}

/** Asks the list of services for `InstanceHealth`, and for only the failing ones of its `Nodes`. */
export const WITH_INSTANCE_HEALTH = { 'instance-health': 'true', brief: 'true' }

/** A summary of all instances of a service. */
export interface UiService {
  Kind?: string
  Name: string
  /** The cluster peer that it was imported from. */
  PeerName?: string
  Tags: string[] | null
  /** Node names, one per instance. */
  Nodes: string[]
  InstanceCount: number
  /** Instances by health, each with its sidecar. Only with `?instance-health`. */
  InstanceHealth?: { Passing: number; Warning: number; Critical: number; Maintenance: number }
  /** With `InstanceHealth`: the critical instances whose critical checks have not run yet, if there are any. */
  InstancesStarting?: number
  /** With `InstanceHealth`: the critical instances of which only the sidecar fails, if there are any. */
  InstancesFailingBySidecar?: number
  /** For proxies: the destination services. */
  ProxyFor?: string[]
  ChecksPassing: number
  ChecksWarning: number
  ChecksCritical: number
  /** External systems that registered it, such as `nomad`. */
  ExternalSources: string[] | null
  GatewayConfig: { Addresses?: string[]; AssociatedServiceCount?: number }
  /** Has a sidecar proxy. Only in the list of all services, like `ConnectedWithGateway`. */
  ConnectedWithProxy?: boolean
  /** Is linked to a gateway. */
  ConnectedWithGateway?: boolean
  ConnectNative?: boolean
}

/** Counts by health status. */
export interface HealthSummary {
  Name?: string
  Total: number
  Passing: number
  Warning: number
  Critical: number
}

export interface CatalogOverview {
  Nodes: HealthSummary[] | null
  Services: HealthSummary[] | null
  Checks: HealthSummary[] | null
}

/** "" for a service that is not a gateway. */
export type TopologyKind = '' | 'ingress-gateway' | 'api-gateway'

export interface TopologyEnd extends UiService {
  Datacenter: string
  /**
   * Where the relationship comes from: `proxy-registration`, `specific-intention`, `wildcard-intention`,
   * `default-allow`, `routing-config`.
   */
  Source: string
  Intention: {
    Allowed: boolean
    HasPermissions: boolean
    HasExact: boolean
    DefaultAllow: boolean
    ExternalSource: string
  }
}

export interface ServiceTopology {
  Protocol: string
  TransparentProxy: boolean
  Upstreams: TopologyEnd[]
  Downstreams: TopologyEnd[]
  FilteredByACLs: boolean
}

export interface HealthHistoryFilters {
  /** Only the checks of this node and its services. */
  node?: string
  /** Only the checks of this service, of its proxies and of their nodes. */
  service?: string
  /** The cluster peer that the node or service was imported from. */
  peer?: string
}

export interface Ui {
  /** What is failing and since when, and the latest health changes. Times are RFC 3339. Needs Proconsul servers. */
  healthHistory(options?: ReadOptions & HealthHistoryFilters): Promise<Reply<HealthHistory<string>>>
  overview(options?: RequestOptions): Promise<CatalogOverview>
  nodes(options?: ReadOptions): Promise<Reply<UiNode[]>>
  /** null if the node does not exist. */
  node(name: string, options?: ReadOptions): Promise<UiNode | null>
  /** @param options `brief`: with `InstanceHealth`, and with only the failing ones of `Nodes`. Consul ignores it */
  services(options?: ReadOptions & { brief?: boolean }): Promise<Reply<UiService[]>>
  /** Services behind a gateway. */
  gatewayServices(gateway: string, options?: ReadOptions): Promise<Reply<UiService[]>>
  /** Intentions whose destinations are behind a gateway. */
  gatewayIntentions(gateway: string, options?: ReadOptions): Promise<Reply<Intention[]>>
  /** Names of the services exported to a peer. */
  exportedServices(peer: string, options?: ReadOptions): Promise<Reply<{ Name: string }[]>>
  /** The upstreams and downstreams of a service in the mesh. */
  topology(service: string, kind?: TopologyKind, options?: ReadOptions): Promise<Reply<ServiceTopology>>
  /** Proxies a request to the agent's metrics provider, at a path such as `api/v1/query`. */
  metrics(path: string, options?: RequestOptions): Promise<unknown>
  /** Replaces the manual virtual IPs of a service. */
  assignVirtualIps(
    service: string,
    addresses: readonly string[],
    options?: RequestOptions,
  ): Promise<AssignVirtualIpsResponse>
}

export interface FederationState {
  Datacenter: string
  MeshGateways?: CheckServiceNode[]
  /** RFC 3339. */
  UpdatedAt: string
  PrimaryModifyIndex: Index
  CreateIndex: Index
  ModifyIndex: Index
}

export interface Federation {
  list(options?: ReadOptions): Promise<Reply<FederationState[]>>
  /** null if that datacenter has no federation state. */
  get(datacenter: string, options?: ReadOptions): Promise<FederationState | null>
  /** By datacenter. */
  meshGateways(options?: ReadOptions): Promise<Reply<Record<string, CheckServiceNode[]>>>
}

export function makeUi(caller: Caller): Ui {
  const path = '/v1/internal/ui'
  return {
    healthHistory: (options) =>
      caller.read(`${path}/health-history`, options, {
        node: options?.node,
        service: options?.service,
        peer: options?.peer,
      }),
    nodes: (options) => caller.read(`${path}/nodes`, options),
    async node(name, options) {
      const response = await caller.send('GET', `${path}/node/${escapePath(name)}`, options)
      return response.status === 404 ? null : decodeJson<UiNode>(expectOk(response))
    },
    async overview(options) {
      return decodeJson<CatalogOverview>(expectOk(await caller.send('GET', `${path}/catalog-overview`, options)))
    },
    gatewayIntentions: (gateway, options) => caller.read(`${path}/gateway-intentions/${escapePath(gateway)}`, options),
    exportedServices: (peer, options) => caller.read(`${path}/exported-services`, options, { peer }),
    topology: (service, kind = '', options) =>
      caller.read(`${path}/service-topology/${escapePath(service)}`, options, { kind }),
    async metrics(at, options) {
      return decodeJson<unknown>(expectOk(await caller.send('GET', `${path}/metrics-proxy/${at}`, options)))
    },
    async assignVirtualIps(Service, ManualVIPs, options) {
      const body = JSON.stringify({ Service, ManualVIPs })
      const path = '/v1/internal/service-virtual-ip'
      return decodeJson<AssignVirtualIpsResponse>(expectOk(await caller.send('PUT', path, options, {}, body)))
    },
    services: (options) => caller.read(`${path}/services`, options, options?.brief ? WITH_INSTANCE_HEALTH : {}),
    gatewayServices: (gateway, options) =>
      caller.read(`${path}/gateway-services-nodes/${escapePath(gateway)}`, options),
  }
}

export function makeFederation(caller: Caller): Federation {
  const path = '/v1/internal/federation-state'
  return {
    list: (options) => caller.read(`${path}s`, options),
    async get(datacenter, options) {
      const response = await caller.send('GET', `${path}/${escapePath(datacenter)}`, options)
      if (response.status === 404) return null
      return decodeJson<{ State: FederationState }>(expectOk(response)).State
    },
    meshGateways: (options) => caller.read(`${path}s/mesh-gateways`, options),
  }
}
