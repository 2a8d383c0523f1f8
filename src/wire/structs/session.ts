/** Wire structs of sessions (docs/internals/rpc.md). */
import type { Session, SessionRequest } from '../../model/kv/session.ts'
import { int, list, openStruct, RAFT_INDEX, sparse, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'

const serviceCheck = openStruct<{ ID: string; Namespace: string }>({ ID: text, Namespace: text })

export const session = openStruct<Session>({
  ...RAFT_INDEX,
  ID: text,
  Name: text,
  Node: text,
  LockDelay: int,
  Behavior: text,
  TTL: text,
  NodeChecks: list(text),
  ServiceChecks: list(serviceCheck),
  Checks: list(text),
  Creator: sparse(text),
})

export const sessionRequest = struct<SessionRequest>({
  ...WRITE_REQUEST,
  Op: textOf<'create' | 'destroy'>(),
  Session: session,
})
