/** URLs of the ACL pages and of their live reads, and the IDs that are the same in every cluster. */
import type { AclLink, AclToken } from '../../../src/api/index.ts'
import { linkTo } from '../../router.ts'

export const KINDS = ['tokens', 'policies', 'roles', 'auth-methods'] as const

export const MANAGEMENT_POLICY_ID = '00000000-0000-0000-0000-000000000001'
export const ANONYMOUS_TOKEN_ID = '00000000-0000-0000-0000-000000000002'
const READ_ONLY_POLICY_ID = '00000000-0000-0000-0000-000000000002'

export const isBuiltin = (policyId = ''): boolean => [MANAGEMENT_POLICY_ID, READ_ONLY_POLICY_ID].includes(policyId)
export const isCreate = (segment: string): boolean => segment === 'create' || segment === 'new'
export const linksTo = (links: readonly AclLink[] | undefined, id: string | undefined): boolean =>
  links?.some(({ ID }) => ID === id) === true
export const tokenName = ({ Description, AccessorID }: Pick<AclToken, 'Description' | 'AccessorID'>): string =>
  Description || AccessorID.slice(0, 8)

/** The props of the page of one object. `id` is undefined to create one; `rest` are the segments after it. */
export interface ObjectProps {
  datacenter: string
  id: string | undefined
  rest: readonly string[]
}

export const aclLink = (datacenter: string, ...path: string[]): string => linkTo(datacenter, ['acls', ...path])

/** @param path below `/v1/acl/` */
export function aclRead(datacenter: string, path: readonly string[], query: Record<string, string> = {}): string {
  return `/v1/acl/${path.map(encodeURIComponent).join('/')}?${new URLSearchParams({ dc: datacenter, ...query })}`
}
