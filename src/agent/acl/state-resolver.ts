/**
 * Resolves tokens against the server's own state store. Each result is cached until a row that it depends on changes,
 * so a request costs one map lookup and a revocation takes effect with its commit.
 */
import { BoundedCache } from '../../base/bounded-cache.ts'
import type { WallMs } from '../../base/units.ts'
import type { Compile } from '../../core/acl/compile.ts'
import { policiesOf } from '../../core/acl/grants.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { exactKey, fold } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { AclPolicy, AclToken } from '../../model/acl.ts'
import { expiryOf, onExpiry, RevocableToken } from './resolved-token.ts'

/** Maximum number of cached tokens. */
const CACHE_SIZE_MAX = 65_536
/** The heap cost of a cached token, and of the watch on each of its rows. The rows belong to the store. */
const TOKEN_BYTES = 1024
const WATCH_BYTES = 256

export interface StateResolverDeps {
  store: Store
  datacenter: string
  compile: Compile
  host: Pick<Host, 'now' | 'date' | 'wake'>
  /** Registers the secret of each resolved token for log redaction. */
  hide(secret: string): void
}

interface CachedToken {
  resolved: RevocableToken
  expires: WallMs
  unwatch: Cancel
}

/** The resolver returns undefined if the secret matches no stored token, or the token has expired. */
export function stateResolver({ store, datacenter, compile, host, hide }: StateResolverDeps) {
  const cache = new BoundedCache<CachedToken>(
    { entriesMax: CACHE_SIZE_MAX },
    { isInUse: ({ resolved }) => resolved.watched, onEvict: end },
  )

  function evict(secret: string): void {
    const cached = cache.get(secret)
    if (cached === undefined) return
    cache.delete(secret)
    end(cached)
  }

  return (secret: string): RevocableToken | undefined => {
    const cached = cache.get(secret)
    if (cached !== undefined) {
      if (cached.expires === Number.POSITIVE_INFINITY || host.date() < cached.expires) return cached.resolved
      evict(secret)
      return undefined
    }
    const found = store.read((txn) => readToken(txn, secret, datacenter))
    if (found === undefined) return undefined
    const { token, policies, rows } = found
    hide(secret)
    const expires = expiryOf(token)
    if (host.date() >= expires) return undefined
    let cancelExpiry: Cancel | undefined
    const resolved = new RevocableToken(compile(policies, token.AccessorID), token, (watched) => {
      cancelExpiry?.()
      cancelExpiry = watched ? onExpiry(host, expires, () => evict(secret)) : undefined
    })
    const unwatch = store.watch({ keys: rows, prefixes: new Set() }, () => evict(secret))
    cache.set(secret, { resolved, expires, unwatch }, TOKEN_BYTES + WATCH_BYTES * rows.size)
    return resolved
  }
}

function end({ resolved, unwatch }: CachedToken): void {
  unwatch()
  resolved.revoke()
}

/** Also returns the `WatchSet` keys of all rows read, including missing ones, which may be created later. */
function readToken(txn: ReadTxn, secret: string, datacenter: string) {
  const key = exactKey(secret)
  const token: AclToken | undefined = txn.get('acl-tokens', key)
  if (token === undefined) return undefined
  const rows = new Set([`acl-tokens\0${key}`])
  const row = <T extends 'acl-policies' | 'acl-roles'>(table: T, id: string) => {
    rows.add(`${table}\0${fold(id)}`)
    return txn.get(table, fold(id))
  }
  const policies: AclPolicy[] = policiesOf(
    token,
    { policy: (id) => row('acl-policies', id), role: (id) => row('acl-roles', id) },
    datacenter,
  )
  return { token, policies, rows }
}
