/** How a refusal reads: whose token lacks what, so that whoever manages tokens can tell at once. */
import { ANONYMOUS_TOKEN_ID } from '../../model/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Access, Authorizer, Resource } from './authorizer.ts'

const LEVELS: Partial<Record<Access, string>> = { 'write-prefix': 'write', 'write-any': 'write', 'read-all': 'read' }

export function denied(can: Authorizer, resource: Resource, access: Access, segment: string): ConsulError {
  const { accessor } = can
  if (accessor === undefined) return new ConsulError('permission-denied')
  const anonymous = accessor === ANONYMOUS_TOKEN_ID
  const who = anonymous ? 'anonymous token' : `token with AccessorID '${accessor}'`
  const what = `lacks permission '${resource}:${LEVELS[access] ?? access}'${segment === '' ? '' : ` on "${segment}"`}`
  const why = anonymous ? '. The anonymous token is used implicitly when a request does not specify a token.' : ''
  return new ConsulError('permission-denied', `Permission denied: ${who} ${what}${why}`)
}

/** @throws ConsulError permission-denied */
export function demand(can: Authorizer, resource: Resource, access: Access, segment: string): void {
  if (!can.all && !can.allowed(resource, access, segment)) throw denied(can, resource, access, segment)
}

/**
 * `demand` for the name of a stored row that the request did not name. The error includes the name only if the token may
 * read it.
 * @throws ConsulError permission-denied
 */
export function demandStored(can: Authorizer, resource: Resource, access: Access, segment: string): void {
  if (can.all || can.allowed(resource, access, segment)) return
  if (can.allowed(resource, 'read', segment)) throw denied(can, resource, access, segment)
  throw new ConsulError('permission-denied')
}
