/**
 * Who may end a session. That releases or deletes its keys, so it is a write to them. Only the leader checks this, before
 * it proposes: Consul's state machine knows no such rule.
 */
import { callerError } from '../../../model/errors.ts'
import type { Session } from '../../../model/kv/session.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { untracked } from '../../acl/denial-tracker.ts'
import { denied, requirePermission } from '../../acl/denied.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { sessionPrefix } from '../../store/engine/tables.ts'

/**
 * The creator always may, since anyone who knows the ID can attach a key of their own to the session. So may those who
 * could end it by other means, or repair the cluster.
 * @throws ConsulError permission-denied
 */
export function authorizeSessionEnd(txn: ReadTxn, session: Session, authorizer: Authorizer): void {
  requirePermission(authorizer, 'session', 'write', session.Node)
  if (authorizer.all || !session.Creator || session.Creator === authorizer.accessor) return
  const quiet = untracked(authorizer)
  if (quiet.allowed('node', 'write', session.Node) || quiet.allowed('operator', 'write', '')) return
  for (const { Key } of txn.by('kvs-by-session', sessionPrefix(session.ID))) {
    if (quiet.allowed('key', 'write', Key)) continue
    const { message } = denied(authorizer, 'key', 'write', quiet.allowed('key', 'read', Key) ? Key : '')
    throw callerError('permission-denied', `${message}: the session is another token's, and holds that key`)
  }
}
