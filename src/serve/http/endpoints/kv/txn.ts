/**
 * `PUT /v1/txn`: transactions (agent/txn_endpoint.go). A read-only transaction is served as a read; all others go
 * through the Raft log. A failed transaction returns 409, with the errors in the body.
 */

import { quoteGo } from '../../../../base/go/flags.ts'
import { TXN_OPS_MAX } from '../../../../base/limits/table.ts'
import type { BodyChunks, HttpResponse } from '../../../../host/host.ts'
import type { Node, NodeService } from '../../../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../../../model/catalog/health.ts'
import { requestOrigin } from '../../../../model/catalog/origin.ts'
import { isPut } from '../../../../model/kv/expiry.ts'
import { LONG_TEXT_LIMITS } from '../../../../model/request-limits.ts'
import {
  NO_TXN_OP,
  type TxnCatalogVerb,
  type TxnKVVerb,
  type TxnOp,
  type TxnReadResponse,
  type TxnResponse,
  type TxnResult,
} from '../../../../model/txn.ts'
import { exactUint64, list, shortLivedBytes, struct, text, textOf, uint64 } from '../../../../wire/json/decode.ts'
import { indentJson, jsonText, lineBreak } from '../../../../wire/json/json.ts'
import { bareCheckJson, bareServiceJson, kvJson, nodeJson } from '../../../../wire/json/rows.ts'
import { readJson } from '../../decode/json-body.ts'
import { checkOf, nodeOf, serviceOf, txnCheck, txnNode, txnService } from '../../decode/txn-bodies.ts'
import { recordReply } from '../../framework/denials.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, jsonCompact, metaFields } from '../../framework/exchange.ts'
import { datacenter, readOptions, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'
import { confirmExpiry, parseExpireAfter } from './expiry.ts'
import { withFencingToken } from './fencing.ts'
import { vetKey } from './key-validation.ts'

/** Longer results are encoded in chunks of this size, as the client reads them. */
const CHUNK_CHARS = 256 << 10
/** The indentation of a result. */
const RESULT_DEPTH = 2

export async function txn(exchange: Exchange): Promise<HttpResponse> {
  const { ops, writes } = convert(exchange, await decode(exchange))
  if (!writes) {
    const args = { ...readOptions(exchange), Ops: ops }
    return callRpc(exchange, 'Txn.Read', args, (_, reply) => readResponse(exchange, reply))
  }
  for (const { KV } of ops) if (KV && isPut(KV.Verb)) vetKey(exchange, KV.DirEnt.Key)
  const isFenced = ops.some(({ KV }) => KV?.Verb === 'lock')
  const expires = ops.some(({ KV }) => KV?.ExpireAfter !== undefined)
  const WantIndex = isFenced || expires || undefined
  const deregisters = ops.some(({ Node, Service, Check }) => (Node ?? Service ?? Check)?.Verb.startsWith('delete'))
  const origin = deregisters && { Origin: requestOrigin(exchange.request.remote.host) }
  const args = { Datacenter: datacenter(exchange), Token: token(exchange), Ops: ops, WantIndex, ...origin }
  return exchange.call('Txn.Apply', args).then((reply) => {
    const response = txnResponse(exchange, recordReply(exchange, 'Txn.Apply', args, reply), '')
    if (isFenced) withFencingToken(response, reply.AppliedIndex)
    if (!expires) return response
    return confirmExpiry(response, { written: reply.Errors === null, hasIndex: reply.AppliedIndex !== undefined })
  })
}

interface KVOpBody {
  Verb: TxnKVVerb
  Key: string
  Value: Uint8Array | null
  Flags: bigint
  Index: number
  Session: string
  Namespace: string
  ExpireAfter: string
}

interface OpBody {
  KV: Partial<KVOpBody>
  Node: { Verb?: TxnCatalogVerb; Node?: Node }
  Service: { Verb?: TxnCatalogVerb; Node?: string; Service?: NodeService }
  Check: { Verb?: TxnCatalogVerb; Check?: HealthCheck }
}

const kvOp = struct<KVOpBody>(
  {
    Verb: textOf<TxnKVVerb>('api.KVOp'),
    Key: text,
    Value: shortLivedBytes,
    Flags: exactUint64,
    Index: uint64,
    Session: text,
    Namespace: text,
    ExpireAfter: text,
  },
  { type: 'api.KVTxnOp' },
)

const op = struct<OpBody>(
  {
    KV: kvOp,
    Node: struct<Required<OpBody['Node']>>(
      { Verb: textOf<TxnCatalogVerb>('api.NodeOp'), Node: txnNode },
      { type: 'api.NodeTxnOp' },
    ),
    Service: struct<Required<OpBody['Service']>>(
      { Verb: textOf<TxnCatalogVerb>('api.ServiceOp'), Node: text, Service: txnService },
      { type: 'api.ServiceTxnOp' },
    ),
    Check: struct<Required<OpBody['Check']>>(
      { Verb: textOf<TxnCatalogVerb>('api.CheckOp'), Check: txnCheck },
      { type: 'api.CheckTxnOp' },
    ),
  },
  { type: 'api.TxnOp' },
)

const ops = list(op, 'api.TxnOps')

async function decode(exchange: Exchange): Promise<Partial<OpBody>[]> {
  const { request, context } = exchange
  if (request.tooLarge) {
    const length = request.header('content-length')
    const size = length === undefined ? '' : `(${length} bytes)`
    throw new HttpError(
      413,
      `Request body${size} too large, max size: ${context.txnBytesMax} bytes. See the agent's setting limits.txn_max_req_len.`,
    )
  }
  const makeError = (reason: string) => new HttpError(400, `Failed to parse body: ${reason}`)
  return (await readJson(exchange, ops, makeError, LONG_TEXT_LIMITS)) ?? []
}

const KV_WRITES = new Set<string>(['set', 'delete', 'delete-cas', 'delete-tree', 'cas', 'lock', 'unlock'])

function convert(exchange: Exchange, input: readonly Partial<OpBody>[]): { ops: TxnOp[]; writes: boolean } {
  if (input.length > TXN_OPS_MAX) {
    throw new HttpError(413, `Transaction contains too many operations (${input.length} > ${TXN_OPS_MAX})`)
  }
  const converted: TxnOp[] = []
  let writes = false
  for (const { KV, Node, Service, Check } of input) {
    if (KV !== undefined) {
      writes ||= KV_WRITES.has(KV.Verb ?? '')
      converted.push({ ...NO_TXN_OP, KV: kvOf(exchange, KV) })
    } else if (Node !== undefined) {
      const Verb = Node.Verb ?? ('' as TxnCatalogVerb)
      writes ||= Verb !== 'get'
      converted.push({ ...NO_TXN_OP, Node: { Verb, Node: nodeOf(Node.Node, exchange.backend.self.datacenter) } })
    } else if (Service !== undefined) {
      const Verb = Service.Verb ?? ('' as TxnCatalogVerb)
      writes ||= Verb !== 'get'
      converted.push({
        ...NO_TXN_OP,
        Service: { Verb, Node: Service.Node ?? '', Service: serviceOf(Service.Service) },
      })
    } else if (Check !== undefined) {
      const Verb = Check.Verb ?? ('' as TxnCatalogVerb)
      writes ||= Verb !== 'get'
      converted.push({ ...NO_TXN_OP, Check: { Verb, Check: checkOf(Check.Check) } })
    }
  }
  return { ops: converted, writes }
}

function kvOf({ context }: Exchange, input: Partial<KVOpBody>): NonNullable<TxnOp['KV']> {
  if (input.Verb === 'delete-tree' && input.Key === undefined)
    throw new HttpError(400, 'delete-tree needs a Key: the prefix, or "" for all keys')
  const Key = input.Key ?? ''
  const Value = input.Value ?? null
  const size = Value?.length ?? 0
  if (size > context.kvValueBytesMax) {
    throw new HttpError(413, `Value for key ${quoteGo(Key)} is too large (${size} > ${context.kvValueBytesMax} bytes)`)
  }
  const DirEnt = {
    LockIndex: 0,
    Key,
    Flags: input.Flags ?? 0n,
    Value,
    Session: input.Session ?? '',
    CreateIndex: 0,
    ModifyIndex: input.Index ?? 0,
  }
  const Verb = input.Verb ?? ('' as TxnKVVerb)
  if (!input.ExpireAfter) return { Verb, DirEnt }
  if (!isPut(Verb)) throw new HttpError(400, 'ExpireAfter is valid only for set, cas, lock and unlock')
  return { Verb, DirEnt, ExpireAfter: parseExpireAfter('ExpireAfter', input.ExpireAfter) }
}

function readResponse(exchange: Exchange, reply: TxnReadResponse): HttpResponse {
  const { KnownLeader, LastContact } = reply
  const response = txnResponse(exchange, reply, `,${metaFields(reply, '')}`)
  response.headers.push(
    'X-Consul-Knownleader',
    String(KnownLeader),
    'X-Consul-Lastcontact',
    String(Math.floor(Math.max(0, LastContact) / 1e6)),
  )
  return response
}

/** @param moreFields compact JSON of further fields, with a leading comma */
function txnResponse(exchange: Exchange, { Results, Errors }: TxnResponse, moreFields: string): HttpResponse {
  const errors = Errors?.map(({ OpIndex, What }) => `{"OpIndex":${OpIndex},"What":${jsonText(What)}}`)
  const withResults = (results: string) => {
    const body = `{"Results":${results},"Errors":${errors === undefined ? 'null' : `[${errors.join(',')}]`}${moreFields}}`
    return jsonCompact(exchange, body, errors === undefined ? 200 : 409)
  }
  if (Results === null) return withResults('null')
  const head: string[] = []
  for (let chars = 0; head.length < Results.length && chars < CHUNK_CHARS; chars += head.at(-1)!.length)
    head.push(resultJson(Results[head.length]!))
  if (head.length === Results.length) return withResults(`[${head.join(',')}]`)
  const frame = withResults('[0]')
  return { ...frame, body: resultChunks(frame.body as string, Results, exchange.depth >= 0) }
}

/** @param frame the body, whose first `0` stands for the results */
function* resultChunks(frame: string, results: readonly TxnResult[], pretty: boolean): Generator<string> & BodyChunks {
  const placeholder = frame.indexOf('0')
  const separator = pretty ? `,${lineBreak(RESULT_DEPTH)}` : ','
  let chunk = frame.slice(0, placeholder)
  for (const [i, result] of results.entries()) {
    const text = resultJson(result)
    chunk += (i === 0 ? '' : separator) + (pretty ? indentJson(text, RESULT_DEPTH) : text)
    if (chunk.length < CHUNK_CHARS) continue
    yield chunk
    chunk = ''
  }
  yield chunk + frame.slice(placeholder + 1)
}

function resultJson({ KV, Node, Service, Check }: TxnResult): string {
  const fields: string[] = []
  if (KV !== null) fields.push(`"KV":${kvJson(KV, -1)}`)
  if (Node !== null) fields.push(`"Node":${nodeJson(Node, -1)}`)
  if (Service !== null) fields.push(`"Service":${bareServiceJson(Service)}`)
  if (Check !== null) fields.push(`"Check":${bareCheckJson(Check)}`)
  return `{${fields.join(',')}}`
}
