/**
 * `/v1/internal/ui/…`: the lists of the web UI (agent/ui_endpoint.go). Without a leader, they fall back to stale reads.
 */

import type { HttpResponse } from '../../../../host/host.ts'
import type { NodeInfo } from '../../../../model/catalog/internal.ts'
import { ConsulError } from '../../../../model/errors.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import type { Args, Reply } from '../../../../model/rpc.ts'
import { atDepth, type Depth, jsonText, jsonTextMap } from '../../../../wire/json/json.ts'
import { bareCheckJson, bareServiceJson } from '../../../../wire/json/rows.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, jsonWithMeta, plain, refuseNamespace } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { readFilter, readOptions } from '../../framework/options.ts'
import { callRpc, type IndexedMethod } from '../../framework/read.ts'
import { emptySummary, inByteOrder, listingJson, summaries, summaryJson, withGateways } from './summary.ts'

export function uiNodes(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...readOptions(exchange), ...readFilter(exchange) }
  refuseNamespace(exchange)
  return callWithStaleFallback(exchange, 'Internal.NodeDump', args, (reply) =>
    listWithMeta(exchange, reply, [...(reply.Dump ?? []), ...(reply.ImportedDump ?? [])], nodeInfoJson),
  )
}

export function uiNode(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...readOptions(exchange), Node: exchange.rest, ...readPeer(exchange) }
  refuseNamespace(exchange)
  if (exchange.rest === '') throw new HttpError(400, 'Missing node name')
  return callWithStaleFallback(exchange, 'Internal.NodeInfo', args, (reply) => {
    const [info] = reply.Dump ?? []
    if (info !== undefined) return jsonWithMeta(exchange, reply, nodeInfoJson(info, exchange.depth))
    return plain(404, '')
  })
}

export function uiServices(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...readOptions(exchange), ...readPeer(exchange), ...readFilter(exchange) }
  refuseNamespace(exchange)
  return callWithStaleFallback(exchange, 'Internal.ServiceDump', args, (reply) => {
    const instances = [...(reply.Nodes ?? []), ...(reply.ImportedNodes ?? [])]
    const all = withGateways(summaries(instances, exchange.params.has('instance-health')), reply.Gateways ?? [])
    return listWithMeta(exchange, reply, all, listingJson)
  })
}

/** Lists the services linked to a gateway, with the addresses at which it exposes them. */
export function uiGatewayServices(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = { ...readOptions(exchange), ServiceName: exchange.rest }
  if (exchange.rest === '') throw new HttpError(400, 'Missing gateway name')
  return callWithStaleFallback(exchange, 'Internal.GatewayServiceDump', args, (reply) => {
    const { domain } = exchange.backend.self
    const dump = reply.Dump ?? []
    const instances = dump.flatMap(({ Node, Service, Checks }) =>
      Node === null || Service === null ? [] : [{ Node, Service, Checks: Checks ?? [] }],
    )
    const running = summaries(instances, exchange.params.has('instance-health'))
    const byName = new Map(running.map((summary) => [summary.name, summary]))
    for (const { GatewayService: row } of dump) {
      if (row === null) continue
      const { Name } = row.Service
      const summary = byName.get(Name) ?? emptySummary(Name)
      byName.set(Name, summary)
      const hosts = row.Hosts?.length ? row.Hosts : [`${Name}.ingress.${args.Datacenter}.${domain.replace(/\.$/, '')}`]
      if (row.Port !== 0) for (const host of hosts) summary.addresses.add(`${host}:${row.Port}`)
    }
    const sorted = [...byName.values()].sort((a, b) => inByteOrder(a.name, b.name))
    return listWithMeta(exchange, reply, sorted, summaryJson)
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
  finish: (reply: Reply<M>) => HttpResponse,
): HttpResponse | Promise<HttpResponse> {
  exchange.metaOnFailure = true
  const response = callRpc(exchange, method, args, (_, reply) => finish(reply))
  if (!(response instanceof Promise) || args.AllowStale) return response
  return response.catch((error: unknown) => {
    if (!(error instanceof ConsulError) || error.code !== 'no-leader') throw error
    return callRpc(exchange, method, { ...args, AllowStale: true }, (_, reply) => finish(reply))
  })
}

function nodeInfoJson(info: NodeInfo, depth: Depth): string {
  const services = (info.Services ?? []).map(bareServiceJson).join(',')
  const checks = (info.Checks ?? []).map(bareCheckJson).join(',')
  const peer = info.PeerName ? `"PeerName":${jsonText(info.PeerName)},` : ''
  const compact = `{"ID":${jsonText(info.ID)},"Node":${jsonText(info.Node)},${peer}"Address":${jsonText(
    info.Address,
  )},"TaggedAddresses":${jsonTextMap(info.TaggedAddresses)},"Meta":${jsonTextMap(
    info.Meta,
  )},"Services":[${services}],"Checks":[${checks}]}`
  return atDepth(compact, depth)
}
