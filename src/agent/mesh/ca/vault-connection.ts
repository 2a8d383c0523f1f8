/**
 * HTTP requests to Vault: TLS, retries, redirects from standby nodes, and the `VAULT_*` variables of its own client.
 */

import { posix } from 'node:path'
import { parseGoDuration } from '../../../base/go/duration.ts'
import { parseGoBool } from '../../../base/go/flags.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { trimTrailing } from '../../../base/text/trim.ts'
import { type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import type { Host, OutboundRequest, OutboundResponse } from '../../../host/host.ts'
import { connectionFailure } from '../../../host/http-client/connection-failure.ts'
import { resolveLocation } from '../../../host/http-client/redirects.ts'
import { type HttpUrl, parseUrl, serializeUrl } from '../../../host/http-client/url.ts'
import { sleep } from '../../../host/sleep.ts'
import { ConsulError } from '../../../model/errors.ts'
import { unrestrictedFiles, type VaultFiles } from './vault-files.ts'
import type { Environment, VaultSettings } from './vault-settings.ts'

export type VaultData = Record<string, unknown>

export interface VaultRequest {
  method: OutboundRequest['method']
  namespace: string
  /** Below `/v1/`, not escaped. */
  path: string
  query?: string
  /** "" to send none. */
  token: string
  data?: VaultData | undefined
  /** Creates something new each time, so it is not sent again if it may have taken effect. */
  isNotRepeatable?: boolean
}

/** Resolves with the response body. Rejects with VaultError for an error status. */
export type VaultConnection = (request: VaultRequest) => Promise<string>

export class VaultError extends ConsulError {
  readonly status: number

  constructor({ method, path }: VaultRequest, response: OutboundResponse) {
    super('refused', `Vault rejected ${method} ${path}: ${errorsIn(response)}`)
    this.status = response.status
  }
}

export const hasStatus = (error: unknown, ...statuses: number[]) =>
  error instanceof VaultError && statuses.includes(error.status)

const TIMEOUT_MS: Millis = 60_000
const REDIRECTS = new Set([301, 302, 307, 308])
const REDIRECTS_MAX = 10
const ERROR_CHARS_MAX = 1000
/** The default of Vault's own client. */
const RETRIES_MAX = 2
const BACKOFF: BackoffPolicy = { firstMs: 1_000, maxMs: 4_000, jitter: 0.5 }
const UNIX_SCHEME = 'unix://'

export interface VaultConnectionDeps {
  host: Pick<Host, 'now' | 'wake' | 'random' | 'fetch'>
  files: VaultFiles
  env: Environment
  /** Ends the wait for a retry, and prevents further ones. */
  stopped: AbortSignal
}

/** Rejects with ConsulError if a TLS file cannot be read or a variable is malformed. */
export async function connectToVault(settings: VaultSettings, deps: VaultConnectionDeps): Promise<VaultConnection> {
  const { host, files, env, stopped } = deps
  const proxyUrl = env.VAULT_PROXY_ADDR || env.VAULT_HTTP_PROXY
  const options = {
    ...(await tlsOptions(settings.tls, files, env)),
    ...(proxyUrl && { proxyUrl }),
    timeoutMs: variable(env, 'VAULT_CLIENT_TIMEOUT', parseTimeout) || TIMEOUT_MS,
    manualRedirect: true,
  }
  const retriesMax = variable(env, 'VAULT_MAX_RETRIES', parseCount) ?? RETRIES_MAX
  const socketPath = settings.address.startsWith(UNIX_SCHEME) ? settings.address.slice(UNIX_SCHEME.length) : undefined
  const base = parseUrl(socketPath === undefined ? settings.address : 'http://localhost')

  async function attempt(request: VaultRequest): Promise<OutboundResponse> {
    if (host.fetch === undefined) throw new Error('this host cannot make HTTP requests')
    const { method, namespace, token, data } = request
    const headers = {
      'X-Vault-Request': 'true',
      ...(token !== '' && { 'X-Vault-Token': token }),
      ...(namespace !== '' && { 'X-Vault-Namespace': namespace }),
    }
    const body = data === undefined ? '' : JSON.stringify(data)
    let url = requestUrl(base, request)
    for (let redirects = 0; ; redirects++) {
      // A standby that listens on a socket redirects to the active node's TCP address.
      const socket = socketPath !== undefined && url.host === base.host && { socketPath }
      const response = await host.fetch({ ...options, ...socket, method, url: serializeUrl(url), headers, body })
      const location = REDIRECTS.has(response.status) ? response.headers?.location : undefined
      if (location === undefined || redirects === REDIRECTS_MAX) return response
      url = redirectTarget(url, location)
    }
  }

  async function send(request: VaultRequest): Promise<OutboundResponse> {
    for (let retries = 0; ; retries++) {
      const outcome = attempt(request)
      const mayRetry = await outcome.then(
        (response) => isRetryable(request, response),
        (error) => isRetryableError(request, error),
      )
      if (!mayRetry || retries === retriesMax) return outcome
      await sleep(host, backoffMs(BACKOFF, retries + 1, host.random.float()), stopped)
      if (stopped.aborted) return outcome
    }
  }

  return async (request) => {
    const response = await send(request)
    if (response.status >= 300) throw new VaultError(request, response)
    // Vault says "nothing" with 204. A proxy that ends bodies by closing the connection can lose one without an error.
    if (response.status === 200 && response.body.length === 0) {
      throw new Error(`Vault's response to ${request.method} ${request.path} has lost its body`)
    }
    return Buffer.from(response.body).toString()
  }
}

/** A node that lags (412) or throttles (429) has done nothing. After a 5xx, the request may have taken effect. */
function isRetryable({ isNotRepeatable }: VaultRequest, { status }: OutboundResponse): boolean {
  return status === 412 || status === 429 || (status >= 500 && status !== 501 && !isNotRepeatable)
}

function isRetryableError({ isNotRepeatable }: VaultRequest, error: unknown): boolean {
  const failure = connectionFailure(error)
  return failure === 'unopened' || (failure === 'lost' && !isNotRepeatable)
}

/** Cleans and escapes the path, whose parts come from the CA configuration. @throws if it leads out of the API */
function requestUrl({ query: _, ...base }: HttpUrl, { path, query }: VaultRequest): HttpUrl {
  const clean = posix.join('/v1', path)
  if (!clean.startsWith('/v1/')) throw new ConsulError('refused', `invalid path in Vault: ${quoteGo(path)}`)
  const escaped = clean.toWellFormed().split('/').map(encodeURIComponent).join('/')
  return { ...base, path: trimTrailing(base.path, '/') + escaped, ...(query !== undefined && { query }) }
}

function redirectTarget(from: HttpUrl, location: string): HttpUrl {
  const target = resolveLocation(from, location)
  if (from.scheme !== 'https' || target.scheme === 'https') return target
  const advice = 'set api_addr of the active Vault node to an https URL'
  throw new ConsulError(
    'refused',
    `refused Vault's redirect from HTTPS to ${target.scheme}://${target.host}: ${advice}`,
  )
}

function errorsIn({ reason, body }: OutboundResponse): string {
  try {
    const { errors } = JSON.parse(Buffer.from(body).toString()) as { errors?: string[] }
    if (errors?.length) return `${reason}: ${errors.join('; ').slice(0, ERROR_CHARS_MAX).replace(/\s+/g, ' ').trim()}`
  } catch {
    // The body is not JSON, so it probably came from a proxy or load balancer.
  }
  return reason
}

/** The CA configuration takes precedence over the environment. */
async function tlsOptions(tls: VaultSettings['tls'], files: VaultFiles, env: Environment) {
  const { VAULT_CACERT, VAULT_CACERT_BYTES, VAULT_CAPATH, VAULT_CLIENT_CERT, VAULT_CLIENT_KEY } = env
  async function roots(): Promise<string[]> {
    if (tls.caFile) return [await files.read(tls.caFile)]
    if (tls.caPath) return files.readAll(tls.caPath)
    if (VAULT_CACERT) return [await unrestrictedFiles.read(VAULT_CACERT)]
    if (VAULT_CACERT_BYTES) return [VAULT_CACERT_BYTES]
    return VAULT_CAPATH ? unrestrictedFiles.readAll(VAULT_CAPATH) : []
  }
  async function keyPair(from: VaultFiles, certFile = '', keyFile = '') {
    if (certFile === '') return undefined
    if (keyFile === '') throw new ConsulError('refused', 'both client cert and client key must be provided')
    return { cert: await from.read(certFile), key: await from.read(keyFile) }
  }
  const ca = await roots()
  const pair =
    (await keyPair(files, tls.certFile, tls.keyFile)) ??
    (await keyPair(unrestrictedFiles, VAULT_CLIENT_CERT, VAULT_CLIENT_KEY))
  return {
    serverName: tls.serverName || (env.VAULT_TLS_SERVER_NAME ?? ''),
    skipVerify: tls.skipVerify || (variable(env, 'VAULT_SKIP_VERIFY', parseGoBool) ?? false),
    ...((ca.length > 0 || pair !== undefined) && { credentials: { ca, cert: '', key: '', ...pair } }),
  }
}

function variable<T>(env: Environment, name: string, parse: (text: string) => T | undefined): T | undefined {
  const text = env[name]
  if (!text) return undefined
  const value = parse(text)
  if (value === undefined) throw new ConsulError('refused', `could not parse ${name}: correct it or unset it`)
  return value
}

function parseCount(text: string): number | undefined {
  return /^\d{1,9}$/.test(text) ? Number(text) : undefined
}

/** Seconds, or a Go duration. */
function parseTimeout(text: string): Millis | undefined {
  const nanos = parseGoDuration(/^\d+$/.test(text) ? `${text}s` : text)
  return nanos === undefined || nanos < 0 ? undefined : nanos / NANOS_PER_MS
}
