/** The methods behind the web UI. Source: Consul's agent/consul/internal_endpoint.go. */
import { quoteGo } from '../../base/go-quote.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import type { IndexedInstances, IndexedNodeDump, NodeInfo, ServiceTopology } from '../../model/internal.ts'
import type { Found } from '../../model/query.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { CHECK_SERVICE_NODE_FIELDS, makeFilter, NODE_INFO_FIELDS } from '../filter/filter.ts'
import { catalogOverview } from '../store/catalog/catalog-overview.ts'
import { nodeDump, nodeInfo, serviceDump } from '../store/catalog/overview.ts'
import { gatewayInstances, gatewayServices } from '../store/mesh/connect-reads.ts'
import { matchingIntentions } from '../store/mesh/intention.ts'
import { serviceTopology } from '../store/mesh/topology.ts'
import { catalogOf } from '../store/peering/imported.ts'
import { PEERING_COUNTER, peeringNames } from '../store/peering/peering.ts'
import { mayReadInstance } from './health.ts'
import { alsoOfPeers, rightsToImported } from './imported.ts'
import { mayReadIntention } from './intention.ts'
import { demand, refused } from './refuse.ts'
import { demandServiceRead } from './stored-names.ts'
import { type MethodTable, sliced } from './table.ts'

export const internalMethods = {
  ...alsoOfPeers({
    'Internal.NodeInfo': { kind: 'read', run: (txn, args, can) => visible(nodeInfo(txn, args.Node), can) },
  } satisfies Partial<MethodTable>),

  'Internal.NodeDump': sliced<'Internal.NodeDump'>(function* (txn, args, can) {
    if (args.PeerName) throw refused(`this endpoint does not support specifying a peer: ${quoteGo(args.PeerName)}`)
    const wanted = makeFilter(args.Filter, NODE_INFO_FIELDS)
    function* dumpOf(peer: string, rights: Authorizer) {
      const found = visible(yield* nodeDump(catalogOf(txn, peer)), rights)
      if (wanted !== undefined && found.Dump !== null) found.Dump = found.Dump.filter(wanted)
      return found
    }
    const own = yield* dumpOf('', can)
    let Index = Math.max(own.Index, txn.counter(PEERING_COUNTER))
    const ImportedDump: NodeInfo[] = []
    for (const peer of peeringNames(txn)) {
      const found = yield* dumpOf(peer, rightsToImported(can))
      Index = Math.max(Index, found.Index)
      for (const node of found.Dump ?? []) ImportedDump.push(node)
    }
    return { Index, Dump: own.Dump, ...(ImportedDump.length > 0 && { ImportedDump }) }
  }),

  'Internal.ServiceDump': sliced<'Internal.ServiceDump'>(function* (txn, args, can) {
    const wanted = makeFilter(args.Filter, CHECK_SERVICE_NODE_FIELDS)
    const kind = args.UseServiceKind ? (args.ServiceKind ?? '') : undefined
    function* dumpOf(peer: string, rights: Authorizer) {
      const found = yield* serviceDump(catalogOf(txn, peer), kind)
      if (found.Nodes === null || (rights.all && wanted === undefined)) return found
      const Nodes = found.Nodes.filter((each) => mayReadInstance(rights, each) && wanted?.(each) !== false)
      return { ...found, Nodes }
    }
    const own: Found<IndexedInstances> = args.PeerName ? { Index: 0, Nodes: null } : yield* dumpOf('', can)
    let Index = args.PeerName ? 0 : Math.max(own.Index, txn.counter(PEERING_COUNTER))
    const ImportedNodes: CheckServiceNode[] = []
    for (const peer of args.PeerName ? [args.PeerName] : peeringNames(txn)) {
      const found = yield* dumpOf(peer, rightsToImported(can))
      Index = Math.max(Index, found.Index)
      for (const node of found.Nodes ?? []) ImportedNodes.push(node)
    }
    const shown = can.all
      ? own.Gateways
      : own.Gateways?.filter(({ Service }) => can.allowed('service', 'read', Service.Name))
    return {
      ...{ Index, Nodes: own.Nodes },
      ...(ImportedNodes.length > 0 && { ImportedNodes }),
      ...(shown !== undefined && { Gateways: shown }),
    }
  }),

  'Internal.CatalogOverview': sliced<'Internal.CatalogOverview'>(function* (txn, _args, can) {
    demand(can, 'operator', 'read', '')
    return yield* catalogOverview(txn)
  }),

  'Internal.GatewayIntentions': {
    kind: 'read',
    run(txn, { Match }, can) {
      const [gateway, ...more] = Match?.Entries ?? []
      if (gateway === undefined || more.length > 0) {
        throw refused(`Expected 1 gateway name, got ${gateway === undefined ? 0 : more.length + 1}`)
      }
      demandServiceRead(txn, can, gateway.Name)
      const { Index: listed, Services } = gatewayServices(txn, gateway.Name)
      const Entries = (Services ?? []).map(({ Service }) => ({ Namespace: gateway.Namespace, Name: Service.Name }))
      const { Index, Matches } = matchingIntentions(txn, { Type: 'destination', Entries })
      // One that means every service is found once for each.
      const found = new Set(Matches.flatMap((rows) => rows ?? []))
      const seen = [...found].filter((row) => mayReadIntention(can, row))
      return { Index: Math.max(listed, Services === null ? 0 : Index), Intentions: seen }
    },
  },

  'Internal.ServiceTopology': sliced<'Internal.ServiceTopology'>(function* (txn, { ServiceName, ServiceKind }, can) {
    if (ServiceName === '') throw refused('Must provide a service name')
    demandServiceRead(txn, can, ServiceName)
    if (!TOPOLOGY_KINDS.includes(ServiceKind)) throw refused(`unsupported kind ${quoteGo(ServiceKind)}`)
    const found = yield* serviceTopology(txn, ServiceName, ServiceKind, can.connects !== false)
    const seen = can.all ? found.ServiceTopology : seenTopology(found.ServiceTopology, can)
    return {
      Index: found.Index,
      ServiceTopology: seen,
      FilteredByACLs: instanceCount(seen) < instanceCount(found.ServiceTopology),
    }
  }),

  'Internal.GatewayServiceDump': {
    kind: 'read',
    run(txn, args, can) {
      if (args.ServiceName === '') throw refused('Must provide gateway name')
      demandServiceRead(txn, can, args.ServiceName)
      const found = gatewayInstances(txn, args.ServiceName)
      if (can.all || found.Dump === null) return found
      const seen = found.Dump.filter(
        ({ Node, GatewayService }) =>
          (Node === null || can.allowed('node', 'read', Node.Node)) &&
          can.allowed('service', 'read', GatewayService?.Service.Name ?? ''),
      )
      return { Index: found.Index, Dump: seen }
    },
  },
} satisfies Partial<MethodTable>

const TOPOLOGY_KINDS: readonly string[] = ['', 'ingress-gateway', 'api-gateway']

/** Not even the names of others are told. */
function seenTopology(all: ServiceTopology, can: Authorizer): ServiceTopology {
  const instances = (list: CheckServiceNode[] | null) => list?.filter((each) => mayReadInstance(can, each)) ?? null
  const named = <T>(byName: Record<string, T> | null) =>
    Object.fromEntries(Object.entries(byName ?? {}).filter(([name]) => can.allowed('service', 'read', name)))
  return {
    ...all,
    Upstreams: instances(all.Upstreams),
    Downstreams: instances(all.Downstreams),
    UpstreamDecisions: named(all.UpstreamDecisions),
    DownstreamDecisions: named(all.DownstreamDecisions),
    UpstreamSources: named(all.UpstreamSources),
    DownstreamSources: named(all.DownstreamSources),
  }
}

function instanceCount({ Upstreams, Downstreams }: ServiceTopology): number {
  return (Upstreams?.length ?? 0) + (Downstreams?.length ?? 0)
}

function visible(found: Found<IndexedNodeDump>, can: Authorizer): Found<IndexedNodeDump> {
  if (can.all || found.Dump === null) return found
  const nodes = found.Dump.filter(({ Node }) => can.allowed('node', 'read', Node))
  const Dump = nodes.map((info) => ({
    ...info,
    Services: info.Services?.filter(({ Service }) => can.allowed('service', 'read', Service)) ?? null,
    Checks:
      info.Checks?.filter(({ ServiceName }) => ServiceName === '' || can.allowed('service', 'read', ServiceName)) ??
      null,
  }))
  return { Index: found.Index, Dump }
}
