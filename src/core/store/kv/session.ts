/**
 * Creates, destroys and reads sessions. See docs/internals/fsm-and-snapshots.md. Source: Consul's
 * agent/consul/state/session.go.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Result } from '../../../model/command.ts'
import type { IndexedSessions, Session, SessionRequest } from '../../../model/kv/session.ts'
import type { Found } from '../../../model/query.ts'
import { deleteQueriesOf } from '../catalog/prepared-query.ts'
import { follows, updateSessionChecks } from '../catalog/session-checks.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { collectRows } from '../engine/slices.ts'
import { setTableIndex } from '../engine/table-indexes.ts'
import {
  checkKey,
  checkPrefix,
  nodeKey,
  nodePrefix,
  sessionCheckKey,
  sessionKey,
  sessionPrefix,
} from '../engine/tables.ts'
import { ROW_WRITE, valueWrite } from '../engine/write-costs.ts'
import { kvDelete, kvRelease, sessionIdError } from './kv.ts'

export function* applySession(txn: WriteTxn, index: Index, body: SessionRequest): Slices<Result> {
  switch (body.Op) {
    case 'create':
      return yield* createSession(txn, index, body.Session)
    case 'destroy':
      yield* destroySession(txn, index, body.Session.ID)
      return { kind: 'done' }
    default:
      return { kind: 'failed', message: `Invalid Session operation '${String(body.Op)}'` }
  }
}

function* createSession(txn: WriteTxn, index: Index, requested: Session): Slices<Result> {
  if (requested.ID === '') return { kind: 'failed', message: 'Missing session ID' }
  const behavior = requested.Behavior === '' ? 'release' : requested.Behavior
  if (behavior !== 'release' && behavior !== 'delete') {
    return { kind: 'failed', message: `Invalid session behavior: ${behavior}` }
  }
  if (txn.get('nodes', nodeKey(requested.Node)) === undefined) {
    return { kind: 'failed', message: 'Missing node registration' }
  }
  const checks = checkIds(requested)
  for (const id of checks) {
    const check = txn.get('checks', checkKey(requested.Node, id))
    if (check === undefined) return { kind: 'failed', message: `Missing check '${id}' registration` }
    if (check.Status === 'critical' && !follows(check, requested))
      return { kind: 'failed', message: `Check '${id}' is in critical state` }
  }
  const malformed = sessionIdError(requested.ID)
  if (malformed !== undefined) return { kind: 'failed', message: `failed inserting session: ${malformed}` }
  putSession(txn, { ...requested, Behavior: behavior, CreateIndex: index, ModifyIndex: index })
  setTableIndex(txn, 'sessions', index)
  yield* updateSessionChecks(txn, index, requested)
  return { kind: 'text', value: requested.ID }
}

/** Stores a session and its check mappings without raising a table index. Also used to restore snapshots. */
export function putSession(txn: WriteTxn, session: Session): void {
  txn.put('sessions', session)
  for (const id of checkIds(session)) {
    txn.put('session-checks', { Node: session.Node, CheckID: id, Session: session.ID })
  }
}

/** Returns the IDs of all checks that a session depends on, node and service checks alike. */
export function checkIds(session: Session): string[] {
  const ids = [...(session.Checks ?? []), ...(session.NodeChecks ?? [])]
  for (const check of session.ServiceChecks ?? []) ids.push(check.ID)
  return ids
}

/** Destroys a session, if it exists, and the sessions that depend on a check which fails with it. */
export function* destroySession(txn: WriteTxn, index: Index, id: string): Slices<void> {
  const ending = [id]
  for (const each of ending) {
    const session = txn.get('sessions', sessionKey(each))
    if (session === undefined) continue
    yield* deleteSession(txn, index, session)
    for (const { Node, CheckID, Status } of yield* updateSessionChecks(txn, index, session)) {
      if (Status !== 'critical') continue
      for (const mapping of txn.prefix('session-checks', checkPrefix(Node, CheckID))) ending.push(mapping.Session)
    }
  }
}

/** Deletes a session with its locks, check mappings and prepared queries. */
function* deleteSession(txn: WriteTxn, index: Index, session: Session): Slices<void> {
  const id = session.ID
  txn.delete('sessions', sessionKey(id))
  setTableIndex(txn, 'sessions', index)
  if (txn.slice.full(ROW_WRITE)) yield
  for (const entry of txn.by('kvs-by-session', sessionPrefix(id))) {
    if (session.Behavior === 'delete') kvDelete(txn, index, entry.Key)
    else kvRelease(txn, index, entry)
    if (txn.slice.full(valueWrite(entry.Value))) yield
  }
  for (const mapping of txn.by('session-checks-by-session', sessionPrefix(id))) {
    txn.delete('session-checks', sessionCheckKey(mapping.Node, mapping.CheckID, mapping.Session))
    if (txn.slice.full(ROW_WRITE)) yield
  }
  yield* deleteQueriesOf(txn, index, id)
}

export function sessionGet(txn: ReadTxn, id: string): Found<IndexedSessions> {
  const session = txn.get('sessions', sessionKey(id))
  return { Index: txn.tableIndex('sessions'), Sessions: session === undefined ? null : [session] }
}

export function* sessionList(txn: ReadTxn): Slices<Found<IndexedSessions>> {
  const Index = txn.tableIndex('sessions')
  const sessions = yield* collectRows(txn.prefix('sessions', ''))
  return { Index, Sessions: sessions.length === 0 ? null : sessions }
}

export function nodeSessions(txn: ReadTxn, node: string): Found<IndexedSessions> {
  const sessions = [...txn.by('sessions-by-node', nodePrefix(node))]
  return { Index: txn.tableIndex('sessions'), Sessions: sessions.length === 0 ? null : sessions }
}
