/** Envoy's bootstrap configuration: its identity, how it reaches the agent, and its metrics. All else comes by xDS. */
import { pack } from '../../../model/envoy/any.ts'
import type { AccessLog, Bootstrap, Cluster, ConfigSource, Struct } from '../../../model/envoy/types.ts'
import { adminListeners } from './admin-listeners.ts'
import { addressOf, grpcCluster, LOCAL_AGENT } from './clusters.ts'
import type { BootstrapOptions } from './options.ts'
import { type BootstrapSettings, readSettings } from './settings.ts'
import { statsSinks } from './stats-sinks.ts'
import { statsTags } from './stats-tags.ts'
import { fromTemplate } from './template.ts'

/** Envoy's default of 100 instructions rejects the regular expressions of ordinary intentions and routes. */
const REGEX_PROGRAM_SIZE_MAX = 1_048_576
/** Without a timeout, Envoy is not ready before it has its configuration. */
const FROM_AGENT: ConfigSource = { ads: {}, initial_fetch_timeout: '0s', resource_api_version: 'V3' }
/**
 * Envoy only waits on an idle stream. Without probes it would never notice a lost connection, and keep stale
 * configuration.
 */
const KEEPALIVE: Cluster = {
  upstream_connection_options: { tcp_keepalive: { keepalive_time: 15, keepalive_interval: 5, keepalive_probes: 3 } },
}

/** @returns indented JSON. @throws Error if a key of `Proxy.Config` is invalid */
export function bootstrapJson(options: BootstrapOptions): string {
  const settings = readSettings(options.config)
  const generated = bootstrap(options, settings)
  return JSON.stringify(
    settings.template === '' ? generated : fromTemplate(settings.template, options, generated),
    undefined,
    2,
  )
}

/** `tracing` is deprecated in Envoy, and is set only if the user asks for it. */
function bootstrap(options: BootstrapOptions, settings: BootstrapSettings): Bootstrap & { tracing?: Struct } {
  const { proxyId, cluster, nodeName, namespace, partition, token } = options
  const exposed = adminListeners(options, settings)
  const stats = statsSinks(options, settings)
  return {
    admin: { address: addressOf(options.admin), access_log: unlessEmpty(adminAccessLogs(options)) },
    node: {
      id: proxyId,
      cluster,
      metadata: {
        node_name: nodeName || undefined,
        namespace: namespace || 'default',
        partition: partition || 'default',
      },
    },
    layered_runtime: {
      layers: [{ name: 'base', static_layer: { 're2.max_program_size.error_level': REGEX_PROGRAM_SIZE_MAX } }],
    },
    static_resources: {
      clusters: [agentCluster(options), ...settings.clusters, ...exposed.clusters, ...stats.clusters],
      listeners: unlessEmpty([...settings.listeners, ...exposed.listeners]),
      secrets: unlessEmpty(exposed.secrets),
    },
    dynamic_resources: {
      lds_config: FROM_AGENT,
      cds_config: FROM_AGENT,
      ads_config: {
        api_type: 'DELTA_GRPC',
        transport_api_version: 'V3',
        grpc_services: [
          { envoy_grpc: { cluster_name: LOCAL_AGENT }, initial_metadata: [{ key: 'x-consul-token', value: token }] },
        ],
      },
    },
    stats_sinks: unlessEmpty(stats.sinks),
    stats_flush_interval: stats.flushInterval || undefined,
    stats_config: settings.statsConfig ?? {
      stats_tags: statsTags(options, settings.statsTags),
      use_all_default_tags: true,
    },
    tracing: settings.tracing,
  }
}

function agentCluster({ agent, agentCa }: BootstrapOptions): Cluster {
  const cluster = { ...grpcCluster(LOCAL_AGENT, agent), connect_timeout: '1s', ...('host' in agent && KEEPALIVE) }
  if (agentCa === undefined) return cluster
  const typed_config = pack('envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext', {
    common_tls_context: { validation_context: { trusted_ca: { inline_string: agentCa } } },
  })
  return { ...cluster, transport_socket: { name: 'tls', typed_config } }
}

function adminAccessLogs({ adminAccessLogs: logs, adminAccessLogPath: path }: BootstrapOptions): AccessLog[] {
  if (logs.length > 0 || path === '/dev/null') return logs
  const typed_config = pack('envoy.extensions.access_loggers.file.v3.FileAccessLog', { path })
  return [{ name: 'envoy.access_loggers.file', typed_config }]
}

function unlessEmpty<T>(items: T[]): T[] | undefined {
  return items.length === 0 ? undefined : items
}
