/**
 * Exports metrics to an OpenTelemetry collector (OTLP over HTTP) with the OpenTelemetry SDK. The SDK is large and
 * rarely needed, so it is not a dependency: users who configure an endpoint install it. Headers, timeouts and
 * certificates are set by its OTEL_EXPORTER_OTLP_* environment variables. Source: opentelemetry.io/docs/specs/otlp.
 */
import { INTERVAL_MS, type Registry } from '../../base/metrics/metrics.ts'
import type { Millis } from '../../base/text/units.ts'
import { dependencyOf } from '../../host/process/libraries.ts'
import { otlpPoints } from './otlp-points.ts'

/** Timeout of an export including retries, which bounds how long shutdown waits for an unreachable collector. */
const EXPORT_TIMEOUT_MS = 2_000

export interface OtlpOptions {
  /** Base URL of the collector, such as `http://127.0.0.1:4318`, or its full metrics URL. */
  endpoint: string
  registry: Registry
  /** Resource attributes, which OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES override. */
  nodeId: string
  hostname: string
  intervalMs?: Millis
}

/**
 * @returns a function that flushes and shuts down the exporter in the background
 * @throws if the SDK is not installed
 */
export async function sendOtlp(options: OtlpOptions): Promise<() => void> {
  const { endpoint, registry, intervalMs = INTERVAL_MS } = options
  const [sdk, { OTLPMetricExporter }] = await Promise.all([
    import('@opentelemetry/sdk-metrics'),
    import('@opentelemetry/exporter-metrics-otlp-http'),
  ]).catch((error: unknown) => {
    const packages = '@opentelemetry/sdk-metrics @opentelemetry/exporter-metrics-otlp-http'
    throw new Error(`proconsul.otlp_endpoint needs OpenTelemetry's library: npm install ${packages}`, { cause: error })
  })
  const exporter = new OTLPMetricExporter({ url: metricsUrl(endpoint), timeoutMillis: EXPORT_TIMEOUT_MS })
  const resource = resourceOf(options)
  const points = otlpPoints({ sdk, registry, temporalityOf: (type) => exporter.selectAggregationTemporality(type) })
  const collect = async () => ({
    resourceMetrics: { resource, scopeMetrics: [{ scope: { name: 'proconsul' }, metrics: points() }] },
    errors: [],
  })
  const reader = new sdk.PeriodicExportingMetricReader({
    exporter,
    metricProducers: [{ collect }],
    exportIntervalMillis: intervalMs,
    exportTimeoutMillis: Math.min(intervalMs, EXPORT_TIMEOUT_MS),
  })
  const provider = new sdk.MeterProvider({ readers: [reader], resource })
  return () => void provider.shutdown().catch(() => {})
}

/** Adds the default scheme (http) and the default path (/v1/metrics) if they are missing. */
export function metricsUrl(endpoint: string): string {
  const url = /^https?:/i.test(endpoint) ? endpoint : `http://${endpoint}`
  return url.replace(/^(https?:\/\/[^/?#]+)\/?$/i, '$1/v1/metrics')
}

function resourceOf({ nodeId, hostname }: OtlpOptions) {
  const { detectResources, envDetector, resourceFromAttributes } = dependencyOf(
    '@opentelemetry/sdk-metrics',
    '@opentelemetry/resources',
  ) as typeof import('@opentelemetry/resources')
  const defaults = { 'service.name': 'consul', 'service.instance.id': nodeId, 'host.name': hostname }
  return resourceFromAttributes(defaults).merge(detectResources({ detectors: [envDetector] }))
}
