/** `/v1/catalog/…`: the nodes and services of the catalog (agent/catalog_endpoint.go). */
import type { HttpResponse } from '../../../../host/host.ts'
import type {
  IndexedNodeServiceList,
  IndexedNodeServices,
  IndexedServiceNodes,
  IndexedServices,
} from '../../../../model/catalog/catalog.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import {
  atDepth,
  type Depth,
  inside,
  jsonArray,
  jsonMap,
  jsonObject,
  jsonTexts,
  sortedKeys,
} from '../../../../wire/json/json.ts'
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
import { listWithMeta } from '../../framework/lists.ts'
import {
  consistencyOf,
  type ReadOptions,
  readCacheControl,
  readConsistency,
  readFilter,
  readMerging,
  readMetaFilter,
  readOptions,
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
  await exchange.backend.call('Catalog.Register', args)
  return json(exchange, 'true')
}

export async function deregister(exchange: RpcExchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = await decodeDeregister(exchange)
  args.Datacenter ||= exchange.backend.self.datacenter
  args.Token = token(exchange)
  await exchange.backend.call('Catalog.Deregister', args)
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
  }
  return callCatalog(exchange, 'Catalog.ListNodes', args, (_, reply, options) => {
    const rows = translateNodes(exchange, args.Datacenter, reply.Nodes ?? [])
    return listWithMeta(exchange, reply, rows, nodeJson, consistencyOf(options))
  })
}

export function services(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = { ...readOptions(exchange), NodeMetaFilters: readMetaFilter(exchange), ...readFilter(exchange) }
  const respond = (_: RpcExchange, reply: IndexedServices, options: QueryOptions = args) => {
    return bodyWithMeta(reply, servicesBody(reply.Services, exchange.depth), consistencyOf(options))
  }
  const uncached = () => callCatalog(exchange, 'Catalog.ListServices', args, respond)
  return callCached(exchange, 'Catalog.ListServices', args, uncached, respond)
}

/** The last encoded body of a service list, shared by all responses until a service changes. */
const bodyCache = new BodyCache<object>()

function servicesBody(services: IndexedServices['Services'], depth: Depth): string | Uint8Array {
  const cached = bodyCache.get(services, undefined, depth)
  if (cached !== undefined) return cached
  const text = atDepth(jsonMap(services, jsonTexts), depth)
  const body = depth < 0 ? text : `${text}\n`
  // Only immutable lists can be cached.
  return Object.isFrozen(services) ? bodyCache.set(services, undefined, depth, body) : body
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
    jsonWithMeta(exchange, reply, servicesByName(exchange, reply, args.Datacenter), consistencyOf(options)),
  )
}

export function nodeServiceList(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...nodeArgs(exchange), ...readMerging(exchange) }
  return callCatalog(exchange, 'Catalog.NodeServiceList', args, (_, reply, options) =>
    jsonWithMeta(exchange, reply, servicesInOrder(exchange, reply, args.Datacenter), consistencyOf(options)),
  )
}

function nodeArgs(exchange: RpcExchange): ReadOptions & { Node: string } {
  refuseNamespace(exchange)
  const args = { ...readOptions(exchange), Node: exchange.rest, ...readFilter(exchange) }
  if (exchange.rest === '') throw new HttpError(400, 'Missing node name')
  return args
}

function servicesByName(exchange: RpcExchange, reply: IndexedNodeServices, datacenter?: string): string {
  const found = reply.NodeServices
  if (found === null) return 'null'
  const innerDepth = inside(exchange.depth)
  const ids = sortedKeys(found.Services)
  const services = translateServices(
    exchange,
    datacenter,
    ids.map((id) => found.Services[id]!),
  )
  const fields = ids.flatMap((id, i) => [id, nodeServiceJson(services[i]!, inside(innerDepth))])
  const [node] = translateNodes(exchange, datacenter, [found.Node])
  return jsonObject(['Node', nodeJson(node!, innerDepth), 'Services', jsonObject(fields, innerDepth)], exchange.depth)
}

function servicesInOrder(
  exchange: RpcExchange,
  { NodeServices: { Node, Services } }: IndexedNodeServiceList,
  datacenter?: string,
): string {
  const innerDepth = inside(exchange.depth)
  const list =
    Services === null
      ? 'null'
      : jsonArray(
          translateServices(exchange, datacenter, Services).map((service) =>
            nodeServiceJson(service, inside(innerDepth)),
          ),
          innerDepth,
        )
  const [node] = translateNodes(exchange, datacenter, Node === null ? [] : [Node])
  return jsonObject(
    ['Node', node === undefined ? 'null' : nodeJson(node, innerDepth), 'Services', list],
    exchange.depth,
  )
}
