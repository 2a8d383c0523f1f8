/** What the token in use may do with tokens: everything with `acl:write`, or manage those of some roles. */
import type { AclRole } from '../../../src/api/index.ts'
import { useLive } from '../../live.ts'
import { usePermissions } from '../../permissions.ts'
import { settings } from '../../settings.ts'
import { aclRead } from './links.ts'
import { grantsOf, type Holder } from './marks.tsx'

export interface TokenAccess {
  /** It has `acl:write`. */
  isOperator: boolean
  /** Without that, the roles that its `role` rules let it hand out. */
  roles: readonly AclRole[]
  /** Whether it may rotate and delete the token. */
  manages(token: Holder): boolean
}

export function useTokenAccess(datacenter: string): TokenAccess {
  const accesses = ['read', 'write'].map((Access) => ({ Resource: 'acl', Access }))
  const [readsAll, writesAll] = usePermissions(datacenter, accesses)
  // Consul refuses a batch of checks with the resource `role`. If it lists roles, the token reads all.
  const mayAsk = writesAll === false && (readsAll === false || datacenter === settings.datacenter)
  const listed = useLive<AclRole[]>(mayAsk ? aclRead(datacenter, ['roles']) : undefined).value ?? []
  const allowed = usePermissions(
    datacenter,
    listed.map(({ Name }) => ({ Resource: 'role', Access: 'write', Segment: Name })),
  )
  const roles = listed.filter((_, at) => allowed[at])
  const isDelegated = (token: Holder) => {
    const own = token.Roles?.filter(({ ID }) => roles.some((role) => role.ID === ID)) ?? []
    return own.length > 0 && own.length === grantsOf(token).length
  }
  return { isOperator: writesAll === true, roles, manages: (token) => writesAll === true || isDelegated(token) }
}
