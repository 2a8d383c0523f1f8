/**
 * Keeps a subscription within its token's permissions. When the token, a role or a policy changes, nothing is sent
 * until the token is resolved again. The subscription then continues if it can, and most changes do not concern it.
 */
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { Cancel } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import type { ResolvedToken } from '../../acl/resolved-token.ts'
import type { Subscriber } from './subscriber.ts'

export interface GuardDeps {
  scheduler: Scheduler
  resolve(): ResolvedToken | Promise<ResolvedToken>
  /** Puts the second permissions in place of the first. @returns false if the subscription cannot continue with them */
  adapt(before: Authorizer, after: Authorizer): boolean
  /** The subscription must end. It stays suspended. */
  onChange(): void
}

export function guardPermissions(
  resolved: ResolvedToken,
  subscriber: Pick<Subscriber, 'setSuspended'>,
  deps: GuardDeps,
): Cancel {
  let { authorizer } = resolved
  let unwatch: Cancel | undefined = resolved.onRevoke(suspend)

  function suspend(): void {
    subscriber.setSuspended(true)
    // One policy may belong to the tokens of all subscribers.
    deps.scheduler.defer('admission', () => void check().catch(deps.onChange))
  }

  async function check(): Promise<void> {
    if (unwatch === undefined) return
    const current = await deps.resolve()
    if (unwatch === undefined) return
    if (!deps.adapt(authorizer, current.authorizer)) return deps.onChange()
    authorizer = current.authorizer
    unwatch = current.onRevoke(suspend)
    subscriber.setSuspended(false)
  }

  return () => {
    unwatch?.()
    unwatch = undefined
  }
}
