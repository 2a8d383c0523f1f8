/**
 * The outbound HTTP client of checks, watches, logins, Vault, cloud APIs and exports. It sends what Go's client would
 * send, and fails with its messages (`test/e2e/http-client` compares the two). Each request has its own connection.
 */

import { quoteGo } from '../../base/go/quote.ts'
import { withoutUrlSecrets } from '../../base/text/url-secrets.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { type ExchangeOptions, exchange } from './exchange.ts'
import { locationOf, type RedirectPolicy, redirected } from './redirects.ts'
import { type HttpRequest, validateMethod } from './request.ts'
import { BodyError, describeRequestError } from './request-error.ts'
import type { ResponseHead } from './response-reader.ts'
import { parseUrl, serializeUrl } from './url.ts'

const REDIRECTS_MAX = 10
const HEADERS_TIMEOUT = 'context deadline exceeded (Client.Timeout exceeded while awaiting headers)'
const BODY_TIMEOUT = 'context deadline exceeded (Client.Timeout or context cancellation while reading body)'

export interface ClientOptions extends Omit<ExchangeOptions, 'signal' | 'upload'> {
  /** If undefined, a redirect is returned like any other response. */
  redirects: RedirectPolicy | undefined
  signal?: AbortSignal | undefined
}

/**
 * Sends a request and follows its redirects, all within `timeoutMs`.
 * @returns the last response, after its body has gone to `onBody`
 * @throws Error with Go's message, which includes the URL with its credentials redacted
 */
export async function send(
  { method, url, headers, body }: Omit<HttpRequest, 'url'> & { url: string },
  options: ClientOptions,
): Promise<ResponseHead> {
  const invalid = validateMethod(method)
  if (invalid !== undefined) throw new Error(invalid)
  const first = parseUrl(url)
  const { redirects, signal, timeoutMs } = options
  const controller = new AbortController()
  let timeout: Error | undefined
  const timer = setTimeout(() => {
    timeout = new Error(HEADERS_TIMEOUT)
    controller.abort(timeout)
  }, timeoutMs)
  const stop = () => controller.abort(signal?.reason)
  signal?.addEventListener('abort', stop, { once: true })
  if (signal?.aborted) stop()
  const isFollowed = (response: ResponseHead) => redirects !== undefined && locationOf(response) !== undefined
  const skipBody = (response: ResponseHead) => isFollowed(response) || Boolean(options.skipBody?.(response))
  const each = { ...options, signal: controller.signal, skipBody }
  let request: HttpRequest = { method, url: first, headers, body }
  let lastLocation: string | undefined
  try {
    for (let count = 1; ; count++) {
      const response = await exchange(request, each)
      const location = locationOf(response)
      if (redirects === undefined || location === undefined) return response
      const next = redirected(request, first, response.status, location, redirects)
      if (count >= REDIRECTS_MAX) {
        lastLocation = location
        throw new Error(`stopped after ${REDIRECTS_MAX} redirects`)
      }
      request = next
    }
  } catch (error) {
    const isBodyTimeout = error instanceof BodyError && error.cause === timeout
    const reason = isBodyTimeout ? BODY_TIMEOUT : describeRequestError(request.url, error)
    const verb = method.slice(0, 1) + method.slice(1).toLowerCase()
    const shown = withoutUrlSecrets(lastLocation ?? serializeUrl(request.url), '***')
    throw new Error(`${verb} ${quoteGo(shown)}: ${reason}`, { cause: error })
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', stop)
  }
}
