/**
 * Catalog RPC methods: validation and defaults of a registration before it is proposed, and the reads. Source: Consul's
 * agent/consul/catalog_endpoint.go, and agent/consul/acl.go for authorization.
 */

import { REGISTERED_CHECKS_MAX } from '../../../base/limits/table.ts'
import type { Slices } from '../../../base/slices.ts'
import { uuidError } from '../../../base/uuid.ts'
import type {
  DeregisterRequest,
  Empty,
  IndexedNodeServices,
  Node,
  NodeService,
  NodeSpecificRequest,
  RegisterRequest,
} from '../../../model/catalog/catalog.ts'
import { checkType } from '../../../model/catalog/check-settings.ts'
import { isDrainMirror } from '../../../model/catalog/drain-check.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import { withDefaultPort } from '../../../model/catalog/service-ports.ts'
import { type ServiceAllowance, serviceError } from '../../../model/catalog/service-rules.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Found } from '../../../model/query.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { untracked } from '../../acl/denial-tracker.ts'
import {
  compileFilter,
  type Filter,
  NODE_FIELDS,
  NODE_SERVICE_FIELDS,
  SERVICE_NODE_FIELDS,
} from '../../filter/filter.ts'
import { addressNodes, nodeServiceList, nodes, serviceNodes, servicesById } from '../../store/catalog/catalog-reads.ts'
import { drainHolding } from '../../store/catalog/drain-records.ts'
import { overwriteOps } from '../../store/catalog/overwrite.ts'
import { serviceAllowance } from '../../store/catalog/stored-nesting.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { filterRows } from '../../store/engine/slices.ts'
import { nodeAddressPrefix, nodeDomainPrefix, nodeKey } from '../../store/engine/tables.ts'
import { anyGatewayServices, connectNodes } from '../../store/mesh/connect-reads.ts'
import { readIndex } from '../../store/read-indexes.ts'
import { refused, requirePermission } from '../errors.ts'
import { authorizeServiceRead } from '../mesh/stored-names.ts'
import { type Env, type MethodTable, sliced } from '../table.ts'
import { authorizeNode, authorizeProxyOverrides, vetDeregistration, vetRegistration } from './acl.ts'
import { wantedTags } from './health.ts'
import { withPeerReads } from './imported.ts'
import { mergedIndex, mergedServiceNodes, mergedServices } from './merge-central.ts'
import { sortByDistance } from './near.ts'
import { withProbedStatus } from './probed-status.ts'
import { limitCheck, limitName, NodeGrowth, TagCopies } from './repetition-limits.ts'
import { serviceList } from './service-list.ts'
import { updateCheck } from './update-check.ts'
import { flagHidden, hasMeta, instanceRows, nodeReader, readsAll, serviceRowReader } from './visibility.ts'

const ANY_ADDRESS = new Set(['0.0.0.0', '::', '[::]'])
const DONE: Empty = {}

export const catalogMethods = withPeerReads({
  'Catalog.Register': {
    kind: 'write',
    propose(txn, args, authorizer, env) {
      const body = withProbedStatus(txn, registration(txn, args, authorizer, env.datacenter), env)
      vetRegistration(txn, authorizer, body)
      limitRepetition(txn, body, env)
      if (body.Service && !env.envoyOverridesUnrestricted)
        authorizeProxyOverrides(txn, authorizer, body.Node, body.Service)
      const Ops = overwriteOps(txn, body)
      const onProposed = () => env.registering?.(body.Checks ?? [])
      if (Ops === undefined) return { command: { type: 'Register', body }, onProposed }
      return { command: { type: 'Txn', body: { Datacenter: body.Datacenter, Ops } }, onProposed }
    },
    reply(result) {
      const error = result.kind === 'txn' ? result.response.Errors?.[0] : undefined
      if (error !== undefined) throw refused(error.What)
      return DONE
    },
  },

  'Catalog.Deregister': {
    kind: 'write',
    propose(txn, args, authorizer, env) {
      if (!args.Node) throw refused('Must provide node')
      vetDeregistration(txn, authorizer, args)
      // Consul's agents delete every check that they do not know at each full sync, and repeat a sync that fails.
      if (!args.ServiceID && drainHolding(txn, { ...args, CheckID: args.CheckID ?? '' })) return { response: DONE }
      const body: DeregisterRequest = args.Datacenter ? args : { ...args, Datacenter: env.datacenter }
      return { command: { type: 'Deregister', body } }
    },
    reply: () => DONE,
  },

  'Catalog.UpdateCheck': updateCheck,

  'Catalog.ListDatacenters': { kind: 'handler' },

  'Catalog.ListNodes': sliced<'Catalog.ListNodes'>(function* (txn, args, authorizer) {
    const filter = compileFilter(args.Filter, NODE_FIELDS)
    const candidates = filter && !hasMeta(args) ? indexedNodes(txn, filter) : undefined
    const found = yield* nodes(txn, args.NodeMetaFilters, candidates)
    const mayRead = (node: Node) => authorizer.allowed('node', 'read', node.Node)
    const mayMissHidden = (hasMeta(args) || candidates !== undefined) && !readsAll(authorizer, 'node')
    if (mayMissHidden && (yield* flagHidden(authorizer, () => txn.prefix('nodes', ''), mayRead))) found.Nodes ??= []
    // The list is nil only if there was nothing to filter.
    if (candidates !== undefined && hasNodes(txn)) found.Nodes ??= []
    if (found.Nodes === null) return found
    if (!authorizer.all) found.Nodes = yield* filterRows(found.Nodes, mayRead)
    if (filter !== undefined) found.Nodes = yield* filter.select(found.Nodes)
    if (args.Source?.Node) yield* sortByDistance(txn, args, found.Nodes, (node) => node.Node)
    return found
  }),

  'Catalog.ListServices': serviceList,

  'Catalog.ServiceNodes': sliced<'Catalog.ServiceNodes'>(function* (txn, args, authorizer) {
    if (!args.ServiceName && !args.ServiceAddress) throw refused('Must provide service name')
    if (args.Connect && !untracked(authorizer).allowed('service', 'read', args.ServiceName)) {
      return { Index: 0, ServiceNodes: null }
    }
    const filter = compileFilter(args.Filter, SERVICE_NODE_FIELDS)
    const meta = args.NodeMetaFilters
    const found = args.Connect
      ? yield* connectNodes(txn, args.ServiceName, meta)
      : args.ServiceAddress
        ? yield* addressNodes(txn, args.ServiceAddress, { meta })
        : yield* serviceNodes(txn, args.ServiceName, { tags: wantedTags(args), meta })
    const byAddress = !args.Connect && args.ServiceAddress
    if (byAddress || args.TagFilter || hasMeta(args)) {
      const candidates = () =>
        byAddress ? txn.prefix('services', '') : instanceRows(txn, args.ServiceName, args.Connect)
      if (yield* flagHidden(authorizer, candidates, serviceRowReader(txn, authorizer))) found.ServiceNodes ??= []
    }
    if (found.ServiceNodes === null) return found
    if (!authorizer.all) {
      const mayReadNode = nodeReader(txn, authorizer)
      found.ServiceNodes = yield* filterRows(
        found.ServiceNodes,
        ({ Node, ServiceName }) => mayReadNode(Node) && authorizer.allowed('service', 'read', ServiceName),
      )
    }
    if (args.MergeCentralConfig) {
      found.Index = mergedIndex(txn, found.Index)
      found.ServiceNodes = yield* mergedServiceNodes(txn, found.ServiceNodes)
    }
    if (filter !== undefined) found.ServiceNodes = yield* filter.select(found.ServiceNodes)
    if (args.Source?.Node) yield* sortByDistance(txn, args, found.ServiceNodes, (instance) => instance.Node)
    return found
  }),

  'Catalog.NodeServices': sliced<'Catalog.NodeServices'>(function* (txn, args, authorizer) {
    const filter = nodeFilter(args)
    const { Index, NodeServices: list } = yield* nodeServiceList(txn, args.Node)
    const { Node } = list
    if (Node === null || !authorizer.allowed('node', 'read', Node.Node))
      return missingNode(txn, authorizer, args.Node, Index)
    if (authorizer.all && filter === undefined) return yield* servicesById({ Index, NodeServices: list })
    const Services = yield* visibleServices(list.Services ?? [], authorizer, filter)
    return yield* servicesById({ Index, NodeServices: { Node, Services } })
  }),

  'Catalog.GatewayServices': {
    kind: 'read',
    run(txn, args, authorizer) {
      authorizeServiceRead(txn, authorizer, args.ServiceName)
      const found = anyGatewayServices(txn, args.ServiceName)
      // Consul agents pass this list on to HTTP clients, which never get null.
      const Services = found.Services ?? []
      if (authorizer.all) return { ...found, Services }
      return {
        ...found,
        Services: Services.filter(({ Service }) => authorizer.allowed('service', 'read', Service.Name)),
      }
    },
  },

  'Catalog.NodeServiceList': sliced<'Catalog.NodeServiceList'>(function* (txn, args, authorizer) {
    const filter = nodeFilter(args)
    const found = yield* nodeServiceList(txn, args.Node)
    if (args.MergeCentralConfig && found.NodeServices.Services !== null) {
      found.Index = mergedIndex(txn, found.Index)
      found.NodeServices.Services = yield* mergedServices(txn, found.NodeServices.Services)
    }
    const { Node, Services } = found.NodeServices
    if ((authorizer.all && filter === undefined) || Node === null) return found
    if (!authorizer.allowed('node', 'read', Node.Node)) {
      return { Index: found.Index, NodeServices: { Node: null, Services: null } }
    }
    const shown = Services && (yield* visibleServices(Services, authorizer, filter))
    return { Index: found.Index, NodeServices: { Node, Services: shown } }
  }),
} satisfies Partial<MethodTable>)

/** The only nodes that can match a filter on their name or address. */
function indexedNodes(txn: ReadTxn, filter: Filter): Iterable<Node> | undefined {
  const [name, address] = [filter.requiredValue('Node'), filter.requiredValue('Address')]
  if (name !== undefined) return [txn.get('nodes', nodeKey(name)) ?? []].flat()
  return address === undefined ? undefined : txn.by('nodes-by-address', nodeAddressPrefix(address))
}

const hasNodes = (txn: ReadTxn): boolean => !txn.prefix('nodes', '')[Symbol.iterator]().next().done

/** The nodes that one read examines for a readable one. */
const NODES_BELOW_MAX = 1_000

/** Tells DNS whether the name is the parent of a readable node's. It is the same for a hidden node as for none. */
function missingNode(txn: ReadTxn, authorizer: Authorizer, name: string, index: number): Found<IndexedNodeServices> {
  const Index = Math.max(index, readIndex(txn, 'nodes below', name))
  let left = NODES_BELOW_MAX
  for (const node of txn.by('nodes-by-domain', nodeDomainPrefix(name))) {
    if (untracked(authorizer).allowed('node', 'read', node.Node))
      return { Index, NodeServices: null, HasNodesBelow: true }
    if (--left === 0) break
  }
  return { Index, NodeServices: null }
}

function* visibleServices(
  all: readonly NodeService[],
  authorizer: Authorizer,
  filter: Filter | undefined,
): Slices<NodeService[]> {
  const readable = yield* filterRows(all, ({ Service }) => authorizer.allowed('service', 'read', Service))
  return filter === undefined ? readable : yield* filter.select(readable)
}

function nodeFilter(args: NodeSpecificRequest): Filter | undefined {
  if (!args.Node) throw refused('Must provide node')
  return compileFilter(args.Filter, NODE_SERVICE_FIELDS)
}

/** Validates a registration, fills in its defaults and merges `Check` into `Checks`, as the log stores it. */
function registration(
  txn: ReadTxn,
  args: RegisterRequest,
  authorizer: Authorizer,
  datacenter: string,
): RegisterRequest {
  if ((args.Checks?.length ?? 0) > REGISTERED_CHECKS_MAX)
    throw new ConsulError('too-large', `Registration too large: it has more than ${REGISTERED_CHECKS_MAX} checks`)
  const parts = [args, args.Service, args.Check, ...(args.Checks ?? [])]
  if (parts.some((part) => part?.PeerName)) throw refused('cannot register requests with PeerName in them')
  if (!args.Node) throw refused('Must provide node')
  limitName('Node name', args.Node)
  const idError = args.ID ? uuidError(args.ID) : undefined
  if (idError !== undefined) throw refused(`Bad node ID: ${idError}`)
  if (!args.Address && !args.SkipNodeUpdate) throw refused('Must provide address if SkipNodeUpdate is not set')
  const service = args.Service ? authorizeService(txn, args.Node, args.Service, authorizer) : null
  const checks = args.Check ? [...(args.Checks ?? []), args.Check] : (args.Checks ?? null)
  return {
    ...args,
    Datacenter: args.Datacenter || datacenter,
    Service: service,
    Check: null,
    // A caller that writes back what it has read sends the checks of drains too.
    Checks:
      checks
        ?.map((check) => checkOf(check, args.Node))
        .filter((check) => !drainHolding(txn, check) && !isDrainMirror(check)) ?? null,
  }
}

export function limitRepetition(txn: ReadTxn, { Node, Service, Checks }: RegisterRequest, env: Env): void {
  const growth = new NodeGrowth(txn, env.limits)
  if (Service) growth.setService(Node, Service)
  for (const check of Checks ?? []) growth.setCheck(check)
  growth.limit()
  if (!Checks?.length) return
  const copies = new TagCopies(txn, 'Registration')
  if (Service) copies.setService(Node, Service)
  for (const check of Checks) {
    limitCheck(txn, check)
    copies.setCheck(check)
  }
}

/**
 * Validates and authorizes a service. A proxy also needs write access to its destination, because it is discovered as
 * an instance of that service.
 * @throws ConsulError
 */
export function authorizeService(
  txn: ReadTxn,
  node: string,
  requested: NodeService,
  authorizer: Authorizer,
): NodeService {
  const service = vetService(requested, serviceAllowance(txn, node, requested))
  requirePermission(authorizer, 'service', 'write', service.Service)
  // The store's keys end an ID with this character, so the checks would count for the node or for another service.
  if (service.ID.includes('\0')) authorizeNode(txn, authorizer, node)
  if (service.Kind === 'connect-proxy')
    requirePermission(authorizer, 'service', 'write', service.Proxy.DestinationServiceName)
  return service
}

/**
 * Validates a service and defaults its ID to its name and its port to the default of its named ports.
 * @throws ConsulError refused
 */
export function vetService(given: NodeService, allowance?: ServiceAllowance): NodeService {
  const problem = serviceError(given, allowance)
  if (problem !== undefined) throw refused(problem)
  const requested = withDefaultPort(given)
  const service = requested.ID === '' && requested.Service !== '' ? { ...requested, ID: requested.Service } : requested
  if (service.Service === '') throw refused(`Must provide service name${service.ID === '' ? '' : ' with ID'}`)
  if (ANY_ADDRESS.has(service.Address)) throw refused('Invalid service address')
  return service
}

function checkOf(requested: HealthCheck, node: string): HealthCheck {
  return {
    ...requested,
    Node: requested.Node || node,
    CheckID: requested.CheckID || requested.Name,
    Type: requested.Type || checkType(requested.Definition),
  }
}
