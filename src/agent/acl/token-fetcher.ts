/**
 * Fetches a token with its roles and policies from servers, and compiles it. The rows are cached, and it knows which of
 * them may predate a reported change.
 */
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import type { Compile } from '../../core/acl/compile.ts'
import { withoutTemplateLinks } from '../../core/acl/template-links.ts'
import type { Host } from '../../host/host.ts'
import type { AclPolicy, AclRole, AclToken } from '../../model/acl/acl.ts'
import type { AclChanges } from '../../model/acl/methods.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { AclConfig } from '../config/blocks/acl.ts'
import { changeDigest } from './change-protocol.ts'
import { type CompileQueue, compileQueue } from './compile-queue.ts'
import type { TokenRows } from './inherited-tokens.ts'
import { type AclRows, expiryOf } from './resolved-token.ts'
import { type CacheEntry, TtlCache } from './ttl-cache.ts'

/** Maximum number of entries in each cache (tokens, policies, roles). */
export const CACHE_SIZE_MAX = 10_240
/** Maximum number of attempts: a token may change between the request for it and those for its roles and policies. */
export const TRIES_MAX = 5
/** For this long after a row has changed it is read from the leader: a follower may still have the old one. */
const FOLLOWER_LAG_MS: Millis = 10_000

export interface FetcherDeps {
  acl: Pick<AclConfig, 'tokenTtl' | 'policyTtl' | 'roleTtl'>
  datacenter: string
  /** The datacenter whose servers resolve the tokens. */
  sourceDatacenter: string
  compile: Compile
  caller: Pick<Caller, 'call'>
  host: Pick<Host, 'now' | 'scheduler' | 'date'>
  local?: AclRows
}

/** A token as resolved by the servers, with the time until which it may be cached. */
export interface Resolution {
  rows: TokenRows
  authorizer: Authorizer
  until: Instant
  sources: readonly string[]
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

/** The cache of roles or of policies, and where else to find one. */
interface RowSource<Row> {
  /** Keyed by the digest of the ID. */
  cache: TtlCache<Row | undefined>
  ttl: Millis
  local: ((id: string) => Row | undefined) | undefined
}

export class TokenFetcher {
  readonly #deps: FetcherDeps
  readonly #tokens: TtlCache<{ token: AclToken; digest: string }>
  readonly #policies: RowSource<AclPolicy>
  readonly #roles: RowSource<AclRole>
  /** Number of change reports received. */
  #generation = 0
  #resetGeneration = 0
  /** The generation in which each recently changed row was reported, by digest. */
  readonly #recentChanges: TtlCache<number>
  readonly #queue: CompileQueue

  constructor(deps: FetcherDeps) {
    const { host, datacenter, compile, local, acl } = deps
    this.#deps = deps
    this.#tokens = new TtlCache(host, CACHE_SIZE_MAX)
    this.#policies = { cache: new TtlCache(host, CACHE_SIZE_MAX), ttl: acl.policyTtl, local: local?.policy }
    this.#roles = { cache: new TtlCache(host, CACHE_SIZE_MAX), ttl: acl.roleTtl, local: local?.role }
    this.#recentChanges = new TtlCache(host, CACHE_SIZE_MAX, true)
    this.#queue = compileQueue(host, compile, datacenter)
  }

  onChanges({ Reset, Changed }: AclChanges): void {
    this.#generation += 1
    if (Reset) {
      this.#resetGeneration = this.#generation
      for (const cache of [this.#tokens, this.#policies.cache, this.#roles.cache]) cache.deleteIf(() => true)
      return
    }
    const changed = new Set(Changed)
    for (const digest of changed) {
      this.#recentChanges.set(digest, this.#generation, FOLLOWER_LAG_MS)
      this.#policies.cache.delete(digest)
      this.#roles.cache.delete(digest)
    }
    this.#tokens.deleteIf(({ digest }) => changed.has(digest))
  }

  attempt(fromLeader: boolean): Attempt {
    return { fromLeader, generation: this.#generation }
  }

  isStale(resolution: Resolution, attempt: Attempt): boolean {
    return resolution.localChanged() || resolution.sources.some((digest) => this.#maybeStale(digest, attempt))
  }

  hasRecentChange({ sources }: Resolution): boolean {
    return sources.some((digest) => this.#recentChanges.get(digest) !== undefined)
  }

  /** @param onLarge called before a token is compiled in time slices */
  async fetch(secret: string, attempt: Attempt, onLarge: () => void): Promise<Resolution> {
    const { sourceDatacenter: Datacenter, host, caller } = this.#deps
    const from = { Datacenter, Token: secret, AllowStale: !attempt.fromLeader }
    for (let tries = 1; ; tries++) {
      const { value, until } = await this.#tokenOf(secret, attempt)
      const { token, digest } = value
      if (host.date() >= expiryOf(token)) throw new ConsulError('acl-not-found')
      try {
        const roleIds = (token.Roles ?? []).map(({ ID }) => ID)
        const role = await this.#rows(this.#roles, roleIds, attempt, async (RoleIDs) => {
          return (await caller.call('ACL.RoleResolve', { ...from, RoleIDs })).Roles?.map(withoutTemplateLinks) ?? null
        })
        const links = [token, ...role.all.values()].flatMap(({ Policies }) => Policies ?? [])
        const policyIds = links.map(({ ID }) => ID)
        const policy = await this.#rows(this.#policies, policyIds, attempt, async (PolicyIDs) => {
          return (await caller.call('ACL.PolicyResolve', { ...from, PolicyIDs })).Policies
        })
        const rows = { token, roles: role.all, policies: policy.all }
        const compiled = this.compile(rows)
        const isLarge = compiled instanceof Promise
        if (isLarge) onLarge()
        const authorizer = await compiled
        if (host.date() >= expiryOf(token)) throw new ConsulError('acl-not-found')
        return {
          rows,
          authorizer,
          until: Math.min(until, role.until, policy.until),
          sources: [digest, ...[...roleIds, ...policyIds].map(changeDigest)],
          isLarge,
          localChanged: () => role.localChanged() || policy.localChanged(),
        }
      } catch (error) {
        if (isCode(error, 'acl-not-found') || isCode(error, 'permission-denied')) this.#tokens.delete(secret)
        if (!isCode(error, 'permission-denied') || tries === TRIES_MAX) throw error
      }
    }
  }

  compile({ token, roles, policies }: TokenRows): ReturnType<CompileQueue> {
    return this.#queue(token, { policy: (id) => policies.get(id), role: (id) => roles.get(id) })
  }

  /** Whether the attempt may have read the row as it was before a reported change. */
  #maybeStale(digest: string, attempt: Attempt): boolean {
    if (this.#resetGeneration > attempt.generation) return true
    const changed = this.#recentChanges.get(digest)?.value
    return changed !== undefined && (!attempt.fromLeader || changed > attempt.generation)
  }

  async #tokenOf(secret: string, attempt: Attempt): Promise<CacheEntry<{ token: AclToken; digest: string }>> {
    const { sourceDatacenter: Datacenter, caller, datacenter, acl } = this.#deps
    const cached = this.#tokens.get(secret)
    if (cached !== undefined) return cached
    const from = { Datacenter, Token: secret, AllowStale: !attempt.fromLeader }
    const reply = await caller.call('ACL.TokenRead', { ...from, TokenID: secret, TokenIDType: 'secret' })
    const { Token, SourceDatacenter } = reply
    if (Token === null) throw new ConsulError('acl-not-found')
    if (Token.Local && SourceDatacenter !== datacenter) throw new ForeignTokenError(SourceDatacenter)
    const digest = changeDigest(Token.AccessorID)
    const ttl = this.#maybeStale(digest, attempt) ? 0 : acl.tokenTtl
    return this.#tokens.set(secret, { token: withoutTemplateLinks(Token), digest }, ttl)
  }

  /** Looks up roles or policies, and fetches all cache misses in one RPC. */
  async #rows<Row extends { ID: string }>(
    { cache, ttl, local: lookupLocal }: RowSource<Row>,
    ids: readonly string[],
    attempt: Attempt,
    fetchRows: (ids: string[]) => Promise<Row[] | null>,
  ): Promise<{ all: Map<string, Row>; until: Instant; localChanged(): boolean }> {
    const all = new Map<string, Row>()
    const localRows = new Map<string, Row | undefined>()
    const missing: string[] = []
    let until = Number.POSITIVE_INFINITY
    const collect = (id: string, entry: CacheEntry<Row | undefined>) => {
      if (entry.value !== undefined) all.set(id, entry.value)
      until = Math.min(until, entry.until)
    }
    for (const id of new Set(ids)) {
      const localRow = lookupLocal?.(id)
      if (lookupLocal !== undefined) localRows.set(id, localRow)
      const entry = localRow === undefined ? cache.get(changeDigest(id)) : undefined
      if (localRow !== undefined) all.set(id, localRow)
      else if (entry !== undefined) collect(id, entry)
      else missing.push(id)
    }
    if (missing.length > 0) {
      const fetched = new Map((await fetchRows(missing))?.map((row) => [row.ID, row]))
      for (const id of missing) {
        const digest = changeDigest(id)
        collect(id, cache.set(digest, fetched.get(id), this.#maybeStale(digest, attempt) ? 0 : ttl))
      }
    }
    return { all, until, localChanged: () => [...localRows].some(([id, row]) => lookupLocal?.(id) !== row) }
  }
}

/** The token is local to another datacenter. */
export class ForeignTokenError extends Error {
  constructor(datacenter: string) {
    super(`Permission denied: This is a local token in datacenter "${datacenter}"`)
  }
}

export function isCode(error: unknown, code: ConsulError['code']): boolean {
  return error instanceof ConsulError && error.code === code
}
