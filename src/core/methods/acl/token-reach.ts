/**
 * Decides which tokens a caller may see and manage. With an `acl` rule those are all. With `role` rules, they are the
 * tokens that have at least one role, only roles that the rules cover, and no other grant. To such a caller, a
 * *delegate*, any other token does not exist.
 */
import { formatGoDuration } from '../../../base/go/duration.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { NANOS_PER_MS, type Nanos, type WallMs } from '../../../base/text/units.ts'
import { type AclLink, type AclToken, ANONYMOUS_TOKEN_ID } from '../../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { countGrants, GRANT_KINDS } from '../../../model/acl/grant-kinds.ts'
import { callerError } from '../../../model/errors.ts'
import { msOf } from '../../../model/time.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { trackVisibility, untracked } from '../../acl/denial-tracker.ts'
import { denied } from '../../acl/denied.ts'
import { Permissions } from '../../acl/permissions.ts'
import { tokenByAccessor } from '../../store/acl/acl.ts'
import { roleByName, tokenWithCurrentLinks } from '../../store/acl/acl-reads.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold } from '../../store/engine/tables.ts'
import { refused, requirePermission } from '../errors.ts'

type TokenAccess = 'read' | 'write'

/** Whether the access extends to every token and role. */
export const hasAclAccess = (authorizer: Authorizer, access: TokenAccess): boolean =>
  untracked(authorizer).allowed('acl', access, '')

/** @throws ConsulError permission-denied unless the caller has the access to all tokens, or to those of some role */
export function requireTokenAccess(authorizer: Authorizer, access: TokenAccess): void {
  if (hasAclAccess(authorizer, access) || untracked(authorizer).allowed('role', `${access}-any`, '')) return
  throw denied(authorizer, 'acl', access, '')
}

export const mayReadToken = (txn: ReadTxn, authorizer: Authorizer, token: AclToken): boolean =>
  trackVisibility(authorizer, (inner) => reaches(txn, inner, 'read', token))

/** `mayReadToken` for a list. Most tokens have none of a delegate's roles, and are hidden without a lookup. */
export function tokenFilter(txn: ReadTxn, authorizer: Authorizer): (token: AclToken) => boolean {
  const readable = new Set<string>()
  for (const { ID, Name } of txn.prefix('acl-roles', ''))
    if (untracked(authorizer).allowed('role', 'read', Name)) readable.add(fold(ID))
  return (token) =>
    trackVisibility(
      authorizer,
      (inner) => token.Roles?.some(({ ID }) => readable.has(fold(ID))) === true && reaches(txn, inner, 'read', token),
    )
}

/** @returns undefined if the token does not exist, or is beyond the caller's reach */
export function reachableToken(
  txn: ReadTxn,
  authorizer: Authorizer,
  access: TokenAccess,
  accessor: string,
): AclToken | undefined {
  const token = tokenByAccessor(txn, accessor)
  if (token === undefined || reaches(txn, untracked(authorizer), access, token)) return token
  if (!reaches(txn, untracked(authorizer), 'read', token)) return undefined
  // To a caller who can see the token, "does not exist" would mean that it is gone.
  const closed = tokenWithCurrentLinks(txn, token).Roles?.find(({ Name }) => !authorizer.allowed('role', access, Name))
  throw closed === undefined ? denied(authorizer, 'acl', access, '') : denied(authorizer, 'role', access, closed.Name)
}

function reaches(txn: ReadTxn, authorizer: Authorizer, access: TokenAccess, stored: AclToken): boolean {
  if (hasAclAccess(authorizer, access)) return true
  if (stored.AccessorID === ANONYMOUS_TOKEN_ID) return false
  // A link to a deleted role or policy grants nothing, and must not hide a valid token from its team.
  const token = tokenWithCurrentLinks(txn, stored)
  return hasOnlyRoles(token) && token.Roles!.every(({ Name }) => authorizer.allowed('role', access, Name))
}

function hasOnlyRoles(token: AclToken): boolean {
  const roles = token.Roles?.length ?? 0
  const isLegacy = token.Type !== '' || token.Rules !== ''
  return roles > 0 && countGrants(token, GRANT_KINDS) === roles && !isLegacy
}

/**
 * The token that a delegate's request creates. It takes only the fields that a delegate may choose.
 * @throws ConsulError permission-denied, or refused
 */
export function delegatedToken(txn: ReadTxn, authorizer: Authorizer, requested: AclToken, now: WallMs): AclToken {
  if (requested.AccessorID !== '' || requested.SecretID !== '' || !hasOnlyRoles(requested)) {
    const { message } = denied(authorizer, 'acl', 'write', '')
    const allowed = 'Its role rules allow only new tokens with such roles, no other grant, and generated IDs'
    throw callerError('permission-denied', `${message}. ${allowed}`)
  }
  const Roles = requested.Roles!.map((link) => delegatedRole(txn, authorizer, link))
  const { Name, Description, Local, ExpirationTime, ExpirationTTL } = requested
  const token = { ...EMPTY_TOKEN, ...(Name && { Name }), Description, Local, ExpirationTime, ExpirationTTL, Roles }
  const lifetime =
    ExpirationTime === null ? ExpirationTTL || Number.POSITIVE_INFINITY : (msOf(ExpirationTime) - now) * NANOS_PER_MS
  const ttlMax = tokenTtlMax(authorizer, token)
  if (lifetime <= ttlMax) return token
  throw refused(
    `A token with these roles must expire within ${formatGoDuration(ttlMax)}: set -expires-ttl or ExpirationTTL`,
  )
}

/** The refusal does not tell whether a role beyond the caller's reach exists. */
function delegatedRole(txn: ReadTxn, authorizer: Authorizer, { ID, Name }: AclLink): AclLink {
  if (ID === '') requirePermission(authorizer, 'role', 'write', Name)
  const role = ID === '' ? roleByName(txn, Name) : txn.get('acl-roles', fold(ID))
  if (role === undefined || !authorizer.allowed('role', 'read', role.Name))
    throw refused(`No such ACL role with ${ID === '' ? `name ${quoteGo(Name)}` : `ID ${quoteGo(ID)}`}`)
  requirePermission(authorizer, 'role', 'write', role.Name)
  return { ID: role.ID, Name: role.Name }
}

/**
 * The longest lifetime that the caller may give a token with these roles; infinite if there is no limit.
 * @param token its links have their current names
 */
export function tokenTtlMax(authorizer: Authorizer, { Roles }: AclToken): Nanos {
  const { rules } = authorizer
  const limitOf = ({ Name }: AclLink) =>
    rules instanceof Permissions ? rules.rule('role', 'write', Name)?.tokenTtlMax : undefined
  return (Roles ?? []).reduce((least, link) => Math.min(least, limitOf(link) ?? least), Number.POSITIVE_INFINITY)
}
