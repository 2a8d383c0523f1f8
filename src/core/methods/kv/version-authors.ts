/** Removes from versions of keys the identities that the reader may not see. */
import type { KeyVersion } from '../../../model/kv/history.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { maySeeIdentity } from '../../acl/callers.ts'
import { untracked } from '../../acl/denial-tracker.ts'

/** @returns null if there are no versions, as replies have it */
export function withVisibleAuthors(versions: KeyVersion[] | null, authorizer: Authorizer): KeyVersion[] | null {
  if (!versions?.length) return null
  return versions.map((version) => {
    if (version.Identity === undefined || maySeeIdentity(untracked(authorizer), 'key', version.Key)) return version
    const { Identity: _hidden, ...rest } = version
    return rest
  })
}
