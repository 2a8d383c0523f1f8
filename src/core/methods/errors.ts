/** Helpers for rejecting a request. */

import { refused } from '../../model/errors.ts'
import type { FeatureUse } from '../../model/features.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import type { Env } from './table.ts'

export { refused } from '../../model/errors.ts'
export { denied, requirePermission } from '../acl/denied.ts'

/**
 * Guards commands that an older server would crash on or misinterpret when it applies the log.
 * @throws ConsulError naming such a server, if there is one
 */
export function requireUpgradedServers(env: Pick<Env, 'olderServer'>, what: string): void {
  const older = env.olderServer?.()
  if (older === undefined) return
  throw refused(`${what} must wait until server "${older}" is upgraded or has left: its version does not support them`)
}

/**
 * Guards a feature of later Consul versions whose use does not show in the request's arguments (feature-uses.ts).
 * @param authorizer the caller's, which decides whether the server is named
 * @throws ConsulError refused while a server lacks the feature
 */
export function requireFeature(
  env: Pick<Env, 'featureRefusal'>,
  use: FeatureUse | undefined,
  authorizer: Authorizer,
): void {
  const reason = use && env.featureRefusal?.(use, authorizer)
  if (reason !== undefined) throw refused(reason)
}
