/**
 * `/v1/internal/ui/…`: the lists of the web UI (agent/ui_endpoint.go). Without a leader, they fall back to stale reads.
 */

import { SliceCounter } from '../../../../base/slices.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { CheckServiceNode } from '../../../../model/catalog/health-methods.ts'
import type { NodeInfo, NodeSummary } from '../../../../model/catalog/internal.ts'
import { byName, emptySummary, summarizeNodes, summarizeServices } from '../../../../model/catalog/summarize.ts'
import { ConsulError } from '../../../../model/errors.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import type { Args, Reply } from '../../../../model/rpc.ts'
import { atDepth, type Depth, jsonItems, jsonText, jsonTextMap } from '../../../../wire/json/json.ts'
import { bareCheckJson, bareServiceJson } from '../../../../wire/json/rows.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, notFoundWithMeta, refuseNamespace } from '../../framework/exchange.ts'
import { documentWithMeta, listWithMeta } from '../../framework/lists.ts'
import { readFilter, readOptions } from '../../framework/options.ts'
import { callRpc, type IndexedMethod } from '../../framework/read.ts'
import { runSlices, type Slices } from '../../framework/slicer.ts'
import { gatewayLinks, listingJson, summaryFields, summaryOptions } from './summary.ts'

export function uiNodes(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const isBrief = exchange.params.has('brief')
  const args = { ...readOptions(exchange), ...readFilter(exchange), ...(isBrief && { Summarize: true }) }
  refuseNamespace(exchange)
  return callWithStaleFallback(exchange, 'Internal.NodeDump', args, function* (reply) {
    const dump = (reply.Dump ?? []).concat(reply.ImportedDump ?? [])
    if (!isBrief) return listWithMeta(exchange, reply, dump, nodeInfoJson)
    return listWithMeta(exchange, reply, reply.Summaries ?? (yield* summarizeNodes(dump)), nodeSummaryJson)
  })
}

export function uiNode(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...readOptions(exchange), Node: exchange.rest, ...readPeer(exchange) }
  refuseNamespace(exchange)
  if (exchange.rest === '') throw new HttpError(400, 'Missing node name')
  return callWithStaleFallback(exchange, 'Internal.NodeInfo', args, (reply) => {
    const [info] = reply.Dump ?? []
    if (info !== undefined) return documentWithMeta(exchange, reply, () => nodeInfoJson(info, exchange.depth))
    return notFoundWithMeta(reply)
  })
}

export function uiServices(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const options = { ...summaryOptions(exchange), brief: exchange.params.has('brief') }
  const Summarize = options.brief ? 'brief' : 'full'
  const args = { ...readOptions(exchange), ...readPeer(exchange), ...readFilter(exchange), Summarize } as const
  refuseNamespace(exchange)
  return callWithStaleFallback(exchange, 'Internal.ServiceDump', args, function* (reply) {
    const all = reply.Summaries ?? (yield* summarizeServices((reply.Nodes ?? []).concat(reply.ImportedNodes ?? [])))
    const links = gatewayLinks(all, reply.Gateways ?? [])
    return listWithMeta(exchange, reply, all, (each, depth) => listingJson(each, depth, options, links.get(each)))
  })
}

/** Lists the services linked to a gateway, with the addresses at which it exposes them. */
export function uiGatewayServices(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = { ...readOptions(exchange), ServiceName: exchange.rest }
  if (exchange.rest === '') throw new HttpError(400, 'Missing gateway name')
  return callWithStaleFallback(exchange, 'Internal.GatewayServiceDump', args, function* (reply) {
    const domain = exchange.backend.self.domain.replace(/\.$/, '')
    const instances: CheckServiceNode[] = []
    const addressesOf = new Map<string, Set<string>>()
    const slice = new SliceCounter()
    for (const { Node, Service, Checks, GatewayService: row } of reply.Dump ?? []) {
      if (slice.full()) yield
      if (Node !== null && Service !== null) instances.push({ Node, Service, Checks: Checks ?? [] })
      if (row === null) continue
      const { Name } = row.Service
      const addresses = addressesOf.get(Name) ?? new Set()
      addressesOf.set(Name, addresses)
      const hosts = row.Hosts?.length ? row.Hosts : [`${Name}.ingress.${args.Datacenter}.${domain}`]
      if (row.Port !== 0) for (const host of hosts) addresses.add(`${host}:${row.Port}`)
    }
    const running = new Map((yield* summarizeServices(instances)).map((summary) => [summary.Name, summary]))
    const idle = [...addressesOf.keys()].filter((name) => !running.has(name)).map((name) => emptySummary(name))
    return listWithMeta(exchange, reply, [...running.values(), ...idle].sort(byName), (summary, depth) => {
      const options = running.has(summary.Name) ? summaryOptions(exchange) : {}
      return atDepth(`{${summaryFields(summary, options, { addresses: addressesOf.get(summary.Name) })}}`, depth)
    })
  })
}

/** Restricts the read to one peer's data if `?peer` is set. */
function readPeer({ params }: Exchange): { PeerName?: string } {
  const PeerName = params.get('peer')
  return PeerName === '' ? {} : { PeerName }
}

/** Retries as a stale read when there is no leader: a UI with old data is better than none. */
export function callWithStaleFallback<M extends IndexedMethod>(
  exchange: Exchange,
  method: M,
  args: Args<M> & QueryOptions,
  respond: (reply: Reply<M>) => HttpResponse | Slices<HttpResponse>,
): HttpResponse | Promise<HttpResponse> {
  exchange.metaOnFailure = true
  const finish = (_: unknown, reply: Reply<M>) => {
    const result = respond(reply)
    return 'status' in result ? result : runSlices(exchange, result)
  }
  const response = callRpc(exchange, method, args, finish)
  if (!(response instanceof Promise) || args.AllowStale) return response
  return response.catch((error: unknown) => {
    if (!(error instanceof ConsulError) || error.code !== 'no-leader') throw error
    return callRpc(exchange, method, { ...args, AllowStale: true }, finish)
  })
}

/** Empty fields are omitted: the list of a large datacenter must fit one event (sse.ts). */
export function nodeSummaryJson(node: NodeSummary, depth: Depth): string {
  const unlessEmpty = (name: string, text: string) => (text === '' ? '' : `,"${name}":${jsonText(text)}`)
  const checks = jsonItems(
    node.Checks,
    ({ CheckID, Status, ServiceID, InstanceID }) =>
      `{"CheckID":${jsonText(CheckID)},"Status":${jsonText(Status)}${unlessEmpty('ServiceID', ServiceID)}${unlessEmpty('InstanceID', InstanceID)}}`,
  )
  const identity = `"Node":${jsonText(node.Node)}${unlessEmpty('PeerName', node.PeerName)},"Address":${jsonText(node.Address)}`
  const services = `"ServiceCount":${node.ServiceCount}${node.ServerPort === 0 ? '' : `,"ServerPort":${node.ServerPort}`}`
  const health = `"Checks":[${checks}],"HasPassingCheck":${node.HasPassingCheck}`
  return atDepth(`{${identity},"Meta":${jsonTextMap(node.Meta)},${services},${health}}`, depth)
}

export function nodeInfoJson(info: NodeInfo, depth: Depth): string {
  const services = jsonItems(info.Services ?? [], bareServiceJson)
  const checks = jsonItems(info.Checks ?? [], bareCheckJson)
  const peer = info.PeerName ? `"PeerName":${jsonText(info.PeerName)},` : ''
  const compact = `{"ID":${jsonText(info.ID)},"Node":${jsonText(info.Node)},${peer}"Address":${jsonText(
    info.Address,
  )},"TaggedAddresses":${jsonTextMap(info.TaggedAddresses)},"Meta":${jsonTextMap(
    info.Meta,
  )},"Services":[${services}],"Checks":[${checks}]}`
  return atDepth(compact, depth)
}
