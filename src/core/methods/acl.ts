/** The methods of access control, from their nouns. */
import { ConsulError } from '../../model/errors.ts'
import { aclLoginMethods } from './acl-login.ts'
import { aclPolicyMethods, aclRoleMethods } from './acl-policy.ts'
import { aclTokenMethods } from './acl-token.ts'
import type { MethodTable } from './table.ts'

export const aclMethods = {
  ...aclTokenMethods,
  ...aclPolicyMethods,
  ...aclRoleMethods,
  ...aclLoginMethods,
  'ACL.Authorize': { kind: 'act' },
  'ACL.ReplicationStatus': { kind: 'act' },
  'ACL.WatchChanges': { kind: 'act' },
} satisfies Partial<MethodTable>

/** Those of servers where access control is off. How far its replication is may be asked all the same. */
export const aclOff: Partial<MethodTable> = Object.fromEntries(
  Object.keys(aclMethods)
    .filter((method) => method !== 'ACL.ReplicationStatus')
    .map((method) => [method, { kind: 'once', run: refuse }]),
)

function refuse(): never {
  throw new ConsulError('acl-disabled')
}
