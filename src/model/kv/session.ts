/** Session rows, requests and RPC methods. */
import { NANOS_PER_SECOND, type Nanos } from '../../base/text/units.ts'
import type { NodeSpecificRequest } from '../catalog/catalog.ts'
import type { QueryMeta, QueryOptions, RaftIndex, ToDatacenter, WriteRequest } from '../query.ts'

/** What the HTTP API gives a session that names none. */
export const LOCK_DELAY_DEFAULT: Nanos = 15 * NANOS_PER_SECOND

export interface Session extends RaftIndex {
  ID: string
  Name: string
  Node: string
  LockDelay: Nanos
  Behavior: string
  /** A Go duration, or "". */
  TTL: string
  NodeChecks: string[] | null
  ServiceChecks: { ID: string; Namespace: string }[] | null
  /** Deprecated predecessor of `NodeChecks`. */
  Checks: string[] | null
  /** The accessor ID of the token that created it. Absent without ACLs, and if a server would have dropped it. */
  Creator?: string
}

/** The zero value. Shared, so it must not be modified. */
export const NO_SESSION: Session = Object.freeze({
  ID: '',
  Name: '',
  Node: '',
  LockDelay: 0,
  Behavior: '',
  TTL: '',
  NodeChecks: null,
  ServiceChecks: null,
  Checks: null,
  CreateIndex: 0,
  ModifyIndex: 0,
})

export interface SessionRequest extends WriteRequest, ToDatacenter {
  Op: 'create' | 'destroy'
  Session: Session
}

export interface SessionSpecificRequest extends QueryOptions, ToDatacenter {
  SessionID: string
  /** The older name of `SessionID`; senders set both. */
  Session?: string
}

export interface IndexedSessions extends QueryMeta {
  Sessions: Session[] | null
}

export interface SessionMethods {
  /** Returns the session ID for create and "" for destroy. */
  'Session.Apply': { args: SessionRequest; reply: string }
  'Session.Get': { args: SessionSpecificRequest; reply: IndexedSessions }
  'Session.List': { args: QueryOptions & ToDatacenter; reply: IndexedSessions }
  'Session.NodeSessions': { args: NodeSpecificRequest; reply: IndexedSessions }
  'Session.Renew': { args: SessionSpecificRequest; reply: IndexedSessions }
}
