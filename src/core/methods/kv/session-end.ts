/**
 * Who may end a session. That releases or deletes its keys and queries, and fails the checks that follow it, with the
 * sessions that depend on those. So it is a write to them. Only the leader checks this,
 * before it proposes: Consul's state machine knows no such rule.
 */
import type { Command } from '../../../model/command.ts'
import { callerError } from '../../../model/errors.ts'
import type { Session } from '../../../model/kv/session.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { untracked } from '../../acl/denial-tracker.ts'
import { denied, requirePermission } from '../../acl/denied.ts'
import { follows } from '../../store/catalog/session-checks.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { nodePrefix, sessionPrefix } from '../../store/engine/tables.ts'

/**
 * The creator always may, since anyone who knows the ID can attach a key of their own to the session. So may those who
 * could end it by other means, or repair the cluster.
 * @returns whether the permission depends on what the session holds, and so on the writes that are pending
 * @throws ConsulError permission-denied
 */
export function authorizeSessionEnd(txn: ReadTxn, session: Session, authorizer: Authorizer): boolean {
  requirePermission(authorizer, 'session', 'write', session.Node)
  if (authorizer.all || !session.Creator || session.Creator === authorizer.accessor) return false
  const quiet = untracked(authorizer)
  if (quiet.allowed('node', 'write', session.Node) || quiet.allowed('operator', 'write', '')) return false
  function requireWrite(
    resource: 'key' | 'query' | 'service' | 'node',
    name: string,
    effect = `holds that ${resource}`,
  ): void {
    if (quiet.allowed(resource, 'write', name)) return
    const { message } = denied(authorizer, resource, 'write', quiet.allowed(resource, 'read', name) ? name : '')
    throw callerError('permission-denied', `${message}: the session is another token's, and ${effect}`)
  }
  for (const { Key } of txn.by('kvs-by-session', sessionPrefix(session.ID))) requireWrite('key', Key)
  for (const { Name, Template } of txn.by('queries-by-session', sessionPrefix(session.ID)))
    if (Name !== '' || Template.Type !== '') requireWrite('query', Name)
  for (const check of txn.by('checks-of-sessions', nodePrefix(session.Node))) {
    const [resource, name] =
      check.ServiceID === '' ? (['node', check.Node] as const) : (['service', check.ServiceName] as const)
    if (follows(check, session)) requireWrite(resource, name, `a check of that ${resource} follows it`)
  }
  return true
}

/** The sessions that a command ends on behalf of somebody who may be neither their creator nor an operator. */
export function sessionsEndedByOthers({ type, body }: Command): string[] {
  if (type === 'Session') return body.Op === 'destroy' && body.Session.Creator ? [body.Session.ID] : []
  return type === 'Txn' ? (body.Ops ?? []).flatMap(({ Session }) => Session?.Session.ID ?? []) : []
}
