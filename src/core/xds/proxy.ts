/** The input and output of the generator of a proxy's configuration. */
import type { Slices } from '../../base/slices.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { EnvoyExtension } from '../../model/config-entries/common.ts'
import type {
  Cluster,
  ClusterLoadAssignment,
  Listener,
  RouteConfiguration,
  Secret,
  TypedExtensionConfig,
} from '../../model/envoy/types.ts'
import type { CatalogReader, Derivation, ProxyReader } from './reader.ts'

export interface ProxyInput {
  /** The registration of the sidecar or gateway, merged with the central configuration. */
  service: NodeService
  nodeName: string
  datacenter: string
  /** The agent's DNS domain, such as `consul.`. */
  domain: string
  /** The agent's `alt_domain`, if it has one. */
  altDomain?: string
  /** Whether connections that no intention matches are allowed. */
  defaultAllow: boolean
  /** The agent's LAN address, from which it runs checks. */
  advertiseAddress?: string
  /** Whether the agent's host supports IPv6. */
  ipv6: boolean
  /** Such as `1.36.2`; "" if the proxy does not say. */
  envoyVersion: string
  /**
   * Leaves out a failing required extension and an invalid inbound override, instead of throwing. Only the secrets,
   * endpoints and filters of the result may be sent.
   */
  isFallback?: boolean
}

/**
 * A proxy's resources, in the JSON form of Envoy's configuration files. Endpoints and secrets change often, so they are
 * derivations, by resource name: when one changes, nothing else is generated again.
 */
export interface ProxyConfig {
  clusters: Cluster[]
  listeners: Listener[]
  routes: RouteConfiguration[]
  /** Filter configurations that are sent apart from their listeners (ECDS). */
  filters: TypedExtensionConfig[]
  endpoints: Map<string, Derivation<CatalogReader, ClusterLoadAssignment>>
  /** The services of this datacenter to which it routes, for the record of use. */
  routedServices: Set<string>
  secrets: Map<string, Derivation<ProxyReader, Secret>>
  /** For extensions; not sent to Envoy. */
  upstreams: ProxyUpstream[]
}

/** A sidecar's upstream service, or a service behind a terminating gateway, with the names of its resources. */
export interface ProxyUpstream {
  service: string
  datacenter: string
  clusters: readonly string[]
  /** The names of its route configurations. In a sidecar, that is also the first part of its listener's name. */
  routes: readonly string[]
  /** Those of `proxy-defaults` and of its `service-defaults`. */
  extensions: readonly EnvoyExtension[]
}

/** @throws Error if the proxy cannot be configured safely; it then keeps its current configuration */
export type Generator = (reader: ProxyReader, proxy: ProxyInput) => Slices<ProxyConfig>

export function emptyConfig(): ProxyConfig {
  return {
    clusters: [],
    listeners: [],
    routes: [],
    filters: [],
    endpoints: new Map(),
    routedServices: new Set(),
    secrets: new Map(),
    upstreams: [],
  }
}
