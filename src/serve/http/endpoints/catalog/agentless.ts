/**
 * `/v1/catalog/renew/…` and `/v1/catalog/monitors`: the checks of services without an agent. Consul does not have them.
 */
import type { HttpResponse } from '../../../../host/host.ts'
import type { RenewReply, RenewRequest } from '../../../../model/catalog/agentless.ts'
import { HttpError } from '../../framework/errors.ts'
import { done, jsonCompact, type RpcExchange, refuseNamespace } from '../../framework/exchange.ts'
import { datacenter, quoteGo, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

export function renewLease(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const { params, rest: CheckID } = exchange
  const Node = params.get('node')
  const Status = params.get('status') || 'passing'
  if (CheckID === '') throw new HttpError(400, 'Missing check ID')
  if (Node === '') throw new HttpError(400, 'Missing node name: set ?node=')
  if (Status !== 'passing' && Status !== 'warning' && Status !== 'critical')
    throw new HttpError(400, 'Invalid status: must be one of passing, warning, critical')
  const args: RenewRequest = {
    Datacenter: datacenter(exchange),
    Token: token(exchange),
    Node,
    CheckID,
    Status,
    Output: params.get('note'),
  }
  return callRpc(exchange, 'Agentless.Renew', args, renewalResponse)
}

function renewalResponse({ params, rest: checkId }: RpcExchange, { Outcome }: RenewReply): HttpResponse {
  if (Outcome === 'renewed') return done()
  const check = `${quoted(checkId)} on node ${quoted(params.get('node'))}`
  // Clients tell this from the 404 of an agent without the endpoint by its first words.
  if (Outcome === 'unknown') throw new HttpError(404, `Unknown check ID ${check}: register it again`)
  throw new HttpError(400, `Check ${check} is not a lease: register it with Definition.TTL, on a node without an agent`)
}

const QUOTED_CHARS_MAX = 256

function quoted(name: string): string {
  return quoteGo(name.length > QUOTED_CHARS_MAX ? `${name.slice(0, QUOTED_CHARS_MAX)}…` : name)
}

export function monitors(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const { params } = exchange
  const args = {
    Datacenter: datacenter(exchange),
    Token: token(exchange),
    Node: params.get('node'),
    ServiceName: params.get('service'),
    ServiceID: params.get('service-id'),
  }
  if (args.Node === '' && args.ServiceID !== '')
    throw new HttpError(400, 'Missing node name: ?service-id= needs ?node=')
  if (args.Node === '' && args.ServiceName === '')
    throw new HttpError(400, 'Missing service or node name: set ?service= or ?node=')
  return callRpc(exchange, 'Agentless.Monitors', args, (_, { Monitors, Truncated }) =>
    jsonCompact(exchange, JSON.stringify({ Monitors, Truncated })),
  )
}
