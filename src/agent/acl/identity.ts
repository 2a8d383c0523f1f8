/**
 * Tells admission control whose a request is (docs/internals/overload.md). A secret is only a claim until this agent
 * has resolved it, so all callers without a valid token are one tenant.
 */
import type { Identity } from '../../base/limits/fair-queue.ts'
import type { Activity } from '../../base/metrics/activity.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { ANONYMOUS_TOKEN_ID, DOWN_ACCESSOR } from '../../model/acl/acl.ts'
import type { ResolvedToken, ResolveToken } from './resolved-token.ts'

const UNVERIFIED: Identity = {}

/** @param earnsPriority whether these permissions entitle the request to go before those of other tenants */
export function identityOf(
  resolveToken: ResolveToken,
  secret: string,
  activity?: Activity,
  earnsPriority?: (authorizer: Authorizer) => boolean,
): Identity {
  function verified({ authorizer }: ResolvedToken): Identity {
    const tenant = authorizer.accessor
    if (!tenant || tenant === ANONYMOUS_TOKEN_ID || tenant === DOWN_ACCESSOR) return UNVERIFIED
    return { tenant, hasPriority: earnsPriority?.(authorizer) }
  }

  /** The request itself reports why its token cannot be resolved, once it is served. */
  function resolve(): Identity | Promise<Identity> {
    try {
      const resolved = resolveToken(secret)
      return resolved instanceof Promise ? resolved.then(verified).catch(() => UNVERIFIED) : verified(resolved)
    } catch {
      return UNVERIFIED
    }
  }

  const turns = resolveToken.lookupTurns?.(secret)
  if (turns === undefined) {
    const identity = resolve()
    if (!(identity instanceof Promise)) return identity
    return {
      verify(onResult) {
        void identity.then(onResult)
        return () => {}
      },
    }
  }
  return {
    verify(onResult) {
      let isStarted = false
      const lookUp = () => {
        isStarted = true
        void Promise.resolve(resolve()).then(onResult).finally(leave)
      }
      // Connections take turns, since a valid token differs from the invented ones around it in nothing else.
      const leave = turns.enter(lookUp, { source: `${activity?.from} ${activity?.method}` })
      return () => {
        if (!isStarted) leave()
      }
    },
  }
}
