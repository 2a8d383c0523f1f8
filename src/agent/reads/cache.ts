/**
 * The agent cache (`?cached`). Most entry types are refreshed in the background by a blocking query for as long as they
 * are in use; the others are fresh for as long as the caller allows (`Cache-Control: max-age`). Blocking queries on the
 * same entry share one RPC. Entries are per token, and are dropped when the token's permissions change or it is
 * deleted. Rules: Consul's agent/cache/cache.go and agent/cache-types.
 */

import { sizeOf } from '../../base/cache/heap-size.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { TokenBucket } from '../../base/limits/token-bucket.ts'
import { type Instant, NANOS_PER_MS } from '../../base/text/units.ts'
import { METHOD_PERMISSIONS, NO_PERMISSIONS } from '../../core/acl/required-permissions.ts'
import { POLICIES } from '../../core/live/policies.ts'
import type { Removal } from '../../core/live/results.ts'
import { deepEqual } from '../../core/store/catalog/same.ts'
import type { Host } from '../../host/host.ts'
import type { IndexedCheckServiceNodes } from '../../model/catalog/health-methods.ts'
import { ConsulError, isAclError } from '../../model/errors.ts'
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Caller, CancelSignal, Reply } from '../../model/rpc.ts'
import type { WatchAge } from '../../model/watch-age.ts'
import type { CachedMethod, CachedReply } from '../../serve/backend.ts'
import type { ResolveToken } from '../acl/resolved-token.ts'
import type { FetchLimit } from '../config/runtime.ts'
import { Watch, type Watcher } from '../dispatch/live/watch.ts'
import { type CacheMeters, cacheMeters } from '../telemetry/meters.ts'
import { queryKey } from './table/keys.ts'
import { KEPT_READS } from './table/methods.ts'
import { SharedResult } from './table/shared-result.ts'
import { type GrantedEntry, type Permissions, type ResultTable, type Rules, rulesOf, withAge } from './table/table.ts'

/** Unused entries are evicted after this long. */
const IDLE_MS_MAX = 72 * 3_600_000
/** Shorter idle limit for streamed entries, which cost a server work on every change. */
const STREAMED_IDLE_MS_MAX = 20 * 60_000
/** A hit ends a longer backoff, which would keep an entry in use outdated for up to a minute after an outage. */
const USED_BACKOFF_MS_MAX = 2_000
/** If the outage is over, callers wait this long for that read, and otherwise get the result from before it. */
const RECOVERY_WAIT_MS = 250
/** A hit on an older result that nothing refreshes has it fetched again for the next caller. */
const REFETCH_AGE_MS = 5_000
/** The query is held as the key, as arguments, and by the pending RPC. */
const QUERY_COPIES = 4
/** A longer query is not kept after its requests: the server would process it again with every change, for days. */
const KEY_LENGTH_MAX = 16 << 10

type CacheHost = Pick<Host, 'now' | 'wake' | 'scheduler' | 'metrics'>
type AnyReply = Partial<IndexedCheckServiceNodes>

/** @returns undefined for another datacenter, of which this agent cannot tell */
export type KnowsLeader = (datacenter: string | undefined) => boolean | undefined

export interface CacheDeps {
  host: CacheHost
  results: ResultTable
  caller: Pick<Caller, 'call'>
  resolveToken: ResolveToken
  knowsLeader?: KnowsLeader
}

export class AgentCache {
  readonly #shared: Shared

  constructor(deps: CacheDeps) {
    const meters = cacheMeters(deps.host.metrics, () => deps.results.size('cache'))
    this.#shared = { ...deps, meters, limit: { perSecond: Number.POSITIVE_INFINITY, burst: 1 }, expiries: 0 }
  }

  /** The synchronous part of `get`. @returns undefined unless the token is known and the result is a hit */
  peek<M extends CachedMethod>(method: M, args: Args<M>): CachedReply<M> | undefined {
    const { host, results } = this.#shared
    const options = args as QueryOptions
    const entry = results.get<CacheEntry>('cache', queryKey(method, options))
    if (entry === undefined) return undefined
    const token = this.#permissionsOf(method, options)
    if (token instanceof Promise)
      return void token.catch(ignoreError('`get` joins the resolution, and reports its error'))
    if (entry.closed || (token !== undefined && !results.authorize(entry, token))) return undefined
    entry.usedAt = host.now()
    if (entry.mayRecover()) return void entry.watch.readNow()
    return entry.hit(options) as CachedReply<M> | undefined
  }

  async get<M extends CachedMethod>(method: M, args: Args<M>, context: CallContext = {}): Promise<CachedReply<M>> {
    const { host, results, meters } = this.#shared
    const options = args as QueryOptions
    const arrivedAt = host.now()
    const { MaxQueryTime = 0 } = options
    const until = MaxQueryTime > 0 ? arrivedAt + MaxQueryTime / NANOS_PER_MS : null
    const token = this.#permissionsOf(method, options)
    let entry = this.#entryFor(method, options, token instanceof Promise ? await token : token)
    if (entry.mayRecover() && entry.isFresh(options)) {
      await entry.awaitRecovery(context.signal)
      entry = this.#entryFor(method, options, undefined)
    }
    const hit = entry.hit(options)
    if (hit !== undefined) return hit as CachedReply<M>
    let after = entry.isRefreshed ? (options.MinQueryIndex ?? 0) : 0
    meters.missed(method, (options.MinQueryIndex ?? 0) > 0)
    for (;;) {
      entry.watch.readNow()
      const outcome = await entry.wait(after, until, context.signal)
      if (entry.key.length > KEY_LENGTH_MAX && !entry.inUse) results.drop(entry)
      if (outcome === 'canceled') throw new ConsulError('shutting-down')
      // After a failed revalidation, serve the cached result unless it is too old or the caller is blocking on its
      // index. `StaleIfError` has no effect, as in Consul 1.8.7.
      if (typeof outcome === 'object' && !entry.isFresh(options)) throw outcome.error
      if (outcome !== 'closed') break
      // The token's permissions have changed, and may have changed the result without its index.
      after = 0
      entry = this.#entryFor(method, options, undefined)
      if (entry.result !== undefined) break
    }
    if (entry.result === undefined) throw new ConsulError('nothing-cached')
    const reply = entry.reply(options.MinQueryIndex ? host.now() : arrivedAt)
    return { reply: reply as Reply<M>, hit: false, ageMs: 0 }
  }

  /** Has entries without background refresh fetched again on next use: the servers' state may have been replaced. */
  readonly expire = (): void => {
    this.#shared.expiries += 1
  }

  /** Sets how often each entry may be fetched. There is no limit at first. */
  limit(limit: FetchLimit): void {
    if (deepEqual(limit, this.#shared.limit)) return
    this.#shared.limit = limit
    for (const entry of this.#shared.results.all<CacheEntry>('cache')) entry.onNewLimit()
  }

  /** @returns undefined if the method needs no token */
  #permissionsOf(method: CachedMethod, { Token = '' }: QueryOptions): Permissions | Promise<Permissions> | undefined {
    return METHOD_PERMISSIONS[method] === NO_PERMISSIONS ? undefined : this.#shared.resolveToken(Token)
  }

  #entryFor(method: CachedMethod, args: object, token: Permissions | undefined): CacheEntry {
    const { host, results } = this.#shared
    if (results.isClosed('cache')) throw new ConsulError('shutting-down')
    const key = queryKey(method, args)
    let entry = results.get<CacheEntry>('cache', key)
    if (entry !== undefined && token !== undefined) results.authorize(entry, token)
    if (entry === undefined || entry.closed) {
      entry = new CacheEntry(this.#shared, key, method, args)
      entry.rules = token && rulesOf(token)
      results.put(entry, QUERY_COPIES * key.length)
    }
    entry.usedAt = host.now()
    return entry
  }
}

/** What all entries have in common. */
interface Shared extends Readonly<CacheDeps> {
  readonly meters: CacheMeters
  limit: FetchLimit
  /** Counts the signs that the servers' state was replaced. */
  expiries: number
}

class CacheEntry extends SharedResult<AnyReply> implements GrantedEntry, Watcher<AnyReply> {
  readonly policy = 'cache'
  readonly watch: Watch
  readonly isRefreshed: boolean
  rules: Rules | undefined
  readonly #shared: Shared
  readonly #method: CachedMethod
  readonly #args: object
  /** Since when the result may be out of date; null while a refresh keeps it current. */
  #agesFrom: Instant | null = null
  /** When the last refresh in the background failed; undefined after a result. */
  #failedAt: Instant | undefined
  /** Until when callers wait for the read after that failure. Once it has passed, none waits before the next result. */
  #recoversBy: Instant | undefined
  /** The value of `expiries` when the read in flight was sent, and when the one that gave the result was. */
  #readExpiries = 0
  #resultExpiries = 0
  /** Only under a fetch limit. */
  #bucket: TokenBucket | undefined
  #throttled = false

  constructor(shared: Shared, key: string, method: CachedMethod, args: object) {
    super(shared.host, key)
    this.#shared = shared
    this.#method = method
    this.#args = args
    this.isRefreshed = KEPT_READS.get(method)?.cache === 'refreshed'
    this.watch = new Watch(shared.host, this.isRefreshed ? POLICIES.cacheRefreshed : POLICIES.cacheOnDemand, this)
  }

  /** Whether the refresh has failed a while ago, and a read may now succeed at once. */
  mayRecover(): boolean {
    if (this.#failedAt === undefined || !this.isRefreshed) return false
    const now = this.host.now()
    const hasWaitedInVain = this.#recoversBy !== undefined && now >= this.#recoversBy
    return !hasWaitedInVain && now - this.#failedAt >= USED_BACKOFF_MS_MAX && this.#knowsLeader() === true
  }

  async awaitRecovery(signal: CancelSignal | undefined): Promise<void> {
    this.#recoversBy ??= this.host.now() + RECOVERY_WAIT_MS
    this.watch.readNow()
    await this.wait(0, this.#recoversBy, signal)
  }

  #knowsLeader(): boolean | undefined {
    return this.#shared.knowsLeader?.((this.#args as ToDatacenter).Datacenter)
  }

  /** Counts a hit. @returns undefined if the result does not satisfy these options */
  hit(options: QueryOptions): { reply: AnyReply; hit: true; ageMs: number } | undefined {
    if (!this.isFresh(options) || this.#needsRevalidation(options)) return undefined
    this.#shared.meters.hit(this.#method)
    const hit = { reply: this.reply(this.host.now()), hit: true as const, ageMs: this.#ageMs() }
    const isDue = this.isRefreshed ? this.#failedAt !== undefined : !options.MaxAge && hit.ageMs > REFETCH_AGE_MS
    if (isDue && this.host.now() - (this.#failedAt ?? Number.NEGATIVE_INFINITY) >= USED_BACKOFF_MS_MAX)
      this.watch.readNow()
    return hit
  }

  /**
   * The result with its age at that time. A refresh is silent both when nothing changes and when its server is cut off.
   */
  reply(at: Instant): AnyReply {
    const result = this.result!
    if (!this.isRefreshed || result.LastContact === undefined) return result
    const hasLeader = this.#knowsLeader() ?? result.KnownLeader
    const knownLeader = hasLeader === true && this.#agesFrom === null
    const ageMs = this.#shared.results.ageMs(this.watch.age.freshAt())
    return withAge(result, ageMs - (this.host.now() - at), knownLeader)
  }

  #ageMs(): number {
    return this.#agesFrom === null ? 0 : this.host.now() - this.#agesFrom
  }

  isFresh({ MinQueryIndex = 0, MaxAge = 0 }: QueryOptions): boolean {
    if (this.result === undefined) return false
    return this.isRefreshed ? MinQueryIndex < this.index : !(MaxAge > 0 && this.#ageMs() > MaxAge / NANOS_PER_MS)
  }

  #needsRevalidation({ MustRevalidate = false }: QueryOptions): boolean {
    return !this.isRefreshed && (MustRevalidate || this.#resultExpiries !== this.#shared.expiries)
  }

  sweep(now: Instant): 'keep' | 'drop' {
    return now - this.usedAt > (this.result?.streamed ? STREAMED_IDLE_MS_MAX : IDLE_MS_MAX) ? 'drop' : 'keep'
  }

  /** As in Consul, streamed entries are not limited: their fetches do not reach a server. */
  notBefore(): Instant | undefined {
    const { perSecond, burst } = this.#shared.limit
    this.#throttled = false
    if (perSecond === Number.POSITIVE_INFINITY || this.result?.streamed) return undefined
    this.#bucket ??= new TokenBucket(perSecond, burst, this.host.now())
    this.#throttled = !this.#bucket.take(this.host.now())
    return this.#throttled ? this.#bucket.nextAt : undefined
  }

  onNewLimit(): void {
    this.#bucket = undefined
    if (this.#throttled) this.watch.readNow()
  }

  read(options: QueryOptions, signal: CancelSignal, age: WatchAge): Promise<AnyReply> {
    this.#readExpiries = this.#shared.expiries
    const args = { ...this.#args, UseCache: true, RequireConsistent: false, MaxStaleDuration: 0, MinQueryIndex: 0 }
    return this.#shared.caller.call(this.#method, { ...args, ...options } as never, {
      signal,
      age,
    }) as Promise<AnyReply>
  }

  onReply(reply: AnyReply, replaces: boolean): void {
    const shared = this.#shared
    const index = Math.max(1, reply.Index ?? 0)
    shared.meters.fetched(this.#method, true)
    if (replaces) shared.expiries += 1
    this.#failedAt = this.#recoversBy = undefined
    this.#agesFrom = this.isRefreshed ? null : this.host.now()
    this.#resultExpiries = this.#readExpiries
    shared.results.put(this, QUERY_COPIES * this.key.length + sizeOf(reply))
    // A restore or an ACL change can alter the result and leave its index.
    const changedInPlace = this.isRefreshed && index === this.index && !sameResult(this.result, reply)
    this.publish(reply, index, replaces || changedInPlace)
  }

  onError(error: unknown): void {
    this.#shared.meters.fetched(this.#method, false)
    this.#agesFrom ??= this.host.now()
    this.#failedAt = this.host.now()
    if (this.#recoversBy !== undefined && this.#failedAt < this.#recoversBy) this.#recoversBy = undefined
    this.release({ error })
    if (error instanceof ConsulError && isAclError(error.code)) this.#shared.results.revoke(this)
    else if (this.result === undefined) this.#shared.results.drop(this)
  }

  override close(removal?: Removal): void {
    if (removal === 'idle') this.#shared.meters.expired.add(1)
    super.close()
  }
}

/** Compares results, ignoring metadata about the responding server. */
function sameResult(one: unknown, other: unknown): boolean {
  const result = (reply: unknown) => ({ ...(reply as object), LastContact: 0, KnownLeader: true, streamed: true })
  return deepEqual(result(one), result(other))
}
