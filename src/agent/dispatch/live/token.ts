/** Follows the permissions of a token: resolves it, and again each time that it is revoked. */
import { messageOf } from '../../../base/message-of.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Cancel } from '../../../host/host.ts'
import { ConsulError, isAclError } from '../../../model/errors.ts'
import { isDownPolicy, type ResolveToken } from '../../acl/resolved-token.ts'
import { type Watch, type WatchHost, watchQuery } from './watch.ts'

class Unresolved extends Error {}

export interface TokenListener {
  /**
   * The token's current permissions.
   * @param provisional they come from `acl.down_policy`, because no server has responded
   */
  resolved(authorizer: Authorizer, provisional: boolean): void
  /** The permissions are not known until the next call of `resolved`. */
  suspended(): void
  /** The token could not be resolved for now. It is tried again. */
  unavailable(reason: string): void
  /** The token does not exist. It is tried again. */
  refused(error: ConsulError): void
}

/** The listener is first called after this function has returned. */
export function watchToken(
  host: WatchHost,
  resolveToken: ResolveToken,
  secret: string,
  listener: TokenListener,
): Cancel {
  let unsubscribe: Cancel | undefined
  const watch: Watch = watchQuery(host, POLICIES.token, {
    read: () => Promise.resolve(resolveToken(secret)),
    onReply(resolved) {
      if (isDownPolicy(resolved)) {
        listener.resolved(resolved.authorizer, true)
        throw new Unresolved('no server could resolve it')
      }
      unsubscribe?.()
      unsubscribe = resolved.onRevoke(() => {
        listener.suspended()
        watch.restart()
      })
      listener.resolved(resolved.authorizer, false)
    },
    onError(error) {
      if (error instanceof ConsulError && isAclError(error.code)) return listener.refused(error)
      if (!(error instanceof Unresolved)) listener.suspended()
      listener.unavailable(messageOf(error))
    },
  })
  return () => {
    watch.stop()
    unsubscribe?.()
  }
}
