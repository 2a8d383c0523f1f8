/**
 * Tells admission control whose a request is (docs/internals/overload.md). A secret is only a claim until this agent has
 * resolved it, so all callers without a valid token are one tenant.
 */
import type { Identity } from '../../base/limits/fair-queue.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { ANONYMOUS_TOKEN_ID, DOWN_ACCESSOR } from '../../model/acl/acl.ts'
import type { ResolvedToken, ResolveToken } from './resolved-token.ts'

const UNVERIFIED: Identity = {}

/**
 * Starts the lookup of a token that this agent has not cached. The lookup does not wait for admission here, since a valid
 * token would wait behind any number of invented ones.
 * @param earnsPriority whether these permissions entitle the request to go before those of other tenants
 */
export function identityOf(
  resolveToken: ResolveToken,
  secret: string,
  earnsPriority?: (authorizer: Authorizer) => boolean,
): Identity {
  function verified({ authorizer }: ResolvedToken): Identity {
    const tenant = authorizer.accessor
    if (!tenant || tenant === ANONYMOUS_TOKEN_ID || tenant === DOWN_ACCESSOR) return UNVERIFIED
    return { tenant, hasPriority: earnsPriority?.(authorizer) }
  }
  // The request itself reports why its token cannot be resolved, once it is served.
  try {
    const resolved = resolveToken(secret)
    return resolved instanceof Promise
      ? { pending: resolved.then(verified).catch(() => UNVERIFIED) }
      : verified(resolved)
  } catch {
    return UNVERIFIED
  }
}
