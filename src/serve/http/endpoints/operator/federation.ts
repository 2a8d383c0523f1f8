/** `/v1/operator/federation`: the state of the other datacenters, and of replication. Consul does not have it. */
import type { HttpResponse } from '../../../../host/host.ts'
import { type Exchange, jsonCompact } from '../../framework/exchange.ts'
import { datacenter, token } from '../../framework/options.ts'

export async function federation(exchange: Exchange): Promise<HttpResponse> {
  const request = { Datacenter: datacenter(exchange), Token: token(exchange) }
  return jsonCompact(exchange, (await exchange.call('Operator.Federation', request)).Report)
}
