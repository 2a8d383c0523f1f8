/** Descriptions that several objects share. */
import type { Descriptions } from '../field-tables.ts'

export const ENTERPRISE = 'Consul Enterprise only; leave it empty.'
export const READ_ONLY = 'Set by the servers.'
export const META = 'Metadata for your own use: up to 64 pairs, with keys of up to 128 and values of up to 512 bytes.'

export const INDEXES: Descriptions = {
  CreateIndex: 'Set by the servers: the Raft index of the creation.',
  ModifyIndex: 'Set by the servers: the Raft index of the last change.',
}

export const LOCALITY = [
  "Where it runs. A service's default is its node's.",
  { Region: 'Region, such as `us-east-1`.', Zone: 'Availability zone, such as `us-east-1a`.' },
] as const

export const MESH_GATEWAY = [
  'How traffic reaches other datacenters and peers.',
  { Mode: "`none`: directly. `local`: through this datacenter's mesh gateway. `remote`: through the destination's." },
] as const

export const PROXY_MODE =
  '`direct`: the application dials the local ports of its upstreams. `transparent`: its traffic is redirected to the proxy.'

export const TRANSPARENT_PROXY = [
  'Settings for the mode `transparent`.',
  {
    OutboundListenerPort: 'Port to which outbound traffic is redirected; 15001 by default.',
    DialedDirectly: 'Lets transparent proxies dial single instances of this service by their own addresses.',
  },
] as const

export const EXPOSE = [
  'HTTP paths that the proxy serves without mutual TLS and intentions.',
  {
    Checks: "Exposes the paths of the service's HTTP and gRPC checks to the agent.",
    Paths: [
      'Single paths to expose.',
      {
        Path: 'The path, such as `/metrics`.',
        ListenerPort: 'Port on which the proxy serves it.',
        LocalPathPort: 'Port on which the application serves it.',
        Protocol: '`http` (default) or `http2`.',
        ParsedFromCheck: 'Set by the agent on paths that come from a check.',
      },
    ],
    Port: 'Accepted for old files; has no effect.',
  },
] as const

export const ACCESS_LOGS = [
  "Envoy's access logs.",
  {
    Enabled: 'Logs connections and requests.',
    DisableListenerLogs: 'Omits connections that match no filter chain.',
    Type: '`stdout` (default), `stderr` or `file`.',
    Path: 'The file, with the type `file`.',
    JSONFormat: "A JSON object with Envoy's format operators, instead of the default format.",
    TextFormat: 'A format string for plain text. Excludes `JSONFormat`.',
  },
] as const

export const ENVOY_EXTENSIONS = [
  "Extensions that modify Envoy's configuration, in order.",
  {
    Name: '`builtin/aws/lambda`, `builtin/ext-authz`, `builtin/lua`, `builtin/otel-access-logging`, `builtin/property-override` or `builtin/wasm`.',
    Required:
      "If the extension fails, the service's own proxy gets no new configuration. Otherwise, and for `builtin/aws/lambda`, it is skipped.",
    Arguments: 'The settings of the [extension](../envoy.md#extensions).',
    ConsulVersion: 'Applies it only with these Consul versions, such as `>= 1.16.0`.',
    EnvoyVersion: 'Applies it only to these Envoy versions.',
  },
] as const
