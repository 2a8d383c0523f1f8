/**
 * The KV history: `?history`, `?deleted` and `?at` of `/v1/kv/…`, restores, purges and retention. The writes have paths
 * of their own, because an older agent would ignore a parameter, and overwrite or delete the key.
 */
import { formatGoDuration, parseGoDuration } from '../../../../base/go/duration.ts'
import { NANOS_PER_MS, type WallMs } from '../../../../base/text/units.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import {
  type HistoryGone,
  type IndexedKeyVersions,
  type KeyVersion,
  type PointRequest,
  type RetentionStatus,
  retentionError,
} from '../../../../model/kv/history.ts'
import type { IndexedDirEntries, IndexedKeyList } from '../../../../model/kv/kv.ts'
import { msOf, timeOf } from '../../../../model/time.ts'
import { time } from '../../../../wire/json/decode.ts'
import { timeJson } from '../../../../wire/json/fields.ts'
import { atDepth, COMPACT, type Depth, jsonText } from '../../../../wire/json/json.ts'
import { kvJson } from '../../../../wire/json/rows.ts'
import { confirmFeature } from '../../framework/confirm.ts'
import { badRequest } from '../../framework/errors.ts'
import { json, jsonCompact, plain, type RpcExchange, refuseNamespace } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { isSwitchedOn, quoteGo, type ReadOptions, readOptions } from '../../framework/options.ts'
import type { Params } from '../../framework/params.ts'
import { callRpc } from '../../framework/read.ts'
import { refuseMisplaced } from './misplaced.ts'

type Response = HttpResponse | Promise<HttpResponse>

/** The responses of the ordinary reads. */
export interface KvResponses {
  entries(exchange: RpcExchange, reply: IndexedDirEntries): HttpResponse
  raw(exchange: RpcExchange, reply: IndexedDirEntries): HttpResponse
  keys(exchange: RpcExchange, reply: IndexedKeyList): HttpResponse
}

const confirm = (response: HttpResponse) => confirmFeature(response, 'kv-history')

export const isHistoryRead = (params: Params): boolean =>
  params.has('history') || params.has('deleted') || params.has('at')

export function readHistory(exchange: RpcExchange, options: ReadOptions, respond: KvResponses): Response {
  const { params, rest: Key } = exchange
  refuseNamespace(exchange)
  const versions = (_: RpcExchange, reply: IndexedKeyVersions) =>
    confirm(
      reply.Versions === null
        ? respond.entries(exchange, { ...reply, Entries: null })
        : listWithMeta(exchange, reply, reply.Versions, versionJson),
    )
  if (params.has('deleted')) {
    refuseWith(params, 'deleted', ['history', 'before', 'at', 'keys', 'raw', 'page-size', 'after', 'count'])
    return callRpc(exchange, 'KVS.Deleted', { ...options, Key, Limit: wholeNumber(params, 'limit') }, versions)
  }
  if (params.has('history')) {
    refuseWith(params, 'history', ['at', 'recurse', 'keys', 'raw', 'page-size', 'after', 'count'])
    requireKey(Key, false)
    const args = { ...options, Key, Before: wholeNumber(params, 'before'), Limit: wholeNumber(params, 'limit') }
    return callRpc(exchange, 'KVS.History', args, versions)
  }
  refuseWith(params, 'at', ['page-size', 'after', 'count', 'index'])
  const KeysOnly = params.has('keys')
  const Recurse = KeysOnly || params.has('recurse')
  requireKey(Key, Recurse)
  const Separator = params.has('separator') ? params.get('separator') : params.get('seperator')
  const args = { ...options, ...pointIn(params), Key, Recurse, KeysOnly, Separator }
  return callRpc(exchange, 'KVS.GetAt', args, (_, reply) => {
    if (reply.Gone !== null) return goneResponse(reply.Gone)
    if (KeysOnly) return confirm(respond.keys(exchange, reply))
    return confirm(!Recurse && params.has('raw') ? respond.raw(exchange, reply) : respond.entries(exchange, reply))
  })
}

export async function restoreKeys(exchange: RpcExchange): Promise<HttpResponse> {
  const { params, rest: Key } = exchange
  const { Datacenter, Token } = readOptions(exchange)
  refuseNamespace(exchange)
  refuseMisplaced(exchange, 'restore')
  const Recurse = isSwitchedOn(params, 'recurse')
  requireKey(Key, Recurse)
  const args = { Datacenter, Token, ...pointIn(params), Key, Recurse, DryRun: isSwitchedOn(params, 'dry-run') }
  const reply = await exchange.call('KVS.Restore', { ...args, SkipExcluded: isSwitchedOn(params, 'skip-excluded') })
  const { Gone, Conflict, Index, Created, Updated, Deleted, Changes, Skipped } = reply
  if (Gone !== null) return goneResponse(Gone)
  if (Conflict !== '') return confirm(plain(409, Conflict))
  const changes = (Changes ?? []).map(({ Key, Action }) => `{"Key":${jsonText(Key)},"Action":${jsonText(Action)}}`)
  const counts = `"Created":${Created},"Updated":${Updated},"Deleted":${Deleted}`
  const skipped = Skipped?.length ? `,"Skipped":[${Skipped.map((prefix) => jsonText(prefix)).join(',')}]` : ''
  return confirm(jsonCompact(exchange, `{"Index":${Index},${counts},"Changes":[${changes.join(',')}]${skipped}}`))
}

export async function purgeHistory(exchange: RpcExchange): Promise<HttpResponse> {
  const { params, rest: Key } = exchange
  const { Datacenter, Token } = readOptions(exchange)
  refuseNamespace(exchange)
  refuseMisplaced(exchange, 'other')
  const Recurse = isSwitchedOn(params, 'recurse')
  requireKey(Key, Recurse)
  const purged = await exchange.call('KVS.Purge', { Datacenter, Token, Key, Recurse })
  return confirm(jsonCompact(exchange, `{"Purged":${purged}}`))
}

export function listRetention(exchange: RpcExchange): Response {
  return callRpc(exchange, 'KVS.RetentionList', readOptions(exchange), (_, reply) =>
    confirm(listWithMeta(exchange, reply, reply.Rules ?? [], retentionJson)),
  )
}

export async function changeRetention(exchange: RpcExchange): Promise<HttpResponse> {
  const { params, method, rest: Prefix } = exchange
  const { Datacenter, Token } = readOptions(exchange)
  refuseNamespace(exchange)
  refuseMisplaced(exchange, 'other')
  const Rule = {
    Prefix,
    Versions: wholeNumber(params, 'versions'),
    AgeMs: ageIn(params),
    Bytes: wholeNumber(params, 'bytes'),
  }
  const error = method === 'PUT' ? retentionError(Rule) : undefined
  if (error !== undefined) throw badRequest(`Invalid retention: ${error}`)
  const Op = method === 'PUT' ? 'set' : 'delete'
  const changed = await exchange.call('KVS.RetentionApply', { Datacenter, Token, Op, Rule })
  return confirm(json(exchange, String(changed)))
}

export function goneResponse({ Reason, OldestIndex, OldestTime }: HistoryGone): HttpResponse {
  const oldestTime = OldestTime > 0 ? timeOrNull(OldestTime).slice(1, -1) : ''
  const oldest = [OldestIndex > 0 ? `index ${OldestIndex}` : '', oldestTime].filter(Boolean).join(', ')
  const response = plain(410, oldest === '' ? Reason : `${Reason}; the oldest point is ${oldest}`)
  // Browsers would cache a 410 indefinitely, but a retention rule ends it.
  response.headers.push('Cache-Control', 'no-store')
  if (OldestIndex > 0) response.headers.push('X-Consul-Oldest-Index', String(OldestIndex))
  if (OldestTime > 0) response.headers.push('X-Consul-Oldest-Time', oldestTime)
  return confirm(response)
}

export const timeOrNull = (ms: WallMs): string => (ms > 0 ? timeJson(timeOf(ms)) : 'null')

export function versionJson(version: KeyVersion, depth: Depth): string {
  const origin = `"Deleted":${version.Deleted},"Time":${timeOrNull(version.Time)},"AccessorID":${jsonText(version.AccessorID)}`
  const identity = version.Identity ? `,"Identity":${jsonText(version.Identity)}` : ''
  return atDepth(`${kvJson(version, COMPACT).slice(0, -1)},${origin}${identity}}`, depth)
}

function retentionJson(rule: RetentionStatus, depth: Depth): string {
  const age = formatGoDuration(rule.AgeMs * NANOS_PER_MS)
  const limits = `"Prefix":${jsonText(rule.Prefix)},"Versions":${rule.Versions},"Age":"${age}","Bytes":${rule.Bytes}`
  const usage = `"UsedVersions":${rule.UsedVersions},"UsedBytes":${rule.UsedBytes}`
  return atDepth(
    `{${limits},${usage},"OldestIndex":${rule.OldestIndex},"OldestTime":${timeOrNull(rule.OldestTime)}}`,
    depth,
  )
}

const WHOLE_NUMBER = /^\d{1,15}$/

function pointIn(params: Params): PointRequest {
  const at = params.get('at')
  if (WHOLE_NUMBER.test(at)) return { At: Number(at), ByTime: false }
  try {
    // A "+" that was not escaped arrives as a space.
    return { At: Math.floor(msOf(time(at.replace(' ', '+'), { struct: null, path: '' })!)), ByTime: true }
  } catch {
    throw badRequest(`Invalid at ${quoteGo(at.slice(0, 64))}: use a Raft index or an RFC 3339 time`)
  }
}

/** @returns 0 if the parameter is absent */
function wholeNumber(params: Params, name: string): number {
  if (!params.has(name)) return 0
  if (!WHOLE_NUMBER.test(params.get(name))) throw badRequest(`Invalid ${name}: use a whole number`)
  return Number(params.get(name))
}

function ageIn(params: Params): number {
  if (!params.has('age')) return 0
  const nanos = parseGoDuration(params.get('age'))
  if (nanos === undefined || nanos < 0) throw badRequest('Invalid age: use a duration such as 24h')
  return Math.ceil(nanos / NANOS_PER_MS)
}

function refuseWith(params: Params, name: string, others: readonly string[]): void {
  const other = others.find((each) => params.has(each))
  if (other !== undefined) throw badRequest(`Conflicting flags: ${name} cannot be combined with ${other}`)
}

function requireKey(key: string, isTree: boolean): void {
  if (key === '' && !isTree) throw badRequest('Missing key name')
}
