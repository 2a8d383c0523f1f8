/** Fetches and caches a JSON Web Key Set (RFC 7517). */
import type { Log } from '../../../base/logging/log.ts'
import type { Millis } from '../../../base/text/units.ts'
import { withoutUrlSecrets } from '../../../base/text/url-secrets.ts'
import type { Host, OutboundRequest, OutboundResponse } from '../../../host/host.ts'
import { threadScheduler } from '../../../host/scheduler.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { JsonError } from '../../../wire/json/decode.ts'
import { noUsableKeyError, type PublishedKey, readJwks, usableKeys } from './jwk.ts'
import { headerOf, isSignedBy, jsonOf, jwtFormatError } from './signatures.ts'

export type SendRequest = (request: OutboundRequest) => Promise<OutboundResponse>

/** Request timeout, far above the response time of a healthy server. */
const TIMEOUT_MS = 30_000

/** Kubernetes serves its keys only as the second type, and responds with 406 to a request for the first alone. */
const ACCEPT = 'application/json, application/jwk-set+json, */*;q=0.1'

/** Maximum length of an error response body quoted in a message. */
const ERROR_BODY_MAX = 500

export interface JsonResponse {
  /** Status text and body of a response other than 200. */
  failure?: { reason: string; text: string }
  json: Record<string, unknown>
  headers: OutboundResponse['headers']
}

/** @throws Error if the request fails; JsonError if the response is not valid JSON */
export async function getJson(send: SendRequest, url: string, ca: string): Promise<JsonResponse> {
  const request = { method: 'GET', url, headers: { Accept: ACCEPT }, body: '' } as const
  const { status, reason, headers, body } = await send({ ...request, timeoutMs: TIMEOUT_MS, ...(ca !== '' && { ca }) })
  if (status === 200) return { json: jsonOf(body), headers }
  return { failure: { reason, text: Buffer.from(body).toString().slice(0, ERROR_BODY_MAX) }, json: {}, headers }
}

export interface KeySet {
  /** Fetches the keys now. @throws Error if they are unavailable, or none of them is usable */
  load(): Promise<void>
  /** @throws Error if the signature is invalid or cannot be checked */
  verify(token: string): Promise<void>
}

export interface KeySetDeps extends Pick<Host, 'now' | 'wake'> {
  send: SendRequest
  log: Pick<Log, 'error'>
}

/** Cache lifetime of keys if the response has no `max-age`, and its upper bound. */
const DEFAULT_TTL_MS: Millis = 300_000
const TTL_MS_MAX: Millis = 3_600_000
/** While the server fails, expired keys stay in use and are refreshed this often. */
const ERROR_BACKOFF_MS: Millis = 60_000
/** Logins that an expired key verifies wait for a refresh only until it has run this long. */
const REFRESH_WAIT_MS: Millis = 2_000
/** Rate limit on key fetches caused by a JWT that no cached key verifies, since anyone can send such a JWT. */
const MISS_INTERVAL_MS: Millis = 5_000
const MISS_BURST = 3
/** A stricter limit applies while the response's `max-age` says that the keys are current. */
const FRESH_MISS_INTERVAL_MS: Millis = 30_000

const UNKNOWN_KEY = 'failed to verify id token signature'

export function remoteKeySet(deps: KeySetDeps, url: string, ca: string): KeySet {
  const { send, now, log } = deps
  let keys: PublishedKey[] = []
  let expiresAt = Number.NEGATIVE_INFINITY
  let nextMissFetchAt = Number.NEGATIVE_INFINITY
  let lastError: Error | undefined
  let inFlight: Promise<void> | undefined
  let fetchStartedAt = 0

  async function fetchKeys(): Promise<void> {
    fetchStartedAt = now()
    const { failure, json, headers } = await getJson(send, url, ca).catch((error: Error) => {
      const what = error instanceof JsonError ? 'failed to decode keys:' : 'get keys failed'
      throw new Error(`fetching keys oidc: ${what} ${error.message}`, { cause: error })
    })
    if (failure !== undefined) {
      throw new Error(`fetching keys oidc: get keys failed: ${failure.reason} ${failure.text}`)
    }
    keys = await threadScheduler.run(readJwks(json.keys))
    const ttl = freshnessOf(headers)
    expiresAt = now() + Math.min(ttl ?? DEFAULT_TTL_MS, TTL_MS_MAX)
    if (ttl) nextMissFetchAt = Math.max(nextMissFetchAt, now() + Math.min(ttl, FRESH_MISS_INTERVAL_MS))
    lastError = undefined
  }

  /** Concurrent callers share one request. A failure keeps the cached keys. */
  function refresh(): Promise<void> {
    inFlight ??= fetchKeys()
      .catch((error: Error) => {
        lastError = error
        // Logins with the cached keys succeed, so nothing else would show that a withdrawn key stays valid.
        const fields = { url: withoutUrlSecrets(url), error: error.message }
        if (keys.length > 0) log.error('failed to refresh the keys of an auth method: using the cached keys', fields)
        expiresAt = Math.max(expiresAt, now() + ERROR_BACKOFF_MS)
      })
      .finally(() => {
        inFlight = undefined
      })
    return inFlight
  }

  async function refreshUnlessSlow(): Promise<void> {
    const refreshed = refresh()
    const leftMs = fetchStartedAt + REFRESH_WAIT_MS - now()
    if (leftMs > 0) await settledWithin(deps, leftMs, refreshed)
  }

  function allowMissFetch(): boolean {
    if (now() < nextMissFetchAt) return false
    nextMissFetchAt = Math.max(nextMissFetchAt, now() - (MISS_BURST - 1) * MISS_INTERVAL_MS) + MISS_INTERVAL_MS
    return true
  }

  return {
    async load() {
      await refresh()
      if (lastError !== undefined) throw lastError
      const problem = noUsableKeyError(keys)
      if (problem !== undefined) throw new Error(problem)
    },

    async verify(token) {
      const problem = jwtFormatError(token)
      if (problem !== undefined) throw new Error(`oidc: malformed jwt: ${problem}`)
      const { kid = '' } = headerOf(token)
      const named = (all: PublishedKey[]) => (kid === '' ? all : all.filter(({ id }) => id === kid))
      const verifiesWith = (all: PublishedKey[]) => isSignedBy(token, usableKeys(named(all)))
      const cached = keys
      const hit = await verifiesWith(cached)
      if (hit && now() >= expiresAt) await refreshUnlessSlow()
      if (!hit && (inFlight !== undefined || allowMissFetch())) await refresh()
      if (keys === cached ? hit : await verifiesWith(keys)) return
      const reason = noUsableKeyError(named(keys))
      throw lastError ?? new Error(reason === undefined ? UNKNOWN_KEY : `${UNKNOWN_KEY}: ${reason}`)
    },
  }
}

/** The remaining freshness lifetime of a response (RFC 9111 section 4.2); undefined if it states none. */
function freshnessOf(headers: OutboundResponse['headers']): Millis | undefined {
  const directives = headers?.['cache-control'] ?? ''
  if (/(?:^|,)\s*no-(?:store|cache)\s*(?:,|$)/i.test(directives)) return 0
  const maxAge = /(?:^|,)\s*max-age="?(\d{1,12})/i.exec(directives)?.[1]
  if (maxAge === undefined) return undefined
  const age = Number(/^\d{1,12}$/.exec(headers?.age ?? '')?.[0] ?? 0)
  return Math.max(0, Number(maxAge) - age) * 1000
}
