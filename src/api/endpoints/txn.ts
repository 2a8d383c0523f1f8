/** Atomic transactions of up to 64 operations. KV values may be bytes or strings. */
import { type Caller, decodeJson, expectOk, fencingTokenOf, type RequestOptions } from '../transport/client.ts'
import { expectFeature, requireFeature } from '../transport/features.ts'

export interface KVOp {
  Verb:
    | 'set'
    | 'cas'
    | 'lock'
    | 'unlock'
    | 'get'
    | 'get-or-empty'
    | 'get-tree'
    | 'check-index'
    | 'check-session'
    | 'check-not-exists'
    | 'delete'
    | 'delete-tree'
    | 'delete-cas'
  Key: string
  Value?: string | Uint8Array
  /** A number, or a bigint for values above 2^53. */
  Flags?: number | bigint
  Index?: number
  Session?: string
  /** For set, cas, lock and unlock: delete the key after this time, such as "30s". */
  ExpireAfter?: string
}

/** A catalog operation, with the fields that Consul documents for `/v1/txn`. */
export interface CatalogOp {
  Verb: 'get' | 'set' | 'cas' | 'delete' | 'delete-cas'
  [field: string]: unknown
}

export type TxnOp = { KV: KVOp } | { Node: CatalogOp } | { Service: CatalogOp } | { Check: CatalogOp }

export interface TxnResponse {
  /** False if the transaction was rolled back because of `errors`. */
  committed: boolean
  results: Record<string, Record<string, unknown>>[]
  errors: { OpIndex: number; What: string }[]
  /** The fencing token of the transaction's `lock` operations. Absent with Consul and earlier releases. */
  fencingToken?: number
}

/** @throws ApiError for an invalid request. A rolled-back transaction resolves with `committed: false`. */
export type Txn = (ops: readonly TxnOp[], options?: RequestOptions) => Promise<TxnResponse>

const CONFLICT = 409

export function makeTxn(caller: Caller): Txn {
  return async (ops, options) => {
    const body = `[${ops.map(opJson).join(',')}]`
    const expires = ops.some((op) => 'KV' in op && op.KV.ExpireAfter)
    if (expires) await requireFeature(caller, 'kv-expiry', options)
    const response = await caller.send('PUT', '/v1/txn', options, {}, body)
    const committed = response.status !== CONFLICT
    if (committed) expectOk(response)
    if (expires) expectFeature(caller, response, 'kv-expiry')
    const { Results, Errors } = decodeJson<{
      Results: TxnResponse['results'] | null
      Errors: TxnResponse['errors'] | null
    }>(response)
    const fencingToken = fencingTokenOf(response)
    return { committed, results: Results ?? [], errors: Errors ?? [], ...(fencingToken && { fencingToken }) }
  }
}

/** `JSON.stringify` cannot write 64-bit flags. */
function opJson(op: TxnOp): string {
  if (!('KV' in op) || typeof op.KV.Flags !== 'bigint') return JSON.stringify(encodeOp(op))
  const rest = JSON.stringify(encodeOp({ KV: { ...op.KV, Flags: undefined } }))
  return `${rest.slice(0, -2)},"Flags":${op.KV.Flags}}}`
}

function encodeOp(op: TxnOp): object {
  if (!('KV' in op) || op.KV.Value === undefined) return op
  const { Value } = op.KV
  const bytes = typeof Value === 'string' ? new TextEncoder().encode(Value) : Value
  let binary = ''
  for (const byte of bytes) binary += String.fromCharCode(byte)
  return { KV: { ...op.KV, Value: btoa(binary) } }
}
