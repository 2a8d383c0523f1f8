/**
 * `/v1/internal/ui/metrics-proxy/…`: what the web UI asks of the server that keeps the metrics. It may read there what the
 * configuration lists, and nothing of the asker's token goes there (agent/ui_endpoint.go, `UIMetricsProxy`).
 */
import type { Millis } from '../../../../base/units.ts'
import { demand } from '../../../../core/acl/denied.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, plain } from '../../framework/exchange.ts'
import { headerToken } from '../../framework/options.ts'
import { type MetricsDoor, targetOf } from './metrics-target.ts'

/** Queries that take longer are nothing for a page that people look at. */
const PATIENCE_MS: Millis = 30_000
const BODY_BYTES_MAX = 64 << 20
/** The asker's rights here, which are nobody else's affair, and the name of this agent. */
const OWN = new Set(['x-consul-token', 'authorization', 'host', 'content-type', 'content-length', 'expect'])

export async function uiMetricsProxy(exchange: Exchange): Promise<HttpResponse> {
  const { door, request, backend } = exchange
  if (!door.hasUi) throw new HttpError(404, 'UI is not enabled')
  const { metrics, relay } = door
  if (metrics === undefined || metrics.baseUrl === '' || relay === undefined) {
    throw new HttpError(404, 'Metrics proxy is not enabled')
  }
  // A parameter `token` may be one of the other server's.
  const can = await backend.authorize(headerToken(request))
  demand(can, 'node', 'read-all', '')
  demand(can, 'service', 'read-all', '')

  const [, query] = /^[^?]*\?(.*)$/s.exec(request.url) ?? []
  const target = targetOf(metrics, exchange.rest)
  const log = backend.log.named('ui_metrics_proxy')
  if (target === undefined) throw new HttpError(400, 'Invalid path.')
  if (!target.isAllowed) {
    log.error('target URL path is not allowed', { path: target.path, path_allowlist: metrics.paths.join(', ') })
    return plain(403, '')
  }
  const gone = new AbortController()
  request.onGone(() => gone.abort(new Error('nobody waits any more')))
  const wish = {
    url: query === undefined ? target.url : `${target.url}?${query}`,
    headers: passedHeaders(request.headers?.() ?? [], request.remote.host, metrics.headers),
    ...{ patienceMs: PATIENCE_MS, bodyBytesMax: BODY_BYTES_MAX, gone: gone.signal },
  }
  log.debug('proxying request', { to: target.url })
  try {
    return await relay(wish)
  } catch (error) {
    log.error('the metrics backend does not answer', { to: target.url, error: (error as Error).message })
    throw new HttpError(502, 'The metrics backend does not answer; the log of this agent says why')
  }
}

function passedHeaders(asked: readonly string[], from: string, added: MetricsDoor['headers']): string[] {
  const set = new Set([...OWN, 'x-forwarded-for', ...added.map(([name]) => name.toLowerCase())])
  const passed = asked.filter((_, i) => !set.has(asked[i - (i % 2)]!.toLowerCase()))
  const before = asked.flatMap((name, i) =>
    i % 2 === 0 && name.toLowerCase() === 'x-forwarded-for' ? [asked[i + 1]!] : [],
  )
  return [...passed, 'X-Forwarded-For', [...before, from].join(', '), ...added.flat()]
}
