/** `GET /v1/kv/…` with `page-size`, `after` or `count`. See docs/reference/kv.md. */
import type { HttpResponse } from '../../../../host/host.ts'
import { type IndexedKeyCount, type IndexedKeyPage, NEXT_AFTER_HEADER } from '../../../../model/kv/page.ts'
import { jsonText } from '../../../../wire/json/json.ts'
import { kvJson } from '../../../../wire/json/rows.ts'
import { confirmFeature } from '../../framework/confirm.ts'
import { badRequest } from '../../framework/errors.ts'
import { jsonWithMeta, pushMeta, type RpcExchange, refuseNamespace } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { quoteGo, type ReadOptions } from '../../framework/options.ts'
import { escapeHeader, type Params } from '../../framework/params.ts'
import { callRpc } from '../../framework/read.ts'

const PAGE_SIZE_MAX = 2 ** 31 - 1

export function isPaged(params: Params): boolean {
  return params.has('page-size') || params.has('after') || params.has('count')
}

export function readPage(exchange: RpcExchange, options: ReadOptions): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const { params, rest } = exchange
  const KeysOnly = params.has('keys')
  const Separator = KeysOnly ? params.get(params.has('separator') ? 'separator' : 'seperator') : ''
  const range = { ...options, Prefix: rest, After: params.get('after'), Separator }
  if (params.has('count')) {
    if (params.has('page-size')) throw badRequest('Conflicting flags: count and page-size')
    return callRpc(exchange, 'KVS.Count', range, count)
  }
  if (!KeysOnly && !params.has('recurse')) throw badRequest('page-size and after require recurse or keys')
  return callRpc(exchange, 'KVS.Page', { ...range, Size: pageSize(params), KeysOnly }, page)
}

function pageSize(params: Params): number {
  if (!params.has('page-size')) return 0
  const text = params.get('page-size')
  const size = /^\d+$/.test(text) ? Number(text) : 0
  if (size >= 1 && size <= PAGE_SIZE_MAX) return size
  throw badRequest(`Invalid page-size ${quoteGo(text)}: expected an integer from 1 to ${PAGE_SIZE_MAX}`)
}

function count(exchange: RpcExchange, reply: IndexedKeyCount): HttpResponse {
  return confirmFeature(jsonWithMeta(exchange, reply, String(reply.Count)), 'kv-paging')
}

function page(exchange: RpcExchange, reply: IndexedKeyPage): HttpResponse {
  const response = confirmFeature(pageBody(exchange, reply), 'kv-paging')
  if (reply.NextAfter !== '') response.headers.push(NEXT_AFTER_HEADER, escapeHeader(reply.NextAfter))
  return response
}

/** An empty page has the status of an empty list without paging. */
function pageBody(exchange: RpcExchange, reply: IndexedKeyPage): HttpResponse {
  if (reply.Entries?.length) return listWithMeta(exchange, reply, reply.Entries, kvJson)
  if (reply.Keys?.length || (exchange.rest === '' && exchange.params.has('keys'))) {
    return listWithMeta(exchange, reply, reply.Keys ?? [], jsonText)
  }
  const headers = ['Vary', 'Accept-Encoding']
  pushMeta(headers, reply)
  return { status: 404, headers }
}
