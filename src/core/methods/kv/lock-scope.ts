/**
 * Relates locks to the commands that may end their holders' sessions. A lock delay starts when such a command is
 * applied, but is checked when a lock is proposed, so the lock waits for it (agent/raft/pending-locks.ts). The keys are
 * those of `WriteScope`, and two more kinds.
 */
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { Command } from '../../../model/command.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { checkKey, kvKey, sessionKey } from '../../store/engine/tables.ts'
import { checkIds } from '../../store/kv/session.ts'
import { Scope, writeScope } from '../write-scope.ts'

const NONE: readonly string[] = []

const destroyed = (id: string) => `session\0${sessionKey(id)}`
const failing = (node: string, id: string) => `failing\0${checkKey(node, id)}`

/** The KV keys that a command tries to lock. */
export function lockedKeys({ type, body }: Command): readonly string[] {
  if (type === 'KVS') return body.Op === 'lock' ? [body.DirEnt.Key] : NONE
  return type === 'Txn' ? (body.Ops ?? []).flatMap(({ KV }) => (KV?.Verb === 'lock' ? KV.DirEnt.Key : NONE)) : NONE
}

/** What a command may destroy, fail, delete or move. */
export function invalidations(txn: ReadTxn, command: Command): readonly string[] {
  const { type, body } = command
  if (type === 'Session') return body.Op === 'destroy' ? [destroyed(body.Session.ID)] : NONE
  if (type !== 'Register' && type !== 'Deregister' && type !== 'Txn') return NONE
  const keys = writeScope(txn, command)?.changes ?? []
  const addCheck = (check: HealthCheck | null | undefined) => {
    if (check?.Status === 'critical' || check?.Status === '') keys.push(failing(check.Node, check.CheckID))
  }
  if (type === 'Register') [body.Check, ...(body.Checks ?? [])].forEach(addCheck)
  for (const { Check, Session } of (type === 'Txn' && body.Ops) || []) {
    if (Check?.Verb !== 'get') addCheck(Check?.Check)
    if (Session) keys.push(destroyed(Session.Session.ID))
  }
  return keys
}

/** The `invalidations` that would start a lock delay on the KV key. */
export function holderDependencies(txn: ReadTxn, key: string): readonly string[] {
  const holder = txn.get('kvs', kvKey(key))?.Session
  const session = holder ? txn.get('sessions', sessionKey(holder)) : undefined
  if (session === undefined || session.LockDelay <= 0) return NONE
  const scope = new Scope(txn)
  scope.add(destroyed(session.ID), false)
  scope.node(session.Node, false)
  for (const id of checkIds(session)) {
    scope.check(session.Node, id, false)
    scope.add(failing(session.Node, id), false)
  }
  return scope.depends
}
