/**
 * Resolves the tokens that a secondary datacenter lacks during its first copy. It may lack one because it has deleted
 * it, and the mark of that copy outlives it if a leader of another version completes it. So only the primary's answer
 * to this request counts: there is no cache and no down policy, and without that answer the token is refused.
 */
import type { Millis } from '../../base/text/units.ts'
import { isFirstTokenCopy } from '../../core/store/acl/acl-reads.ts'
import type { Store } from '../../core/store/store.ts'
import { settledWithin } from '../../host/sleep.ts'
import { RemoteResolver, type RemoteResolverDeps } from './remote-resolver.ts'
import { isDownPolicy, type ResolvedToken } from './resolved-token.ts'

const ANSWER_MS_MAX: Millis = 2_000
const UNCACHED = { downPolicy: 'deny', tokenTtl: 0, policyTtl: 0, roleTtl: 0 } as const

/** The resolver's result is undefined if the primary does not confirm the token in time. */
export function uncopiedTokenResolver({ store, ...deps }: RemoteResolverDeps & { store: Store }) {
  const remote = new RemoteResolver({ ...deps, acl: { ...deps.acl, ...UNCACHED } })
  // A stream would otherwise go on asking the primary.
  store.onChange(['system-metadata'], () => {
    if (!store.read(isFirstTokenCopy)) remote.evictAll()
  })
  return async (secret: string): Promise<ResolvedToken | undefined> => {
    const lookup = Promise.try(remote.resolve, secret).catch(() => undefined)
    const resolved = (await settledWithin(deps.host, ANSWER_MS_MAX, lookup)) ? await lookup : undefined
    return resolved === undefined || isDownPolicy(resolved) ? undefined : resolved
  }
}
