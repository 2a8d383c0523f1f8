/**
 * RPC methods for sessions. The session ID is generated here, before proposing, so that applying the log stays
 * deterministic. Source: Consul's agent/consul/session_endpoint.go.
 */

import { formatGoDuration, goDurationError, parseGoDuration } from '../../../base/go/duration.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { CHECKS_MAX } from '../../../base/limits/table.ts'
import { NANOS_PER_SECOND, type Nanos } from '../../../base/text/units.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { IndexedSessions, Session, SessionRequest, SessionSpecificRequest } from '../../../model/kv/session.ts'
import type { Found } from '../../../model/query.ts'
import { CHECKS_PROBLEM } from '../../../model/request-limits.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { requireStoredPermission } from '../../acl/denied.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { filterRows, mapRows } from '../../store/engine/slices.ts'
import { nodeSessions, sessionGet, sessionList } from '../../store/kv/session.ts'
import { storedNodeName } from '../catalog/visibility.ts'
import { refused, requirePermission } from '../errors.ts'
import { type Env, type MethodTable, sliced } from '../table.ts'
import { authorizeSessionEnd } from './session-end.ts'

/** Default of `session_ttl_min`. A shorter TTL could expire during an ordinary election. */
const TTL_MIN_NANOS = 10 * NANOS_PER_SECOND
const TTL_MAX_NANOS = 24 * 3600 * NANOS_PER_SECOND

export const sessionMethods = {
  'Session.Apply': {
    kind: 'write',
    errorPrefix: 'apply failed: ',
    propose(txn, args, authorizer, env) {
      switch (args.Op) {
        case 'create':
          return { command: { type: 'Session', body: creation(txn, args, authorizer, env) } }
        case 'destroy': {
          const { ID } = args.Session
          if (ID === '') throw refused('Must provide ID')
          let Session = args.Session
          if (!authorizer.all) {
            const session = sessionGet(txn, ID).Sessions?.[0]
            if (session === undefined) return { response: '' }
            // The creator in the command makes it wait for the session's pending locks: see `sessionsEndedByOthers`.
            if (authorizeSessionEnd(txn, session, authorizer)) Session = { ...Session, Creator: session.Creator! }
          }
          return { command: { type: 'Session', body: { ...args, Session: withBehavior(Session) } } }
        }
        default:
          throw refused(`Invalid Session operation '${String((args as { Op: unknown }).Op)}'`)
      }
    },
    reply: (result) => (result.kind === 'text' ? result.value : ''),
  },

  'Session.Get': {
    kind: 'read',
    run: (txn, args, authorizer) => visible(sessionGet(txn, args.SessionID || args.Session || ''), authorizer),
  },
  'Session.List': sliced<'Session.List'>(function* (txn, _args, authorizer) {
    const found = yield* sessionList(txn)
    if (found.Sessions === null) return found
    const readable = yield* filterRows(found.Sessions, ({ Node }) => authorizer.allowed('session', 'read', Node))
    return { Index: found.Index, Sessions: yield* mapRows(readable, shown) }
  }),
  'Session.NodeSessions': {
    kind: 'read',
    run: (txn, args, authorizer) => visible(nodeSessions(txn, args.Node), authorizer),
  },
  'Session.Renew': { kind: 'handler' },
} satisfies Partial<MethodTable>

/**
 * The state lookup of `Session.Renew`: returns the session whose timer the leader must reset, if it exists.
 * @throws ConsulError permission-denied, refused
 */
export function renewal(txn: ReadTxn, args: SessionSpecificRequest, authorizer: Authorizer): Found<IndexedSessions> {
  const found = sessionGet(txn, args.SessionID || args.Session || '')
  for (const session of found.Sessions ?? []) requirePermission(authorizer, 'session', 'write', session.Node)
  return found.Sessions === null ? found : { Index: found.Index, Sessions: found.Sessions.map(shown) }
}

function creation(txn: ReadTxn, args: SessionRequest, authorizer: Authorizer, env: Env): SessionRequest {
  if (args.Session.Node === '') throw refused('Must provide Node')
  requirePermission(authorizer, 'session', 'write', args.Session.Node)
  requireStoredPermission(
    authorizer,
    'session',
    'write',
    storedNodeName(txn, args.Session.Node),
    `node name ${quoteGo(args.Session.Node)}`,
  )
  limitSessionChecks(args.Session)
  const session = withBehavior(args.Session)
  if (session.TTL !== '') checkTtl(session.TTL, env.sessionTtlMin || TTL_MIN_NANOS)
  let id = env.uuid()
  while (sessionGet(txn, id).Sessions !== null) id = env.uuid()
  const { Creator: _claimed, ...requested } = session
  const isRecorded = authorizer.accessor && env.featureRefusal?.({ feature: 'session-creators' }) === undefined
  return { ...args, Session: { ...requested, ID: id, ...(isRecorded && { Creator: authorizer.accessor }) } }
}

function withBehavior(session: Session): Session {
  switch (session.Behavior) {
    case 'release':
    case 'delete':
      return session
    case '':
      return { ...session, Behavior: 'release' }
    default:
      throw refused(`Invalid Behavior setting '${session.Behavior}'`)
  }
}

function checkTtl(text: string, min: Nanos): void {
  const ttl = parseGoDuration(text)
  if (ttl === undefined) throw refused(`Session TTL '${text}' invalid: ${goDurationError(text)}`)
  if (ttl !== 0 && (ttl < min || ttl > TTL_MAX_NANOS)) {
    const bounds = `${formatGoDuration(min)}=${formatGoDuration(TTL_MAX_NANOS)}`
    throw refused(`Invalid Session TTL '${ttl}', must be between [${bounds}]`)
  }
}

function visible(found: Found<IndexedSessions>, authorizer: Authorizer): Found<IndexedSessions> {
  if (found.Sessions === null) return found
  const Sessions = found.Sessions.filter((session) => authorizer.allowed('session', 'read', session.Node)).map(shown)
  return { Index: found.Index, Sessions }
}

/** Reading a session does not entitle to know its token. */
function shown(session: Session): Session {
  if (session.Creator === undefined) return session
  const { Creator: _hidden, ...rest } = session
  return rest
}

/** @throws ConsulError too-large */
export function limitSessionChecks({ Checks, NodeChecks, ServiceChecks }: Session): void {
  if ([Checks, NodeChecks, ServiceChecks].some((checks) => (checks?.length ?? 0) > CHECKS_MAX))
    throw new ConsulError('too-large', `Session too large: ${CHECKS_PROBLEM}`)
}
