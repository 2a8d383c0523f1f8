/**
 * `/v1/peering…`: clusters that share services with each other (agent/peering_endpoint.go). Those that real servers made are
 * shown, and can be deleted; none can be made here.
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
import { ask } from '../../framework/read.ts'

/** Says what of Consul is missing, where the name of the route does not. */
function notBuilt(what: string): Handler {
  return () => {
    throw new HttpError(501, `${what} not built yet in Proconsul`)
  }
}

/** Who may not have it is told that. */
const newPeering: Handler = async (exchange) => {
  await permit(exchange, 'peering', 'write')
  return notBuilt('Cluster peering is')(exchange)
}

export const generateToken = newPeering
export const establish = newPeering

/** What is known of the streams between clusters only a leader knows, so it is asked, whatever the asker takes. */
function leadersOptions(exchange: Exchange): QueryOptions {
  refusePartition(exchange)
  const { Datacenter: _, ...options } = readOptions(exchange)
  return { ...options, AllowStale: false }
}

export function peerings(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  return ask(exchange, 'Peering.List', leadersOptions(exchange), (_, reply) =>
    listWithMeta(exchange, reply, reply.Peerings, peeringJson),
  )
}

/**
 * An empty list, which can be waited on: whoever follows peers would otherwise ask without a pause. It changes no sooner
 * than what this cluster means to share with any.
 */
export function nothingOfPeers(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...readOptions(exchange), Kind: 'exported-services' } as const
  const finish = (_: Exchange, reply: IndexedConfigEntries) =>
    jsonWithMeta(exchange, { ...reply, ResultsFilteredByACLs: false }, '[]')
  return ask(exchange, 'ConfigEntry.List', args, finish)
}

export function peering(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const options = leadersOptions(exchange)
  const { rest, method } = exchange
  if (rest === '') throw badRequest('Must specify a name to fetch.')
  if (method === 'DELETE') {
    return exchange.backend.call('Peering.Delete', { Name: rest, Token: token(exchange) }).then(done)
  }
  return ask(exchange, 'Peering.Read', { ...options, Name: rest }, (_, reply) => {
    if (reply.Peering === null) throw new HttpError(404, `Peering not found for ${quoteGo(rest)}`)
    return jsonWithMeta(exchange, reply, peeringJson(reply.Peering, exchange.depth))
  })
}
