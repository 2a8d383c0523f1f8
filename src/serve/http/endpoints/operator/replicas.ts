/** `/v1/operator/replicas`: the comparison of the servers' states. Consul does not have it. */
import type { HttpResponse } from '../../../../host/host.ts'
import { badRequest } from '../../framework/errors.ts'
import { type Exchange, jsonCompact } from '../../framework/exchange.ts'
import { datacenter, readOptions, token } from '../../framework/options.ts'

export async function replicas(exchange: Exchange): Promise<HttpResponse> {
  return jsonCompact(exchange, JSON.stringify(await exchange.call('Operator.Replicas', readOptions(exchange))))
}

export async function compareReplicas(exchange: Exchange): Promise<HttpResponse> {
  const request = { Datacenter: datacenter(exchange), Token: token(exchange) }
  return jsonCompact(exchange, JSON.stringify(await exchange.call('Operator.CompareReplicas', request)))
}

export async function rebuildReplica(exchange: Exchange): Promise<HttpResponse> {
  const [Server, From] = [exchange.params.get('server'), exchange.params.get('from-server')]
  if (Server === '') throw badRequest('Must specify ?server with the name of the server to rebuild')
  const request = { Datacenter: datacenter(exchange), Token: token(exchange), Server, From }
  return jsonCompact(exchange, JSON.stringify(await exchange.call('Operator.RebuildReplica', request)))
}
