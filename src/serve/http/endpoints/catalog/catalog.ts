/** `/v1/catalog/…`: the nodes and services of the catalog (agent/catalog_endpoint.go). */

import type { HttpResponse } from '../../../../host/host.ts'
import type {
  IndexedNodeServiceList,
  IndexedNodeServices,
  IndexedServiceNodes,
  IndexedServices,
  Node,
} from '../../../../model/catalog/catalog.ts'
import { requestOrigin } from '../../../../model/catalog/origin.ts'
import { sentBy } from '../../../../model/catalog/sender.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import { atDepth, type Depth, inside, jsonObject, jsonTexts, sortedKeys } from '../../../../wire/json/json.ts'
import { gatewayServiceJson } from '../../../../wire/json/mesh.ts'
import { nodeJson, nodeServiceJson, serviceNodeJson } from '../../../../wire/json/rows.ts'
import { decodeDeregister, decodeRegister } from '../../decode/bodies.ts'
import { BodyCache } from '../../framework/cached-body.ts'
import { HttpError } from '../../framework/errors.ts'
import {
  bodyWithMeta,
  json,
  jsonCompact,
  jsonWithMeta,
  type RpcExchange,
  refuseNamespace,
  refusePartition,
} from '../../framework/exchange.ts'
import {
  COLLECTION,
  type Collection,
  documentWithMeta,
  fieldJson,
  listWithMeta,
  withCollection,
} from '../../framework/lists.ts'
import {
  consistencyOf,
  type ReadOptions,
  readCacheControl,
  readConsistency,
  readFilter,
  readMerging,
  readMetaFilter,
  readOptions,
  readPeer,
  readSource,
  token,
} from '../../framework/options.ts'
import { callCached, callCatalog, callRpc } from '../../framework/read.ts'
import { translateNodes, translateServiceNodes, translateServices } from '../../framework/translate.ts'

export async function register(exchange: RpcExchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = await decodeRegister(exchange)
  args.Datacenter ||= exchange.backend.self.datacenter
  args.Token = token(exchange)
  await exchange.call('Catalog.Register', { ...args, ...sentBy('api-client') })
  return json(exchange, 'true')
}

export async function deregister(exchange: RpcExchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = await decodeDeregister(exchange)
  args.Datacenter ||= exchange.backend.self.datacenter
  args.Token = token(exchange)
  await exchange.call('Catalog.Deregister', { ...args, Origin: requestOrigin(exchange.request.remote.host) })
  return json(exchange, 'true')
}

export function datacenters(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const options: ReadOptions = {}
  readConsistency(exchange, options)
  const cacheControl = exchange.request.header('cache-control')
  if (cacheControl !== undefined) readCacheControl(cacheControl, options)
  const respond = (_: RpcExchange, reply: string[]) => jsonCompact(exchange, jsonTexts(reply))
  const uncached = () => callRpc(exchange, 'Catalog.ListDatacenters', options, respond)
  return callCached(exchange, 'Catalog.ListDatacenters', options, uncached, respond)
}

export function nodes(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  refusePartition(exchange)
  const args = {
    ...readOptions(exchange),
    NodeMetaFilters: readMetaFilter(exchange),
    Source: readSource(exchange),
    ...readFilter(exchange),
    ...readPeer(exchange),
  }
  return callCatalog(exchange, 'Catalog.ListNodes', args, (_, reply, options) => {
    const rows = translateNodes(exchange, args.Datacenter, reply.Nodes ?? [])
    return listWithMeta(exchange, reply, rows, nodeJson, consistencyOf(options))
  })
}

export function services(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = {
    ...readOptions(exchange),
    NodeMetaFilters: readMetaFilter(exchange),
    ...readFilter(exchange),
    ...readPeer(exchange),
  }
  const respond = (_: RpcExchange, reply: IndexedServices, options: QueryOptions = args) => {
    return servicesResponse(reply, exchange.depth, consistencyOf(options))
  }
  const uncached = () => callCatalog(exchange, 'Catalog.ListServices', args, respond)
  return callCached(exchange, 'Catalog.ListServices', args, uncached, respond)
}

/** The last encoded body of a service list, shared by all responses until a service changes. */
const bodyCache = new BodyCache<object>()

function servicesResponse(reply: IndexedServices, depth: Depth, consistency: string): HttpResponse {
  const services = reply.Services
  const cached = bodyCache.get(services, undefined, depth)
  if (cached !== undefined) return bodyWithMeta(reply, cached, consistency)
  const encode = (name: string, at: Depth) => fieldJson(name, atDepth(jsonTexts(services[name]), at), at)
  return withCollection(
    () => COLLECTION,
    { brackets: '{}', items: sortedKeys(services), encode, depth },
    (body) => {
      // Only immutable lists can be cached.
      const isCached = typeof body === 'string' && Object.isFrozen(services)
      return bodyWithMeta(reply, isCached ? bodyCache.set(services, undefined, depth, body) : body, consistency)
    },
  )
}

/** Lists the instances that accept mesh connections for a service. */
export function connectNodes(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  return serviceNodes(exchange, true)
}

export function gatewayServices(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = { ...readOptions(exchange), ServiceName: exchange.rest }
  if (exchange.rest === '') throw new HttpError(400, 'Missing gateway name')
  return callCatalog(exchange, 'Catalog.GatewayServices', args, (_, reply, options) => {
    return listWithMeta(exchange, reply, reply.Services ?? [], gatewayServiceJson, consistencyOf(options))
  })
}

export function serviceNodes(exchange: RpcExchange, connect = false): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const { params, rest } = exchange
  const args = {
    ...readOptions(exchange),
    NodeMetaFilters: readMetaFilter(exchange),
    Source: readSource(exchange),
    ServiceName: rest,
    ServiceTags: params.has('tag') ? params.all('tag') : null,
    TagFilter: params.has('tag'),
    Connect: connect,
    ...readMerging(exchange),
    ...readFilter(exchange),
    ...readPeer(exchange),
  }
  if (rest === '') throw new HttpError(400, 'Missing service name')
  const respond = (_: RpcExchange, reply: IndexedServiceNodes, options: QueryOptions = args) => {
    const rows = translateServiceNodes(exchange, args.Datacenter, reply.ServiceNodes ?? [])
    return listWithMeta(exchange, reply, rows, serviceNodeJson, consistencyOf(options))
  }
  const uncached = () => callCatalog(exchange, 'Catalog.ServiceNodes', args, respond)
  return callCached(exchange, 'Catalog.ServiceNodes', args, uncached, respond)
}

export function nodeServices(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const args = nodeArgs(exchange)
  return callCatalog(exchange, 'Catalog.NodeServices', args, (_, reply, options) =>
    servicesByName(exchange, reply, args.Datacenter, consistencyOf(options)),
  )
}

export function nodeServiceList(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...nodeArgs(exchange), ...readMerging(exchange) }
  return callCatalog(exchange, 'Catalog.NodeServiceList', args, (_, reply, options) =>
    servicesInOrder(exchange, reply, args.Datacenter, consistencyOf(options)),
  )
}

function nodeArgs(exchange: RpcExchange): ReadOptions & { Node: string } {
  refuseNamespace(exchange)
  const args = { ...readOptions(exchange), Node: exchange.rest, ...readFilter(exchange), ...readPeer(exchange) }
  if (exchange.rest === '') throw new HttpError(400, 'Missing node name')
  return args
}

function servicesByName(
  exchange: RpcExchange,
  reply: IndexedNodeServices,
  datacenter: string | undefined,
  consistency: string,
): HttpResponse {
  if (reply.NodeServices === null) return jsonWithMeta(exchange, reply, 'null', consistency)
  const { Node, Services } = reply.NodeServices
  const encode = (id: string, depth: Depth) =>
    fieldJson(id, nodeServiceJson(translateServices(exchange, datacenter, [Services[id]!])[0]!, depth), depth)
  const byId: Collection<string> = {
    brackets: '{}',
    items: sortedKeys(Services),
    encode,
    depth: inside(exchange.depth),
  }
  const document = () => nodeDocument(exchange, datacenter, Node, COLLECTION)
  return withCollection(document, byId, (body) => bodyWithMeta(reply, body, consistency))
}

function servicesInOrder(
  exchange: RpcExchange,
  reply: IndexedNodeServiceList,
  datacenter: string | undefined,
  consistency: string,
): HttpResponse {
  const { Node, Services } = reply.NodeServices
  if (Services === null)
    return documentWithMeta(exchange, reply, () => nodeDocument(exchange, datacenter, Node, 'null'), consistency)
  const items = translateServices(exchange, datacenter, Services)
  return withCollection(
    () => nodeDocument(exchange, datacenter, Node, COLLECTION),
    { brackets: '[]', items, encode: nodeServiceJson, depth: inside(exchange.depth) },
    (body) => bodyWithMeta(reply, body, consistency),
  )
}

function nodeDocument(
  exchange: RpcExchange,
  datacenter: string | undefined,
  node: Node | null,
  services: string,
): string {
  const json = node && nodeJson(translateNodes(exchange, datacenter, [node])[0]!, inside(exchange.depth))
  return jsonObject(['Node', json ?? 'null', 'Services', services], exchange.depth)
}
