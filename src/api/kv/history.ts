/** The history of the KV store: versions, restores, purges and retention. A Proconsul extension. */
import { brand } from '../../base/brand.ts'
import { formatGoDuration, parseGoDuration } from '../../base/go/duration.ts'
import { type Index, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import {
  ApiError,
  type ApiResponse,
  bodyText,
  type Caller,
  decodeJson,
  escapePath,
  expectOk,
  type Parameters,
  queryMeta,
  type ReadOptions,
  type Reply,
  type RequestOptions,
} from '../transport/client.ts'
import { expectFeature, requireFeature } from '../transport/features.ts'
import { decodePairs, type KVPair } from './pairs.ts'

/** A point in the past: an index, a time, or either as text (a time in RFC 3339). */
export type KVPoint = Index | Date | string

export interface PastOptions {
  /** Read the store as it was at this point. Throws `HistoryGoneError` if that is no longer retained. */
  at?: KVPoint
}

/** A key as one change left it. */
export interface KVVersion extends KVPair {
  Deleted: boolean
  /** The leader's time in RFC 3339; null for a value that predates the history. */
  Time: string | null
  /** The token that made the change; "" without ACLs, for the leader's own changes, and if unknown. */
  AccessorID: string
  /** Who had logged in for that token. Absent for other tokens, and if the reader may not see it. */
  Identity?: string
}

export interface HistoryOptions extends ReadOptions {
  /** Maximum number of versions. */
  limit?: number
  /** Only versions below this index. */
  before?: Index
}

export interface RestoreOptions extends RequestOptions {
  at: KVPoint
  /** Restore all keys with the prefix, and delete those that did not exist then. */
  recurse?: boolean
  /** Report the changes without making them. */
  dryRun?: boolean
  /** Leave alone the prefixes inside the tree whose rule keeps no history, instead of throwing `HistoryGoneError`. */
  skipExcluded?: boolean
}

export interface KVRestore {
  /** The index of the restore; 0 if nothing was written. A restore to the index before it undoes it. */
  Index: Index
  Created: number
  Updated: number
  Deleted: number
  /** Up to 1,000 changes, by key. Deletions have precedence, and then updates. */
  Changes: { Key: string; Action: 'create' | 'update' | 'delete' }[]
  /** The prefixes that `skipExcluded` left alone, if any. */
  Skipped?: string[]
}

/** At least one limit is required. */
export interface RetentionLimits {
  /** Per key, including the current one. */
  versions?: number
  /** How long a version is retained after it was replaced. */
  ageMs?: Millis
  /** Total size of the earlier versions under the prefix. */
  bytes?: number
}

export interface KVRetentionRule {
  Prefix: string
  /** 0 is unlimited, as for `AgeMs`. */
  Versions: number
  AgeMs: Millis
  Bytes: number
  UsedVersions: number
  UsedBytes: number
  /** The oldest point at which the whole prefix can be read. */
  OldestIndex: Index
  OldestTime: string | null
}

export interface KVRetention {
  list(options?: ReadOptions): Promise<Reply<KVRetentionRule[]>>
  /** Creates or replaces the rule for a prefix. */
  set(prefix: string, limits: RetentionLimits, options?: RequestOptions): Promise<void>
  /** @returns false if the prefix had no rule */
  delete(prefix: string, options?: RequestOptions): Promise<boolean>
}

export interface KVHistory {
  /** The versions of a key, newest first. A Proconsul extension, like `restore`, `purge` and `retention`. */
  history(key: string, options?: HistoryOptions): Promise<Reply<KVVersion[]>>
  /**
   * The deletions of keys with the prefix whose last value is retained, newest first. `limit` is at most 1,000, which
   * is the default.
   */
  deleted(prefix: string, options?: Omit<HistoryOptions, 'before'>): Promise<Reply<KVVersion[]>>
  /** Atomically puts a key or a tree back as it was. @throws HistoryGoneError */
  restore(key: string, options: RestoreOptions): Promise<KVRestore>
  /** Removes all earlier versions, and keeps the current value. @returns their number */
  purge(key: string, options?: RequestOptions & { recurse?: boolean }): Promise<number>
  retention: KVRetention
}

/** The history no longer reaches back to the requested point: status 410. */
export class HistoryGoneError extends ApiError {
  override name = 'HistoryGoneError'
  /** The oldest point that can be read; 0 if there is none. */
  readonly oldestIndex: Index
  /** Its time in RFC 3339, if known. */
  readonly oldestTime: string | null
  constructor(reason: string, oldestIndex: Index, oldestTime: string | null) {
    super(410, reason)
    this.oldestIndex = oldestIndex
    this.oldestTime = oldestTime
  }
}
brand(HistoryGoneError, 'HistoryGoneError')

/** Like `expectOk`, but throws `HistoryGoneError` for status 410, and requires the feature's confirmation. */
export function expectHistory(caller: Caller, response: ApiResponse, mayBeMissing = false): ApiResponse {
  if (response.status === 410) {
    const oldestIndex = Number(response.header('X-Consul-Oldest-Index') ?? 0)
    throw new HistoryGoneError(bodyText(response), oldestIndex, response.header('X-Consul-Oldest-Time'))
  }
  return expectFeature(caller, mayBeMissing && response.status === 404 ? response : expectOk(response), 'kv-history')
}

/** Checks the response to a read of keys, for which 404 is a regular result. */
export function expectKeys(caller: Caller, response: ApiResponse, options: PastOptions | undefined): ApiResponse {
  if (options?.at !== undefined) return expectHistory(caller, response, true)
  return response.status === 404 ? response : expectOk(response)
}

export function pointText(at: KVPoint | undefined): string | undefined {
  return at instanceof Date ? at.toISOString() : at?.toString()
}

export function makeKVHistory(caller: Caller): KVHistory {
  async function send(method: 'GET' | 'PUT' | 'DELETE', path: string, options?: ReadOptions, parameters?: Parameters) {
    await requireFeature(caller, 'kv-history', options)
    return expectHistory(caller, await caller.send(method, path, options, parameters))
  }
  async function versions(key: string, options: HistoryOptions, parameters: Parameters): Promise<Reply<KVVersion[]>> {
    const limit = options.limit || undefined
    const response = await caller.send('GET', `/v1/kv/${escapePath(key)}`, options, { ...parameters, limit })
    expectHistory(caller, response, true)
    return { value: response.status === 404 ? [] : decodePairs(bodyText(response)), meta: queryMeta(response) }
  }
  const rulePath = (prefix: string) => `/v1/kv-retention/${escapePath(prefix)}`

  return {
    history: (key, options = {}) => versions(key, options, { history: true, before: options.before || undefined }),
    async deleted(prefix, options = {}) {
      // Without a key, an agent that ignores the parameter would report only that.
      if (prefix === '') await requireFeature(caller, 'kv-history', options)
      return versions(prefix, options, { deleted: true })
    },
    async restore(key, options) {
      const parameters = {
        at: pointText(options.at),
        recurse: options.recurse,
        'dry-run': options.dryRun,
        'skip-excluded': options.skipExcluded,
      }
      const result = decodeJson<KVRestore>(await send('PUT', `/v1/kv-restore/${escapePath(key)}`, options, parameters))
      return { ...result, Changes: result.Changes ?? [] }
    },
    async purge(key, options) {
      const response = await send('DELETE', `/v1/kv-history/${escapePath(key)}`, options, { recurse: options?.recurse })
      return decodeJson<{ Purged: number }>(response).Purged
    },
    retention: {
      async list(options) {
        const response = await send('GET', '/v1/kv-retention', options)
        const rules = decodeJson<(Omit<KVRetentionRule, 'AgeMs'> & { Age: string })[]>(response)
        const value = rules.map(({ Age, ...rule }) => ({ ...rule, AgeMs: (parseGoDuration(Age) ?? 0) / NANOS_PER_MS }))
        return { value, meta: queryMeta(response) }
      },
      async set(prefix, { versions, ageMs, bytes }, options) {
        const age = ageMs === undefined ? undefined : formatGoDuration(ageMs * NANOS_PER_MS)
        await send('PUT', rulePath(prefix), options, { versions, age, bytes })
      },
      delete: async (prefix, options) => decodeJson(await send('DELETE', rulePath(prefix), options)),
    },
  }
}
