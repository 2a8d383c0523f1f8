/** The table of all ACL methods. */
import { ConsulError } from '../../../model/errors.ts'
import type { MethodTable } from '../table.ts'
import { aclCasMethods } from './cas.ts'
import { aclLoginMethods } from './login.ts'
import { aclPolicyMethods, aclRoleMethods } from './policy.ts'
import { aclTokenMethods } from './token.ts'
import { aclRotationMethods } from './token-rotation.ts'

export const aclMethods = {
  ...aclTokenMethods,
  ...aclRotationMethods,
  ...aclPolicyMethods,
  ...aclRoleMethods,
  ...aclLoginMethods,
  ...aclCasMethods,
  'ACL.Authorize': { kind: 'handler' },
  'ACL.ReplicationStatus': { kind: 'handler' },
  'ACL.WatchChanges': { kind: 'handler' },
} satisfies Partial<MethodTable>

/** Replaces the ACL methods when ACLs are disabled. Only the replication status stays available. */
export const aclDisabledMethods: Partial<MethodTable> = Object.fromEntries(
  Object.keys(aclMethods)
    .filter((method) => method !== 'ACL.ReplicationStatus')
    .map((method) => [method, { kind: 'once', run: throwAclDisabled }]),
)

function throwAclDisabled(): never {
  throw new ConsulError('acl-disabled')
}
