/** `/v1/kv/…`: the KV store (agent/kvs_endpoint.go). The key is the rest of the path and may contain any bytes. */

import type { Nanos } from '../../../../base/text/units.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { DirEntry, IndexedDirEntries, IndexedKeyList, KVOp } from '../../../../model/kv/kv.ts'
import { jsonText, lineBreak } from '../../../../wire/json/json.ts'
import { kvJson } from '../../../../wire/json/rows.ts'
import { HttpError } from '../../framework/errors.ts'
import { json, jsonWithMeta, pushMeta, type RpcExchange, refuseNamespace } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { isSwitchedOn, type ReadOptions, readOptions, requireUint64 } from '../../framework/options.ts'
import { NO_PARAMS } from '../../framework/params.ts'
import { callRpc } from '../../framework/read.ts'
import { confirmExpiry, parseExpireAfter } from './expiry.ts'
import { withFencingToken } from './fencing.ts'
import { isHistoryRead, readHistory } from './history.ts'
import { vetKey, warnOfKey } from './key-validation.ts'
import { refuseMisplaced } from './misplaced.ts'
import { isPaged, readPage } from './pages.ts'

const NO_BYTES = new Uint8Array(0)

export function kv(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const options = readOptions(exchange)
  switch (exchange.method) {
    case 'GET':
      if (exchange.params !== NO_PARAMS && isHistoryRead(exchange.params))
        return readHistory(exchange, options, { entries, raw, keys })
      if (exchange.params !== NO_PARAMS && isPaged(exchange.params)) return readPage(exchange, options)
      return exchange.params !== NO_PARAMS && exchange.params.has('keys')
        ? listKeys(exchange, options)
        : get(exchange, options)
    case 'PUT':
      return put(exchange, options)
    default:
      return remove(exchange, options)
  }
}

function get(exchange: RpcExchange, options: ReadOptions): HttpResponse | Promise<HttpResponse> {
  const { params, rest } = exchange
  const recurse = params !== NO_PARAMS && params.has('recurse')
  if (!recurse) requireKey(exchange)
  refuseNamespace(exchange)
  const args = { ...options, Key: rest }
  if (recurse) return callRpc(exchange, 'KVS.List', args, entries)
  return callRpc(exchange, 'KVS.Get', args, params !== NO_PARAMS && params.has('raw') ? raw : entries)
}

function entries(exchange: RpcExchange, reply: IndexedDirEntries): HttpResponse {
  const found = reply.Entries
  if (found === null || found.length === 0) return notFound(reply)
  // A frozen list may have a cached body.
  if (found.length > 1 || Object.isFrozen(found)) return listWithMeta(exchange, reply, found, kvJson)
  const innerDepth = exchange.depth < 0 ? exchange.depth : 1
  const only = kvJson(found[0]!, innerDepth)
  return jsonWithMeta(exchange, reply, innerDepth < 0 ? `[${only}]` : `[${lineBreak(1)}${only}\n]`)
}

/** Returns the raw value. The headers keep browsers from rendering it as a page. */
function raw(_: RpcExchange, reply: IndexedDirEntries): HttpResponse {
  const entry = reply.Entries?.[0]
  if (entry === undefined) return notFound(reply)
  const headers = ['Content-Security-Policy', 'sandbox', 'Content-Type', 'text/plain', 'Vary', 'Accept-Encoding']
  pushMeta(headers, reply)
  headers.push('X-Content-Type-Options', 'nosniff')
  return { status: 200, headers, body: entry.Value ?? NO_BYTES }
}

function notFound(reply: IndexedDirEntries | IndexedKeyList): HttpResponse {
  const headers = ['Vary', 'Accept-Encoding']
  pushMeta(headers, reply)
  return { status: 404, headers }
}

function listKeys(exchange: RpcExchange, options: ReadOptions): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const { params, rest } = exchange
  // `seperator` is Consul's original misspelling, which clients still send.
  const separator = params.has('separator') ? params.get('separator') : params.get('seperator')
  return callRpc(exchange, 'KVS.ListKeys', { ...options, Prefix: rest, Seperator: separator }, keys)
}

function keys(exchange: RpcExchange, reply: IndexedKeyList): HttpResponse {
  const found = reply.Keys ?? []
  if (found.length === 0 && exchange.rest !== '') return notFound(reply)
  return listWithMeta(exchange, reply, found, jsonText)
}

function put(exchange: RpcExchange, { Datacenter, Token }: ReadOptions): HttpResponse | Promise<HttpResponse> {
  const { params, request, context } = exchange
  refuseNamespace(exchange)
  requireKey(exchange)
  vetKey(exchange, exchange.rest)
  let Op: KVOp = 'set'
  const DirEnt = entryFor(exchange.rest)
  let ExpireAfter: Nanos | undefined
  if (params !== NO_PARAMS) {
    refuseMisplaced(exchange, 'kv')
    rejectConflictingFlags(exchange, ['cas', 'acquire', 'release'])
    if (params.has('expire-after')) ExpireAfter = parseExpireAfter('expire-after', params.get('expire-after'))
    if (params.has('flags')) DirEnt.Flags = requireUint64(params.get('flags'))
    if (params.has('cas')) {
      DirEnt.ModifyIndex = Number(requireUint64(params.get('cas')))
      Op = 'cas'
    }
    if (params.has('acquire')) {
      DirEnt.Session = params.get('acquire')
      Op = 'lock'
    }
    if (params.has('release')) {
      DirEnt.Session = params.get('release')
      Op = 'unlock'
    }
  }
  if (request.tooLarge || request.body.byteLength > context.kvValueBytesMax) {
    const size = request.header('content-length') ?? `over ${context.kvValueBytesMax}`
    throw new HttpError(
      413,
      `Request body(${size} bytes) too large, max size: ${context.kvValueBytesMax} bytes. See the agent's setting limits.kv_max_value_size.`,
    )
  }
  DirEnt.Value = request.body.byteLength === 0 ? null : request.body
  const isFenced = Op === 'lock' || (params !== NO_PARAMS && params.has('fencing-token'))
  const WantIndex = isFenced || ExpireAfter !== undefined || undefined
  return exchange.call('KVS.Apply', { Datacenter, Token, Op, DirEnt, WantIndex, ExpireAfter }).then((applied) => {
    const written = Op === 'set' || applied !== false
    const response = json(exchange, written ? 'true' : 'false')
    warnOfKey(exchange, response)
    if (isFenced) withFencingToken(response, applied)
    return ExpireAfter === undefined
      ? response
      : confirmExpiry(response, { written, hasIndex: typeof applied === 'number' })
  })
}

function remove(exchange: RpcExchange, { Datacenter, Token }: ReadOptions): Promise<HttpResponse> {
  const { params } = exchange
  refuseNamespace(exchange)
  refuseMisplaced(exchange, 'kv')
  const recurse = isSwitchedOn(params, 'recurse')
  if (recurse) rejectConflictingFlags(exchange, ['recurse', 'cas'])
  if (params.has('expire-after')) throw new HttpError(400, 'expire-after is valid only for PUT')
  let Op: KVOp = 'delete'
  const DirEnt = entryFor(exchange.rest)
  if (recurse) Op = 'delete-tree'
  else requireKey(exchange)
  if (params.has('cas')) {
    DirEnt.ModifyIndex = Number(requireUint64(params.get('cas')))
    Op = 'delete-cas'
  }
  return exchange
    .call('KVS.Apply', { Datacenter, Token, Op, DirEnt })
    .then((applied) => json(exchange, Op !== 'delete-cas' || applied ? 'true' : 'false'))
}

function entryFor(key: string): DirEntry {
  return { LockIndex: 0, Key: key, Flags: 0n, Value: null, Session: '', CreateIndex: 0, ModifyIndex: 0 }
}

function requireKey({ rest }: RpcExchange): void {
  if (rest === '') throw new HttpError(400, 'Missing key name')
}

function rejectConflictingFlags({ params }: RpcExchange, flags: string[]): void {
  if (flags.filter((flag) => params.has(flag)).length > 1) {
    throw new HttpError(400, `Conflicting flags: ${params.encode()}`)
  }
}
