/** Groups tokens by their role, so that a team which creates too many makes room at its own cost. */
import type { AclToken } from '../../model/acl/acl.ts'

/** A part of a role's ID limits the number of groups. Two roles rarely share one, and then only share its room. */
const ID_CHARS = 3
export const GROUPS_MAX = 16 ** ID_CHARS + 1

/** "" for a token without roles, and for one that is not stored here. */
export function groupOf(token: AclToken | undefined): string {
  return token?.Roles?.[0]?.ID.slice(0, ID_CHARS).toLowerCase() ?? ''
}
