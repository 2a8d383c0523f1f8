/**
 * The agent cache (`?cached`). Most entry types are refreshed in the background by a blocking query for as long as they
 * are in use; the others are fresh for as long as the caller allows (`Cache-Control: max-age`). Blocking queries on the
 * same entry share one RPC. Entries are per token, and are dropped when the token's permissions change or it is
 * deleted. Rules: Consul's agent/cache/cache.go and agent/cache-types.
 */
import { CacheShare } from '../base/cache-budget.ts'
import { sizeOf } from '../base/heap-size.ts'
import { type Limit, limitReporter } from '../base/limits.ts'
import { TokenBucket } from '../base/token-bucket.ts'
import { type Instant, NANOS_PER_MS } from '../base/units.ts'
import { METHOD_PERMISSIONS, NO_PERMISSIONS } from '../core/acl/required-permissions.ts'
import { deepEqual } from '../core/store/catalog/same.ts'
import type { Cancel, Host } from '../host/host.ts'
import type { IndexedCheckServiceNodes } from '../model/catalog/health-methods.ts'
import { ConsulError } from '../model/errors.ts'
import { OUTDATED_INDEX_WAIT_MS, type QueryMeta, type QueryOptions } from '../model/query.ts'
import type { Args, CallContext, Caller, CancelSignal, Reply } from '../model/rpc.ts'
import type { CachedMethod, CachedReply } from '../serve/backend.ts'
import type { ResolveToken } from './acl/resolved-token.ts'
import type { FetchLimit } from './config/runtime.ts'
import { CONSISTENT, mayBeOlder } from './rpc/rollback.ts'
import { cacheMeters } from './telemetry/meters.ts'

/** Whether a method's entries are refreshed in the background, as opposed to refetched when too old. */
const REFRESHED: Record<CachedMethod, boolean> = {
  'Catalog.ListDatacenters': false,
  'Catalog.ListServices': true,
  'Catalog.NodeServices': true,
  'Catalog.ServiceNodes': true,
  'ConnectCA.Roots': true,
  'DiscoveryChain.Get': true,
  'Health.ServiceNodes': true,
  'Intention.Match': true,
  'PreparedQuery.Execute': false,
}

/** Unused entries are evicted after this long. */
const IDLE_MS_MAX = 72 * 3_600_000
/** Shorter idle limit for streamed entries, which cost a server work on every change. */
const STREAMED_IDLE_MS_MAX = 20 * 60_000
/**
 * Maximum number of entries, each of which may hold a blocking query on a server. The least recently used is evicted.
 */
const ENTRIES_MAX = 10_000
const ENTRIES: Limit = {
  name: 'cache_max_entries',
  message:
    'agent cache is full: evicting the least recently used entry; spread cached queries over more agents, or add memory',
}
/** The heap cost of an entry with its pending RPC, besides the query and the reply. */
const ENTRY_BYTES = 4096
/** The query is held as the key, as arguments, and by the pending RPC. */
const QUERY_COPIES = 4
/** A longer query is not kept after its requests: the server would process it again with every change, for days. */
const KEY_LENGTH_MAX = 16 << 10
const REFRESH_WAIT_NANOS = 600_000 * NANOS_PER_MS
/** Number of consecutive failures that are retried quickly, before exponential backoff starts. */
const QUICK_TRIES = 3
const BACKOFF_MS = 1_000
const BACKOFF_MS_MAX = 60_000

interface Entry {
  key: string
  /** What the entry counts against the budget of all caches. */
  bytes: number
  /** Identity of the ACL rules of the entry's token, if known. */
  rules: object | undefined
  /** Undefined before the first response. */
  reply: unknown
  index: number
  /** Counts the responses that changed the result without a higher index, as after a restore. */
  rewinds: number
  /** The highest index before such a response. */
  rewoundFrom: number
  /**
   * Value of the cache-wide `expiries` counter when the reply was requested. If the counter has since risen, an entry
   * without background refresh is refetched.
   */
  expiries: number
  fetchedAt: Instant
  /** When refreshing started to fail; null while it succeeds. */
  failingSince: Instant | null
  usedAt: Instant
  fetching: boolean
  /** Only under a fetch limit. */
  bucket: TokenBucket | undefined
  /** The fetch that waits for the limit. */
  delayed: { run(): void; cancel: Cancel } | undefined
  failures: number
  /** Called on each response, or with the error on each failure. */
  waiters: Set<(error?: unknown) => void>
  abort: AbortController
}

export interface AgentCache {
  get<M extends CachedMethod>(method: M, args: Args<M>, context?: CallContext): Promise<CachedReply<M>>
  /**
   * Marks entries without background refresh for refetch on next use, because the servers' state may have been
   * replaced.
   */
  expire(): void
  /** Sets how often each entry may be fetched. There is no limit at first. */
  limit(limit: FetchLimit): void
  /** Stops all refreshes and fails the waiting requests. */
  stop(): void
}

export function makeCache(
  host: Pick<Host, 'now' | 'wake' | 'metrics' | 'log'>,
  caller: Pick<Caller, 'call'>,
  resolveToken: ResolveToken,
): AgentCache {
  /** Reports that the cache is full. `entries` below is kept in LRU order, oldest first. */
  const reportLimit = limitReporter(host)
  const entries = new Map<string, Entry>()
  const meters = cacheMeters(host.metrics, () => entries.size)
  /** The number of running requests per key. Their entries are not evicted. */
  const readers = new Map<string, number>()
  const share = new CacheShare(evict)
  let stopped = false
  let expiries = 0
  let limit: FetchLimit = { perSecond: Number.POSITIVE_INFINITY, burst: 1 }

  function touch(key: string): Entry {
    let entry = entries.get(key)
    if (entry === undefined) {
      entry = newEntry(key)
      account(entry)
      if (entries.size >= ENTRIES_MAX) evict(1)
    }
    entries.delete(key)
    entries.set(key, entry)
    entry.usedAt = host.now()
    return entry
  }

  function account(entry: Entry): void {
    share.release(entry.bytes)
    entry.bytes = 0
    const bytes = ENTRY_BYTES + QUERY_COPIES * entry.key.length + sizeOf(entry.reply)
    share.reserve(bytes)
    // Making room may have evicted this very entry.
    if (entry.abort.signal.aborted) share.release(bytes)
    else entry.bytes = bytes
  }

  /** Evicts the least recently used entries. @returns whether that many bytes were freed */
  function evict(bytes: number): boolean {
    let freed = 0
    for (const [key, entry] of entries) {
      if (readers.has(key)) continue
      reportLimit(ENTRIES, { entries: entries.size, max: ENTRIES_MAX })
      freed += entry.bytes
      drop(key, entry)
      if (freed >= bytes) return true
    }
    return false
  }

  function drop(key: string, entry: Entry): void {
    if (entries.get(key) === entry) entries.delete(key)
    share.release(entry.bytes)
    entry.bytes = 0
    entry.delayed?.cancel()
    entry.abort.abort()
  }

  /**
   * Takes a token for a fetch, or else schedules `retry`. As in Consul, streamed entries are not limited: their fetches
   * do not reach a server.
   */
  function admit(entry: Entry, retry: () => void): boolean {
    if (limit.perSecond === Number.POSITIVE_INFINITY || isStreamed(entry.reply)) return true
    entry.bucket ??= new TokenBucket(limit.perSecond, limit.burst, host.now())
    if (entry.bucket.take(host.now())) return true
    const run = () => {
      entry.delayed = undefined
      retry()
    }
    entry.delayed = { run, cancel: host.wake(entry.bucket.nextAt, run) }
    return false
  }

  function fetch<M extends CachedMethod>(method: M, args: Args<M>, entry: Entry): void {
    if (entry.fetching || entry.delayed !== undefined || stopped) return
    if (!admit(entry, () => fetch(method, args, entry))) return
    entry.fetching = true
    const refreshed = REFRESHED[method]
    // Always a stale read: a cached result may be out of date when it is used anyway.
    const request = { ...args, UseCache: true, AllowStale: true, RequireConsistent: false }
    Object.assign(request, { MaxStaleDuration: 0, MinQueryIndex: 0 })
    // Do not block after a failure: the servers may have come back with an older state.
    const MinQueryIndex = entry.failures > 0 ? 0 : entry.index
    if (refreshed) Object.assign(request, { MinQueryIndex, MaxQueryTime: REFRESH_WAIT_NANOS })
    const expiriesBefore = expiries
    readNoOlder(method, request, entry).then(
      (reply) => {
        meters.fetched(method, true)
        entry.fetching = false
        entry.failures = 0
        entry.failingSince = null
        const index = Math.max(1, (reply as Partial<QueryMeta>).Index ?? 0)
        if (refreshed && (index < entry.index || (index === entry.index && !sameResult(entry.reply, reply)))) {
          entry.rewinds += 1
          entry.rewoundFrom = Math.max(entry.rewoundFrom, entry.index)
          if (index < entry.index) expiries += 1
        }
        entry.reply = reply
        entry.fetchedAt = host.now()
        entry.index = index
        entry.expiries = expiriesBefore
        if (!entry.abort.signal.aborted) account(entry)
        notifyWaiters(entry)
        if (refreshed) scheduleRefresh(method, args, entry, 0)
      },
      (error: unknown) => {
        meters.fetched(method, false)
        entry.fetching = false
        entry.failures += 1
        entry.failingSince ??= host.now()
        notifyWaiters(entry, error)
        if (entry.reply === undefined || isAclRejection(error)) drop(entry.key, entry)
        else if (refreshed) scheduleRefresh(method, args, entry, backoffMs(entry.failures))
      },
    )
  }

  async function readNoOlder<M extends CachedMethod>(method: M, args: Args<M>, entry: Entry): Promise<Reply<M>> {
    const context = { signal: entry.abort.signal }
    const reply = await caller.call(method, args, context)
    if (!REFRESHED[method] || !mayBeOlder(reply as Partial<QueryMeta>, entry.index)) return reply
    return caller.call(method, { ...args, ...CONSISTENT, MinQueryIndex: 0 }, context)
  }

  function scheduleRefresh<M extends CachedMethod>(method: M, args: Args<M>, entry: Entry, inMs: number): void {
    const run = () => {
      if (stopped || entries.get(entry.key) !== entry) return
      if (!readers.has(entry.key) && host.now() - entry.usedAt > idleMsMax(entry.reply)) {
        drop(entry.key, entry)
        meters.expired.add(1)
      } else fetch(method, args, entry)
    }
    if (inMs === 0) run()
    else host.wake(host.now() + inMs, run)
  }

  function notifyWaiters(entry: Entry, error?: unknown): void {
    const waiting = [...entry.waiters]
    entry.waiters.clear()
    for (const wake of waiting) wake(error)
  }

  /** Drops the entry if it was fetched under different ACL rules. */
  function checkRules(key: string, rules: object | undefined): void {
    const entry = entries.get(key)
    if (entry !== undefined && entry.rules !== undefined && entry.rules !== rules) {
      drop(key, entry)
      notifyWaiters(entry)
    }
    touch(key).rules = rules
  }

  /** Resolves to true on the next response or false on timeout. Rejects on the next failure. */
  function waitForUpdate(entry: Entry, until: Instant | null, signal: CancelSignal | undefined): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const end = () => {
        cancel?.()
        entry.waiters.delete(wake)
        signal?.removeEventListener('abort', onAbort)
      }
      const wake = (error?: unknown) => {
        end()
        if (error === undefined) resolve(true)
        else reject(error)
      }
      const onAbort = () => wake(new ConsulError('shutting-down'))
      const cancel =
        until === null
          ? undefined
          : host.wake(until, () => {
              end()
              resolve(false)
            })
      entry.waiters.add(wake)
      signal?.addEventListener('abort', onAbort)
      if (signal?.aborted) onAbort()
    })
  }

  async function get<M extends CachedMethod>(
    method: M,
    args: Args<M>,
    context: CallContext = {},
  ): Promise<CachedReply<M>> {
    const key = keyOf(method, args)
    readers.set(key, (readers.get(key) ?? 0) + 1)
    try {
      return await read(key, method, args, context)
    } finally {
      const remaining = readers.get(key)! - 1
      if (remaining === 0) readers.delete(key)
      else readers.set(key, remaining)
      const oversized = remaining === 0 && key.length > KEY_LENGTH_MAX ? entries.get(key) : undefined
      if (oversized !== undefined) drop(key, oversized)
    }
  }

  async function read<M extends CachedMethod>(
    key: string,
    method: M,
    args: Args<M>,
    context: CallContext,
  ): Promise<CachedReply<M>> {
    let options = args as QueryOptions
    const refreshed = REFRESHED[method]
    const timeoutMs = (options.MaxQueryTime ?? 0) / NANOS_PER_MS
    let until = timeoutMs > 0 ? host.now() + timeoutMs : null
    if (METHOD_PERMISSIONS[method] !== NO_PERMISSIONS) {
      const found = resolveToken(options.Token ?? '')
      const resolved = found instanceof Promise ? await found : found
      // If the token could not be resolved, keep using its last known rules.
      if (resolved.token !== undefined) checkRules(key, resolved.authorizer.rules)
    }
    for (let first = true; ; first = false) {
      if (stopped) throw new ConsulError('shutting-down')
      const entry = touch(key)
      const now = host.now()
      const expired = first && !refreshed && entry.expiries !== expiries
      if (entry.reply !== undefined && !expired && isFresh(entry, options, refreshed, first, now)) {
        if (first) meters.hit(method)
        const since = refreshed ? entry.failingSince : entry.fetchedAt
        return { reply: entry.reply as Reply<M>, hit: first, ageMs: since === null ? 0 : now - since }
      }
      if (first) meters.missed(method, (options.MinQueryIndex ?? 0) > 0)
      const { MinQueryIndex = 0 } = options
      if (MinQueryIndex > entry.index && MinQueryIndex <= entry.rewoundFrom) {
        until = Math.min(until ?? Number.POSITIVE_INFINITY, now + OUTDATED_INDEX_WAIT_MS)
      }
      const { rewinds } = entry
      fetch(method, args, entry)
      let responded: boolean
      try {
        responded = await waitForUpdate(entry, until, context.signal)
      } catch (error) {
        // After a failed revalidation, serve the cached result unless it is too old or the caller is blocking on its
        // index. `StaleIfError` has no effect, as in Consul 1.8.7.
        const canServeCached =
          !stopped && entry.reply !== undefined && isFresh(entry, options, refreshed, false, host.now())
        if (!canServeCached || context.signal?.aborted) throw error
        return { reply: entry.reply as Reply<M>, hit: false, ageMs: 0 }
      }
      // Stop blocking if the result changed without a higher index, because the servers' state was replaced or the
      // token's permissions changed.
      if (entry.rewinds !== rewinds || entry.abort.signal.aborted) options = { ...options, MinQueryIndex: 0 }
      if (responded) continue
      // The caller's wait time has expired.
      if (entry.reply === undefined) throw new ConsulError('nothing-cached')
      return { reply: entry.reply as Reply<M>, hit: false, ageMs: 0 }
    }
  }

  return {
    get,
    expire() {
      expiries += 1
    },
    limit(wanted) {
      if (deepEqual(wanted, limit)) return
      limit = wanted
      for (const entry of entries.values()) {
        entry.bucket = undefined
        entry.delayed?.cancel()
        entry.delayed?.run()
      }
    },
    stop() {
      stopped = true
      for (const entry of entries.values()) {
        drop(entry.key, entry)
        notifyWaiters(entry, new ConsulError('shutting-down'))
      }
    },
  }
}

function newEntry(key: string): Entry {
  return {
    key,
    bytes: 0,
    rules: undefined,
    reply: undefined,
    index: 0,
    rewinds: 0,
    rewoundFrom: 0,
    expiries: 0,
    fetchedAt: 0,
    failingSince: null,
    usedAt: 0,
    fetching: false,
    bucket: undefined,
    delayed: undefined,
    failures: 0,
    waiters: new Set(),
    abort: new AbortController(),
  }
}

function isStreamed(reply: unknown): boolean {
  return Boolean((reply as Partial<IndexedCheckServiceNodes> | undefined)?.streamed)
}

function idleMsMax(reply: unknown): number {
  return isStreamed(reply) ? STREAMED_IDLE_MS_MAX : IDLE_MS_MAX
}

/** Compares results, ignoring metadata about the responding server. */
function sameResult(one: unknown, other: unknown): boolean {
  const result = (reply: unknown) => ({ ...(reply as object), LastContact: 0, KnownLeader: true, streamed: true })
  return deepEqual(result(one), result(other))
}

/** Whether the token was deleted or lacks permission. */
function isAclRejection(error: unknown): boolean {
  return error instanceof ConsulError && (error.code === 'acl-not-found' || error.code === 'permission-denied')
}

function isFresh(entry: Entry, options: QueryOptions, refreshed: boolean, first: boolean, now: Instant): boolean {
  const { MinQueryIndex = 0, MaxAge = 0, MustRevalidate = false } = options
  if (refreshed) return !(MinQueryIndex > 0 && MinQueryIndex >= entry.index)
  if (MustRevalidate && first) return false
  return !(MaxAge > 0 && now - entry.fetchedAt > MaxAge / NANOS_PER_MS)
}

function backoffMs(failures: number): number {
  return failures <= QUICK_TRIES
    ? BACKOFF_MS / 10
    : Math.min(BACKOFF_MS * 2 ** (failures - QUICK_TRIES - 1), BACKOFF_MS_MAX)
}

/** Query options that do not affect the result, and so are not part of the cache key. */
const NOT_KEYS = new Set([
  ...['MinQueryIndex', 'MaxQueryTime', 'AllowStale', 'RequireConsistent', 'UseCache', 'MaxStaleDuration'],
  ...['MaxAge', 'MustRevalidate', 'StaleIfError'],
])

function keyOf(method: string, args: object): string {
  const fields = Object.entries(args)
    .filter(([name, value]) => !NOT_KEYS.has(name) && value !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1))
  return `${method} ${JSON.stringify(fields)}`
}
