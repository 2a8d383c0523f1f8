/** Requests to cloud APIs: timeouts, retries with backoff, error messages and paging. */

import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import type { OutboundRequest, OutboundResponse } from '../../../host/host.ts'
import { retryAfterMs } from '../../../host/http-client/retry-after.ts'
import { sleep } from '../../../host/sleep.ts'
import { fieldAt, parseJson, stringAt } from './json.ts'
import type { ProviderDeps } from './provider.ts'

const TIMEOUT_MS: Millis = 20_000
const ATTEMPTS_MAX = 5
/** Attempts without any response. Few, since the join is retried anyway. */
const UNANSWERED_MAX = 2
/** The first delay is 250 to 750 ms. */
const BACKOFF: BackoffPolicy = { firstMs: 750, maxMs: Number.POSITIVE_INFINITY, jitter: 2 / 3 }
/** A longer Retry-After fails the lookup. */
const WAIT_MS_MAX: Millis = 60_000
const TRANSIENT = new Set([408, 429, 500, 502, 503, 504])
const PAGES_MAX = 1_000

export interface ApiRequest extends Partial<OutboundRequest> {
  url: string
  /** Recognizes the provider's own forms of throttling. @param body the error response, if it is JSON */
  isTransient?(status: number, body: unknown): boolean
}

/** Options for a metadata service, which is on the local link, and absent outside its cloud. */
export const METADATA = { noProxy: true, timeoutMs: 5_000 } satisfies Partial<ApiRequest>

export function formPost(url: string, fields: Record<string, string>): ApiRequest {
  const headers = { 'Content-Type': 'application/x-www-form-urlencoded' }
  return { method: 'POST', url, headers, body: new URLSearchParams(fields).toString() }
}

/** Appends a path and the parameters that have a value. */
export function urlOf(base: string, path: string, query: Record<string, string | undefined> = {}): string {
  const pairs = Object.entries(query).flatMap(([name, value]) => (value ? [`${name}=${percentEncode(value)}`] : []))
  return `${path === '' ? base : base.replace(/\/$/, '')}${path}${pairs.length === 0 ? '' : `?${pairs.join('&')}`}`
}

/** Escapes all but the unreserved characters of RFC 3986. */
export function percentEncode(text: string): string {
  const escaped = encodeURIComponent(text.toWellFormed())
  return escaped.replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
}

/** @param fallback the scheme of an endpoint that is only a host */
export function withScheme(endpoint: string, fallback: 'http' | 'https'): string {
  return endpoint.includes('://') ? endpoint : `${fallback}://${endpoint}`
}

/**
 * Redirects are not followed, so credentials reach no other server.
 * @param request a function if each attempt needs a new signature
 * @returns the body of a successful response
 */
export async function requestText(request: ApiRequest | (() => ApiRequest), deps: ProviderDeps): Promise<string> {
  const { host, signal } = deps
  if (host.fetch === undefined) throw new Error('this host cannot make HTTP requests')
  let unanswered = 0
  for (let attempt = 1; ; attempt++) {
    signal.throwIfAborted()
    const { isTransient, ...options } = typeof request === 'function' ? request() : request
    const headers = { 'User-Agent': deps.userAgent, ...options.headers }
    const delayMs = backoffMs(BACKOFF, attempt, host.random.float())
    let response: OutboundResponse
    try {
      const defaults = { method: 'GET', body: '', timeoutMs: TIMEOUT_MS } as const
      response = await host.fetch({ ...defaults, ...options, headers, manualRedirect: true, signal })
    } catch (error) {
      // A query may hold a credential.
      const message = messageOf(error).replace(/^([^?]*)\?[^"]*"/, '$1"')
      if (++unanswered >= UNANSWERED_MAX || attempt >= ATTEMPTS_MAX) throw new Error(message)
      await sleep(host, delayMs, signal)
      continue
    }
    const { status, reason } = response
    const text = new TextDecoder().decode(response.body)
    if (status >= 200 && status < 300) return text
    const body = errorBody(text)
    const waitMs = Math.max(delayMs, retryAfterMs(response.headers, host.date()))
    if (!(TRANSIENT.has(status) || isTransient?.(status, body)) || attempt >= ATTEMPTS_MAX || waitMs > WAIT_MS_MAX) {
      throw new Error([withoutQuery(options.url), reason, ...errorDetails(body)].join(': '))
    }
    deps.log.debug('discover: retrying request', { url: withoutQuery(options.url), status })
    await sleep(host, waitMs, signal)
  }
}

export async function requestJson(request: ApiRequest | (() => ApiRequest), deps: ProviderDeps): Promise<unknown> {
  const text = await requestText(request, deps)
  return parseJson(text, `the response of ${withoutQuery((typeof request === 'function' ? request() : request).url)}`)
}

/** Requests an OAuth 2.0 access token. */
export async function requestToken(request: ApiRequest, deps: ProviderDeps, field = 'access_token'): Promise<string> {
  const token = stringAt(await requestJson(request, deps), field)
  if (token === '') throw new Error(`the response of ${withoutQuery(request.url)} has no ${field}`)
  deps.hide(token)
  return token
}

/**
 * Collects the results of all pages.
 * @param page is given "" for the first page, and returns "" as `next` on the last
 */
export async function allPages(
  page: (cursor: string) => Promise<{ found: string[]; next: string }>,
): Promise<string[]> {
  const pages: string[][] = []
  for (let cursor = ''; pages.length < PAGES_MAX;) {
    const { found, next } = await page(cursor)
    pages.push(found)
    if (next === '') return pages.flat()
    if (next === cursor) throw new Error('the API returned the same page twice')
    cursor = next
  }
  throw new Error(`the listing has more than ${PAGES_MAX} pages`)
}

function withoutQuery(url: string): string {
  return url.split('?', 1)[0]!
}

function errorBody(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Where Google, Azure, OAuth 2.0, Kubernetes and Alibaba Cloud put an error's code and message. */
const ERROR_FIELDS = ['error.code', 'error.message', 'error', 'error_description', 'message', 'Code', 'Message']

function errorDetails(body: unknown): string[] {
  return ERROR_FIELDS.map((path) => fieldAt(body, ...path.split('.'))).filter((field) => typeof field === 'string')
}
