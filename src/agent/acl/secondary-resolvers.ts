/** How a server of a secondary datacenter resolves tokens through the primary. */
import { sameBytes } from '../../base/bytes/same-bytes.ts'
import type { Millis } from '../../base/text/units.ts'
import { isFirstTokenCopy } from '../../core/store/acl/acl-reads.ts'
import { fold } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import { settledWithin } from '../../host/sleep.ts'
import type { AclPolicy, AclRole } from '../../model/acl/acl.ts'
import { type LocalAcls, RemoteResolver, type RemoteResolverDeps } from './remote-resolver.ts'
import { type AclRows, isDownPolicy, type ResolvedToken } from './resolved-token.ts'

const ANSWER_MS_MAX: Millis = 2_000
const UNCACHED = { downPolicy: 'deny', tokenTtl: 0, policyTtl: 0, roleTtl: 0 } as const
const NO_HASH = new Uint8Array()
const NO_ROWS: LocalAcls = { policy: () => undefined, role: () => undefined, onChange() {} }

export interface SecondaryResolvers {
  remote: RemoteResolver
  /** Only with token replication. The result is undefined if the primary does not confirm the token in time. */
  uncopied: ((secret: string) => Promise<ResolvedToken | undefined>) | undefined
}

export function secondaryResolvers(store: Store, replicates: boolean, deps: RemoteResolverDeps): SecondaryResolvers {
  const remoteDeps = { ...deps, watchChanges: replicates ? undefined : deps.watchChanges, local: localAcls(store) }
  return { remote: new RemoteResolver(remoteDeps), uncopied: replicates ? uncopied(store, remoteDeps) : undefined }
}

/**
 * Resolves the tokens that the datacenter lacks during its first copy. It may lack one because it has deleted it, and
 * the mark of that copy outlives it if a leader of another version completes it. So only the answer of the primary's
 * leader to this request counts: there is no cache and no down policy, and without that answer the token is refused.
 */
function uncopied(store: Store, deps: RemoteResolverDeps): SecondaryResolvers['uncopied'] {
  const remote = new RemoteResolver({ ...deps, acl: { ...deps.acl, ...UNCACHED }, local: NO_ROWS, needsLeader: true })
  const stored = localAcls(store)
  /** While a lookup is overdue, the primary counts as hung, and no request waits for it. */
  let overdueCount = 0
  // A stream would otherwise go on asking the primary.
  store.onChange(['system-metadata'], () => {
    if (!store.read(isFirstTokenCopy)) remote.evictAll()
  })
  return async (secret) => {
    if (overdueCount > 0) return undefined
    const lookup = Promise.try(remote.resolve, secret).catch(() => undefined)
    if (!(await settledWithin(deps.host, ANSWER_MS_MAX, lookup))) {
      overdueCount += 1
      void lookup.then(() => (overdueCount -= 1))
      return undefined
    }
    const resolved = await lookup
    return resolved === undefined || isDownPolicy(resolved) || isOutdated(stored, resolved) ? undefined : resolved
  }
}

/** Client agents would combine the token with the stored roles and policies, which it may never have had. */
function isOutdated(stored: AclRows, { token, unreplicated: current }: ResolvedToken): boolean {
  const roleIds = (token?.Roles ?? []).map(({ ID }) => ID)
  const holders = [token, ...roleIds.map((id) => stored.role(id) ?? current?.role(id))]
  const policyIds = holders.flatMap((holder) => holder?.Policies ?? []).map(({ ID }) => ID)
  return (
    roleIds.some((id) => differs(stored.role(id), current?.role(id))) ||
    policyIds.some((id) => differs(stored.policy(id), current?.policy(id)))
  )
}

function differs<Row extends AclPolicy | AclRole>(copy: Row | undefined, original: Row | undefined): boolean {
  if (copy === undefined) return false
  return original === undefined || !sameBytes(copy.Hash ?? NO_HASH, original.Hash ?? NO_HASH)
}

function localAcls(store: Store): LocalAcls {
  return {
    policy: (id) => store.read((txn) => txn.get('acl-policies', fold(id))),
    role: (id) => store.read((txn) => txn.get('acl-roles', fold(id))),
    onChange(run) {
      store.onReplace(run)
      store.onChange(['acl-policies', 'acl-roles'], () => run())
    },
  }
}
