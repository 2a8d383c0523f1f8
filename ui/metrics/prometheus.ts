/**
 * Prometheus metrics provider for Envoy proxies, using Envoy's metric names and the labels that Consul configures. One
 * query fetches all stats of a kind; a label identifies each result.
 */
import type { MetricsProvider, Series, Stat, StatsByName } from './types.ts'

const PERIOD_S = 15 * 60
const STEP_S = 15
const WINDOW = '[15m]'
/** Range for `irate`, which uses only the last two samples. */
const LATEST = '[10m]'
/** Three significant digits, with a suffix for thousands, millions and so on. */
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 }).format
const HTTP = new Set(['http', 'http2', 'grpc'])

interface Result {
  metric: Record<string, string>
  value: [time: number, value: string]
  values: [time: number, value: string][]
}

/** The supported stats and their formatters. */
type StatName = 'RPS' | 'ER' | 'P50' | 'P99' | 'CR' | 'RX' | 'TX' | 'NR'
const FORMATTERS: Record<StatName, (value: number) => string> = {
  RPS: (value) => `${short(value)}/s`,
  ER: (value) => `${short(value * 100)}%`,
  P50: duration,
  P99: duration,
  CR: (value) => `${short(value)}/s`,
  RX: bits,
  TX: bits,
  NR: (value) => `${short(value)}/s`,
}

/** Metric name prefixes and label selector of a query. */
interface Source {
  requests: string
  connections: string
  /** Suffix of the failed connections metric. */
  failed: string
  selector: string
  /** Label prefix of the peer service to group by; "" for no grouping. */
  by: '' | 'consul_upstream' | 'consul_source'
}

export const prometheus: MetricsProvider & { fetch(path: string): Promise<Response> } = {
  fetch: () => Promise.reject(new Error('not initialized')),

  init({ metrics_proxy_enabled, fetch }) {
    if (!metrics_proxy_enabled) throw new Error('the metrics provider "prometheus" needs ui_config.metrics_proxy')
    this.fetch = fetch
  },

  async serviceRecentSummarySeries(service, datacenter, namespace, protocol) {
    const own = ofService('consul_source', service, datacenter, namespace)
    const now = Date.now() / 1000
    const range = { start: String(now - PERIOD_S), end: String(now), step: `${STEP_S}s`, timeout: '8s' }
    if (HTTP.has(protocol)) {
      const selector = `${own},envoy_http_conn_manager_prefix="public_listener"`
      const rate = `irate(envoy_listener_http_downstream_rq_xx{${selector}}${LATEST})`
      const found = await query(this.fetch, `sum by (envoy_response_code_class) (${rate})`, range)
      const labelOf = ({ envoy_response_code_class: digit }: Record<string, string>) =>
        digit === '5' ? 'Errors' : 'Successes'
      return seriesOf(found, '/s', ['Successes', 'Errors'], labelOf)
    }
    const selector = `${own},envoy_tcp_prefix="public_listener"`
    const rate = (direction: string) =>
      `8 * sum(irate(envoy_tcp_downstream_cx_${direction}_bytes_total{${selector}}${LATEST}))`
    const found = await query(this.fetch, named({ Inbound: rate('rx'), Outbound: rate('tx') }), range)
    return seriesOf(found, 'b/s', ['Inbound', 'Outbound'], ({ figure = '' }) => figure)
  },

  async serviceRecentSummaryStats(service, datacenter, namespace, protocol) {
    const selector = ofService('consul_source', service, datacenter, namespace)
    const isHttp = HTTP.has(protocol)
    const listener = `${isHttp ? 'envoy_http_conn_manager_prefix' : 'envoy_tcp_prefix'}="public_listener"`
    const source: Source = { ...PROXY, selector: `${selector},${listener}`, by: '' }
    const found = await query(this.fetch, named(isHttp ? ofRequests(source) : ofConnections(source)))
    return { stats: statsOf(found, () => 'all').all ?? [] }
  },

  async upstreamRecentSummaryStats(service, datacenter, namespace) {
    const selector = ofService('consul_source', service, datacenter, namespace)
    const requests = { ...PROXY, selector: `${selector},envoy_http_conn_manager_prefix=~"upstream.*"` }
    const connections = { ...PROXY, selector: `${selector},envoy_tcp_prefix=~"upstream.*"` }
    const by = 'consul_upstream'
    const all = { ...ofRequests({ ...requests, by }), ...ofConnections({ ...connections, by }) }
    return { stats: statsOf(await query(this.fetch, named(all)), nameBy(by)) }
  },

  /** Measured by the downstream services' proxies. */
  async downstreamRecentSummaryStats(service, datacenter, namespace) {
    const by = 'consul_source'
    const source: Source = {
      requests: 'envoy_cluster_upstream_rq',
      connections: 'envoy_cluster_upstream_cx',
      failed: 'connect_fail',
      by,
      selector: ofService('consul_destination', service, datacenter, namespace),
    }
    const found = await query(this.fetch, named({ ...ofRequests(source), ...ofConnections(source) }))
    return { stats: statsOf(found, nameBy(by)) }
  },
}

const PROXY = { requests: 'envoy_http_downstream_rq', connections: 'envoy_tcp_downstream_cx', failed: 'no_route' }

function ofService(which: string, service: string, datacenter: string, namespace: string): string {
  const parts = { service, datacenter, namespace }
  return Object.entries(parts)
    .map(([name, value]) => `${which}_${name}=${JSON.stringify(value)}`)
    .join(',')
}

function groupOf(by: Source['by']): string[] {
  return by === '' ? [] : ['service', 'namespace', 'datacenter'].map((part) => `${by}_${part}`)
}

function ofRequests({ requests, selector, by }: Source): Partial<Record<StatName, string>> {
  const group = groupOf(by)
  const sum = (rate: string, more: string[] = []) => `sum by (${[...more, ...group].join(',')}) (${rate})`
  const rate = (what: string, more = '') => `rate(${requests}_${what}{${selector}${more}}${WINDOW})`
  const quantile = (part: number) => `histogram_quantile(${part}, ${sum(rate('time_bucket'), ['le'])})`
  const errors = sum(rate('xx', ',envoy_response_code_class="5"'))
  const all = sum(rate('xx'))
  return {
    RPS: sum(rate('completed')),
    // The error series is absent if there were no errors.
    ER: `(${errors} or ${all} * 0) / ${all}`,
    P50: quantile(0.5),
    P99: quantile(0.99),
  }
}

function ofConnections({ connections, failed, selector, by }: Source): Partial<Record<StatName, string>> {
  const sum = (what: string) => `sum by (${groupOf(by).join(',')}) (rate(${connections}_${what}{${selector}}${WINDOW}))`
  return { CR: sum('total'), RX: `8 * ${sum('rx_bytes_total')}`, TX: `8 * ${sum('tx_bytes_total')}`, NR: sum(failed) }
}

/** Combines several queries into one, marking each result with the label `figure`. */
function named(all: Record<string, string>): string {
  return Object.entries(all)
    .map(([name, promql]) => `label_replace(${promql}, "figure", "${name}", "", "")`)
    .join(' or ')
}

async function query(
  fetch: (path: string) => Promise<Response>,
  promql: string,
  range?: Record<string, string>,
): Promise<Result[]> {
  const params = new URLSearchParams({ query: promql, ...range })
  const response = await fetch(`/api/v1/query${range === undefined ? '' : '_range'}?${params}`)
  const text = await response.text()
  if (!response.ok) throw new Error(text.trim() || `HTTP ${response.status}`)
  return (JSON.parse(text) as { data: { result: Result[] } }).data.result
}

function nameBy(by: string): (metric: Record<string, string>) => string {
  return (metric) => ['service', 'namespace', 'datacenter'].map((part) => metric[`${by}_${part}`] ?? '').join('.')
}

/** Returns stats in the order of FORMATTERS. Those without traffic are NaN and are omitted. */
function statsOf(found: readonly Result[], nameOf: (metric: Record<string, string>) => string): StatsByName {
  const all: StatsByName = {}
  for (const figure of Object.keys(FORMATTERS) as StatName[]) {
    for (const { metric, value } of found) {
      const number = Number(value[1])
      if (metric.figure !== figure || !Number.isFinite(number)) continue
      const stat: Stat = { label: figure, desc: '', value: FORMATTERS[figure](number) }
      const name = nameOf(metric)
      all[name] = [...(all[name] ?? []), stat]
    }
  }
  return all
}

function seriesOf(
  found: readonly Result[],
  unitSuffix: string,
  labels: readonly string[],
  labelOf: (metric: Record<string, string>) => string,
): Series {
  const points = new Map<number, Record<string, number>>()
  for (const { metric, values } of found) {
    const label = labelOf(metric)
    for (const [seconds, text] of values) {
      const time = Math.round(seconds * 1000)
      const point = points.get(time) ?? { time, ...Object.fromEntries(labels.map((each) => [each, 0])) }
      points.set(time, point)
      point[label] = (point[label] ?? 0) + (Number(text) || 0)
    }
  }
  const data = [...points.values()].sort((a, b) => a.time! - b.time!)
  return { unitSuffix, labels: Object.fromEntries(labels.map((each) => [each, ''])), data }
}

function bits(value: number): string {
  return `${short(value)}b/s`
}

function duration(ms: number): string {
  return ms < 1000 ? `${short(ms)} ms` : `${short(ms / 1000)} s`
}
