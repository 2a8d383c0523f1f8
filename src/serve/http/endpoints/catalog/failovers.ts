/** `/v1/failovers` and `/v1/failover/…`: the services whose plain lookups fail over. Consul does not have them. */
import type { HttpResponse } from '../../../../host/host.ts'
import { failoverError } from '../../../../model/sites/failover.ts'
import { bool, struct, text, texts } from '../../../../wire/json/decode.ts'
import { readJson } from '../../decode/json-body.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { done, type Exchange, jsonCompact, pushMeta, refuseNamespace } from '../../framework/exchange.ts'
import { consistencyOf, datacenter, readOptions, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

/** Unknown fields are refused, since a misspelled one would go unnoticed until a site is lost. */
const declaration = struct<{ Service: string; Datacenters: string[] | null; Nearest: boolean; Tags: string[] | null }>(
  { Service: text, Datacenters: texts, Nearest: bool, Tags: texts },
  { type: 'FailoverRequest' },
)

export function failovers(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = { ...readOptions(exchange), Service: exchange.params.get('service') }
  return callRpc(exchange, 'Failover.List', args, (_, reply) => {
    const response = jsonCompact(exchange, JSON.stringify(reply.Failovers))
    pushMeta(response.headers, reply, consistencyOf(args))
    return response
  })
}

export async function failover(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const Service = exchange.rest
  if (Service === '') throw new HttpError(400, 'Missing service name')
  const request = { Datacenter: datacenter(exchange), Token: token(exchange), Service }
  if (exchange.method === 'DELETE') {
    if ((await exchange.call('Failover.Delete', request)).Found) return done()
    throw new HttpError(404, 'The service has no failover')
  }
  const given = await readJson(exchange, declaration, (reason) => badRequest(`Request decode failed: ${reason}`))
  if (given?.Service && given.Service !== Service)
    throw new HttpError(400, 'The body names another service than the URL')
  const args = {
    ...request,
    Datacenters: given?.Datacenters ?? [],
    Nearest: given?.Nearest ?? false,
    Tags: given?.Tags ?? [],
  }
  const problem = failoverError(args)
  if (problem !== undefined) throw new HttpError(400, problem)
  await exchange.call('Failover.Set', args)
  return done()
}
