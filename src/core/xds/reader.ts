/**
 * How the generator of Envoy's configuration reads the cluster's state. A generator is a pure function that calls
 * `read` for what it needs, as it needs it. The agent watches whatever was read, and runs the function again when any
 * of it changes (agent/mesh/proxycfg). A read without a result yet unwinds the function by throwing, so generators
 * never see partial state, and must not catch exceptions around a read.
 *
 * Results are shared between proxies: never modify them.
 */
import type { Nanos } from '../../base/text/units.ts'
import type { MeshGatewayConfig } from '../../model/catalog/catalog.ts'
import type { ExposedCheck } from '../../model/catalog/check-settings.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import type { ConfigKind, EntryOf, ServiceConfigResponse } from '../../model/config-entries/config-entry.ts'
import type { IssuedCert } from '../../model/mesh/connect-ca.ts'
import type { CompiledDiscoveryChain } from '../../model/mesh/discovery-chain.ts'
import type { GatewayService } from '../../model/mesh/gateway.ts'
import type { Intention } from '../../model/mesh/intention.ts'

export type { ExposedCheck }

type Query<Args, Result> = { args: Args; result: Result }
type None = Record<string, never>
type Instances = readonly CheckServiceNode[]

export interface ChainRequest {
  service: string
  /** The datacenter in which the chain is evaluated. */
  datacenter: string
  protocol?: string
  connectTimeout?: Nanos
  meshGateway?: MeshGatewayConfig
}

/** A service that a peer exports. */
export interface PeeredService {
  peer: string
  service: string
}

/** A peer's trust bundle, as the peer sent it. */
export interface PeerBundle {
  peer: string
  trustDomain: string
  /** The peer's own partition; "" or `default` unless it runs Consul Enterprise. */
  partition: string
  /** The PEM certificates that are valid, each with a final newline. */
  roots: readonly string[]
}

/** A peering that this cluster dials. */
export interface DialedPeer {
  peer: string
  serverName: string
  addresses: readonly { host: string; port: number }[]
}

/** Queries whose results are the same for all tokens that may read every service and node. */
export interface CatalogQueries {
  /** `CLUSTER-ID.consul`. Unlike `roots`, it does not change when the CA rotates. */
  trustDomain: Query<None, string>
  /** The PEM certificates of all trusted roots. */
  roots: Query<None, readonly string[]>
  /** Null if the token may not read the service. */
  chain: Query<ChainRequest, CompiledDiscoveryChain | null>
  /** With `connect`, the proxies and gateways that lead to the service. `filter` is a filter expression. */
  instances: Query<{ service: string; datacenter: string; connect: boolean; filter?: string }, Instances>
  /** The mesh gateways in a datacenter's catalog. */
  meshGateways: Query<{ datacenter: string }, Instances>
  /** Like `meshGateways`, but empty instead of pending until the datacenter has responded. */
  meshGatewaysSoFar: Query<{ datacenter: string }, Instances>
  /** The mesh gateways by datacenter, as published in the federation states. */
  federatedGateways: Query<None, Readonly<Record<string, Instances | null>>>
  /** The known datacenters, sorted by name. */
  datacenters: Query<None, readonly string[]>
  /** The names of the local services, sorted. */
  serviceNames: Query<None, readonly string[]>
  /** The services behind an ingress or terminating gateway. */
  gatewayServices: Query<{ gateway: string }, readonly GatewayService[]>
  /** The terminating gateways that lead to a service or destination. */
  terminatingGateways: Query<{ service: string }, Instances>
  /** The mesh instances that a prepared query returns, polled. */
  preparedQuery: Query<{ query: string; datacenter: string }, Instances>
  /** A service's defaults, merged with `proxy-defaults`. Null if the token may not read the service. */
  serviceConfig: Query<{ service: string }, ServiceConfigResponse | null>
  serviceDefaults: Query<{ service: string }, EntryOf<'service-defaults'> | null>
  resolvers: Query<None, readonly EntryOf<'service-resolver'>[]>
  meshConfig: Query<None, EntryOf<'mesh'> | null>
  /** The names of the feature gates that are on. */
  enabledGates: Query<None, readonly string[]>
  /** The exported services, sorted, each with its peers. */
  exportedServices: Query<None, readonly { service: string; peers: readonly string[] }[]>
  /** Whether any service is exported, even one that the token may not read. */
  hasExports: Query<None, boolean>
  /** The mesh services that peers export to this cluster, sorted, and some that they no longer do. */
  importedServices: Query<None, readonly PeeredService[]>
  /** The peer's mesh gateways, as the proxies of its service. */
  importedInstances: Query<PeeredService, Instances>
  /** Null until the peer has sent one. */
  peerBundle: Query<{ peer: string }, PeerBundle | null>
}

/** Queries whose results depend on the proxy or its token. */
export interface ProxyQueries extends CatalogQueries {
  /**
   * Whether the token gets the service's certificate and intentions. Otherwise `leaf` or `intentions` has no result.
   */
  canRepresent: Query<LeafSubject, boolean>
  /** The service's certificate and key. It changes with every renewal: read it only in a secret's derivation. */
  leaf: Query<LeafSubject & { dnsNames?: readonly string[] }, IssuedCert>
  /** An `inline-certificate` entry. Null if there is none, or the token may not read it. */
  inlineCertificate: Query<{ name: string }, InlineKeyPair | null>
  /**
   * The intentions that apply to a destination, highest precedence first. Only the reads of `jwt-provider` entries may
   * depend on them (agent/mesh/proxycfg/replay.ts).
   */
  intentions: Query<{ destination: string }, readonly Intention[]>
  /** The names of the services, or of the destinations outside the mesh, that intentions let a service reach. */
  intentionUpstreams: Query<{ source: string; destinations: boolean }, readonly string[]>
  /** The HTTP and gRPC checks of a service on this agent, with their exposed ports; none for a catalog proxy. */
  exposedChecks: Query<{ serviceId: string }, readonly ExposedCheck[]>
  /** The bundles of the peers to which exports lead the proxy's own service, or with `all` of every peer. */
  peerBundles: Query<{ service: string; all?: true }, readonly PeerBundle[]>
  /** Null if the token may not read peerings. */
  dialedPeers: Query<None, readonly DialedPeer[] | null>
}

/** A service, or with an empty `service` the identity that all mesh gateways of the datacenter share. */
interface LeafSubject {
  service: string
  meshGateway?: true
}

export interface InlineKeyPair {
  /** PEM, as is the key. */
  certificate: string
  privateKey: string
  /** The certificate's Common Name and DNS SANs. */
  hosts: readonly string[]
}

/** A top-level function and its arguments, which must be plain JSON. Equal derivations are computed once. */
export interface Derivation<R, T> {
  compute(reader: R, args: never): T
  args: unknown
}

export function derivation<R, A, T>(compute: (reader: R, args: A) => T, args: A): Derivation<R, T> {
  return { compute, args }
}

interface Reader<Queries extends Record<keyof Queries, Query<unknown, unknown>>> {
  read<K extends keyof Queries>(query: K, args: Queries[K]['args']): Queries[K]['result']
  /**
   * Like `items.map(fn)`, but starts the reads of all items at once. Every loop that reads uses it, or one of steps.ts.
   */
  each<T, U>(items: Iterable<T>, fn: (item: T) => U): U[]
  /**
   * Calls a top-level function once for all proxies with equal arguments, which must be plain JSON. The caller runs
   * again only if the result changes. Use it for what many proxies share, and to depend on a small part of a result
   * that changes often.
   */
  derive<A, T>(compute: (catalog: CatalogReader, args: A) => T, args: A): T
  /** Reports a setting that cannot take effect. It is logged once, not on every run. */
  warn(message: string): void
}

export interface CatalogReader extends Reader<CatalogQueries> {}

export interface ProxyReader extends Reader<ProxyQueries> {
  /** Null if there is no such entry, or the token may not read it. */
  entry<K extends ConfigKind>(kind: K, name: string): EntryOf<K> | null
}
