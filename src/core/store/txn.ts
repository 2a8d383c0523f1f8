/**
 * Applies transactions. Operations run in order and see the effects of earlier ones. If any fails, the store rolls all
 * of them back, and the response lists every failure. Reads of keys are deferred, so that applying a
 * transaction costs no more than its writes. Source: Consul's agent/consul/state/txn.go.
 */

import { quoteGo } from '../../base/go/flags.ts'
import { drain, type Slices } from '../../base/slices.ts'
import type { Index } from '../../base/text/units.ts'
import { uuidError } from '../../base/uuid.ts'
import type { Node } from '../../model/catalog/catalog.ts'
import type { Result } from '../../model/command.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import type { IntentionRequest } from '../../model/mesh/intention.ts'
import type { Imported } from '../../model/query.ts'
import {
  type PinnedEntries,
  releaseReads,
  type TxnCheckOp,
  type TxnError,
  type TxnKVOp,
  type TxnNodeOp,
  type TxnOp,
  type TxnOutcome,
  type TxnPart,
  type TxnRequest,
  type TxnResult,
  type TxnServiceOp,
  type TxnSessionOp,
} from '../../model/txn.ts'
import {
  deleteNode,
  deleteService,
  ensureNode,
  ensureService,
  hasCaseMismatchedCheck,
  nodeById,
} from './catalog/catalog.ts'
import { drainHolding } from './catalog/drain-records.ts'
import { applyDrains } from './catalog/drains.ts'
import { deleteCheck, ensureCheck, type RaisedNodes } from './catalog/health.ts'
import type { ReadTxn, WriteTxn } from './engine/rows.ts'
import { setTableIndex } from './engine/table-indexes.ts'
import { checkKey, kvKey, nodeKey, serviceKey, sessionKey } from './engine/tables.ts'
import { valueWrite } from './engine/write-costs.ts'
import { setExpiryClock } from './kv/expiry-clock.ts'
import { kvCas, kvDelete, kvDeleteCas, kvDeleteTree, kvLock, kvSet, kvUnlock } from './kv/kv.ts'
import { applyIntention } from './mesh/intention.ts'
import { catalogOf, writableCatalogOf } from './peering/imported.ts'

/** Failure of one operation. The message is returned to the caller. */
class OpError {
  readonly what: string
  constructor(what: string) {
    this.what = what
  }
}

class UnmetCondition extends OpError {}

export function* applyTxn(txn: WriteTxn, index: Index, body: TxnRequest): Slices<Result> {
  if (body.ExpiryClock !== undefined) setExpiryClock(txn, body.ExpiryClock)
  const refusal = body.Drains && (yield* applyDrains(txn, index, body.Drains))
  if (refusal !== undefined) return refusal
  const pins = body.awaited && {}
  const context: TxnContext = { read: txn, write: txn, index, pins, raisedNodes: new Set() }
  return { kind: 'txn', ...outcomeOf(yield* runOps(context, body.Ops ?? [])) }
}

/** Runs a read-only transaction. */
export function readTxn(txn: ReadTxn, ops: readonly TxnOp[]): TxnOutcome {
  return outcomeOf(drain(runOps(readOnly(txn), ops)))
}

/** What these reads would return now, leaving out those that would fail. The caller must release them. */
export function previewReads(txn: ReadTxn, ops: readonly TxnOp[]): TxnPart[] {
  return drain(runOps(readOnly(txn), ops)).parts
}

/** State shared by the operations of one transaction. */
interface TxnContext {
  read: ReadTxn
  write: WriteTxn | undefined
  index: Index
  /** The entries since the last write, if a read has pinned them. Undefined if nobody waits for the results. */
  pins: { current?: PinnedEntries | undefined } | undefined
  raisedNodes: RaisedNodes
}

function readOnly(read: ReadTxn): TxnContext {
  return { read, write: undefined, index: 0, pins: {}, raisedNodes: new Set() }
}

interface OpResults {
  parts: TxnPart[]
  errors: TxnError[]
  isUnmet: boolean
}

function outcomeOf({ parts, errors, isUnmet }: OpResults): TxnOutcome {
  if (errors.length > 0) {
    releaseReads(parts)
    return { response: { Results: null, Errors: errors }, isUnmet }
  }
  const Results = parts.filter((part): part is TxnResult => !('entries' in part))
  const response = { Results, Errors: null }
  return Results.length === parts.length ? { response } : { response, parts }
}

function* runOps(context: TxnContext, ops: readonly TxnOp[]): Slices<OpResults> {
  const results: OpResults = { parts: [], errors: [], isUnmet: true }
  const { parts, errors } = results
  // A touch and the put after it are one operation of the request.
  let at = 0
  let isFinished = false
  try {
    for (const op of ops) {
      const isTouch = op.KV?.Touch === true
      try {
        const outcome = errors.at(-1)?.OpIndex === at ? NO_RESULTS : run(context, op)
        const found = Array.isArray(outcome) ? outcome : yield* outcome
        if (!isTouch) for (const part of found) parts.push(part)
      } catch (error) {
        if (!(error instanceof OpError)) throw error
        errors.push({ OpIndex: at, What: error.what })
        results.isUnmet &&= error instanceof UnmetCondition
      }
      if (!isTouch) at += 1
      if (context.write?.slice.full(valueWrite(op.KV?.DirEnt.Value ?? null))) yield
    }
    isFinished = true
    return results
  } finally {
    if (!isFinished) releaseReads(parts)
  }
}

const NO_RESULTS: TxnResult[] = []
const EMPTY_RESULT: TxnResult = { KV: null, Node: null, Service: null, Check: null }

function run(context: TxnContext, op: TxnOp): TxnPart[] | Slices<TxnPart[]> {
  if (op.KV !== null) return runKV(context, op.KV)
  if (op.Intention !== null) return runIntention(context, op.Intention)
  if (op.Node !== null) return runNode(contextFor(context, op.Node.Node), op.Node)
  if (op.Service !== null) return runService(contextFor(context, op.Service.Service), op.Service)
  if (op.Check !== null) return runCheck(contextFor(context, op.Check.Check), op.Check)
  if (op.Session !== null) return runSession(context, op.Session)
  throw new OpError('no operation specified')
}

/** Scopes the context to the catalog that the row belongs to: the local one or a peer's. */
function contextFor(context: TxnContext, { PeerName }: Imported): TxnContext {
  const { read, write } = context
  if (!PeerName) return context
  return { ...context, read: catalogOf(read, PeerName), write: write && writableCatalogOf(write, PeerName) }
}

/** @throws OpError in a read-only transaction */
function writer({ write, pins }: TxnContext): WriteTxn {
  if (write === undefined) throw new OpError('cannot insert in read-only transaction')
  if (pins !== undefined) pins.current = undefined
  return write
}

function requireThat(condition: boolean, what: string): void {
  if (!condition) throw new UnmetCondition(what)
}

function throwIfError(error: string | undefined): void {
  if (error !== undefined) throw new OpError(error)
}

function runKV(context: TxnContext, { Verb, DirEnt }: TxnKVOp): TxnPart[] {
  const { index, read } = context
  const { Key } = DirEnt
  // The most frequent verb cannot fail, and so needs no quoted name.
  if (Verb === 'set') return kvResult(kvSet(writer(context), index, DirEnt))
  const name = quoteGo(Key)
  switch (Verb) {
    case 'cas':
      requireThat(kvCas(writer(context), index, DirEnt), `failed to set key ${name}, index is stale`)
      return writeResult(read, Key)
    case 'lock':
      requireSuccess(kvLock(writer(context), index, DirEnt), `failed to lock key ${name}, lock is already held`)
      return writeResult(read, Key)
    case 'unlock':
      requireSuccess(
        kvUnlock(writer(context), index, DirEnt),
        `failed to unlock key ${name}, lock isn't held, or is held by another session`,
      )
      return writeResult(read, Key)
    case 'delete':
      kvDelete(writer(context), index, Key)
      return NO_RESULTS
    case 'delete-cas':
      requireThat(kvDeleteCas(writer(context), index, DirEnt), `failed to delete key ${name}, index is stale`)
      return NO_RESULTS
    case 'delete-tree':
      kvDeleteTree(writer(context), index, Key)
      return NO_RESULTS
    case 'get':
      entryAt(read, Key, `key ${name} doesn't exist`)
      return deferRead(context, Key, false)
    case 'get-or-empty':
      if (read.entries().head(kvKey(Key)) !== undefined) return deferRead(context, Key, false)
      return kvResult(DirEnt)
    case 'get-tree':
      return deferRead(context, Key, true)
    case 'check-session': {
      const { Session } = entryAt(read, Key, `failed to check session, key ${name} doesn't exist`)
      requireThat(
        Session === DirEnt.Session,
        `failed session check for key ${name}, current session ${quoteGo(Session)} != ${quoteGo(DirEnt.Session)}`,
      )
      return writeResult(read, Key)
    }
    case 'check-index': {
      const { ModifyIndex } = entryAt(read, Key, `failed to check index, key ${name} doesn't exist`)
      requireThat(
        ModifyIndex === DirEnt.ModifyIndex,
        `failed index check for key ${name}, current modify index ${ModifyIndex} != ${DirEnt.ModifyIndex}`,
      )
      return writeResult(read, Key)
    }
    case 'check-not-exists':
      requireThat(read.entries().head(kvKey(Key)) === undefined, `key ${name} exists`)
      return NO_RESULTS
    default:
      throw new OpError(`unknown KV verb ${quoteGo(String(Verb))}`)
  }
}

function deferRead({ read, pins }: TxnContext, key: string, isTree: boolean): TxnPart[] {
  if (pins === undefined) return NO_RESULTS
  pins.current ??= read.entries().pin()
  return [{ key: kvKey(key), isTree, entries: pins.current }]
}

/** The entry without its value. */
function entryAt(read: ReadTxn, key: string, errorMessage: string): DirEntry {
  const entry = read.entries().head(kvKey(key))?.entry
  if (entry === undefined) throw new OpError(errorMessage)
  return entry
}

function requireSuccess(result: Result, errorMessage: string): void {
  if (result.kind === 'failed') throw new OpError(result.message)
  requireThat(result.kind !== 'bool' || result.value, errorMessage)
}

/** The result of a write: the entry without its value, which the caller already has. */
function writeResult(read: ReadTxn, key: string): TxnResult[] {
  return resultOf('KV', read.entries().head(kvKey(key))?.entry)
}

function kvResult(entry: DirEntry): TxnResult[] {
  return [{ KV: { ...entry, Value: null }, Node: null, Service: null, Check: null }]
}

/** The check-and-set condition. An `expected` index of 0 means that the row must not exist. */
function isUnchanged(row: { ModifyIndex: Index } | undefined, expected: Index): boolean {
  return row === undefined ? expected === 0 : expected !== 0 && row.ModifyIndex === expected
}

function* runNode(context: TxnContext, { Verb, Node }: TxnNodeOp): Slices<TxnResult[]> {
  const { index, read } = context
  const name = quoteGo(Node.Node)
  const existing = read.get('nodes', nodeKey(Node.Node))
  switch (Verb) {
    case 'get': {
      const node = findNode(read, Node)
      if (node === undefined) throw new OpError(`node ${name} doesn't exist`)
      return [{ ...EMPTY_RESULT, Node: node }]
    }
    case 'set':
      throwIfError(yield* ensureNode(writer(context), index, Node))
      return resultOf('Node', findNode(read, Node))
    case 'cas':
      requireThat(isUnchanged(existing, Node.ModifyIndex), `failed to set node ${name}, index is stale`)
      // Consul ignores the error of an invalid node here, and all servers must apply the entry identically.
      yield* ensureNode(writer(context), index, Node)
      return resultOf('Node', findNode(read, Node))
    case 'delete':
      yield* deleteNode(writer(context), index, Node.Node)
      return NO_RESULTS
    case 'delete-cas':
      requireThat(existing?.ModifyIndex === Node.ModifyIndex, `failed to delete node ${name}, index is stale`)
      yield* deleteNode(writer(context), index, Node.Node)
      return NO_RESULTS
    default:
      throw new OpError(`unknown Node verb ${quoteGo(String(Verb))}`)
  }
}

/** Looks the node up by ID if the operation has one, otherwise by name. */
function findNode(read: ReadTxn, { ID, Node }: Node): Node | undefined {
  if (ID === '') return read.get('nodes', nodeKey(Node))
  const error = uuidError(ID)
  if (error !== undefined) throw new OpError(`node lookup by ID failed, wrong UUID: ${error} for '${ID}'`)
  return nodeById(read, ID)
}

function resultOf<K extends keyof TxnResult>(kind: K, row: TxnResult[K] | undefined): TxnResult[] {
  return row === undefined ? NO_RESULTS : [{ ...EMPTY_RESULT, [kind]: row }]
}

function* runService(context: TxnContext, { Verb, Node, Service }: TxnServiceOp): Slices<TxnResult[]> {
  const { index, read } = context
  const key = serviceKey(Node, Service.ID)
  const before = read.get('services', key)?.Service
  const name = `service ${quoteGo(Service.ID)} on node ${quoteGo(Node)}`
  switch (Verb) {
    case 'get':
      if (before === undefined) throw new OpError(`${name} doesn't exist`)
      return resultOf('Service', before)
    case 'set':
      throwIfError(yield* ensureService(writer(context), index, Node, Service))
      return resultOf('Service', read.get('services', key)?.Service)
    case 'cas':
      requireThat(isUnchanged(before, Service.ModifyIndex), `failed to set ${name}, index is stale`)
      throwIfError(yield* ensureService(writer(context), index, Node, Service))
      return resultOf('Service', read.get('services', key)?.Service)
    case 'delete':
      requireThat(!hasCaseMismatchedCheck(read, Node, Service.ID), 'Missing service registration')
      yield* deleteService(writer(context), index, Node, Service.ID)
      return NO_RESULTS
    case 'delete-cas':
      requireThat(before?.ModifyIndex === Service.ModifyIndex, `failed to delete ${name}, index is stale`)
      requireThat(!hasCaseMismatchedCheck(read, Node, Service.ID), 'Missing service registration')
      yield* deleteService(writer(context), index, Node, Service.ID)
      return NO_RESULTS
    default:
      throw new OpError(`unknown Service verb ${quoteGo(String(Verb))}`)
  }
}

function* runCheck(context: TxnContext, { Verb, Check }: TxnCheckOp): Slices<TxnResult[]> {
  const { index, read, raisedNodes } = context
  const key = checkKey(Check.Node, Check.CheckID)
  const before = read.get('checks', key)
  const name = `check ${quoteGo(Check.CheckID)} on node ${quoteGo(Check.Node)}`
  if (Verb !== 'get' && before !== undefined && drainHolding(read, before) !== undefined)
    throw new OpError(`${name} belongs to a drain: end that with "consul drain stop"`)
  switch (Verb) {
    case 'get':
      if (before === undefined) throw new OpError(`${name} doesn't exist`)
      return resultOf('Check', before)
    case 'set':
      throwIfError(yield* ensureCheck(writer(context), index, Check, raisedNodes))
      return resultOf('Check', read.get('checks', key))
    case 'cas':
      requireThat(isUnchanged(before, Check.ModifyIndex), `failed to set ${name}, index is stale`)
      // Consul ignores the error of an invalid check here, and all servers must apply the entry identically.
      yield* ensureCheck(writer(context), index, Check, raisedNodes)
      return resultOf('Check', read.get('checks', key))
    case 'delete':
      yield* deleteCheck(writer(context), index, Check.Node, Check.CheckID, raisedNodes)
      return NO_RESULTS
    case 'delete-cas':
      requireThat(before?.ModifyIndex === Check.ModifyIndex, `failed to delete ${name}, index is stale`)
      yield* deleteCheck(writer(context), index, Check.Node, Check.CheckID, raisedNodes)
      return NO_RESULTS
    default:
      throw new OpError(`unknown Check verb ${quoteGo(String(Verb))}`)
  }
}

const INTENTION_OPS = new Set<string>(['create', 'update', 'delete'])

function* runIntention(context: TxnContext, request: IntentionRequest): Slices<TxnResult[]> {
  if (!INTENTION_OPS.has(request.Op)) throw new OpError(`unknown Intention op ${quoteGo(String(request.Op))}`)
  const result = yield* applyIntention(writer(context), context.index, request)
  if (result.kind === 'failed') throw new OpError(result.message)
  return NO_RESULTS
}

/** Deletes only the session row, as Consul does: its locks, check bindings and prepared queries remain. */
function runSession(context: TxnContext, { Verb, Session }: TxnSessionOp): TxnResult[] {
  if (Verb !== 'delete') {
    throw new OpError(`failed to delete session: unknown Session verb ${quoteGo(String(Verb))}`)
  }
  const write = writer(context)
  const key = sessionKey(Session.ID)
  if (write.get('sessions', key) === undefined) {
    throw new OpError('failed to delete session: failed deleting session: not found')
  }
  write.delete('sessions', key)
  setTableIndex(write, 'sessions', context.index)
  return NO_RESULTS
}
