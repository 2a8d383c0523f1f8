/** Replicated prefixes: `/v1/kv-replications` and `/v1/kv-replication/…`. */
import type { HttpResponse } from '../../../../host/host.ts'
import { replicatedPrefixError } from '../../../../model/sites/kv-replication.ts'
import { atDepth } from '../../../../wire/json/json.ts'
import { badRequest } from '../../framework/errors.ts'
import { json, type RpcExchange, refuseNamespace } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { readOptions } from '../../framework/options.ts'
import { refuseMisplaced } from './misplaced.ts'

export async function listReplications(exchange: RpcExchange): Promise<HttpResponse> {
  const { Datacenter, Token } = readOptions(exchange)
  const reply = await exchange.call('KVReplication.List', { Datacenter, Token })
  const response = listWithMeta(exchange, reply, reply.Replications, (each, depth) =>
    atDepth(JSON.stringify(each), depth),
  )
  // The state is in the leader's memory, so the query cannot block, and a client that got an index would spin.
  response.headers.splice(response.headers.indexOf('X-Consul-Index'), 2)
  return response
}

export async function changeReplication(exchange: RpcExchange): Promise<HttpResponse> {
  const { method, rest: Prefix } = exchange
  const { Datacenter, Token } = readOptions(exchange)
  refuseNamespace(exchange)
  refuseMisplaced(exchange, 'other')
  const Op = method === 'PUT' ? 'set' : 'delete'
  const error = Op === 'set' ? replicatedPrefixError(Prefix) : undefined
  if (error !== undefined) throw badRequest(error)
  return json(exchange, String(await exchange.call('KVReplication.Apply', { Datacenter, Token, Op, Prefix })))
}
