/** `/v1/peering…`: cluster peering (agent/peering_endpoint.go). */

import { type Millis, NANOS_PER_MS } from '../../../../base/text/units.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { ConsulError } from '../../../../model/errors.ts'
import { DELETING, type EstablishRequest, type GenerateTokenRequest } from '../../../../model/peering/peering.ts'
import type { QueryOptions, WriteRequest } from '../../../../model/query.ts'
import { type Decode, struct, text, textMap, texts } from '../../../../wire/json/decode.ts'
import { peeringJson } from '../../../../wire/json/peering.ts'
import { readJson } from '../../decode/json-body.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { contextOf, done, type Exchange, json, jsonWithMeta, refusePartition } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { quoteGo, readOptions, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

const REMOVAL_WAIT_MS: Millis = 2_000

type Body<T> = Omit<T, keyof WriteRequest>

const COMMON_FIELDS = { PeerName: text, Partition: text, Meta: textMap }
const tokenBody = struct<Body<GenerateTokenRequest>>(
  { ...COMMON_FIELDS, ServerExternalAddresses: texts },
  { type: 'api.PeeringGenerateTokenRequest' },
)
const establishBody = struct<Body<EstablishRequest>>(
  { ...COMMON_FIELDS, PeeringToken: text },
  { type: 'api.PeeringEstablishRequest' },
)

const readBody = <T>(exchange: Exchange, decode: Decode<T>) =>
  readJson(exchange, decode, (reason) => badRequest(`Body decoding failed: ${reason}`))

export async function generateToken(exchange: Exchange): Promise<HttpResponse> {
  const body = await readBody(exchange, tokenBody)
  const { PeerName = '', Partition = '', Meta = null, ServerExternalAddresses = null } = body ?? {}
  if (PeerName === '') throw badRequest('PeerName is required in the payload when generating a new peering token.')
  refusePartition(exchange)
  const args = { PeerName, Partition, Meta, ServerExternalAddresses, Token: token(exchange) }
  const { PeeringToken, Warnings } = await exchange.call('Peering.GenerateToken', args)
  return json(exchange, JSON.stringify({ PeeringToken, ...(Warnings !== null && { Warnings }) }))
}

export async function establish(exchange: Exchange): Promise<HttpResponse> {
  const {
    PeerName = '',
    PeeringToken = '',
    Partition = '',
    Meta = null,
  } = (await readBody(exchange, establishBody)) ?? {}
  if (PeerName === '') throw badRequest('PeerName is required in the payload when establishing a peering.')
  if (PeeringToken === '') throw badRequest('PeeringToken is required in the payload when establishing a peering.')
  refusePartition(exchange)
  await exchange.call('Peering.Establish', { PeerName, PeeringToken, Partition, Meta, Token: token(exchange) })
  return json(exchange, '{}')
}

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

export function peering(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const options = leaderOptions(exchange)
  const { rest, method } = exchange
  if (rest === '') throw badRequest('Must specify a name to fetch.')
  if (method === 'DELETE') return deletePeering(exchange, rest)
  return callRpc(exchange, 'Peering.Read', { ...options, Name: rest }, (_, reply) => {
    if (reply.Peering === null) throw new HttpError(404, `Peering not found for ${quoteGo(rest)}`)
    return jsonWithMeta(exchange, reply, peeringJson(reply.Peering, exchange.depth))
  })
}

/**
 * The leader removes a deleted peering in the background, after its imports. Clients such as Terraform's provider
 * expect it to be gone at once, so the response waits a moment for that.
 */
async function deletePeering(exchange: Exchange, Name: string): Promise<HttpResponse> {
  const { backend } = exchange
  const args = { Name, Token: token(exchange) }
  await exchange.call('Peering.Delete', args)
  try {
    const { Index, Peering } = await exchange.call('Peering.Read', args)
    const blocking = { ...args, MinQueryIndex: Index, MaxQueryTime: REMOVAL_WAIT_MS * NANOS_PER_MS }
    if (Peering?.State === DELETING) await backend.call('Peering.Read', blocking, contextOf(exchange))
  } catch (error) {
    // The deletion has been committed, whatever became of the reads.
    if (!(error instanceof ConsulError)) throw error
  }
  return done()
}
