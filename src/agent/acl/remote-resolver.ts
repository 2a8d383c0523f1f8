/**
 * Resolves tokens through servers, for agents that do not store tokens. A result is cached until its TTL expires or a
 * server reports a change (dispatch/acl-watcher.ts). While no server is reachable, the down policy applies. Source:
 * Consul's agent/consul/acl.go.
 */

import { BoundedCache } from '../../base/bounded-cache.ts'
import { sizeOf } from '../../base/heap-size.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant, Millis, WallMs } from '../../base/units.ts'
import { type Authorizer, allowAll } from '../../core/acl/authorizer.ts'
import type { Compile } from '../../core/acl/compile.ts'
import { withoutTemplateLinks } from '../../core/acl/template-links.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { AclPolicy, AclRole, AclToken } from '../../model/acl/acl.ts'
import type { AclChanges } from '../../model/acl/methods.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { AclConfig } from '../config/acl.ts'
import { changeDigest } from './change-feed.ts'
import { compileQueue } from './compile-queue.ts'
import {
  DOWN_ACCESSOR,
  expiryOf,
  onExpiry,
  type ResolvedToken,
  type ResolveToken,
  RevocableToken,
  UNRESTRICTED,
} from './resolved-token.ts'
import { type CacheEntry, TtlCache } from './ttl-cache.ts'

/** Maximum number of entries in each cache (tokens, policies, roles). */
const CACHE_SIZE_MAX = 10_240
/** The heap cost of a resolved token, besides its row. */
const RESOLVED_BYTES = 1024
/** How long a client agent skips token resolution after a server reports that ACLs are disabled. */
const DISABLED_MS: Millis = 30_000
/** Maximum number of attempts: a token may change between the request for it and those for its roles and policies. */
const TRIES_MAX = 5
/** Minimum interval between two refreshes of a watched token. */
const REFRESH_MS_MIN: Millis = 1_000
/** For this long after a row has changed it is read from the leader: a follower may still have the old one. */
const FOLLOWER_LAG_MS: Millis = 10_000

/** Subscribes to the ACL changes that servers report. */
export type WatchChanges = (onChanges: (changes: AclChanges) => void) => void

export interface RemoteResolverDeps {
  acl: Pick<AclConfig, 'downPolicy' | 'defaultPolicy' | 'tokenTtl' | 'policyTtl' | 'roleTtl'>
  datacenter: string
  /** The datacenter whose servers resolve the tokens. */
  sourceDatacenter: string
  compile: Compile
  caller: Pick<Caller, 'call'>
  host: Pick<Host, 'now' | 'soon' | 'date' | 'wake' | 'metrics'>
  log: Log
  /** Registers the secret of each resolved token for log redaction. */
  hide(secret: string): void
  /** Policies and roles in a server's own state. Absent on client agents. */
  local?: LocalAcls
  watchChanges?: WatchChanges | undefined
}

export interface LocalAcls {
  policy(id: string): AclPolicy | undefined
  role(id: string): AclRole | undefined
  /** Subscribes to changes of policies and roles. */
  onChange(run: () => void): void
}

interface CachedToken {
  resolved: RevocableToken
  /** The entry is served without an RPC until this time. */
  until: Instant
  expires: WallMs
  /** Digests of the token, its roles and its policies. */
  sources: readonly string[]
  /** One of the sources is known to have changed, so not even `async-cache` may serve this entry. */
  outdated: boolean
}

/** A token as resolved by the servers, with the time until which it may be cached. */
interface Resolution {
  token: AclToken
  authorizer: Authorizer
  until: Instant
  sources: string[]
  /** It was compiled in time slices. */
  isLarge: boolean
  /** Whether one of its roles or policies has since changed in the server's own state. */
  localChanged(): boolean
}

/** One attempt to resolve a token. */
interface Attempt {
  fromLeader: boolean
  /** The number of change reports (`generation`) received before the attempt started. */
  generation: number
}

export function remoteResolver(deps: RemoteResolverDeps): ResolveToken {
  const { acl, datacenter, sourceDatacenter: Datacenter, compile, caller, host, log, hide, local } = deps
  const resolvedTokens = new BoundedCache<CachedToken>(
    { entriesMax: CACHE_SIZE_MAX },
    { isInUse: ({ resolved }) => resolved.watched, onEvict: ({ resolved }) => resolved.revoke() },
  )
  const tokens = new TtlCache<{ token: AclToken; digest: string }>(host, CACHE_SIZE_MAX)
  /** This cache and `roles` are keyed by the digest of the ID. */
  const policies = new TtlCache<AclPolicy | undefined>(host, CACHE_SIZE_MAX)
  const roles = new TtlCache<AclRole | undefined>(host, CACHE_SIZE_MAX)
  /** Number of change reports received. */
  let generation = 0
  let resetGeneration = 0
  /** The generation in which each recently changed row was reported, by digest. */
  const recentChanges = new TtlCache<number>(host, CACHE_SIZE_MAX, true)
  const queue = compileQueue(host, compile, datacenter)
  const inFlight = new Map<string, Promise<ResolvedToken>>()
  const hits = host.metrics.counter('acl.token.cache_hit')
  const misses = host.metrics.counter('acl.token.cache_miss')
  const resolveTime = host.metrics.sample('acl.ResolveToken')
  let disabledUntil: Instant = 0

  /** Whether the attempt may have read the row as it was before a reported change. */
  function maybeStale(digest: string, attempt: Attempt): boolean {
    if (resetGeneration > attempt.generation) return true
    const changed = recentChanges.get(digest)?.value
    return changed !== undefined && (!attempt.fromLeader || changed > attempt.generation)
  }

  async function tokenOf(secret: string, attempt: Attempt): Promise<CacheEntry<{ token: AclToken; digest: string }>> {
    const cached = tokens.get(secret)
    if (cached !== undefined) return cached
    const request = { Datacenter, TokenID: secret, TokenIDType: 'secret', Token: secret } as const
    const { Token, SourceDatacenter } = await caller.call('ACL.TokenRead', {
      ...request,
      AllowStale: !attempt.fromLeader,
    })
    if (Token === null) throw new ConsulError('acl-not-found')
    if (Token.Local && SourceDatacenter !== datacenter) throw new ForeignTokenError(SourceDatacenter)
    const digest = changeDigest(Token.AccessorID)
    return tokens.set(
      secret,
      { token: withoutTemplateLinks(Token), digest },
      maybeStale(digest, attempt) ? 0 : acl.tokenTtl,
    )
  }

  /** Looks up roles or policies, and fetches all cache misses in one RPC. */
  async function rows<Row extends { ID: string }>(
    ids: readonly string[],
    attempt: Attempt,
    cache: TtlCache<Row | undefined>,
    ttl: Millis,
    lookupLocal: ((id: string) => Row | undefined) | undefined,
    fetchRows: (ids: string[]) => Promise<Row[] | null>,
  ): Promise<{ all: Map<string, Row>; until: Instant; localChanged(): boolean }> {
    const all = new Map<string, Row>()
    const localRows = new Map<string, Row | undefined>()
    const missing: string[] = []
    let until = Number.POSITIVE_INFINITY
    const collect = (id: string, row: Row | undefined, end: Instant) => {
      if (row !== undefined) all.set(id, row)
      until = Math.min(until, end)
    }
    for (const id of new Set(ids)) {
      const localRow = lookupLocal?.(id)
      if (lookupLocal !== undefined) localRows.set(id, localRow)
      const entry = localRow === undefined ? cache.get(changeDigest(id)) : undefined
      if (localRow !== undefined) all.set(id, localRow)
      else if (entry !== undefined) collect(id, entry.value, entry.until)
      else missing.push(id)
    }
    if (missing.length > 0) {
      const fetched = new Map((await fetchRows(missing))?.map((row) => [row.ID, row]))
      for (const id of missing) {
        const digest = changeDigest(id)
        collect(id, fetched.get(id), cache.set(digest, fetched.get(id), maybeStale(digest, attempt) ? 0 : ttl).until)
      }
    }
    return { all, until, localChanged: () => [...localRows].some(([id, row]) => lookupLocal?.(id) !== row) }
  }

  /** Tries any server first, and the leader only if that response may predate a reported change. */
  async function resolve(secret: string): Promise<ResolvedToken> {
    for (let tries = 1, fromLeader = false; ; tries++) {
      const attempt: Attempt = { fromLeader, generation }
      const resolution = await fetchResolution(secret, attempt)
      const isStale = resolution.localChanged() || resolution.sources.some((digest) => maybeStale(digest, attempt))
      if (!isStale) return cacheResolution(secret, resolution)
      // A large token takes so long that requests from well after the change are waiting for it.
      if (tries >= TRIES_MAX && !resolution.isLarge) return cacheResolution(secret, { ...resolution, until: 0 })
      fromLeader = resolution.sources.some((digest) => recentChanges.get(digest) !== undefined)
    }
  }

  async function fetchResolution(secret: string, attempt: Attempt): Promise<Resolution> {
    const from = { Datacenter, Token: secret, AllowStale: !attempt.fromLeader }
    for (let tries = 1; ; tries++) {
      const { value, until } = await tokenOf(secret, attempt)
      const { token, digest } = value
      if (host.date() >= expiryOf(token)) throw new ConsulError('acl-not-found')
      try {
        const roleIds = (token.Roles ?? []).map(({ ID }) => ID)
        const role = await rows(roleIds, attempt, roles, acl.roleTtl, local?.role, async (RoleIDs) => {
          return (await caller.call('ACL.RoleResolve', { ...from, RoleIDs })).Roles?.map(withoutTemplateLinks) ?? null
        })
        const links = [token, ...role.all.values()].flatMap(({ Policies }) => Policies ?? [])
        const policyIds = links.map(({ ID }) => ID)
        const policy = await rows(policyIds, attempt, policies, acl.policyTtl, local?.policy, async (PolicyIDs) => {
          return (await caller.call('ACL.PolicyResolve', { ...from, PolicyIDs })).Policies
        })
        const directory = { policy: (id: string) => policy.all.get(id), role: (id: string) => role.all.get(id) }
        const compiled = queue(token, directory)
        const isLarge = compiled instanceof Promise
        // Subscribers must not go on with the old permissions for as long as it takes to compile the new ones.
        if (isLarge && resolvedTokens.get(secret)?.outdated) evict(secret)
        const authorizer = await compiled
        if (host.date() >= expiryOf(token)) throw new ConsulError('acl-not-found')
        return {
          token,
          authorizer,
          until: Math.min(until, role.until, policy.until),
          sources: [digest, ...[...roleIds, ...policyIds].map(changeDigest)],
          isLarge,
          localChanged: () => role.localChanged() || policy.localChanged(),
        }
      } catch (error) {
        if (isCode(error, 'acl-not-found') || isCode(error, 'permission-denied')) tokens.delete(secret)
        if (!isCode(error, 'permission-denied') || tries === TRIES_MAX) throw error
      }
    }
  }

  /** Caches a resolution. An unchanged token keeps its object, so that its subscribers are not woken. */
  function cacheResolution(secret: string, { token, authorizer, until, sources }: Resolution): ResolvedToken {
    const before = resolvedTokens.get(secret)
    if (before !== undefined && isUnchanged(before.resolved, token, authorizer)) {
      Object.assign(before, { until, sources, outdated: false })
      return before.resolved
    }
    const expires = expiryOf(token)
    const resolved = new RevocableToken(authorizer, token, whileWatched(secret, expires))
    resolvedTokens.set(secret, { resolved, until, expires, sources, outdated: false }, RESOLVED_BYTES + sizeOf(token))
    before?.resolved.revoke()
    return resolved
  }

  function evict(secret: string): void {
    const before = resolvedTokens.get(secret)
    resolvedTokens.delete(secret)
    before?.resolved.revoke()
  }

  /** Refreshes the token periodically while it has subscribers. */
  function whileWatched(secret: string, expires: WallMs): (watched: boolean) => void {
    let cancel: Cancel | undefined
    let cancelExpiry: Cancel | undefined
    const schedule = () => {
      cancel = host.wake(Math.max(resolvedTokens.get(secret)?.until ?? 0, host.now() + REFRESH_MS_MIN), () => {
        const reschedule = () => cancel !== undefined && schedule()
        refreshShared(secret).then(reschedule, reschedule)
      })
    }
    return (watched) => {
      cancel?.()
      cancelExpiry?.()
      cancel = undefined
      if (!watched) return
      schedule()
      cancelExpiry = onExpiry(host, expires, () => evict(secret))
    }
  }

  async function refresh(secret: string): Promise<ResolvedToken> {
    const start = host.now()
    try {
      const resolved = await resolve(secret)
      resolveTime.add(host.now() - start)
      hide(secret)
      return resolved
    } catch (error) {
      if (isCode(error, 'acl-disabled') && local === undefined) {
        log.debug('ACLs disabled on servers, will retry', { retry_interval: `${DISABLED_MS / 1000}s` })
        disabledUntil = host.now() + DISABLED_MS
        return UNRESTRICTED
      }
      if (isCode(error, 'acl-not-found') || isCode(error, 'permission-denied')) {
        evict(secret)
        throw error
      }
      log.error('Error resolving token', { error: messageOf(error) })
      const before = resolvedTokens.get(secret)
      const extendsCache = acl.downPolicy === 'extend-cache' || acl.downPolicy === 'async-cache'
      if (before !== undefined && extendsCache && !(error instanceof ForeignTokenError)) {
        if (host.date() >= before.expires) {
          evict(secret)
          throw new ConsulError('acl-not-found')
        }
        before.until = host.now() + acl.tokenTtl
        before.outdated = false
        return before.resolved
      }
      evict(secret)
      return unresolved(error instanceof ForeignTokenError)
    }
  }

  /**
   * The down policy's result for a token that could not be resolved. It is revoked after the token TTL, so that
   * blocking queries retry.
   * @param foreign the token is known to be local to another datacenter
   */
  function unresolved(foreign: boolean): ResolvedToken {
    let authorizer = compile([], DOWN_ACCESSOR)
    if (acl.downPolicy === 'deny') authorizer = DENY_ALL
    else if (acl.downPolicy === 'allow' && !foreign) authorizer = allowAll
    let cancel: Cancel | undefined
    const resolved: RevocableToken = new RevocableToken(authorizer, undefined, (watched) => {
      cancel?.()
      cancel = watched
        ? host.wake(host.now() + Math.max(acl.tokenTtl, REFRESH_MS_MIN), () => resolved.revoke())
        : undefined
    })
    return resolved
  }

  /** Concurrent refreshes of one token share a single resolution. */
  function refreshShared(secret: string): Promise<ResolvedToken> {
    let pending = inFlight.get(secret)
    if (pending === undefined) {
      pending = refresh(secret).finally(() => inFlight.delete(secret))
      inFlight.set(secret, pending)
    }
    return pending
  }

  function expire(secret: string, entry: CachedToken): void {
    entry.until = 0
    if (entry.resolved.watched) refreshShared(secret).catch(() => {})
  }

  local?.onChange(() => {
    for (const [secret, entry] of resolvedTokens.entries()) expire(secret, entry)
  })

  deps.watchChanges?.(({ Reset, Changed }) => {
    generation += 1
    if (Reset) {
      resetGeneration = generation
      for (const cache of [tokens, policies, roles]) cache.deleteIf(() => true)
      for (const [secret, entry] of resolvedTokens.entries()) expire(secret, entry)
      return
    }
    const changed = new Set(Changed)
    for (const digest of changed) {
      recentChanges.set(digest, generation, FOLLOWER_LAG_MS)
      policies.delete(digest)
      roles.delete(digest)
    }
    tokens.deleteIf(({ digest }) => changed.has(digest))
    for (const [secret, entry] of resolvedTokens.entries()) {
      if (!entry.sources.some((digest) => changed.has(digest))) continue
      entry.outdated = true
      // A changed token is resolved now even if idle, so that `extend-cache` cannot revive a deleted one in a later outage.
      if (changed.has(entry.sources[0]!)) refreshShared(secret).catch(() => {})
      expire(secret, entry)
    }
  })

  return (secret) => {
    if (host.now() < disabledUntil) return UNRESTRICTED
    const before = resolvedTokens.get(secret)
    const unexpired = before !== undefined && host.date() < before.expires
    if (unexpired && host.now() < before.until) {
      hits.add(1)
      return before.resolved
    }
    misses.add(1)
    const pending = refreshShared(secret)
    if (!unexpired || before.outdated || acl.downPolicy !== 'async-cache') return pending
    pending.catch(() => {})
    return before.resolved
  }
}

const DENY_ALL: Authorizer = { allowed: () => false, all: false, accessor: DOWN_ACCESSOR }

/** The token is local to another datacenter. */
class ForeignTokenError extends Error {
  constructor(datacenter: string) {
    super(`Permission denied: This is a local token in datacenter "${datacenter}"`)
  }
}

function isCode(error: unknown, code: ConsulError['code']): boolean {
  return error instanceof ConsulError && error.code === code
}

function isUnchanged({ authorizer, token: before }: ResolvedToken, token: AclToken, now: Authorizer): boolean {
  return (
    authorizer.rules === now.rules &&
    before?.AccessorID === token.AccessorID &&
    before.ModifyIndex === token.ModifyIndex
  )
}
