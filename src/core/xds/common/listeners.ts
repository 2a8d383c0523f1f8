/**
 * Listeners, listener filters, and the network filters that end a filter chain: TCP proxy and HTTP connection manager.
 */
import type { Millis } from '../../../base/text/units.ts'
import type { AccessLogsConfig } from '../../../model/catalog/catalog.ts'
import type {
  Filter,
  HttpConnectionManager,
  HttpFilter,
  Listener,
  ListenerFilter,
  RouteConfiguration,
} from '../../../model/envoy/types.ts'
import { accessLogs, listenerAccessLogs } from './access-logs.ts'
import { adsSource, isHttp2, listField, socketAddress } from './values.ts'

export const TCP_PROXY = 'envoy.filters.network.tcp_proxy'
export const HTTP_CONNECTION_MANAGER = 'envoy.filters.network.http_connection_manager'

type Logs = AccessLogsConfig | null | undefined
export type Tracing = NonNullable<HttpConnectionManager['tracing']>

export interface ListenerOptions {
  /** The address is appended to it. */
  name: string
  bind: { address: string; port: number } | { path: string; mode: number }
  direction: 'INBOUND' | 'OUTBOUND'
  accessLogs: Logs
  exactBalance?: boolean
}

/** A listener without filters. */
export function baseListener({ name, bind, direction, accessLogs, exactBalance }: ListenerOptions): Listener {
  return {
    ...('path' in bind
      ? { name: `${name}:${bind.path}`, address: { pipe: bind } }
      : { name: `${name}:${bind.address}:${bind.port}`, address: socketAddress(bind.address, bind.port) }),
    traffic_direction: direction,
    ...listField('access_log', listenerAccessLogs(accessLogs)),
    ...(exactBalance && { connection_balance_config: { exact_balance: {} } }),
  }
}

export const TLS_INSPECTOR: ListenerFilter = {
  name: 'envoy.filters.listener.tls_inspector',
  typed_config: { '@type': 'type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector' },
}

export const ORIGINAL_DESTINATION: ListenerFilter = {
  name: 'envoy.filters.listener.original_dst',
  typed_config: { '@type': 'type.googleapis.com/envoy.extensions.filters.listener.original_dst.v3.OriginalDst' },
}

/** Colons would break the statsd format. */
const statName = (prefix: string) => prefix.replaceAll(':', '_')

export function tcpProxy(options: { statPrefix: string; cluster: string; accessLogs: Logs }): Filter {
  return {
    name: TCP_PROXY,
    typed_config: {
      '@type': 'type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy',
      stat_prefix: statName(options.statPrefix),
      cluster: options.cluster,
      ...listField('access_log', accessLogs(options.accessLogs)),
    },
  }
}

export interface HttpOptions {
  statPrefix: string
  protocol: string
  /**
   * The name of a configuration that is sent by RDS, so that it can change without draining the listener; or inline.
   */
  routes: string | RouteConfiguration
  accessLogs: Logs
  fetchTimeoutMs?: Millis | undefined
  /** By default, Envoy traces only requests that ask for it. */
  tracing?: Tracing | undefined
  /** They run after the gRPC filters and before the router. */
  filters?: readonly HttpFilter[]
  /** Describes the client's certificate in `x-forwarded-client-cert`. */
  forwardClientCert?: 'APPEND_FORWARD' | 'SANITIZE_SET' | undefined
  /** Adds its subject and DNS names. They are free text, which can be made to look like another identity. */
  forwardsCertNames?: boolean
  /** The size limit of a request's headers; Envoy's default is 60. */
  requestHeadersKb?: number | undefined
  /** Further fields, such as path normalization. */
  fields?: HttpConnectionManager
}

/** Consul's limit. */
const REQUEST_HEADERS_KB_MAX = 96

/** The verified parts of a client's certificate, for `x-forwarded-client-cert`. */
export const CERT_DETAILS = { cert: true, chain: true, uri: true }

const ROUTER: HttpFilter = {
  name: 'envoy.filters.http.router',
  typed_config: { '@type': 'type.googleapis.com/envoy.extensions.filters.http.router.v3.Router' },
}

const GRPC_FILTERS: HttpFilter[] = [
  {
    name: 'envoy.filters.http.grpc_stats',
    typed_config: {
      '@type': 'type.googleapis.com/envoy.extensions.filters.http.grpc_stats.v3.FilterConfig',
      stats_for_all_methods: true,
    },
  },
  {
    name: 'envoy.filters.http.grpc_http1_bridge',
    typed_config: { '@type': 'type.googleapis.com/envoy.extensions.filters.http.grpc_http1_bridge.v3.Config' },
  },
]

export function httpConnectionManager(options: HttpOptions): Filter {
  const { protocol, routes, forwardClientCert, requestHeadersKb = 0 } = options
  return {
    name: HTTP_CONNECTION_MANAGER,
    typed_config: {
      '@type': 'type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager',
      stat_prefix: statName(options.statPrefix),
      ...(typeof routes === 'string'
        ? { rds: { route_config_name: routes, config_source: adsSource(options.fetchTimeoutMs) } }
        : { route_config: routes }),
      http_filters: [...(protocol === 'grpc' ? GRPC_FILTERS : []), ...(options.filters ?? []), ROUTER],
      tracing: options.tracing ?? { random_sampling: {} },
      upgrade_configs: [{ upgrade_type: 'websocket' }],
      ...(isHttp2(protocol) && { http2_protocol_options: {} }),
      ...(requestHeadersKb > 0 && { max_request_headers_kb: Math.min(requestHeadersKb, REQUEST_HEADERS_KB_MAX) }),
      ...(forwardClientCert && {
        forward_client_cert_details: forwardClientCert,
        set_current_client_cert_details: options.forwardsCertNames
          ? { ...CERT_DETAILS, subject: true, dns: true }
          : CERT_DETAILS,
      }),
      ...listField('access_log', accessLogs(options.accessLogs)),
      ...options.fields,
    },
  }
}
