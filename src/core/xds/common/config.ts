/** The keys of `Proxy.Config` and of an upstream's `Config` that affect xDS resources. The results are plain JSON. */

import { PORT_MAX } from '../../../base/net/host-port.ts'
import type { Millis, Nanos } from '../../../base/text/units.ts'
import type { ServiceAddress } from '../../../model/catalog/catalog.ts'
import { UNKNOWN_FIELD_KEY } from '../../../model/config-entries/unknown-fields.ts'
import { isHeaderText } from './headers.ts'
import { Settings, type Warn } from './settings.ts'

export const CONNECT_TIMEOUT_MS = 5000

type ConfigMap = object | null | undefined

/** Strings are "" if they are not set. */
export interface ProxySettings {
  /** In lower case; `tcp` by default. */
  protocol: string
  bindAddress: string
  bindPort: number
  localConnectTimeoutMs: Millis
  localRequestTimeoutMs: Millis | undefined
  localIdleTimeoutMs: Millis | undefined
  maxInboundConnections: number
  exactBalance: boolean
  /** How long Envoy waits for endpoints and routes; 0 is forever. */
  fetchTimeoutMs: Millis | undefined
  publicListenerJson: string
  localClusterJson: string
  listenerTracingJson: string
  collectorSocketDir: string
  requestHeadersKb: number | undefined
  /** Whether the application gets all of `x-forwarded-client-cert`, or none. By default it gets the verified part. */
  forwardsClientCert: boolean | undefined
  /** A field of the service's defaults for which it must accept no connections. */
  unknownField: string
}

export function parseProxyConfig(config: ConfigMap, warn: Warn): ProxySettings {
  const settings = new Settings(config, 'Proxy.Config', warn)
  return {
    protocol: settings.string('protocol')?.toLowerCase() || 'tcp',
    bindAddress: settings.string('bind_address') ?? '',
    bindPort: settings.integer('bind_port', PORT_MAX) ?? 0,
    localConnectTimeoutMs: settings.integer('local_connect_timeout_ms') || CONNECT_TIMEOUT_MS,
    localRequestTimeoutMs: settings.integer('local_request_timeout_ms'),
    localIdleTimeoutMs: settings.integer('local_idle_timeout_ms'),
    maxInboundConnections: settings.integer('max_inbound_connections') ?? 0,
    exactBalance: exactBalance(settings, 'balance_inbound_connections', warn),
    fetchTimeoutMs: settings.integer('xds_fetch_timeout_ms'),
    publicListenerJson: settings.string('envoy_public_listener_json') ?? '',
    localClusterJson: settings.string('envoy_local_cluster_json') ?? '',
    listenerTracingJson: settings.string('envoy_listener_tracing_json') ?? '',
    collectorSocketDir: settings.string('envoy_telemetry_collector_bind_socket_dir') ?? '',
    requestHeadersKb: settings.integer('max_request_headers_kb'),
    forwardsClientCert: settings.boolean('proconsul_forward_client_cert'),
    unknownField: settings.string(UNKNOWN_FIELD_KEY) ?? '',
  }
}

export interface GatewaySettings {
  bindTaggedAddresses: boolean
  bindAddresses: Record<string, ServiceAddress>
  noDefaultBind: boolean
  dnsDiscoveryType: 'LOGICAL_DNS' | 'STRICT_DNS'
  connectTimeoutMs: Millis
  /** TCP keepalive towards other datacenters and services outside the mesh, in seconds; 0 is the system's default. */
  keepalive: { time: number; interval: number; probes: number } | undefined
  requestHeadersKb: number | undefined
  /** The `server` header of an API gateway's responses; "" for Envoy's. */
  serverName: string
  hidesServer: boolean
  fetchTimeoutMs: Millis | undefined
}

export function parseGatewayConfig(config: ConfigMap, warn: Warn): GatewaySettings {
  const settings = new Settings(config, 'Proxy.Config', warn)
  const flag = (key: string) =>
    settings.boolean(`envoy_gateway_${key}`) ?? settings.boolean(`envoy_mesh_gateway_${key}`) ?? false
  const addresses =
    settings.block('envoy_gateway_bind_addresses') ?? settings.block('envoy_mesh_gateway_bind_addresses')
  const keepalive = (key: string) => settings.integer(`envoy_gateway_remote_tcp_keepalive_${key}`) ?? 0
  const serverName = settings.string('envoy_server_header_name') ?? ''
  if (!isHeaderText(serverName)) warn('ignoring envoy_server_header_name: it is not a valid header value')
  const strictDns = settings.string('envoy_dns_discovery_type')?.toLowerCase() === 'strict_dns'
  return {
    bindTaggedAddresses: flag('bind_tagged_addresses'),
    bindAddresses: Object.fromEntries(
      (addresses?.blocks() ?? []).map(([name, block]) => [
        name,
        { Address: block.string('address') ?? '', Port: block.integer('port', PORT_MAX) ?? 0 },
      ]),
    ),
    noDefaultBind: flag('no_default_bind'),
    dnsDiscoveryType: strictDns ? 'STRICT_DNS' : 'LOGICAL_DNS',
    connectTimeoutMs: settings.integer('connect_timeout_ms') || CONNECT_TIMEOUT_MS,
    keepalive: settings.boolean('envoy_gateway_remote_tcp_enable_keepalive')
      ? { time: keepalive('time'), interval: keepalive('interval'), probes: keepalive('probes') }
      : undefined,
    requestHeadersKb: settings.integer('max_request_headers_kb'),
    serverName: isHeaderText(serverName) ? serverName : '',
    hidesServer: settings.boolean('envoy_suppress_envoy_headers') ?? false,
    fetchTimeoutMs: settings.integer('xds_fetch_timeout_ms'),
  }
}

/** Null and undefined leave Envoy's default. The fields are those of the config entries. */
export interface Limits {
  MaxConnections?: number | null | undefined
  MaxPendingRequests?: number | null | undefined
  MaxConcurrentRequests?: number | null | undefined
}

export interface PassiveCheck {
  Interval?: Nanos | undefined
  MaxFailures?: number | undefined
  EnforcingConsecutive5xx?: number | null | undefined
  /** Takes precedence over `MaxFailures`. */
  Consecutive5xx?: number | null | undefined
  ConsecutiveGatewayFailure?: number | null | undefined
  EnforcingConsecutiveGatewayFailure?: number | null | undefined
  MaxEjectionPercent?: number | null | undefined
  BaseEjectionTime?: Nanos | null | undefined
}

export interface UpstreamSettings {
  /** In lower case; "" unless the upstream overrides the protocol. */
  protocol: string
  /** 0 unless the upstream overrides the timeout. */
  connectTimeoutMs: Millis
  limits: Limits | undefined
  passiveHealthCheck: PassiveCheck | undefined
  exactBalance: boolean
  listenerJson: string
  clusterJson: string
}

/** @param upstream names the upstream in warnings */
export function parseUpstreamConfig(config: ConfigMap, upstream: string, warn: Warn): UpstreamSettings {
  const settings = new Settings(config, `upstream "${upstream}": Config`, warn)
  const limits = settings.block('limits')
  const check = settings.block('passive_health_check')
  return {
    protocol: settings.string('protocol')?.toLowerCase() ?? '',
    connectTimeoutMs: settings.integer('connect_timeout_ms') ?? 0,
    limits: limits && {
      MaxConnections: limits.integer('max_connections'),
      MaxPendingRequests: limits.integer('max_pending_requests'),
      MaxConcurrentRequests: limits.integer('max_concurrent_requests'),
    },
    passiveHealthCheck: check && {
      Interval: check.duration('interval'),
      MaxFailures: check.integer('max_failures'),
      EnforcingConsecutive5xx: check.integer('enforcing_consecutive_5xx', 100),
      Consecutive5xx: check.integer('consecutive_5xx'),
      ConsecutiveGatewayFailure: check.integer('consecutive_gateway_failure'),
      EnforcingConsecutiveGatewayFailure: check.integer('enforcing_consecutive_gateway_failure', 100),
      MaxEjectionPercent: check.integer('max_ejection_percent', 100),
      BaseEjectionTime: check.duration('base_ejection_time'),
    },
    exactBalance: exactBalance(settings, 'balance_outbound_connections', warn),
    listenerJson: settings.string('envoy_listener_json') ?? '',
    clusterJson: settings.string('envoy_cluster_json') ?? '',
  }
}

function exactBalance(settings: Settings, key: string, warn: Warn): boolean {
  const value = settings.string(key) ?? ''
  if (value !== '' && value !== 'exact_balance') warn(`ignoring ${key} "${value}": the only option is "exact_balance"`)
  return value === 'exact_balance'
}
