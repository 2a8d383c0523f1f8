/** `/v1/operator/agentless`: the status of leases and external checks. Consul does not have it. */
import type { HttpResponse } from '../../../../host/host.ts'
import { jsonCompact, type RpcExchange } from '../../framework/exchange.ts'
import { datacenter, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

export function agentlessStatus(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const args = { Datacenter: datacenter(exchange), Token: token(exchange) }
  return callRpc(exchange, 'Agentless.Status', args, (_, status) => jsonCompact(exchange, JSON.stringify(status)))
}
