/**
 * Resolves tokens against the server's own state store. Each result is cached until a row that it depends on changes,
 * so a request costs one map lookup and a revocation takes effect with its commit.
 */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import type { Slices } from '../../base/slices.ts'
import type { Index, WallMs } from '../../base/text/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import type { Compile } from '../../core/acl/compile.ts'
import type { Directory } from '../../core/acl/grants.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { exactKey, fold } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { wakeAtDate } from '../../host/wall-steps.ts'
import type { AclToken } from '../../model/acl/acl.ts'
import { compileQueue } from './compile-queue.ts'
import { expiryOf, RevocableToken } from './resolved-token.ts'

/** Maximum number of cached tokens. */
const CACHE_SIZE_MAX = 65_536
/** The heap cost of a cached token, and of the watch on each of its rows. The rows belong to the store. */
const TOKEN_BYTES = 1024
const WATCH_BYTES = 256
const NO_PREFIXES = new Set<string>()

export interface StateResolverDeps {
  store: Store
  datacenter: string
  compile: Compile
  host: Pick<Host, 'now' | 'scheduler' | 'date' | 'wake' | 'wallSteps'>
  /** Registers the secret of each resolved token for log redaction. */
  hide(secret: string): void
}

interface CachedToken {
  resolved: RevocableToken
  expires: WallMs
  secret: string
  /** One of its roles or policies has changed, and it is about to be evicted. */
  isStale: boolean
  unwatch: Cancel
}

/** The tokens that depend on a role or policy. */
interface Dependents {
  tokens: Set<CachedToken>
  unwatch: Cancel
}

/** Undefined if the secret matches no stored token, or the token has expired. */
type Resolved = RevocableToken | undefined

/** The resolver returns a promise if the token's permissions need time slices to compile. */
export function stateResolver({ store, datacenter, compile, host, hide }: StateResolverDeps) {
  const cache = new BoundedCache<CachedToken>(
    { entriesMax: CACHE_SIZE_MAX },
    { isInUse: ({ resolved }) => resolved.watched, onEvict: end },
  )

  const queue = compileQueue(host, compile, datacenter)
  const watchShared = sharedRowWatcher(store, host, (cached) => {
    if (cache.get(cached.secret) === cached) evict(cached.secret)
  })
  const compiling = new Map<string, Promise<Resolved>>()

  function evict(secret: string): void {
    const cached = cache.get(secret)
    if (cached === undefined) return
    cache.delete(secret)
    end(cached)
  }

  function resolve(secret: string): Resolved | Promise<Resolved> {
    const cached = cache.get(secret)
    if (cached?.isStale) evict(secret)
    else if (cached !== undefined) {
      if (cached.expires === Number.POSITIVE_INFINITY || host.date() < cached.expires) return cached.resolved
      evict(secret)
      return undefined
    }
    const found = store.read((txn) => readToken(txn, secret))
    if (found === undefined) return undefined
    hide(secret)
    if (host.date() >= expiryOf(found.token)) return undefined
    if (compiling.has(secret)) return compiling.get(secret)
    const authorizer = queue(found.token, found.directory)
    if (!(authorizer instanceof Promise)) return keep(secret, found, authorizer)
    const pending = keepLater(secret, found, authorizer)
    compiling.set(secret, pending)
    return pending
  }

  /** Starts over if one of the rows has changed meanwhile, so that no request gets revoked permissions. */
  async function keepLater(secret: string, found: TokenRows, compiled: Promise<Authorizer>): Promise<Resolved> {
    let changed = false
    const unwatch = store.watch({ keys: new Set([found.ownRow, ...found.sharedRows]), prefixes: NO_PREFIXES }, () => {
      changed = true
    })
    let authorizer: Authorizer
    try {
      authorizer = await compiled
    } finally {
      unwatch()
      compiling.delete(secret)
    }
    if (changed || host.date() >= expiryOf(found.token)) return resolve(secret)
    return keep(secret, found, authorizer)
  }

  function keep(
    secret: string,
    { token, ownRow, sharedRows, changedAt }: TokenRows,
    authorizer: Authorizer,
  ): RevocableToken {
    const expires = expiryOf(token)
    let cancelExpiry: Cancel | undefined
    const resolved = new RevocableToken(authorizer, token, (watched) => {
      cancelExpiry?.()
      cancelExpiry = watched ? wakeAtDate(host, expires, () => evict(secret)) : undefined
    })
    resolved.changedAt = changedAt
    const unwatchOwn = store.watch({ keys: new Set([ownRow]), prefixes: NO_PREFIXES }, () => evict(secret))
    const unwatch = () => {
      unwatchOwn()
      for (const cancel of cancels) cancel()
    }
    const cached = { resolved, expires, secret, isStale: false, unwatch }
    const cancels = Array.from(sharedRows, (row) => watchShared(row, cached))
    cache.set(secret, cached, TOKEN_BYTES + WATCH_BYTES * (1 + cancels.length))
    return resolved
  }

  return resolve
}

/**
 * Watches each role or policy once, for all of its tokens. They are revoked with the commit, which is little work for
 * each, and evicted in time slices.
 */
function sharedRowWatcher(store: Store, host: Pick<Host, 'now' | 'scheduler'>, evict: (cached: CachedToken) => void) {
  const byRow = new Map<string, Dependents>()

  function* evictAll(tokens: Iterable<CachedToken>): Slices<void> {
    yield
    for (const cached of tokens) yield evict(cached)
  }

  function watch(row: string): Dependents {
    const tokens = new Set<CachedToken>()
    const unwatch = store.watch({ keys: new Set([row]), prefixes: NO_PREFIXES }, () => {
      byRow.delete(row)
      for (const cached of tokens) cached.isStale = true
      for (const { resolved } of tokens) resolved.revoke()
      void host.scheduler.run(evictAll(tokens), undefined, 'background')
    })
    const dependents = { tokens, unwatch }
    byRow.set(row, dependents)
    return dependents
  }

  return (row: string, cached: CachedToken): Cancel => {
    const dependents = byRow.get(row) ?? watch(row)
    dependents.tokens.add(cached)
    return () => {
      if (!dependents.tokens.delete(cached) || dependents.tokens.size > 0 || byRow.get(row) !== dependents) return
      byRow.delete(row)
      dependents.unwatch()
    }
  }
}

function end({ resolved, unwatch }: CachedToken): void {
  unwatch()
  resolved.revoke()
}

interface TokenRows {
  token: AclToken
  /** Its roles and policies. */
  directory: Directory
  /**
   * The `WatchSet` keys of the token, and of its roles and policies, including missing ones, which may be created
   * later.
   */
  ownRow: string
  sharedRows: Set<string>
  changedAt: Index
}

function readToken(txn: ReadTxn, secret: string): TokenRows | undefined {
  const key = exactKey(secret)
  const token: AclToken | undefined = txn.get('acl-tokens', key)
  if (token === undefined) return undefined
  const sharedRows = new Set<string>()
  let changedAt = token.ModifyIndex
  const row = <T extends 'acl-policies' | 'acl-roles'>(table: T, id: string) => {
    sharedRows.add(`${table}\0${fold(id)}`)
    const found = txn.get(table, fold(id))
    changedAt = Math.max(changedAt, found?.ModifyIndex ?? txn.tableIndex(table))
    return found
  }
  const roles = new Map(token.Roles?.map(({ ID }) => [ID, row('acl-roles', ID)]))
  const links = [token, ...roles.values()].flatMap((holder) => holder?.Policies ?? [])
  const policies = new Map(links.map(({ ID }) => [ID, row('acl-policies', ID)]))
  const directory: Directory = { policy: (id) => policies.get(id), role: (id) => roles.get(id) }
  return { token, directory, ownRow: `acl-tokens\0${key}`, sharedRows, changedAt }
}
