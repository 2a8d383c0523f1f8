/**
 * Decodes the proxy configuration of catalog and agent registrations. The fields come from model/mesh/proxy.ts; this
 * file adds the snake case aliases that Consul accepts (agent/structs/connect_proxy_config.go).
 */
import * as tables from '../../../model/mesh/proxy.ts'
import { type Decode, list } from '../../../wire/json/decode.ts'
import { decoderOf, orZero } from '../../../wire/json/decode-fields.ts'

const exposePath = decoderOf(tables.exposePath, {
  customUnmarshaler: true,
  snakeCase: ['LocalPathPort', 'ListenerPort', 'ParsedFromCheck'],
})

const expose = decoderOf(tables.exposeConfig, {
  overrides: { Paths: list(orZero(tables.exposePath, exposePath), '[]structs.ExposePath') },
})

const upstream = decoderOf(tables.upstream, {
  addedIn: { DestinationPort: '2.0', destination_port: '2.0' },
  customUnmarshaler: true,
  snakeCase: [
    'DestinationType',
    'DestinationNamespace',
    'DestinationPartition',
    'DestinationPeer',
    'DestinationName',
    'LocalBindAddress',
    'LocalBindPort',
    'LocalBindSocketPath',
    'LocalBindSocketMode',
    'MeshGateway',
  ],
})

const extensions = list(orZero(tables.envoyExtension, decoderOf(tables.envoyExtension)), 'structs.EnvoyExtensions')

export const proxy: Decode<tables.ConnectProxyConfig> = decoderOf(tables.connectProxyConfig, {
  addedIn: { LocalServicePorts: '2.0' },
  customUnmarshaler: true,
  snakeCase: [
    'DestinationServiceName',
    'DestinationServiceID',
    'LocalServiceAddress',
    'LocalServicePort',
    'LocalServiceSocketPath',
    'MeshGateway',
    'TransparentProxy',
    'EnvoyExtensions',
    'AccessLogs',
  ],
  overrides: {
    Upstreams: list(orZero(tables.upstream, upstream), 'structs.Upstreams'),
    Expose: expose,
    TransparentProxy: decoderOf(tables.transparentProxyConfig, {
      snakeCase: ['OutboundListenerPort', 'DialedDirectly'],
    }),
    EnvoyExtensions: (value, at) => extensions(value, at) ?? undefined,
  },
})
