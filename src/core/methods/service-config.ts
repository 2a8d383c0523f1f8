/**
 * What a proxy of a service and its upstreams get from the defaults of all, of the service and of the upstreams.
 * Source: Consul's agent/configentry/resolve.go.
 */
import type { ExposeConfig, MeshGatewayConfig } from '../../model/catalog.ts'
import { keyOf } from '../../model/config-entries/central-config.ts'
import {
  type PeeredServiceName,
  PROXY_CONFIG_GLOBAL,
  type ProxyDefaults,
  type ServiceConfigRequest,
  type ServiceConfigResponse,
  type ServiceDefaults,
  type UntypedMap,
  type UpstreamServiceConfig,
  WILDCARD,
} from '../../model/config-entries/config-entry.ts'
import { accessLogs, type UpstreamConfig } from '../../model/config-entries/proxy.ts'
import { withDefaults } from '../../model/fields.ts'
import type { Found } from '../../model/query.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { configKey } from '../store/engine/tables.ts'
import { CONFIG_COUNTER } from '../store/mesh/config-entry.ts'

const TRANSPARENT = 'transparent'

export function serviceConfig(txn: ReadTxn, args: ServiceConfigRequest): Found<ServiceConfigResponse> {
  const all = txn.get('config-entries', configKey('proxy-defaults', PROXY_CONFIG_GLOBAL)) as ProxyDefaults | undefined
  const own = defaultsOf(txn, args.Name)
  const transparent = own?.TransparentProxy
  const extensions = [...(all?.EnvoyExtensions ?? []), ...(own?.EnvoyExtensions ?? [])]
  const shared = {
    Index: txn.counter(CONFIG_COUNTER),
    ProxyConfig: proxyConfig(all, own),
    MeshGateway: { Mode: own?.MeshGateway.Mode || (all?.MeshGateway.Mode ?? '') },
    Expose: exposed(all?.Expose, own?.Expose),
    TransparentProxy: {
      OutboundListenerPort: transparent?.OutboundListenerPort || (all?.TransparentProxy.OutboundListenerPort ?? 0),
      DialedDirectly: transparent?.DialedDirectly || (all?.TransparentProxy.DialedDirectly ?? false),
    },
    MutualTLSMode: own?.MutualTLSMode || (all?.MutualTLSMode ?? ''),
    Mode: own?.Mode || (all?.Mode ?? ''),
    Destination: own?.Destination ?? { Addresses: null, Port: 0 },
    AccessLogs: all?.AccessLogs ?? withDefaults(accessLogs),
    Meta: own?.Meta ?? null,
    EnvoyExtensions: extensions.length === 0 ? null : extensions,
  }
  const names = args.UpstreamServiceNames ?? []
  const isTransparent = args.Mode === TRANSPARENT || shared.Mode === TRANSPARENT
  if (names.length > 0 || (isTransparent && !asksAsBefore(args))) {
    const configs = upstreamConfigs(txn, args, all, own, shared.MeshGateway)
    return { ...shared, UpstreamConfigs: configs.length === 0 ? null : configs, UpstreamIDConfigs: null }
  }
  return { ...shared, ...protocols(txn, args, all) }
}

function defaultsOf(txn: ReadTxn, name: string): ServiceDefaults | undefined {
  return txn.get('config-entries', configKey('service-defaults', name)) as ServiceDefaults | undefined
}

function proxyConfig(all: ProxyDefaults | undefined, own: ServiceDefaults | undefined): UntypedMap | null {
  const config: UntypedMap = { ...all?.Config }
  if (own !== undefined) {
    setText(config, 'protocol', own.Protocol)
    setText(config, 'balance_inbound_connections', own.BalanceInboundConnections)
    setWhole(config, 'max_inbound_connections', own.MaxInboundConnections)
    setWhole(config, 'local_connect_timeout_ms', own.LocalConnectTimeoutMs)
    setWhole(config, 'local_request_timeout_ms', own.LocalRequestTimeoutMs)
  }
  return Object.keys(config).length === 0 ? (all?.Config ?? null) : config
}

function setText(config: UntypedMap, key: string, value: string): void {
  if (value !== '') config[key] = value
}

/** Whole numbers are bigints where nothing else tells them from fractions. */
function setWhole(config: UntypedMap, key: string, value: number): void {
  if (value > 0) config[key] = BigInt(value)
}

function exposed(all: ExposeConfig | undefined, own: ExposeConfig | undefined): ExposeConfig {
  const ownPaths = own?.Paths ?? null
  return {
    Checks: (all?.Checks ?? false) || (own?.Checks ?? false),
    Paths: ownPaths !== null && ownPaths.length > 0 ? ownPaths : (all?.Paths ?? null),
  }
}

function protocolFor(txn: ReadTxn, name: string, all: ProxyDefaults | undefined): unknown {
  return defaultsOf(txn, name)?.Protocol || globalProtocol(all)
}

function globalProtocol(all: ProxyDefaults | undefined): unknown {
  return all?.Config?.protocol ?? null
}

function asksAsBefore({ UpstreamIDs, Upstreams }: ServiceConfigRequest): boolean {
  return (UpstreamIDs?.length ?? 0) + (Upstreams?.length ?? 0) > 0
}

/** Askers of 1.8 and before learn the protocols of their upstreams and no more. */
function protocols(
  txn: ReadTxn,
  args: ServiceConfigRequest,
  all: ProxyDefaults | undefined,
): Pick<ServiceConfigResponse, 'UpstreamConfigs' | 'UpstreamIDConfigs'> {
  const byId = (args.UpstreamIDs?.length ?? 0) > 0
  const names = byId ? args.UpstreamIDs!.map(({ ID }) => ID) : (args.Upstreams ?? [])
  const configs = [...new Set(names)]
    .map((name) => ({ name, protocol: protocolFor(txn, name, all) }))
    .filter(({ protocol }) => protocol !== null)
  if (configs.length === 0) return { UpstreamConfigs: null, UpstreamIDConfigs: null }
  return byId
    ? {
        UpstreamConfigs: null,
        UpstreamIDConfigs: configs.map(({ name, protocol }) => ({ Upstream: { ID: name }, Config: { protocol } })),
      }
    : {
        UpstreamConfigs: Object.fromEntries(configs.map(({ name, protocol }) => [name, { protocol }])),
        UpstreamIDConfigs: null,
      }
}

/**
 * For each upstream, from what counts least to what counts most: the defaults of all; how the service calls upstreams; how
 * the upstream says it is to be called; how the service calls this one. "*" is for those that nobody named.
 */
function upstreamConfigs(
  txn: ReadTxn,
  args: ServiceConfigRequest,
  all: ProxyDefaults | undefined,
  own: ServiceDefaults | undefined,
  gateway: MeshGatewayConfig,
): UpstreamServiceConfig[] {
  const Defaults = own?.UpstreamConfig?.Defaults ?? null
  const Overrides = own?.UpstreamConfig?.Overrides ?? []
  const asked = args.MeshGateway?.Mode ? { mesh_gateway: args.MeshGateway } : {}
  const common: UntypedMap = {
    ...(all?.Config?.mesh_gateway === undefined ? {} : { mesh_gateway: all.Config.mesh_gateway }),
    ...(gateway.Mode === '' ? {} : { mesh_gateway: gateway }),
    ...(Defaults === null ? {} : said(Defaults)),
    ...asked,
  }
  const upstreams = new Map<string, PeeredServiceName>()
  for (const upstream of [...(args.UpstreamServiceNames ?? []), ...Overrides.map(nameOf)]) {
    upstreams.set(keyOf(upstream), upstream)
  }
  const configs = [...upstreams].map(([key, Upstream]): UpstreamServiceConfig => {
    const override = Overrides.find((each) => keyOf(nameOf(each)) === key)
    // What a peered service says of itself, its own cluster knows.
    const protocol = Upstream.Peer === '' ? protocolFor(txn, Upstream.ServiceName.Name, all) : globalProtocol(all)
    const Config = {
      ...common,
      ...(protocol === null ? {} : { protocol }),
      ...(Defaults === null ? {} : said(Defaults)),
      ...asked,
      ...(override === undefined ? {} : said(override)),
    }
    return { Upstream, Config }
  })
  const telling = configs.filter(({ Config }) => Object.keys(Config ?? {}).length > 0)
  const others = { ServiceName: { Name: WILDCARD }, Peer: '' }
  if (upstreams.has(keyOf(others)) || (Defaults === null && Object.keys(common).length === 0)) return telling
  return [...telling, { Upstream: others, Config: common }]
}

function nameOf({ Name, Peer }: UpstreamConfig): PeeredServiceName {
  return { ServiceName: { Name }, Peer }
}

/** Under the names that proxies read. */
function said(upstream: UpstreamConfig): UntypedMap {
  const config: UntypedMap = {}
  setText(config, 'envoy_listener_json', upstream.EnvoyListenerJSON)
  setText(config, 'envoy_cluster_json', upstream.EnvoyClusterJSON)
  setText(config, 'protocol', upstream.Protocol)
  setWhole(config, 'connect_timeout_ms', upstream.ConnectTimeoutMs)
  setText(config, 'balance_outbound_connections', upstream.BalanceOutboundConnections)
  if (upstream.MeshGateway.Mode !== '') config.mesh_gateway = upstream.MeshGateway
  if (upstream.Limits !== null) config.limits = untypedOf(upstream.Limits)
  if (upstream.PassiveHealthCheck !== null) config.passive_health_check = untypedOf(upstream.PassiveHealthCheck)
  return config
}

function untypedOf(struct: object): UntypedMap {
  return Object.fromEntries(
    Object.entries(struct).map(([name, value]) => [
      name,
      typeof value === 'number' ? BigInt(value) : (value as unknown),
    ]),
  )
}
