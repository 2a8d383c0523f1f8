/**
 * Converts the `AccessLogs` of `proxy-defaults` to Envoy's loggers. The bootstrap uses it too: keep its imports light.
 */

import { attempt } from '../../../base/attempt.ts'
import type { AccessLogsConfig } from '../../../model/catalog/catalog.ts'
import type { AccessLog, SubstitutionFormatString } from '../../../model/envoy/types.ts'

const DEFAULT_FORMAT = {
  ...Object.fromEntries(
    [
      'bytes_received',
      'bytes_sent',
      'connection_termination_details',
      'downstream_local_address',
      'downstream_remote_address',
      'duration',
      'protocol',
      'requested_server_name',
      'response_code',
      'response_code_details',
      'response_flags',
      'route_name',
      'start_time',
      'upstream_cluster',
      'upstream_host',
      'upstream_local_address',
      'upstream_transport_failure_reason',
    ].map((field) => [field, `%${field.toUpperCase()}%`]),
  ),
  authority: '%REQ(:AUTHORITY)%',
  method: '%REQ(:METHOD)%',
  path: '%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%',
  request_id: '%REQ(X-REQUEST-ID)%',
  upstream_service_time: '%RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)%',
  user_agent: '%REQ(USER-AGENT)%',
  x_forwarded_for: '%REQ(X-FORWARDED-FOR)%',
}

type Logs = Partial<AccessLogsConfig> | null | undefined

/** The loggers of a TCP proxy, an HTTP connection manager or the admin interface; none if logs are disabled. */
export function accessLogs(config: Logs): AccessLog[] {
  return config?.Enabled ? [{ name: 'Consul Listener Filter Log', typed_config: logger(config) }] : []
}

/** The loggers of a listener. They log only connections that match no filter chain, which no filter would log. */
export function listenerAccessLogs(config: Logs): AccessLog[] {
  if (!config?.Enabled || config.DisableListenerLogs) return []
  const filter = { response_flag_filter: { flags: ['NR'] } }
  return [{ name: 'Consul Listener Log', filter, typed_config: logger(config) }]
}

function logger(config: Partial<AccessLogsConfig>): NonNullable<AccessLog['typed_config']> {
  const log_format = format(config)
  switch (config.Type) {
    case 'file':
      return {
        '@type': 'type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog',
        path: config.Path ?? '',
        log_format,
      }
    case 'stderr':
      return { '@type': 'type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StderrAccessLog', log_format }
    default:
      return { '@type': 'type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog', log_format }
  }
}

function format({ JSONFormat, TextFormat }: Partial<AccessLogsConfig>): SubstitutionFormatString {
  if (JSONFormat) return { json_format: jsonObject(JSONFormat) ?? DEFAULT_FORMAT }
  if (!TextFormat) return { json_format: DEFAULT_FORMAT }
  return { text_format_source: { inline_string: TextFormat.endsWith('\n') ? TextFormat : `${TextFormat}\n` } }
}

/** Config entries accept any JSON value as a format, but Envoy only an object. */
function jsonObject(text: string): Record<string, unknown> | undefined {
  return attempt(() => (text.trimStart().startsWith('{') ? JSON.parse(text) : undefined))
}
