/** `/v1/operator/top` and `/v1/agent/top`: the callers that cause load. Consul does not have them. */
import type { HttpResponse } from '../../../../host/host.ts'
import {
  TOP_DIMENSIONS,
  TOP_DIMENSIONS_DEFAULT,
  TOP_LIMIT_DEFAULT,
  TOP_LIMIT_MAX,
  TOP_SORTS,
  type TopQuery,
} from '../../../../model/cluster/top.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, jsonCompact } from '../../framework/exchange.ts'
import { datacenter, quoteGo, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

export function operatorTop(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = {
    ...readQuery(exchange),
    Datacenter: datacenter(exchange),
    Node: exchange.params.get('node'),
    Local: false,
  }
  return callRpc(exchange, 'Operator.Top', args, (_, report) => jsonCompact(exchange, JSON.stringify(report)))
}

export async function agentTop(exchange: Exchange): Promise<HttpResponse> {
  return jsonCompact(exchange, JSON.stringify(await exchange.backend.self.top(readQuery(exchange))))
}

function readQuery(exchange: Exchange): TopQuery {
  const { params } = exchange
  const groupBy = params.get('group-by')
  const names = groupBy === '' ? TOP_DIMENSIONS_DEFAULT : new Set(groupBy.split(','))
  const limit = params.get('limit') || String(TOP_LIMIT_DEFAULT)
  if (!/^[1-9]\d*$/.test(limit) || Number(limit) > TOP_LIMIT_MAX)
    throw new HttpError(400, `Invalid limit ${quoteGo(limit)}: must be from 1 to ${TOP_LIMIT_MAX}`)
  return {
    Token: token(exchange),
    GroupBy: [...names].map((name) => oneOf('group-by', name, TOP_DIMENSIONS)),
    Sort: oneOf('sort', params.get('sort') || 'time', TOP_SORTS),
    Limit: Number(limit),
  }
}

function oneOf<T extends string>(parameter: string, value: string, choices: readonly T[]): T {
  const found = choices.find((choice) => choice === value)
  if (found !== undefined) return found
  throw new HttpError(400, `Invalid ${parameter} ${quoteGo(value)}: must be one of ${choices.join(', ')}`)
}
