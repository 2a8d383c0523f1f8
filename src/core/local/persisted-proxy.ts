/**
 * What files in the data directory say of proxies: as they were registered, and what configuration entries added last.
 * Consul leaves out of its files what says nothing.
 */
import type {
  AccessLogsConfig,
  ConnectProxyConfig,
  EnvoyExtension,
  ExposeConfig,
  MeshGatewayConfig,
  TransparentProxyConfig,
  Upstream,
} from '../../model/catalog.ts'
import type { CentralDefaults } from '../../model/config-entries/central-config.ts'
import type { UntypedMap } from '../../model/config-entries/config-entry.ts'
import { omitEmpty } from '../../model/omit-empty.ts'
import { readObject, readObjects, text, whole } from './untrusted.ts'

export function readProxy(raw: unknown): ConnectProxyConfig {
  const given = readObject(raw) ?? {}
  const upstreams = readObjects(given.Upstreams)
  return {
    DestinationServiceName: text(given.DestinationServiceName),
    DestinationServiceID: text(given.DestinationServiceID),
    LocalServiceAddress: text(given.LocalServiceAddress),
    LocalServicePort: whole(given.LocalServicePort),
    Config: readConfig(given.Config),
    Upstreams: upstreams.length === 0 ? null : upstreams.map(readUpstream),
    MeshGateway: readMeshGateway(given.MeshGateway),
    Expose: readExpose(given.Expose),
    ...omitEmpty({
      Mode: text(given.Mode),
      TransparentProxy: readTransparentProxy(given.TransparentProxy),
      LocalServiceSocketPath: text(given.LocalServiceSocketPath),
      EnvoyExtensions: readExtensions(given.EnvoyExtensions),
      AccessLogs: readAccessLogs(given.AccessLogs),
    }),
  }
}

/** `UpstreamIDConfigs` stands in files of 1.8, and where a server of that version answered. */
export function readCentralDefaults(given: Record<string, unknown>): CentralDefaults {
  const upstreams = readObjects(given.UpstreamConfigs)
  const byId = readObjects(given.UpstreamIDConfigs)
  return {
    ProxyConfig: readConfig(given.ProxyConfig),
    UpstreamConfigs: upstreams.length === 0 ? null : upstreams.map(readUpstreamConfig),
    UpstreamIDConfigs: byId.length === 0 ? null : byId.map(readUpstreamIdConfig),
    MeshGateway: readMeshGateway(given.MeshGateway),
    Expose: readExpose(given.Expose),
    Mode: text(given.Mode),
    TransparentProxy: readTransparentProxy(given.TransparentProxy),
    MutualTLSMode: text(given.MutualTLSMode),
    AccessLogs: readAccessLogs(given.AccessLogs),
    EnvoyExtensions: readExtensions(given.EnvoyExtensions),
  }
}

function readUpstreamConfig({ Upstream, Config }: Record<string, unknown>) {
  const given = readObject(Upstream)
  const Name = text(readObject(given?.ServiceName)?.Name)
  return { Upstream: { ServiceName: { Name }, Peer: text(given?.Peer) }, Config: readConfig(Config) }
}

function readUpstreamIdConfig({ Upstream, Config }: Record<string, unknown>) {
  return { Upstream: { ID: text(readObject(Upstream)?.ID) }, Config: readConfig(Config) }
}

function readUpstream(given: Record<string, unknown>): Upstream {
  return {
    DestinationType: text(given.DestinationType),
    DestinationNamespace: text(given.DestinationNamespace),
    DestinationName: text(given.DestinationName),
    Datacenter: text(given.Datacenter),
    LocalBindAddress: text(given.LocalBindAddress),
    LocalBindPort: whole(given.LocalBindPort),
    Config: readConfig(given.Config),
    MeshGateway: readMeshGateway(given.MeshGateway),
    IngressHosts: null,
    ...omitEmpty({
      DestinationPartition: text(given.DestinationPartition),
      DestinationPeer: text(given.DestinationPeer),
      LocalBindSocketPath: text(given.LocalBindSocketPath),
      LocalBindSocketMode: text(given.LocalBindSocketMode),
      CentrallyConfigured: given.CentrallyConfigured === true,
    }),
  }
}

function readConfig(raw: unknown): UntypedMap | null {
  return readObject(raw) ?? null
}

function readMeshGateway(raw: unknown): MeshGatewayConfig {
  return { Mode: text(readObject(raw)?.Mode) }
}

function readExpose(raw: unknown): ExposeConfig {
  const given = readObject(raw)
  const paths = readObjects(given?.Paths).map((path) => ({
    ListenerPort: whole(path.ListenerPort),
    Path: text(path.Path),
    LocalPathPort: whole(path.LocalPathPort),
    Protocol: text(path.Protocol),
    ParsedFromCheck: path.ParsedFromCheck === true,
  }))
  return { Checks: given?.Checks === true, Paths: paths.length === 0 ? null : paths }
}

function readTransparentProxy(raw: unknown): TransparentProxyConfig {
  const given = readObject(raw)
  return {
    OutboundListenerPort: whole(given?.OutboundListenerPort),
    DialedDirectly: given?.DialedDirectly === true,
  }
}

function readAccessLogs(raw: unknown): AccessLogsConfig {
  const given = readObject(raw)
  return {
    Enabled: given?.Enabled === true,
    DisableListenerLogs: given?.DisableListenerLogs === true,
    Type: text(given?.Type),
    Path: text(given?.Path),
    JSONFormat: text(given?.JSONFormat),
    TextFormat: text(given?.TextFormat),
  }
}

function readExtensions(raw: unknown): EnvoyExtension[] {
  return readObjects(raw).map((given) => ({
    Name: text(given.Name),
    Required: given.Required === true,
    Arguments: readConfig(given.Arguments),
    ConsulVersion: text(given.ConsulVersion),
    EnvoyVersion: text(given.EnvoyVersion),
  }))
}
