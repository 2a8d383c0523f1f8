/** RPC methods used by the web UI. Source: Consul's agent/consul/internal_endpoint.go. */
import { quoteGo } from '../../../base/go-quote.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { IndexedInstances, IndexedNodeDump, NodeInfo, ServiceTopology } from '../../../model/catalog/internal.ts'
import type { Found } from '../../../model/query.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { CHECK_SERVICE_NODE_FIELDS, compileFilter, NODE_INFO_FIELDS } from '../../filter/filter.ts'
import { catalogOverview } from '../../store/catalog/catalog-overview.ts'
import { nodeDump, nodeInfo, serviceDump } from '../../store/catalog/overview.ts'
import { gatewayInstances, gatewayServices } from '../../store/mesh/connect-reads.ts'
import { matchingIntentions } from '../../store/mesh/intention.ts'
import { serviceTopology } from '../../store/mesh/topology.ts'
import { catalogOf } from '../../store/peering/imported.ts'
import { PEERING_INDEX_KEY, peeringNames } from '../../store/peering/peering.ts'
import { refused, requirePermission } from '../errors.ts'
import { mayReadIntention } from '../mesh/intention.ts'
import { authorizeServiceRead } from '../mesh/stored-names.ts'
import { type MethodTable, sliced } from '../table.ts'
import { mayReadInstance } from './health.ts'
import { importedAuthorizer, withPeerReads } from './imported.ts'

export const internalMethods = {
  ...withPeerReads({
    'Internal.NodeInfo': {
      kind: 'read',
      run: (txn, args, authorizer) => visible(nodeInfo(txn, args.Node), authorizer),
    },
  } satisfies Partial<MethodTable>),

  'Internal.NodeDump': sliced<'Internal.NodeDump'>(function* (txn, args, authorizer) {
    if (args.PeerName) throw refused(`this endpoint does not support specifying a peer: ${quoteGo(args.PeerName)}`)
    const filter = compileFilter(args.Filter, NODE_INFO_FIELDS)
    function* dumpOf(peer: string, reader: Authorizer) {
      return visible(yield* nodeDump(catalogOf(txn, peer)), reader)
    }
    const local = yield* dumpOf('', authorizer)
    let Index = Math.max(local.Index, txn.tableIndex(PEERING_INDEX_KEY))
    const imported: NodeInfo[] = []
    for (const peer of peeringNames(txn)) {
      const found = yield* dumpOf(peer, importedAuthorizer(authorizer))
      Index = Math.max(Index, found.Index)
      for (const node of found.Dump ?? []) imported.push(node)
    }
    const Dump = filter && local.Dump ? yield* filter.select(local.Dump) : local.Dump
    const ImportedDump = filter ? yield* filter.select(imported) : imported
    return { Index, Dump, ...(ImportedDump.length > 0 && { ImportedDump }) }
  }),

  'Internal.ServiceDump': sliced<'Internal.ServiceDump'>(function* (txn, args, authorizer) {
    const filter = compileFilter(args.Filter, CHECK_SERVICE_NODE_FIELDS)
    const kind = args.UseServiceKind ? (args.ServiceKind ?? '') : undefined
    function* dumpOf(peer: string, reader: Authorizer) {
      const found = yield* serviceDump(catalogOf(txn, peer), kind)
      if (found.Nodes === null || reader.all) return found
      const Nodes = found.Nodes.filter((each) => mayReadInstance(reader, each))
      return { ...found, Nodes }
    }
    const local: Found<IndexedInstances> = args.PeerName ? { Index: 0, Nodes: null } : yield* dumpOf('', authorizer)
    let Index = args.PeerName ? 0 : Math.max(local.Index, txn.tableIndex(PEERING_INDEX_KEY))
    const imported: CheckServiceNode[] = []
    for (const peer of args.PeerName ? [args.PeerName] : peeringNames(txn)) {
      const found = yield* dumpOf(peer, importedAuthorizer(authorizer))
      Index = Math.max(Index, found.Index)
      for (const node of found.Nodes ?? []) imported.push(node)
    }
    const Nodes = filter && local.Nodes ? yield* filter.select(local.Nodes) : local.Nodes
    const ImportedNodes = filter ? yield* filter.select(imported) : imported
    const gateways = authorizer.all
      ? local.Gateways
      : local.Gateways?.filter(({ Service }) => authorizer.allowed('service', 'read', Service.Name))
    return {
      Index,
      Nodes,
      ...(ImportedNodes.length > 0 && { ImportedNodes }),
      ...(gateways !== undefined && { Gateways: gateways }),
    }
  }),

  'Internal.CatalogOverview': sliced<'Internal.CatalogOverview'>(function* (txn, _args, authorizer) {
    requirePermission(authorizer, 'operator', 'read', '')
    return yield* catalogOverview(txn)
  }),

  'Internal.GatewayIntentions': {
    kind: 'read',
    run(txn, { Match }, authorizer) {
      const [gateway, ...extra] = Match?.Entries ?? []
      if (gateway === undefined || extra.length > 0) {
        throw refused(`Expected 1 gateway name, got ${gateway === undefined ? 0 : extra.length + 1}`)
      }
      authorizeServiceRead(txn, authorizer, gateway.Name)
      const { Index: listed, Services } = gatewayServices(txn, gateway.Name)
      const Entries = (Services ?? []).map(({ Service }) => ({ Namespace: gateway.Namespace, Name: Service.Name }))
      const { Index, Matches } = matchingIntentions(txn, { Type: 'destination', Entries })
      // A wildcard intention matches once per service, so deduplicate.
      const found = new Set(Matches.flatMap((rows) => rows ?? []))
      const visibleRows = [...found].filter((row) => mayReadIntention(authorizer, row))
      return { Index: Math.max(listed, Services === null ? 0 : Index), Intentions: visibleRows }
    },
  },

  'Internal.ServiceTopology': sliced<'Internal.ServiceTopology'>(function* (
    txn,
    { ServiceName, ServiceKind },
    authorizer,
  ) {
    if (ServiceName === '') throw refused('Must provide a service name')
    authorizeServiceRead(txn, authorizer, ServiceName)
    if (!TOPOLOGY_KINDS.includes(ServiceKind)) throw refused(`unsupported kind ${quoteGo(ServiceKind)}`)
    const found = yield* serviceTopology(txn, ServiceName, ServiceKind, authorizer.intentionDefaultAllow !== false)
    const visibleRows = authorizer.all ? found.ServiceTopology : visibleTopology(found.ServiceTopology, authorizer)
    return {
      Index: found.Index,
      ServiceTopology: visibleRows,
      FilteredByACLs: instanceCount(visibleRows) < instanceCount(found.ServiceTopology),
    }
  }),

  'Internal.GatewayServiceDump': {
    kind: 'read',
    run(txn, args, authorizer) {
      if (args.ServiceName === '') throw refused('Must provide gateway name')
      authorizeServiceRead(txn, authorizer, args.ServiceName)
      const found = gatewayInstances(txn, args.ServiceName)
      if (authorizer.all || found.Dump === null) return found
      const visibleRows = found.Dump.filter(
        ({ Node, Service, GatewayService }) =>
          (Node === null || authorizer.allowed('node', 'read', Node.Node)) &&
          // The gateway's entry may spell the name in another case than the instance.
          (Service === null || authorizer.allowed('service', 'read', Service.Service)) &&
          authorizer.allowed('service', 'read', GatewayService?.Service.Name ?? ''),
      )
      return { Index: found.Index, Dump: visibleRows }
    },
  },
} satisfies Partial<MethodTable>

const TOPOLOGY_KINDS: readonly string[] = ['', 'ingress-gateway', 'api-gateway']

/** Removes unreadable services, including their names in the decision and source maps. */
function visibleTopology(all: ServiceTopology, authorizer: Authorizer): ServiceTopology {
  const instances = (list: CheckServiceNode[] | null) =>
    list?.filter((each) => mayReadInstance(authorizer, each)) ?? null
  const named = <T>(byName: Record<string, T> | null) =>
    Object.fromEntries(Object.entries(byName ?? {}).filter(([name]) => authorizer.allowed('service', 'read', name)))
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

function visible(found: Found<IndexedNodeDump>, authorizer: Authorizer): Found<IndexedNodeDump> {
  if (authorizer.all || found.Dump === null) return found
  const nodes = found.Dump.filter(({ Node }) => authorizer.allowed('node', 'read', Node))
  const Dump = nodes.map((info) => ({
    ...info,
    Services: info.Services?.filter(({ Service }) => authorizer.allowed('service', 'read', Service)) ?? null,
    Checks:
      info.Checks?.filter(
        ({ ServiceName }) => ServiceName === '' || authorizer.allowed('service', 'read', ServiceName),
      ) ?? null,
  }))
  return { Index: found.Index, Dump }
}
