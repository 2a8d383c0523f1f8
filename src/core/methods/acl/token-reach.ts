/** Decides which tokens a caller may read. */
import type { AclToken } from '../../../model/acl/acl.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'

export function mayReadToken(_txn: ReadTxn, authorizer: Authorizer, _token: AclToken): boolean {
  return authorizer.allowed('acl', 'read', '')
}
