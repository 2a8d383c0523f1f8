/** Builds "Permission denied" errors that name the token and the missing permission. */
import { ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import { type ConsulError, callerError } from '../../model/errors.ts'
import type { Access, Authorizer, Resource } from './authorizer.ts'

const LEVELS: Partial<Record<Access, string>> = { 'write-prefix': 'write', 'write-any': 'write', 'read-all': 'read' }

export function denied(authorizer: Authorizer, resource: Resource, access: Access, segment: string): ConsulError {
  const { accessor } = authorizer
  if (accessor === undefined) return callerError('permission-denied')
  const anonymous = accessor === ANONYMOUS_TOKEN_ID
  const what = `lacks permission '${resource}:${LEVELS[access] ?? access}'${segment === '' ? '' : ` on "${segment}"`}`
  const hint = anonymous ? '. The anonymous token is used implicitly when a request does not specify a token.' : ''
  return callerError('permission-denied', `Permission denied: ${tokenName(accessor)} ${what}${hint}`)
}

function tokenName(accessor: string): string {
  return accessor === ANONYMOUS_TOKEN_ID ? 'anonymous token' : `token with AccessorID '${accessor}'`
}

/** @throws ConsulError permission-denied */
export function requirePermission(authorizer: Authorizer, resource: Resource, access: Access, segment: string): void {
  if (!authorizer.all && !authorizer.allowed(resource, access, segment))
    throw denied(authorizer, resource, access, segment)
}

/**
 * Like `demand`, but `segment` is a name taken from a stored row, not from the request. The error includes that name
 * only if the token may read it. Otherwise it reveals nothing about the row, not even `resource`, which would show
 * whether a check belongs to a service.
 * @param requested the part of the request that found the row, such as `service ID "db1"`
 * @throws ConsulError permission-denied
 */
export function requireStoredPermission(
  authorizer: Authorizer,
  resource: Resource,
  access: Access,
  segment: string,
  requested = 'the requested name',
): void {
  if (authorizer.all || authorizer.allowed(resource, access, segment)) return
  const { accessor } = authorizer
  if (accessor === undefined || authorizer.allowed(resource, 'read', segment))
    throw denied(authorizer, resource, access, segment)
  const conflict = `${requested} conflicts with an existing entry that ${tokenName(accessor)} may not ${access}`
  throw callerError('permission-denied', `Permission denied: ${conflict}`)
}
