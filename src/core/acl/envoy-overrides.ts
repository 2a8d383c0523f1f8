/** Adding or changing an Envoy override needs `mesh:write` besides `service:write`. */

import { ConsulError } from '../../model/errors.ts'
import { type Override, unapproved } from '../../model/mesh/envoy-overrides.ts'
import type { Authorizer } from './authorizer.ts'
import { denied } from './denied.ts'

export { entryOverrides, proxyOverrides } from '../../model/mesh/envoy-overrides.ts'

/**
 * Requires `mesh:write` if `next` adds or changes an override.
 * @param approved overrides already in place for this service, which its owner may resubmit unchanged while editing
 *   other settings
 * @throws ConsulError permission-denied
 */
export function authorizeOverrides(
  authorizer: Authorizer,
  next: readonly Override[],
  approved: () => readonly Override[],
): void {
  if (authorizer.all || next.length === 0 || authorizer.allowed('mesh', 'write', '')) return
  const [added] = unapproved(next, approved())
  if (added === undefined) return
  const { message } = denied(authorizer, 'mesh', 'write', '')
  throw new ConsulError('permission-denied', `${message} (needed to set ${added.path})`)
}
