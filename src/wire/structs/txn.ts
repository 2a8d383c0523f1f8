/** Wire structs of transactions (docs/internals/rpc.md). */

import type { WithOrigin } from '../../model/catalog/origin.ts'
import type {
  TxnApplyResponse,
  TxnCatalogVerb,
  TxnCheckOp,
  TxnError,
  TxnKVOp,
  TxnKVVerb,
  TxnNodeOp,
  TxnOp,
  TxnReadRequest,
  TxnReadResponse,
  TxnRequest,
  TxnResult,
  TxnServiceOp,
  TxnSessionOp,
} from '../../model/txn.ts'
import { bool, int, list, optional, pointer, sparse, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'
import { node, nodeService } from './catalog.ts'
import { drainCommand } from './drain.ts'
import { healthCheck } from './health.ts'
import { intentionRequest } from './intention.ts'
import { dirEntry } from './kv.ts'
import { WITH_ORIGIN } from './origin.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'
import { session } from './session.ts'

const catalogVerb = textOf<TxnCatalogVerb>()

const txnOp = struct<TxnOp>({
  KV: pointer(
    struct<TxnKVOp>({ Verb: textOf<TxnKVVerb>(), DirEnt: dirEntry, ExpireAfter: sparse(int), Touch: sparse(bool) }),
  ),
  Intention: pointer(intentionRequest),
  Node: pointer(struct<TxnNodeOp>({ Verb: catalogVerb, Node: node })),
  Service: pointer(struct<TxnServiceOp>({ Verb: catalogVerb, Node: text, Service: nodeService })),
  Check: pointer(struct<TxnCheckOp>({ Verb: catalogVerb, Check: healthCheck })),
  Session: pointer(struct<TxnSessionOp>({ Verb: textOf<'delete'>(), Session: session })),
})

const TXN = {
  ...WRITE_REQUEST,
  Ops: list(txnOp),
  WantIndex: sparse(bool),
  ExpiryClock: sparse(int),
  Drains: optional(drainCommand),
}
export const txnRequest = struct<Omit<TxnRequest, 'awaited'>>(TXN)
export const txnArgs = struct<Omit<TxnRequest, 'awaited'> & WithOrigin>({ ...TXN, ...WITH_ORIGIN })
export const txnReadRequest = struct<TxnReadRequest>({ ...QUERY_OPTIONS, ...TO_DATACENTER, Ops: list(txnOp) })

const txnResult = struct<TxnResult>({
  KV: pointer(dirEntry),
  Node: pointer(node),
  Service: pointer(nodeService),
  Check: pointer(healthCheck),
})

const RESPONSE = { Results: list(txnResult), Errors: list(struct<TxnError>({ OpIndex: int, What: text })) }
export const txnResponse = struct<TxnApplyResponse>({ ...RESPONSE, AppliedIndex: sparse(int) })
export const txnReadResponse = struct<TxnReadResponse & Consistency>({ ...QUERY_META, ...RESPONSE })
