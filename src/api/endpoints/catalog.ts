/** The catalog API: the nodes and services of a datacenter, as stored on the servers. */
import type { MonitorsReply } from '../../model/catalog/agentless.ts'
import type { DeregisterRequest, Node, NodeService, RegisterRequest, ServiceNode } from '../../model/catalog/catalog.ts'
import type { CheckStatus, HealthCheck, HealthCheckDefinition } from '../../model/catalog/health.ts'
import type { DeepPartial } from '../../model/fields.ts'
import type { GatewayService } from '../../model/mesh/gateway.ts'
import {
  bodyText,
  type Caller,
  decodeJson,
  escapePath,
  expectOk,
  type ReadOptions,
  type Reply,
  type RequestOptions,
} from '../transport/client.ts'

export type { Node, NodeService, ServiceNode } from '../../model/catalog/catalog.ts'

/** The body of a registration or deregistration, without the fields that the transport adds. */
export type CatalogRegistration = Omit<RegisterRequest, 'WriteRequest' | 'Datacenter'> & { Datacenter?: string }
export type CatalogDeregistration = Omit<DeregisterRequest, 'WriteRequest' | 'Datacenter'> & { Datacenter?: string }

type CheckDuration = 'TTL' | 'Interval' | 'Timeout' | 'DeregisterCriticalServiceAfter'

/** A check to register. Its durations are strings such as "30s", or nanoseconds. */
export interface CatalogCheck extends DeepPartial<Omit<HealthCheck, 'Definition'>> {
  Definition?: DeepPartial<Omit<HealthCheckDefinition, CheckDuration>> & { [Name in CheckDuration]?: string | number }
}

export interface CatalogRegistrationInput extends DeepPartial<Omit<CatalogRegistration, 'Check' | 'Checks'>> {
  Node: string
  Check?: CatalogCheck | null
  Checks?: CatalogCheck[] | null
}

export interface RenewOptions extends RequestOptions {
  /** Default: passing. */
  status?: CheckStatus
  /** The check's output. */
  note?: string
}

/** `serviceId` selects one instance of the node, and the node's own checks. */
export type MonitorSelector = { service: string; node?: string } | { node: string; serviceId?: string }

/** Fields with zero values are omitted. */
export type GatewayServiceRow = Pick<
  GatewayService,
  'Gateway' | 'Service' | 'GatewayKind' | 'CreateIndex' | 'ModifyIndex'
> &
  Partial<GatewayService>

export interface Catalog {
  /** Datacenter names, nearest first. */
  datacenters(options?: RequestOptions): Promise<string[]>
  nodes(options?: ReadOptions): Promise<Reply<Node[]>>
  /** Service names, each with all tags of its instances. */
  services(options?: ReadOptions): Promise<Reply<Record<string, string[]>>>
  service(name: string, options?: ReadOptions & { tags?: readonly string[] }): Promise<Reply<ServiceNode[]>>
  /** Instances that accept mesh connections for the service: its proxies and Connect-native instances. */
  connect(name: string, options?: ReadOptions & { tags?: readonly string[] }): Promise<Reply<ServiceNode[]>>
  /** Services behind an ingress or terminating gateway. */
  gatewayServices(gateway: string, options?: ReadOptions): Promise<Reply<GatewayServiceRow[]>>
  /** One node with its services by ID; null if the node does not exist. */
  node(
    name: string,
    options?: ReadOptions,
  ): Promise<Reply<{ Node: Node; Services: Record<string, NodeService> } | null>>
  /**
   * Like `node`, with the services as a list. `mergeCentralConfig` applies the defaults of config entries to proxies.
   */
  nodeServices(
    name: string,
    options?: ReadOptions & { mergeCentralConfig?: boolean },
  ): Promise<Reply<{ Node: Node | null; Services: NodeService[] | null } | null>>
  register(registration: CatalogRegistrationInput, options?: RequestOptions): Promise<void>
  deregister(deregistration: CatalogDeregistration, options?: RequestOptions): Promise<void>
  /**
   * Renews a lease: a check that was registered with `Definition.TTL`. A Proconsul extension.
   * @returns false if the node has no such check, which must then be registered again
   */
  renew(node: string, checkId: string, options?: RenewOptions): Promise<boolean>
  /** Who watches the selected leases and external checks, and when. A Proconsul extension. */
  monitors(selector: MonitorSelector, options?: RequestOptions): Promise<MonitorsReply>
}

export function makeCatalog(caller: Caller): Catalog {
  return {
    datacenters: async (options) => (await caller.read<string[]>('/v1/catalog/datacenters', options)).value,
    nodes: (options) => caller.read('/v1/catalog/nodes', options),
    services: (options) => caller.read('/v1/catalog/services', options),
    service: (name, options) => caller.read(`/v1/catalog/service/${escapePath(name)}`, options, { tag: options?.tags }),
    connect: (name, options) => caller.read(`/v1/catalog/connect/${escapePath(name)}`, options, { tag: options?.tags }),
    async gatewayServices(gateway, options) {
      const path = `/v1/catalog/gateway-services/${escapePath(gateway)}`
      const { value, meta } = await caller.read<GatewayServiceRow[] | null>(path, options)
      return { value: value ?? [], meta }
    },
    nodeServices: (name, options) =>
      caller.read(`/v1/catalog/node-services/${escapePath(name)}`, options, {
        'merge-central-config': options?.mergeCentralConfig,
      }),
    node: (name, options) => caller.read(`/v1/catalog/node/${escapePath(name)}`, options),
    async register(registration, options) {
      expectOk(await caller.send('PUT', '/v1/catalog/register', options, {}, JSON.stringify(registration)))
    },
    async deregister(deregistration, options) {
      expectOk(await caller.send('PUT', '/v1/catalog/deregister', options, {}, JSON.stringify(deregistration)))
    },
    async renew(node, checkId, options) {
      const parameters = { node, status: options?.status, note: options?.note || undefined }
      const response = await caller.send('PUT', `/v1/catalog/renew/${escapePath(checkId)}`, options, parameters)
      // An agent without the endpoint responds with 404 too.
      if (response.status === 404 && bodyText(response).startsWith('Unknown check')) return false
      expectOk(response)
      return true
    },
    async monitors({ node, service, serviceId }: { node?: string; service?: string; serviceId?: string }, options) {
      const parameters = { node, service, 'service-id': serviceId }
      return decodeJson(expectOk(await caller.send('GET', '/v1/catalog/monitors', options, parameters)))
    },
  }
}
