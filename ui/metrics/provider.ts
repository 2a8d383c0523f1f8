/**
 * Metrics providers for proxies. Like Consul's UI, this supports operator scripts that call
 * `window.consul.registerMetricsProvider(name, provider)`. Providers are loaded on first use.
 */
import { getPreference } from '../session.ts'
import { API_ROOT, settings, UI_ROOT } from '../settings.ts'
import type { MetricsProvider } from './types.ts'

const METHODS = [
  ...(['init', 'serviceRecentSummarySeries', 'serviceRecentSummaryStats'] as const),
  ...(['upstreamRecentSummaryStats', 'downstreamRecentSummaryStats'] as const),
]

declare global {
  interface Window {
    consul?: { registerMetricsProvider(name: string, provider: MetricsProvider): void }
  }
}

const registered = new Map<string, MetricsProvider>()
let opened: Promise<MetricsProvider> | undefined

export const hasMetrics: boolean = settings.metrics.provider !== ''

/** Rejects if the configured provider is not registered or fails to initialize. */
export function metricsProvider(): Promise<MetricsProvider> {
  opened ??= open()
  return opened
}

async function open(): Promise<MetricsProvider> {
  const { provider: name, proxy, options } = settings.metrics
  window.consul = { registerMetricsProvider: register }
  if (settings.metricsScript !== '') await loadScript(new URL(settings.metricsScript, UI_ROOT).href)
  const found =
    registered.get(name) ?? (name === 'prometheus' ? (await import('./prometheus.ts')).prometheus : undefined)
  if (found === undefined) throw new Error(`no metrics provider "${name}" is registered`)
  const provider = Object.create(found) as MetricsProvider
  provider.init({ ...options, metrics_proxy_enabled: proxy, fetch: proxyFetch })
  return provider
}

function register(name: string, provider: MetricsProvider): void {
  const missing = METHODS.find((method) => typeof provider[method] !== 'function')
  if (missing !== undefined) throw new Error(`the metrics provider "${name}" has no method ${missing}`)
  registered.set(name, provider)
}

function loadScript(src: string): Promise<void> {
  return new Promise((done, fail) => {
    const script = Object.assign(document.createElement('script'), { src, onload: () => done() })
    script.onerror = () => fail(new Error('failed to load the metrics provider scripts'))
    document.head.append(script)
  })
}

function proxyFetch(path: string, init: RequestInit = {}): Promise<Response> {
  const headers = new Headers(init.headers)
  if (getPreference('token') !== '' && !headers.has('X-Consul-Token'))
    headers.set('X-Consul-Token', getPreference('token'))
  return fetch(`${API_ROOT}/v1/internal/ui/metrics-proxy${path}`, { ...init, headers })
}
