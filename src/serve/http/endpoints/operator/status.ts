/** `/v1/status/…`: the Raft leader and peers. */
import type { HttpResponse } from '../../../../host/host.ts'
import { jsonText, jsonTexts } from '../../../../wire/json/json.ts'
import { type Exchange, jsonCompact } from '../../framework/exchange.ts'
import { readOptions } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

export function leader(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  return callRpc(exchange, 'Status.Leader', readOptions(exchange), (_, reply) => jsonCompact(exchange, jsonText(reply)))
}

export function peers(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  return callRpc(exchange, 'Status.Peers', readOptions(exchange), (_, reply) => jsonCompact(exchange, jsonTexts(reply)))
}
