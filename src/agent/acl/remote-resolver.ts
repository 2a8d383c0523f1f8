/**
 * Resolves tokens through servers, for agents that do not store tokens. A result is cached until its TTL expires or a
 * server reports a change (dispatch/servers/acl-watcher.ts). While no server is reachable, the down policy applies.
 * Source: Consul's agent/consul/acl.go.
 */

import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { sizeOf } from '../../base/cache/heap-size.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { limitReporter, type ReportLimit } from '../../base/limits/limits.ts'
import { LOOKUPS_MAX } from '../../base/limits/table.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instrument } from '../../base/metrics/metrics.ts'
import type { Instant, Millis, WallMs } from '../../base/text/units.ts'
import { type Authorizer, allowAll } from '../../core/acl/authorizer.ts'
import { Admission } from '../../host/admission.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { refusal } from '../../host/overloaded.ts'
import { wakeAtDate } from '../../host/wall-steps.ts'
import { type AclToken, DOWN_ACCESSOR } from '../../model/acl/acl.ts'
import type { AclChanges } from '../../model/acl/methods.ts'
import { ConsulError } from '../../model/errors.ts'
import type { AclConfig } from '../config/blocks/acl.ts'
import { Inheritance, type InheritedTokens, type TokenRows } from './inherited-tokens.ts'
import { type AclRows, expiryOf, type ResolvedToken, RevocableToken, UNRESTRICTED } from './resolved-token.ts'
import {
  CACHE_SIZE_MAX,
  type FetcherDeps,
  ForeignTokenError,
  isCode,
  type Resolution,
  TokenFetcher,
  TRIES_MAX,
} from './token-fetcher.ts'
import { WithheldTokenError } from './withheld-token.ts'

/** The heap cost of a resolved token, besides its row. */
const RESOLVED_BYTES = 1536
/** How long a client agent skips token resolution after a server reports that ACLs are disabled. */
const DISABLED_MS: Millis = 30_000
/** Minimum interval between two refreshes of a watched token. */
const REFRESH_MS_MIN: Millis = 1_000
/** How long requests wait for the refresh of a cached token under `extend-cache`. */
const REFRESH_WAIT_MS: Millis = 2_000

/**
 * Lookups in flight for requests that wait for admission. More would delay this agent's other calls on the connection.
 */
const ADMISSION_LOOKUPS_MAX = 128
/** The errors of a lookup that a limit has refused, although servers can be reached. */
const REFUSALS: readonly ConsulError['code'][] = ['retry-elsewhere', 'retry-later', 'rate-limited']

/** Subscribes to the ACL changes that servers report. */
export type WatchChanges = (onChanges: (changes: AclChanges) => void) => void

export interface RemoteResolverDeps extends FetcherDeps {
  acl: Pick<AclConfig, 'downPolicy' | 'defaultPolicy' | 'tokenTtl' | 'policyTtl' | 'roleTtl'>
  host: Pick<Host, 'now' | 'scheduler' | 'date' | 'wake' | 'metrics' | 'wallSteps'>
  log: Log
  /** Registers the secret of each resolved token for log redaction. */
  hide(secret: string): void
  /** Policies and roles in a server's own state. Absent on client agents. */
  local?: LocalAcls
  watchChanges?: WatchChanges | undefined
  /** Whether a follower's answer does not count. */
  needsLeader?: boolean
}

export interface LocalAcls extends AclRows {
  /** Subscribes to changes of policies and roles. */
  onChange(run: () => void): void
}

interface CachedToken {
  resolved: RevocableToken
  rows: TokenRows
  /** The entry is served without an RPC until this time; 0 after a reported change. */
  until: Instant
  expires: WallMs
  /** Digests of the token, its roles and its policies. */
  sources: readonly string[]
  /** One of the sources is known to have changed, so not even `async-cache` may serve this entry. */
  outdated: boolean
  /** Whether the refresh in flight takes longer than `REFRESH_WAIT_MS`. */
  overdue?: Promise<boolean> | undefined
}

export class RemoteResolver {
  readonly #deps: RemoteResolverDeps
  readonly #resolvedTokens = new BoundedCache<CachedToken>(
    { entriesMax: CACHE_SIZE_MAX },
    { isInUse: ({ resolved }) => resolved.watched, onEvict: ({ resolved }) => resolved.revoke() },
  )
  readonly #fetcher: TokenFetcher
  readonly #inheritance: Inheritance
  readonly #inFlight = new Map<string, Promise<ResolvedToken>>()
  readonly #lookupTurns: Admission
  readonly #hits: Instrument
  readonly #misses: Instrument
  readonly #resolveTime: Instrument
  readonly #reportLimit: ReportLimit
  #disabledUntil: Instant = 0

  constructor(deps: RemoteResolverDeps) {
    const { host, local, acl, hide } = deps
    this.#deps = deps
    this.#fetcher = new TokenFetcher(deps)
    this.#inheritance = new Inheritance({
      compile: (rows) => this.#fetcher.compile(rows),
      adopt: (secret, { freshUntil, sources, ...rows }, authorizer) => {
        const until = freshUntil && host.now() + Math.max(0, Math.min(freshUntil - host.date(), acl.tokenTtl))
        this.#cacheResolution(secret, { rows, authorizer, until, sources })
        hide(secret)
      },
      resolve: this.resolve,
    })
    this.#lookupTurns = new Admission(host, { slots: ADMISSION_LOOKUPS_MAX })
    this.#hits = host.metrics.counter('acl.token.cache_hit')
    this.#misses = host.metrics.counter('acl.token.cache_miss')
    this.#resolveTime = host.metrics.sample('acl.token.fetch')
    this.#reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log: deps.log })
    local?.onChange(() => this.#expireAll())
    deps.watchChanges?.((changes) => this.#onChanges(changes))
  }

  readonly resolve = (secret: string): ResolvedToken | Promise<ResolvedToken> => {
    const { host, acl } = this.#deps
    if (host.now() < this.#disabledUntil) return UNRESTRICTED
    const before = this.#resolvedTokens.get(secret)
    const inherited = before === undefined ? this.#inheritance.resolve(secret) : undefined
    if (inherited !== undefined) return inherited
    const unexpired = before !== undefined && host.date() < before.expires
    if (unexpired && host.now() < before.until) {
      this.#hits.add(1)
      return before.resolved
    }
    this.#misses.add(1)
    if (before === undefined && this.#inFlight.size >= LOOKUPS_MAX && !this.#inFlight.has(secret))
      throw refusal(this.#reportLimit, 'token_lookups', undefined)
    const pending = this.#refreshShared(secret)
    const mayExtend = unexpired && acl.downPolicy === 'extend-cache'
    const result = mayExtend ? this.#unlessOverdue(secret, before, pending) : pending
    result.catch(ignoreError('callers that need a synchronous result drop the promise, and the others get its error'))
    return unexpired && !before.outdated && acl.downPolicy === 'async-cache' ? before.resolved : result
  }

  /** See `ResolveToken`. */
  readonly lookupTurns = (secret: string): Admission | undefined => {
    const isKnown = this.#resolvedTokens.get(secret) !== undefined || this.#deps.host.now() < this.#disabledUntil
    return isKnown || this.#inheritance.tokens.has(secret) || this.#inFlight.has(secret) ? undefined : this.#lookupTurns
  }

  /** The cached tokens, for the next program's `inherit`. */
  handOver(): InheritedTokens {
    const { host } = this.#deps
    const tokens = [...this.#inheritance.tokens]
    for (const [secret, { rows, sources, until, outdated }] of this.#resolvedTokens.entries())
      if (!outdated) tokens.push([secret, { ...rows, sources, freshUntil: until && host.date() + until - host.now() }])
    return new Map(tokens.slice(-CACHE_SIZE_MAX))
  }

  inherit(tokens: InheritedTokens = new Map()): void {
    this.#inheritance.tokens = tokens
  }

  /** Has the subscribers of all cached tokens resolve them again. */
  evictAll(): void {
    for (const [secret] of [...this.#resolvedTokens.entries()]) this.#evict(secret)
  }

  /** Servers that hang count as down, unless they have reported a change that may concern the token. */
  async #unlessOverdue(secret: string, entry: CachedToken, refresh: Promise<ResolvedToken>): Promise<ResolvedToken> {
    const { host } = this.#deps
    entry.overdue ??= new Promise((resolve) => {
      const cancel = host.wake(host.now() + REFRESH_WAIT_MS, () => resolve(true))
      const settled = () => {
        cancel()
        entry.overdue = undefined
        resolve(false)
      }
      refresh.then(settled, settled)
    })
    const isUsable = (await entry.overdue) && this.#resolvedTokens.get(secret) === entry && entry.until > 0
    return isUsable && host.date() < entry.expires ? entry.resolved : refresh
  }

  #onChanges(changes: AclChanges): void {
    const { Reset, Changed } = changes
    this.#inheritance.onChanges(changes)
    this.#fetcher.onChanges(changes)
    if (Reset) return this.#expireAll()
    const changed = new Set(Changed)
    for (const [secret, entry] of this.#resolvedTokens.entries()) {
      if (!entry.sources.some((digest) => changed.has(digest))) continue
      entry.outdated = true
      // A changed token is resolved now even if idle, so that `extend-cache` cannot revive a deleted one in a later
      // outage.
      if (changed.has(entry.sources[0]!))
        this.#refreshShared(secret).catch(
          ignoreError('the entry is outdated, so its next use looks the token up again'),
        )
      this.#expire(secret, entry)
    }
  }

  /** Tries any server first, and the leader only if that response may predate a reported change. */
  async #resolveRemotely(secret: string): Promise<ResolvedToken> {
    for (let tries = 1, fromLeader = false; ; tries++) {
      const attempt = this.#fetcher.attempt(fromLeader || this.#deps.needsLeader === true)
      const resolution = await this.#fetcher.fetch(secret, attempt, () => {
        // Subscribers must not go on with the old permissions for as long as it takes to compile the new ones.
        if (this.#resolvedTokens.get(secret)?.outdated) this.#evict(secret)
      })
      if (!this.#fetcher.isStale(resolution, attempt)) return this.#cacheResolution(secret, resolution)
      // A large token takes so long that requests from well after the change are waiting for it.
      if (tries >= TRIES_MAX && !resolution.isLarge) return this.#cacheResolution(secret, { ...resolution, until: 0 })
      fromLeader = this.#fetcher.hasRecentChange(resolution)
    }
  }

  /** Caches a resolution. An unchanged token keeps its object, so that its subscribers are not woken. */
  #cacheResolution(secret: string, resolution: Omit<Resolution, 'isLarge' | 'localChanged'>): ResolvedToken {
    const { rows, authorizer, until, sources } = resolution
    const { token } = rows
    const unreplicated = this.#deps.local && rowsBeyond(this.#deps.local, rows)
    const before = this.#resolvedTokens.get(secret)
    if (before !== undefined && isUnchanged(before.resolved, token, authorizer)) {
      Object.assign(before, { rows, until, sources, outdated: false })
      before.resolved.unreplicated = unreplicated
      return before.resolved
    }
    const expires = expiryOf(token)
    const resolved = new RevocableToken(authorizer, token, this.#whileWatched(secret, expires))
    resolved.unreplicated = unreplicated
    const entry = { resolved, rows, until, expires, sources, outdated: false }
    this.#resolvedTokens.set(secret, entry, RESOLVED_BYTES + sizeOf(token))
    before?.resolved.revoke()
    return resolved
  }

  #evict(secret: string): void {
    const before = this.#resolvedTokens.get(secret)
    this.#resolvedTokens.delete(secret)
    before?.resolved.revoke()
  }

  /** Refreshes the token periodically while it has subscribers. */
  #whileWatched(secret: string, expires: WallMs): (watched: boolean) => void {
    const { host } = this.#deps
    let cancel: Cancel | undefined
    let cancelExpiry: Cancel | undefined
    const schedule = () => {
      cancel = host.wake(Math.max(this.#resolvedTokens.get(secret)?.until ?? 0, host.now() + REFRESH_MS_MIN), () => {
        const reschedule = () => cancel !== undefined && schedule()
        this.#refreshShared(secret).then(reschedule, reschedule)
      })
    }
    return (watched) => {
      cancel?.()
      cancelExpiry?.()
      cancel = undefined
      if (!watched) return
      schedule()
      cancelExpiry = wakeAtDate(host, expires, () => this.#evict(secret))
    }
  }

  async #refresh(secret: string): Promise<ResolvedToken> {
    const { host, hide, local, log, acl } = this.#deps
    const start = host.now()
    try {
      const resolved = await this.#resolveRemotely(secret)
      this.#resolveTime.add(host.now() - start)
      hide(secret)
      return resolved
    } catch (error) {
      if (isCode(error, 'acl-disabled') && local === undefined) {
        log.debug('ACLs disabled on servers, will retry', { retry_interval: `${DISABLED_MS / 1000}s` })
        this.#disabledUntil = host.now() + DISABLED_MS
        return UNRESTRICTED
      }
      if (isCode(error, 'acl-not-found') || isCode(error, 'permission-denied')) {
        this.#evict(secret)
        throw error
      }
      // Any caller can cause a refusal, so it must not earn what the down policy grants.
      const isRefused = error instanceof WithheldTokenError || REFUSALS.some((code) => isCode(error, code))
      log[isRefused ? 'debug' : 'error']('Error resolving token', { error: messageOf(error) })
      const before = this.#resolvedTokens.get(secret)
      const extendsCache = acl.downPolicy === 'extend-cache' || acl.downPolicy === 'async-cache'
      if (before !== undefined && extendsCache && !(error instanceof ForeignTokenError)) {
        if (host.date() >= before.expires) {
          this.#evict(secret)
          throw new ConsulError('acl-not-found')
        }
        before.until = host.now() + acl.tokenTtl
        before.outdated = false
        return before.resolved
      }
      this.#evict(secret)
      if (isRefused) throw error
      return this.#unresolved(error instanceof ForeignTokenError)
    }
  }

  /**
   * The down policy's result for a token that could not be resolved. It is revoked after the token TTL, so that
   * blocking queries retry.
   * @param foreign the token is known to be local to another datacenter
   */
  #unresolved(foreign: boolean): ResolvedToken {
    const { compile, acl, host } = this.#deps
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
  #refreshShared(secret: string): Promise<ResolvedToken> {
    let pending = this.#inFlight.get(secret)
    if (pending === undefined) {
      pending = this.#refresh(secret).finally(() => this.#inFlight.delete(secret))
      this.#inFlight.set(secret, pending)
    }
    return pending
  }

  #expireAll(): void {
    for (const [secret, entry] of this.#resolvedTokens.entries()) this.#expire(secret, entry)
  }

  #expire(secret: string, entry: CachedToken): void {
    entry.until = 0
    if (entry.resolved.watched)
      this.#refreshShared(secret).catch(ignoreError('the entry has expired, so its next use looks the token up again'))
  }
}

const DENY_ALL: Authorizer = { allowed: () => false, all: false, accessor: DOWN_ACCESSOR }

/** The rows that the server's own state lacks now. */
function rowsBeyond(local: LocalAcls, rows: TokenRows): AclRows | undefined {
  const policies = new Map([...rows.policies].filter(([id]) => local.policy(id) === undefined))
  const roles = new Map([...rows.roles].filter(([id]) => local.role(id) === undefined))
  if (policies.size + roles.size === 0) return undefined
  return { policy: (id) => policies.get(id), role: (id) => roles.get(id) }
}

function isUnchanged({ authorizer, token: before }: ResolvedToken, token: AclToken, now: Authorizer): boolean {
  return (
    authorizer.rules === now.rules &&
    before?.AccessorID === token.AccessorID &&
    before.ModifyIndex === token.ModifyIndex
  )
}
