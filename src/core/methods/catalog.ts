/**
 * The methods of the catalog: defaults and refusals of a registration before it reaches the log, and the reads.
 * Source: Consul's agent/consul/catalog_endpoint.go; who may register what: its agent/consul/acl.go.
 */
import { uuidFault } from '../../base/uuid.ts'
import type {
  DeregisterRequest,
  Empty,
  IndexedServices,
  Node,
  NodeService,
  NodeSpecificRequest,
  RegisterRequest,
  ServiceNode,
} from '../../model/catalog.ts'
import { checkType } from '../../model/check-run.ts'
import type { HealthCheck } from '../../model/health.ts'
import type { Found } from '../../model/query.ts'
import { serviceFault } from '../../model/service-rules.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { quietly } from '../acl/noting.ts'
import { makeFilter, NODE_FIELDS, NODE_SERVICE_FIELDS, SERVICE_NODE_FIELDS } from '../filter/filter.ts'
import {
  addressNodes,
  type MetaFilters,
  nodeServiceList,
  nodeServices,
  nodes,
  pairs,
  satisfies,
  serviceNodes,
  services,
} from '../store/catalog/catalog-reads.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import type { Slices } from '../store/engine/slices.ts'
import { connectNodes, gatewayServices } from '../store/mesh/connect-reads.ts'
import { demandProxyOverrides, vetDeregistration, vetRegistration } from './catalog-acl.ts'
import { flagHidden, hasMeta, instanceRows, nodeReader, serviceRowReader } from './catalog-visibility.ts'
import { wantedTags } from './health.ts'
import { alsoOfPeers } from './imported.ts'
import { mergedIndex, mergedServiceNodes, mergedServices } from './merge-central.ts'
import { sortByDistance } from './near.ts'
import { demand, refused } from './refuse.ts'
import { demandServiceRead } from './stored-names.ts'
import { type MethodTable, sliced } from './table.ts'

const ANY_ADDRESS = new Set(['0.0.0.0', '::', '[::]'])
const HIDDEN_NODE: Partial<ServiceNode> = { ID: '', Address: '', Datacenter: '', TaggedAddresses: null, NodeMeta: null }
const DONE: Empty = {}

export const catalogMethods = alsoOfPeers({
  'Catalog.Register': {
    kind: 'write',
    propose(txn, args, can, env) {
      const body = registration(args, can, env.datacenter)
      vetRegistration(txn, can, body)
      if (body.Service && !env.envoyOverridesUnrestricted) demandProxyOverrides(txn, can, body.Node, body.Service)
      return { command: { type: 'Register', body } }
    },
    reply: () => DONE,
  },

  'Catalog.Deregister': {
    kind: 'write',
    propose(txn, args, can, env) {
      if (!args.Node) throw refused('Must provide node')
      vetDeregistration(txn, can, args)
      const body: DeregisterRequest = args.Datacenter ? args : { ...args, Datacenter: env.datacenter }
      return { command: { type: 'Deregister', body } }
    },
    reply: () => DONE,
  },

  'Catalog.ListDatacenters': { kind: 'act' },

  'Catalog.ListNodes': sliced<'Catalog.ListNodes'>(function* (txn, args, can) {
    const wanted = makeFilter(args.Filter, NODE_FIELDS)
    const found = yield* nodes(txn, args.NodeMetaFilters)
    const mayRead = (node: Node) => can.allowed('node', 'read', node.Node)
    if (hasMeta(args) && (yield* flagHidden(can, () => txn.prefix('nodes', ''), mayRead))) found.Nodes ??= []
    if (found.Nodes === null) return found
    if (!can.all) found.Nodes = found.Nodes.filter(mayRead)
    if (wanted !== undefined) found.Nodes = found.Nodes.filter(wanted)
    sortByDistance(txn, args, found.Nodes, (node) => node.Node)
    return found
  }),

  'Catalog.ListServices': sliced<'Catalog.ListServices'>(function* (txn, args, can) {
    if (args.PeerName) throw refused('listing service names imported from a peer is not supported')
    const wanted = makeFilter(args.Filter, SERVICE_NODE_FIELDS)
    if (can.all) return yield* services(txn, args.NodeMetaFilters, wanted)
    if (wanted !== undefined || hasMeta(args)) return yield* selectedServices(txn, can, args.NodeMetaFilters, wanted)
    const found = yield* services(txn)
    const seen: Record<string, string[]> = Object.create(null)
    for (const [name, tags] of Object.entries(found.Services)) {
      if (can.allowed('service', 'read', name)) seen[name] = tags
    }
    return { Index: found.Index, Services: seen }
  }),

  'Catalog.ServiceNodes': sliced<'Catalog.ServiceNodes'>(function* (txn, args, can) {
    if (!args.ServiceName && !args.ServiceAddress) throw refused('Must provide service name')
    if (args.Connect && !quietly(can).allowed('service', 'read', args.ServiceName)) {
      return { Index: 0, ServiceNodes: null }
    }
    const wanted = makeFilter(args.Filter, SERVICE_NODE_FIELDS)
    const meta = args.NodeMetaFilters
    const found = args.Connect
      ? connectNodes(txn, args.ServiceName, meta)
      : args.ServiceAddress
        ? addressNodes(txn, args.ServiceAddress, { meta })
        : yield* serviceNodes(txn, args.ServiceName, { tags: wantedTags(args), meta })
    const byAddress = !args.Connect && args.ServiceAddress
    if (byAddress || args.TagFilter || hasMeta(args)) {
      const candidates = () =>
        byAddress ? txn.prefix('services', '') : instanceRows(txn, args.ServiceName, args.Connect)
      if (yield* flagHidden(can, candidates, serviceRowReader(txn, can))) found.ServiceNodes ??= []
    }
    if (found.ServiceNodes === null) return found
    if (!can.all) {
      const mayReadNode = nodeReader(txn, can)
      found.ServiceNodes = found.ServiceNodes.filter(
        ({ Node, ServiceName }) => mayReadNode(Node) && can.allowed('service', 'read', ServiceName),
      )
    }
    if (args.MergeCentralConfig) {
      found.Index = mergedIndex(txn, found.Index)
      found.ServiceNodes = mergedServiceNodes(txn, found.ServiceNodes)
    }
    if (wanted !== undefined) found.ServiceNodes = found.ServiceNodes.filter(wanted)
    sortByDistance(txn, args, found.ServiceNodes, (instance) => instance.Node)
    return found
  }),

  'Catalog.NodeServices': {
    kind: 'read',
    run(txn, args, can) {
      const wanted = nodeFilter(args)
      const found = nodeServices(txn, args.Node)
      if ((can.all && wanted === undefined) || found.NodeServices === null) return found
      const { Node, Services } = found.NodeServices
      if (!can.allowed('node', 'read', Node.Node)) return { Index: found.Index, NodeServices: null }
      for (const [id, service] of Object.entries(Services)) {
        if (!can.allowed('service', 'read', service.Service) || wanted?.(service) === false) delete Services[id]
      }
      return found
    },
  },

  'Catalog.GatewayServices': {
    kind: 'read',
    run(txn, args, can) {
      demandServiceRead(txn, can, args.ServiceName)
      const found = gatewayServices(txn, args.ServiceName)
      // Real agents show their users what they get, and never get a null.
      const Services = found.Services ?? []
      if (can.all) return { ...found, Services }
      return { ...found, Services: Services.filter(({ Service }) => can.allowed('service', 'read', Service.Name)) }
    },
  },

  'Catalog.NodeServiceList': {
    kind: 'read',
    run(txn, args, can) {
      const wanted = nodeFilter(args)
      const found = nodeServiceList(txn, args.Node)
      if (args.MergeCentralConfig && found.NodeServices.Services !== null) {
        found.Index = mergedIndex(txn, found.Index)
        found.NodeServices.Services = mergedServices(txn, found.NodeServices.Services)
      }
      const { Node, Services } = found.NodeServices
      if ((can.all && wanted === undefined) || Node === null) return found
      if (!can.allowed('node', 'read', Node.Node)) {
        return { Index: found.Index, NodeServices: { Node: null, Services: null } }
      }
      const maySee = (service: NodeService) =>
        can.allowed('service', 'read', service.Service) && wanted?.(service) !== false
      const seen = Services?.filter(maySee) ?? null
      return { Index: found.Index, NodeServices: { Node, Services: seen } }
    },
  },
} satisfies Partial<MethodTable>)

function nodeFilter(args: NodeSpecificRequest): ReturnType<typeof makeFilter> {
  if (!args.Node) throw refused('Must provide node')
  return makeFilter(args.Filter, NODE_SERVICE_FIELDS)
}

/** Listing a service needs no permission for its nodes, so a filter sees a hidden node as one that has only a name. */
function* selectedServices(
  txn: ReadTxn,
  can: Authorizer,
  meta: MetaFilters,
  wanted: ReturnType<typeof makeFilter>,
): Slices<Found<IndexedServices>> {
  const required = pairs(meta)
  const mayReadNode = nodeReader(txn, required.length > 0 ? can : quietly(can))
  return yield* services(txn, null, (instance) => {
    if (!can.allowed('service', 'read', instance.ServiceName)) return false
    const seen = mayReadNode(instance.Node) ? instance : { ...instance, ...HIDDEN_NODE }
    return satisfies(seen.NodeMeta, required) && wanted?.(seen) !== false
  })
}

/** The registration as the log will hold it: checked, its defaults filled in, the single check among the others. */
function registration(args: RegisterRequest, can: Authorizer, datacenter: string): RegisterRequest {
  const parts = [args, args.Service, args.Check, ...(args.Checks ?? [])]
  if (parts.some((part) => part?.PeerName)) throw refused('cannot register requests with PeerName in them')
  if (!args.Node) throw refused('Must provide node')
  const idFault = args.ID ? uuidFault(args.ID) : undefined
  if (idFault !== undefined) throw refused(`Bad node ID: ${idFault}`)
  if (!args.Address && !args.SkipNodeUpdate) throw refused('Must provide address if SkipNodeUpdate is not set')
  const service = args.Service ? vetOwnService(args.Service, can) : null
  const checks = args.Check ? [...(args.Checks ?? []), args.Check] : (args.Checks ?? null)
  return {
    ...args,
    Datacenter: args.Datacenter || datacenter,
    Service: service,
    Check: null,
    Checks: checks === null ? null : checks.map((check) => checkOf(check, args.Node)),
  }
}

/**
 * The service as it may be stored by whoever asks. A proxy is found as an instance of the service that it stands for.
 * @throws ConsulError
 */
export function vetOwnService(asked: NodeService, can: Authorizer): NodeService {
  const service = vetService(asked)
  demand(can, 'service', 'write', service.Service)
  if (service.Kind === 'connect-proxy') demand(can, 'service', 'write', service.Proxy.DestinationServiceName)
  return service
}

/**
 * The service as it may be stored, its id filled in.
 * @throws ConsulError refused
 */
export function vetService(asked: NodeService): NodeService {
  const fault = serviceFault(asked)
  if (fault !== undefined) throw refused(fault)
  const service = asked.ID === '' && asked.Service !== '' ? { ...asked, ID: asked.Service } : asked
  if (service.ID !== '' && service.Service === '') throw refused('Must provide service name with ID')
  if (ANY_ADDRESS.has(service.Address)) throw refused('Invalid service address')
  return service
}

function checkOf(asked: HealthCheck, node: string): HealthCheck {
  return {
    ...asked,
    Node: asked.Node || node,
    CheckID: asked.CheckID || asked.Name,
    Type: asked.Type || checkType(asked.Definition),
  }
}
