/**
 * `/v1/internal/ui/metrics-proxy/…`: proxies the web UI's requests to the metrics backend. Only allowlisted paths can
 * be read, and the client's ACL token is never forwarded (agent/ui_endpoint.go, `UIMetricsProxy`).
 */

import { utf8AsLatin1 } from '../../../../base/text/text.ts'
import type { Millis } from '../../../../base/text/units.ts'
import { withoutUrlSecrets } from '../../../../base/text/url-secrets.ts'
import { requirePermission } from '../../../../core/acl/denied.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, plain } from '../../framework/exchange.ts'
import { headerToken } from '../../framework/options.ts'
import { type MetricsProxyConfig, targetOf } from './metrics-target.ts'

/** Timeout of a proxied request; slower queries are useless for an interactive page. */
const TIMEOUT_MS: Millis = 30_000
const BODY_BYTES_MAX = 64 << 20
/**
 * Headers that are not forwarded: the client's credentials, this agent's host name, and those about the request body.
 */
const STRIPPED_HEADERS = new Set([
  'x-consul-token',
  'authorization',
  'host',
  'content-type',
  'content-length',
  'expect',
])

export async function uiMetricsProxy(exchange: Exchange): Promise<HttpResponse> {
  const { context, request, backend } = exchange
  if (!context.hasUi) throw new HttpError(404, 'UI is not enabled')
  const { metrics, relay } = context
  if (metrics === undefined || metrics.baseUrl === '' || relay === undefined) {
    throw new HttpError(404, 'Metrics proxy is not enabled')
  }
  // Take the ACL token only from the headers: a `token` query parameter may be meant for the metrics backend.
  const authorizer = await backend.authorize(headerToken(request))
  requirePermission(authorizer, 'node', 'read-all', '')
  requirePermission(authorizer, 'service', 'read-all', '')

  const [, query] = /^[^?]*\?(.*)$/s.exec(request.url) ?? []
  const target = targetOf(metrics, exchange.rest)
  const log = backend.log.named('ui_metrics_proxy')
  if (target === undefined) throw new HttpError(400, 'Invalid path.')
  if (!target.isAllowed) {
    log.error('target URL path is not allowed', { path: target.path, path_allowlist: metrics.paths.join(', ') })
    return plain(403, '')
  }
  const controller = new AbortController()
  request.onAbort(() => controller.abort(new Error('client disconnected')))
  const relayRequest = {
    url: query === undefined ? target.url : `${target.url}?${query}`,
    headers: forwardedHeaders(request.headers?.() ?? [], request.remote.host, metrics.headers),
    timeoutMs: TIMEOUT_MS,
    bodyBytesMax: BODY_BYTES_MAX,
    signal: controller.signal,
  }
  const to = withoutUrlSecrets(target.url)
  log.debug('proxying request', { to })
  try {
    return await relay(relayRequest)
  } catch (error) {
    log.error('request to the metrics backend failed', { to, error: (error as Error).message })
    throw new HttpError(502, 'The request to the metrics backend failed; see the agent log for the cause')
  }
}

function forwardedHeaders(incoming: readonly string[], from: string, added: MetricsProxyConfig['headers']): string[] {
  const dropped = new Set([...STRIPPED_HEADERS, 'x-forwarded-for', ...added.map(([name]) => name.toLowerCase())])
  const forwarded = incoming.filter((_, i) => !dropped.has(incoming[i - (i % 2)]!.toLowerCase()))
  const forwardedFor = incoming.flatMap((name, i) =>
    i % 2 === 0 && name.toLowerCase() === 'x-forwarded-for' ? [incoming[i + 1]!] : [],
  )
  return [...forwarded, 'X-Forwarded-For', [...forwardedFor, from].join(', '), ...added.flat().map(utf8AsLatin1)]
}
