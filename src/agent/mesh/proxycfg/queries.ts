/** The RPC behind each query of the generator (core/xds/reader.ts). */

import type { Millis } from '../../../base/text/units.ts'
import { proxyPatterns } from '../../../core/methods/mesh/entry-patterns.ts'
import { parsePeerAddress } from '../../../core/peering/addresses.ts'
import type { DialedPeer, PeerBundle, ProxyQueries } from '../../../core/xds/reader.ts'
import { canonicalCertificate, certificateHosts } from '../../../host/tls/key-pair.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { type ConfigEntry, type EntryOf, MESH_NAME } from '../../../model/config-entries/config-entry.ts'
import { closingField } from '../../../model/config-entries/unknown-fields.ts'
import type { IndexedExportedServiceList } from '../../../model/mesh/proxy-queries.ts'
import { DELETING, type Peering, type PeeringTrustBundle, TERMINATED } from '../../../model/peering/peering.ts'
import type { Args, Method, Reply } from '../../../model/rpc.ts'
import { chainPatterns, intentionPatterns } from './patterns.ts'

/** Queries that the agent answers without an RPC of this table. */
export type LocalQuery = 'leaf' | 'exposedChecks' | 'canRepresent'

export interface RpcQueries extends Omit<ProxyQueries, LocalQuery> {
  entry: { args: { kind: string; name: string }; result: ConfigEntry | null }
  /** A node's proxies and gateways by ID, merged with the central configuration. */
  nodeProxies: { args: { node: string }; result: ReadonlyMap<string, NodeService> }
}

export interface Rpc<T> {
  method: Method
  /** Without token and blocking options. `Datacenter` defaults to the agent's. */
  args: object & { Datacenter?: string }
  result(reply: never): T
  /**
   * The result if the servers refuse the query permanently, or another datacenter stays unreachable. Without it, the
   * query stays pending, and so does every proxy that needs it.
   */
  fallback?: T
  /** The result until the first reply, for a query that nobody should wait for. */
  initial?: T
  /** Whether all tokens that may read every service and node get the same result in the local datacenter. */
  shared?: true
  /** The interval for a method that does not block. */
  pollMs?: Millis
  /** The regular expressions in a result that the generator validates. */
  patterns?(result: T): string[]
}

function rpc<M extends Method, T>(
  method: M,
  args: Args<M> & object,
  result: (reply: Reply<M>) => T,
  options: Pick<Rpc<NoInfer<T>>, 'fallback' | 'shared' | 'pollMs' | 'patterns'> = {},
): Rpc<T> {
  return { method, args, result, ...options }
}

const PREPARED_QUERY_POLL_MS = 5_000
const DATACENTERS_POLL_MS = 5_000

const SHARED_LIST = { shared: true as const, fallback: [] }
const SHARED_OPTIONAL = { shared: true as const, fallback: null }

/** Servers and prepared queries return instances in different orders, which must not look like a change. */
function sorted({ Nodes }: { Nodes: CheckServiceNode[] | null }): readonly CheckServiceNode[] {
  return (Nodes ?? []).toSorted((a, b) => compare(a.Node.Node, b.Node.Node) || compare(a.Service.ID, b.Service.ID))
}

const compare = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0)

const names = ({ Services }: { Services: { Name: string }[] | null }): readonly string[] =>
  (Services ?? []).map(({ Name }) => Name).sort()

function bundleOf({ PeerName, TrustDomain, ExportedPartition, RootPEMs }: PeeringTrustBundle): PeerBundle {
  const roots = (RootPEMs ?? []).flatMap((pem) => canonicalCertificate(pem) ?? [])
  return { peer: PeerName, trustDomain: TrustDomain, partition: ExportedPartition, roots }
}

function exportsByService({ Services }: IndexedExportedServiceList): RpcQueries['exportedServices']['result'] {
  const pairs = Object.entries(Services ?? {}).flatMap(([peer, list]) =>
    names({ Services: list }).map((service) => ({ peer, service })),
  )
  return Array.from(
    Map.groupBy(pairs, ({ service }) => service),
    ([service, own]) => ({ service, peers: own.map(({ peer }) => peer).sort() }),
  ).sort((a, b) => compare(a.service, b.service))
}

/** Of peerings with the same servers, the one that changed last has their current addresses. */
function dialedPeers(peerings: readonly Peering[]): DialedPeer[] {
  const byServerName = new Map<string, DialedPeer>()
  for (const peering of peerings.toSorted((a, b) => a.ModifyIndex - b.ModifyIndex)) {
    const { Name: peer, State, PeerServerName: serverName, PeerServerAddresses, ManualServerAddresses } = peering
    const addresses = (ManualServerAddresses?.length ? ManualServerAddresses : PeerServerAddresses) ?? []
    if (addresses.length > 0 && State !== DELETING && State !== TERMINATED)
      byServerName.set(serverName, {
        peer,
        serverName,
        addresses: addresses.toSorted().flatMap((text) => parsePeerAddress(text) ?? []),
      })
  }
  return [...byServerName.values()].sort((a, b) => compare(a.serverName, b.serverName))
}

export const RPC_QUERIES: { [K in keyof RpcQueries]: (args: RpcQueries[K]['args']) => Rpc<RpcQueries[K]['result']> } = {
  trustDomain: () => rpc('ConnectCA.Roots', {}, ({ TrustDomain }) => TrustDomain, { shared: true }),

  roots: () =>
    rpc('ConnectCA.Roots', {}, ({ Roots }) => (Roots ?? []).map(({ RootCert }) => RootCert), { shared: true }),

  chain: ({ service, datacenter, protocol = '', connectTimeout = 0, meshGateway = { Mode: '' } }) =>
    rpc(
      'DiscoveryChain.Get',
      {
        Name: service,
        EvaluateInDatacenter: datacenter,
        EvaluateInNamespace: 'default',
        OverrideProtocol: protocol,
        OverrideConnectTimeout: connectTimeout,
        OverrideMeshGateway: meshGateway,
      },
      ({ Chain }) => Chain,
      { ...SHARED_OPTIONAL, patterns: chainPatterns },
    ),

  instances: ({ service, datacenter, connect, filter = '' }) =>
    rpc(
      'Health.ServiceNodes',
      { ServiceName: service, Datacenter: datacenter, Connect: connect, Filter: filter },
      sorted,
      SHARED_LIST,
    ),

  meshGateways: ({ datacenter }) =>
    rpc(
      'Internal.ServiceDump',
      { Datacenter: datacenter, ServiceKind: 'mesh-gateway', UseServiceKind: true },
      sorted,
      SHARED_LIST,
    ),

  meshGatewaysSoFar: (args) => ({ ...RPC_QUERIES.meshGateways(args), initial: [] }),

  federatedGateways: () =>
    rpc('FederationState.ListMeshGateways', {}, ({ DatacenterNodes }) => DatacenterNodes ?? {}, {
      shared: true,
      fallback: {},
    }),

  datacenters: () =>
    rpc('Catalog.ListDatacenters', {}, (list) => list.toSorted(), { shared: true, pollMs: DATACENTERS_POLL_MS }),

  serviceNames: () => rpc('Catalog.ServiceList', {}, names, SHARED_LIST),

  gatewayServices: ({ gateway }) =>
    rpc('Catalog.GatewayServices', { ServiceName: gateway }, ({ Services }) => Services ?? [], SHARED_LIST),

  terminatingGateways: ({ service }) =>
    rpc('Internal.ServiceGateways', { ServiceName: service, ServiceKind: 'terminating-gateway' }, sorted, SHARED_LIST),

  preparedQuery: ({ query, datacenter }) =>
    rpc('PreparedQuery.Execute', { QueryIDOrName: query, Datacenter: datacenter, Connect: true }, sorted, {
      fallback: [],
      pollMs: PREPARED_QUERY_POLL_MS,
    }),

  serviceConfig: ({ service }) =>
    rpc(
      'ConfigEntry.ResolveServiceConfig',
      { Name: service },
      (reply): RpcQueries['serviceConfig']['result'] => ({ ...reply, Index: 0, LastContact: 0, KnownLeader: true }),
      SHARED_OPTIONAL,
    ),

  serviceDefaults: ({ service }) =>
    rpc(
      'ConfigEntry.Get',
      { Kind: 'service-defaults', Name: service },
      ({ Entry }) => Entry as EntryOf<'service-defaults'> | null,
      SHARED_OPTIONAL,
    ),

  resolvers: () =>
    rpc(
      'ConfigEntry.List',
      { Kind: 'service-resolver' },
      ({ Entries }) => (Entries ?? []) as EntryOf<'service-resolver'>[],
      SHARED_LIST,
    ),

  meshConfig: () =>
    rpc(
      'ConfigEntry.Get',
      { Kind: 'mesh', Name: MESH_NAME },
      ({ Entry }) => Entry as EntryOf<'mesh'> | null,
      SHARED_OPTIONAL,
    ),

  enabledGates: () => rpc('Internal.EnabledGates', {}, ({ Enabled }): readonly string[] => Enabled ?? [], SHARED_LIST),
  exportedServices: () => rpc('Internal.ExportedPeeredServices', {}, exportsByService, SHARED_LIST),

  hasExports: () =>
    rpc(
      'Internal.ExportedPeeredServices',
      {},
      ({ Services, ResultsFilteredByACLs }) => Object.keys(Services ?? {}).length > 0 || ResultsFilteredByACLs === true,
      { shared: true, fallback: false },
    ),

  importedServices: () =>
    rpc(
      'Internal.PeeredUpstreams',
      {},
      ({ Services }) =>
        (Services ?? [])
          .map(({ Peer, ServiceName }) => ({ peer: Peer, service: ServiceName.Name }))
          .sort((a, b) => compare(a.peer, b.peer) || compare(a.service, b.service)),
      SHARED_LIST,
    ),

  importedInstances: ({ peer, service }) =>
    rpc('Health.ServiceNodes', { ServiceName: service, PeerName: peer, Connect: true }, sorted, SHARED_LIST),

  peerBundle: ({ peer }) =>
    rpc('Peering.TrustBundleRead', { Name: peer }, ({ Bundle }) => Bundle && bundleOf(Bundle), SHARED_OPTIONAL),

  peerBundles: ({ service, all }) =>
    rpc(
      'Peering.TrustBundleListByService',
      { ServiceName: service, Kind: all ? 'mesh-gateway' : '' },
      ({ Bundles }) => Bundles.map(bundleOf).sort((a, b) => compare(a.peer, b.peer)),
      { fallback: [] },
    ),

  dialedPeers: () =>
    rpc('Peering.List', {}, ({ Peerings }): RpcQueries['dialedPeers']['result'] => dialedPeers(Peerings), {
      fallback: null,
    }),

  entry: ({ kind, name }) =>
    rpc('ConfigEntry.Get', { Kind: kind, Name: name }, ({ Entry }) => Entry, {
      fallback: null,
      patterns: (entry) => (entry ? proxyPatterns(entry) : []),
    }),

  inlineCertificate: ({ name }) =>
    rpc(
      'ConfigEntry.Get',
      { Kind: 'inline-certificate', Name: name },
      ({ Entry }) =>
        Entry?.Kind === 'inline-certificate' && closingField(Entry) === undefined
          ? { certificate: Entry.Certificate, privateKey: Entry.PrivateKey, hosts: certificateHosts(Entry.Certificate) }
          : null,
      { fallback: null },
    ),

  // No fallback: under default allow, an empty list would let everyone in.
  intentions: ({ destination }) =>
    rpc(
      'Intention.Match',
      { Match: { Type: 'destination', Entries: [{ Namespace: 'default', Name: destination }] } },
      ({ Matches }) => Matches?.[0] ?? [],
      { patterns: intentionPatterns },
    ),

  intentionUpstreams: ({ source, destinations }) =>
    rpc(
      destinations ? 'Internal.IntentionUpstreamsDestination' : 'Internal.IntentionUpstreams',
      { ServiceName: source },
      names,
      { fallback: [] },
    ),

  nodeProxies: ({ node }) =>
    rpc(
      'Catalog.NodeServiceList',
      { Node: node, MergeCentralConfig: true },
      ({ NodeServices }) =>
        new Map((NodeServices.Services ?? []).filter(({ Kind }) => Kind !== '').map((each) => [each.ID, each])),
      { shared: true },
    ),
}
