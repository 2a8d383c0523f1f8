/**
 * What becomes of the agent's numbers: they are kept by intervals for `/v1/agent/metrics`, and sent as they come to
 * statsd, dogstatsd and statsite (statsd.ts), or to OpenTelemetry (otlp.ts), where those are configured. What the process
 * and its machine cost is in host/process/process-stats.ts and host/process/machine-stats.ts.
 */
import type { Ends } from '../../base/ends.ts'
import { socketPath } from '../../base/host-port.ts'
import { INTERVAL_MS, type MetricsNaming, Registry } from '../../base/metrics.ts'
import type { Host } from '../../host/host.ts'
import { measureProcess } from '../../host/process/process-stats.ts'
import type { TelemetryConfig } from '../config/telemetry.ts'
import { dogstatsdForm, sendDatagrams, sendStream, sendToSocket, statsdForm } from './statsd.ts'

/** Whose numbers they are. */
export interface Measured {
  nodeId: string
  /** "" in dev mode. */
  dataDir: string
  server: boolean
}

export interface Telemetry {
  registry: Registry
  /** The naming and the filter are now these; addresses stay until the next start, as Consul's do. */
  reload(config: TelemetryConfig): void
}

export async function startTelemetry(
  config: TelemetryConfig,
  host: Host,
  { nodeId, dataDir, server }: Measured,
  ends: Ends,
): Promise<Telemetry> {
  const registry = new Registry(namingOf(config, host), host.date())
  if (config.prometheusRetention > 0) {
    const { DESCRIPTIONS, HOST_DESCRIPTIONS, SERVER_DESCRIPTIONS } = await import('./descriptions.ts')
    registry.describe(DESCRIPTIONS)
    if (config.hostMetrics) registry.describe(HOST_DESCRIPTIONS)
    if (server) registry.describe(SERVER_DESCRIPTIONS)
  }
  ends.defer(measureProcess(registry))
  const { statsdAddress, dogstatsdAddress, dogstatsdTags, retryFailedConnection: patient } = config
  if (config.hostMetrics) {
    const { measureMachine } = await import('../../host/process/machine-stats.ts')
    ends.defer(measureMachine(registry, host, dataDir))
  }
  if (statsdAddress !== '') {
    ends.defer(await sendDatagrams(registry, host, { address: statsdAddress, form: statsdForm, patient: true }))
  }
  if (dogstatsdAddress !== '') {
    const form = dogstatsdForm(dogstatsdTags)
    const path = socketPath(dogstatsdAddress)
    if (path !== undefined) ends.defer(sendToSocket(registry, host, path, form))
    else ends.defer(await sendDatagrams(registry, host, { address: dogstatsdAddress, form, patient }))
  }
  if (config.otlpEndpoint !== '') {
    const { sendOtlp } = await import('./otlp.ts')
    ends.defer(await sendOtlp({ endpoint: config.otlpEndpoint, registry, nodeId, hostname: host.hostname() }))
  }
  if (config.statsiteAddress !== '') ends.defer(sendStream(registry, host, config.statsiteAddress))
  let cancel = () => {}
  const arm = () => {
    // At even times, so that the intervals of several agents can be laid side by side.
    const wait = INTERVAL_MS - (host.date() % INTERVAL_MS)
    cancel = host.wake(host.now() + wait, () => {
      registry.turn(Math.floor(host.date() / INTERVAL_MS) * INTERVAL_MS)
      arm()
    })
  }
  arm()
  ends.defer(() => cancel())
  return { registry, reload: (fresh) => registry.rename(namingOf(fresh, host)) }
}

function namingOf(
  { prefix, disableHostname, allow, block, filterDefault }: TelemetryConfig,
  host: Host,
): MetricsNaming {
  return { prefix, host: disableHostname ? '' : host.hostname(), allow, block, otherwise: filterDefault }
}
