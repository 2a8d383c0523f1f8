/**
 * `/v1/peering…`: cluster peering (agent/peering_endpoint.go). Peerings that Consul servers created can be read and
 * deleted, but new ones cannot be established.
 */
import type { HttpResponse } from '../../../../host/host.ts'
import type { IndexedConfigEntries } from '../../../../model/config-entries/config-entry.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import { peeringJson } from '../../../../wire/json/peering.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { done, type Exchange, type Handler, jsonWithMeta, refusePartition } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { quoteGo, readOptions, token } from '../../framework/options.ts'
import { permit } from '../../framework/permit.ts'
import { callRpc } from '../../framework/read.ts'

/** A handler that returns 501 and names the missing feature. */
function notImplemented(what: string): Handler {
  return () => {
    throw new HttpError(501, `${what} not implemented yet in Proconsul`)
  }
}

/** Permissions are checked first, so that a denied caller gets 403 rather than 501. */
const newPeering: Handler = async (exchange) => {
  await permit(exchange, 'peering', 'write')
  return notImplemented('Cluster peering is')(exchange)
}

export const generateToken = newPeering
export const establish = newPeering

/** Only the leader knows the status of peering streams, so stale reads are not allowed. */
function leaderOptions(exchange: Exchange): QueryOptions {
  refusePartition(exchange)
  const { Datacenter: _, ...options } = readOptions(exchange)
  return { ...options, AllowStale: false }
}

export function peerings(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  return callRpc(exchange, 'Peering.List', leaderOptions(exchange), (_, reply) =>
    listWithMeta(exchange, reply, reply.Peerings, peeringJson),
  )
}

/**
 * Returns an empty list that supports blocking, since watchers would otherwise poll in a tight loop. Its index is that
 * of the exported-services config entries.
 */
export function emptyPeerList(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...readOptions(exchange), Kind: 'exported-services' } as const
  const respond = (_: Exchange, reply: IndexedConfigEntries) =>
    jsonWithMeta(exchange, { ...reply, ResultsFilteredByACLs: false }, '[]')
  return callRpc(exchange, 'ConfigEntry.List', args, respond)
}

export function peering(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const options = leaderOptions(exchange)
  const { rest, method } = exchange
  if (rest === '') throw badRequest('Must specify a name to fetch.')
  if (method === 'DELETE') {
    return exchange.backend.call('Peering.Delete', { Name: rest, Token: token(exchange) }).then(done)
  }
  return callRpc(exchange, 'Peering.Read', { ...options, Name: rest }, (_, reply) => {
    if (reply.Peering === null) throw new HttpError(404, `Peering not found for ${quoteGo(rest)}`)
    return jsonWithMeta(exchange, reply, peeringJson(reply.Peering, exchange.depth))
  })
}
