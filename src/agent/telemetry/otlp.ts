/**
 * Exports metrics to an OpenTelemetry collector (OTLP over HTTP) with the OpenTelemetry SDK. The SDK is large and
 * rarely needed, so it is not a dependency: users who configure an endpoint install it. It schedules the
 * exports and encodes the metrics, and `host/otlp-transport.ts` sends them. Source: opentelemetry.io/docs/specs/otlp.
 */

import type { PushMetricExporter, ResourceMetrics } from '@opentelemetry/sdk-metrics'
import { ignoreError } from '../../base/ignore-error.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { INTERVAL_MS, type Registry } from '../../base/metrics/metrics.ts'
import type { Millis } from '../../base/text/units.ts'
import { withoutUrlSecrets } from '../../base/text/url-secrets.ts'
import { otlpTransport } from '../../host/otlp-transport.ts'
import { dependencyOf } from '../../host/process/libraries.ts'
import { otlpPoints } from './otlp-points.ts'

/** Timeout of an export including retries, which bounds how long shutdown waits for an unreachable collector. */
const EXPORT_TIMEOUT_MS = 2_000
/** A failure that lasts is logged again after this time. */
const LOG_INTERVAL_MS: Millis = 300_000
const EXPORTER = '@opentelemetry/exporter-metrics-otlp-http'

export interface OtlpOptions {
  /** Base URL of the collector, such as `http://127.0.0.1:4318`, or its full metrics URL. */
  endpoint: string
  registry: Registry
  log: Log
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
  const { registry, intervalMs = INTERVAL_MS } = options
  const [sdk, { OTLPMetricExporter }] = await Promise.all([
    import('@opentelemetry/sdk-metrics'),
    import('@opentelemetry/exporter-metrics-otlp-http'),
  ]).catch((error: unknown) => {
    const packages = '@opentelemetry/sdk-metrics @opentelemetry/exporter-metrics-otlp-http'
    throw new Error(`proconsul.otlp_endpoint needs OpenTelemetry's library: npm install ${packages}`, { cause: error })
  })
  const preferences = new OTLPMetricExporter()
  const exporter = makeExporter(options, preferences)
  const resource = resourceOf(options)
  const points = otlpPoints({ sdk, registry, temporalityOf: (type) => preferences.selectAggregationTemporality(type) })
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
  return () => void provider.shutdown().catch(ignoreError('the exporter logs a failed export'))
}

/** @param preferences the SDK's exporter, which only reads the preferred temporality from the environment */
function makeExporter({ endpoint, log }: OtlpOptions, preferences: Required<PushMetricExporter>): PushMetricExporter {
  const { ExportResultCode, parseKeyPairsIntoRecord } = dependencyOf(
    EXPORTER,
    '@opentelemetry/core',
  ) as typeof import('@opentelemetry/core')
  const { JsonMetricsSerializer } = dependencyOf(EXPORTER, '@opentelemetry/otlp-transformer') as {
    JsonMetricsSerializer: { serializeRequest(metrics: ResourceMetrics): Uint8Array }
  }
  const url = metricsUrl(endpoint)
  const post = otlpTransport({
    url,
    timeoutMs: EXPORT_TIMEOUT_MS,
    env: process.env,
    parseHeaders: parseKeyPairsIntoRecord,
  })
  const fields = { endpoint: withoutUrlSecrets(url) }
  let loggedAt: number | undefined
  let latest: Promise<unknown> = Promise.resolve()

  async function exportOnce(metrics: ResourceMetrics): Promise<boolean> {
    try {
      await post(JsonMetricsSerializer.serializeRequest(metrics))
      if (loggedAt !== undefined) log.info('exporting metrics to the OpenTelemetry collector again', fields)
      loggedAt = undefined
      return true
    } catch (error) {
      if (loggedAt !== undefined && performance.now() < loggedAt + LOG_INTERVAL_MS) return false
      loggedAt = performance.now()
      log.warn('failed to export metrics to the OpenTelemetry collector', { ...fields, error: messageOf(error) })
      return false
    }
  }

  const flush = async () => void (await latest)
  return {
    export(metrics, done) {
      latest = exportOnce(metrics).then((sent) =>
        done({ code: sent ? ExportResultCode.SUCCESS : ExportResultCode.FAILED }),
      )
    },
    forceFlush: flush,
    shutdown: flush,
    selectAggregation: (type) => preferences.selectAggregation(type),
    selectAggregationTemporality: (type) => preferences.selectAggregationTemporality(type),
  }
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
