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
import { setTimeout } from '../../base/time/timers.ts'
import { otlpTransport } from '../../host/otlp-transport.ts'
import { dependencyOf } from '../../host/process/libraries.ts'
import { otlpPoints } from './otlp-points.ts'

/** How long the last export may delay the agent's exit, whatever the timeout of an export is. */
const SHUTDOWN_MS: Millis = 2_000
/** A failure that lasts is logged again after this time. */
const LOG_INTERVAL_MS: Millis = 300_000
const FAILED = 'failed to export metrics to the OpenTelemetry collector'
const OBJECTED = 'the OpenTelemetry collector rejected some metrics, or warned about them'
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
  const stopping = new AbortController()
  const exporter = makeExporter(options, preferences, stopping.signal)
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
    exportTimeoutMillis: intervalMs,
  })
  const provider = new sdk.MeterProvider({ readers: [reader], resource })
  return () => {
    const timer = setTimeout(() => stopping.abort(new Error('the agent has stopped')), SHUTDOWN_MS)
    timer.unref()
    provider.shutdown().catch(ignoreError('the exporter logs a failed export'))
  }
}

/** @param preferences the SDK's exporter, which only reads the preferred temporality from the environment */
function makeExporter(
  { endpoint, log }: OtlpOptions,
  preferences: Required<PushMetricExporter>,
  signal: AbortSignal,
): PushMetricExporter {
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
    signal,
    env: process.env,
    parseHeaders: parseKeyPairsIntoRecord,
  })
  const fields = { endpoint: withoutUrlSecrets(url) }
  /** By warning. */
  const loggedAt = new Map<string, number>()
  let latest: Promise<unknown> = Promise.resolve()

  function warn(message: string, details: Record<string, string | number>): void {
    if (performance.now() < (loggedAt.get(message) ?? Number.NEGATIVE_INFINITY) + LOG_INTERVAL_MS) return
    loggedAt.set(message, performance.now())
    log.warn(message, { ...fields, ...details })
  }

  async function exportOnce(metrics: ResourceMetrics): Promise<boolean> {
    try {
      const partial = await post(JsonMetricsSerializer.serializeRequest(metrics))
      if (loggedAt.delete(FAILED)) log.info('exporting metrics to the OpenTelemetry collector again', fields)
      if (partial !== undefined) warn(OBJECTED, { rejected_points: partial.rejectedPoints, reason: partial.message })
      return true
    } catch (error) {
      warn(FAILED, { error: messageOf(error) })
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
