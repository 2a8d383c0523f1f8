/**
 * `/v1/agent/metrics`, as JSON or in Prometheus format (prometheus.ts); `/v1/agent/metrics/stream`, which sends each
 * interval as it ends; and `/v1/agent/metrics/certificates`.
 */
import { type Aggregate, standardDeviation } from '../../../../base/metrics/aggregate.ts'
import { INTERVAL_MS, type Interval, type Series } from '../../../../base/metrics/metrics.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { indentJson, jsonText, jsonTextMap, jsonValue } from '../../../../wire/json/json.ts'
import { type Exchange, jsonCompact, plain } from '../../framework/exchange.ts'
import { permitAgent } from '../../framework/permit.ts'
import { openAgentStream } from '../../framework/stream.ts'

export async function metrics(exchange: Exchange): Promise<HttpResponse> {
  const authorizer = await permitAgent(exchange, 'read')
  const { backend, context, params } = exchange
  if (params.get('format') === 'prometheus' || prefersPrometheus(exchange)) {
    if (!context.prometheus) return plain(415, 'Prometheus is not enabled since its retention time is not positive')
    const { prometheusText } = await import('./prometheus.ts')
    const collected = await backend.registry.collected()
    const body = prometheusText(backend.registry.series(), collected, authorizer)
    return { status: 200, headers: ['Content-Type', 'text/plain; version=0.0.4; charset=utf-8'], body }
  }
  return jsonCompact(exchange, intervalJson(backend.registry.latest()))
}

export async function certificateMetrics(exchange: Exchange): Promise<HttpResponse> {
  await permitAgent(exchange, 'read')
  const report = await exchange.backend.self.certificates()
  if (report === undefined) return plain(404, 'Certificate telemetry is disabled: set telemetry.certificate.enabled')
  return jsonCompact(exchange, jsonValue(report, true))
}

/** Maximum intervals buffered for a slow reader; further ones are dropped. */
const WAITING_INTERVALS_MAX = 6

export async function metricsStream(exchange: Exchange): Promise<HttpResponse> {
  await permitAgent(exchange, 'read')
  const stream = openAgentStream(exchange, WAITING_INTERVALS_MAX)
  const unsubscribe = exchange.backend.registry.subscribe((interval) => {
    stream.push(`${indentJson(intervalJson(interval))}\n`)
  })
  stream.signal.addEventListener('abort', unsubscribe)
  return {
    status: 200,
    headers: ['Content-Type', 'application/json', 'Vary', 'Accept-Encoding'],
    body: stream.body,
    live: true,
  }
}

/** Whether the Accept header asks for OpenMetrics (agent/agent_endpoint.go, acceptsOpenMetricsMimeType). */
function prefersPrometheus({ request, params }: Exchange): boolean {
  return !params.has('format') && PROMETHEUS_TYPES.test(request.header('accept') ?? '')
}

/** Consul takes the version 0.4.0, not the 0.0.4 of Prometheus's text format. */
const PROMETHEUS_TYPES = /application\/openmetrics-text|text\/plain *; *version=0\.4\.0 *(?:[;,]|$)/i

function intervalJson({ startedAt, gauges, counters, samples }: Interval): string {
  const at = new Date(startedAt).toISOString()
  const gaugeItems = gauges.map(
    ({ series: { name, labels }, value }) =>
      `{"Name":${jsonText(name)},"Value":${jsonValue(value)},"Labels":${jsonTextMap(labels)}}`,
  )
  const summaries = (list: Interval['samples']) => `[${list.map(summaryJson).join(',')}]`
  return `{"Timestamp":"${at.slice(0, 10)} ${at.slice(11, 19)} +0000 UTC","Gauges":[${gaugeItems.join(',')}],"Points":[],"Counters":${summaries(counters)},"Samples":${summaries(samples)}}`
}

function summaryJson({ series: { name, labels }, aggregate }: { series: Series; aggregate: Aggregate }): string {
  const { count, sum, min, max } = aggregate
  const numbers = {
    Count: count,
    Rate: sum / (INTERVAL_MS / 1000),
    Sum: sum,
    Min: min,
    Max: max,
    Mean: sum / count,
    Stddev: standardDeviation(aggregate),
  }
  return `{"Name":${jsonText(name)},${jsonValue(numbers, true).slice(1, -1)},"Labels":${jsonTextMap(labels)}}`
}
