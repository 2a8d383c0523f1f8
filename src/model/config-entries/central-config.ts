/**
 * Central configuration of proxies and gateways: builds the request for the defaults from config entries, and merges
 * the response into the registered service. The registration takes precedence; only empty fields are filled in.
 *
 * Sources: Consul's agent/configentry/merge_service_config.go and agent/service_manager.go, which merge maps with
 * github.com/imdario/mergo.
 */
import type { ConnectProxyConfig, ExposeConfig, NodeService, Upstream } from '../catalog/catalog.ts'
import { omitEmpty } from '../omit-empty.ts'
import type {
  PeeredServiceName,
  ServiceConfigRequest,
  ServiceConfigResponse,
  UntypedMap,
  UpstreamServiceConfig,
} from './config-entry.ts'

/** The fields of the `ConfigEntry.ResolveServiceConfig` response that are merged into a service. */
export type CentralDefaults = Pick<
  ServiceConfigResponse,
  | 'ProxyConfig'
  | 'UpstreamConfigs'
  | 'UpstreamIDConfigs'
  | 'MeshGateway'
  | 'Expose'
  | 'Mode'
  | 'TransparentProxy'
  | 'MutualTLSMode'
  | 'AccessLogs'
  | 'EnvoyExtensions'
>

export type CentralConfigRequest = Pick<
  ServiceConfigRequest,
  'Name' | 'Datacenter' | 'Token' | 'MeshGateway' | 'Mode' | 'UpstreamServiceNames' | 'UpstreamIDs'
>

/**
 * Extracts the `CentralDefaults` fields from a response and sorts the upstreams, which Consul servers return in random
 * order.
 */
export function usedDefaults(response: CentralDefaults): CentralDefaults {
  const { ProxyConfig, UpstreamConfigs, UpstreamIDConfigs, MeshGateway, Expose } = response
  const { Mode, TransparentProxy, MutualTLSMode, AccessLogs, EnvoyExtensions } = response
  return {
    ProxyConfig,
    UpstreamIDConfigs,
    MeshGateway,
    Expose,
    Mode,
    TransparentProxy,
    MutualTLSMode,
    AccessLogs,
    EnvoyExtensions,
    UpstreamConfigs: Array.isArray(UpstreamConfigs)
      ? [...UpstreamConfigs].sort((a, b) => (keyOf(a.Upstream) < keyOf(b.Upstream) ? -1 : 1))
      : null,
  }
}

const GATEWAYS: ReadonlySet<string> = new Set(['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'])
const TRANSPARENT = 'transparent'
/** The default namespace and partition. */
const DEFAULT = 'default'

/** Only sidecars and gateways have central configuration. */
export function isCentral(service: NodeService): boolean {
  return isSidecar(service) || GATEWAYS.has(service.Kind)
}

function isSidecar(service: NodeService): boolean {
  const { DestinationServiceID, DestinationServiceName } = service.Proxy
  return service.Kind === 'connect-proxy' && (DestinationServiceID !== '' || DestinationServiceName !== '')
}

/**
 * A sidecar's configuration is requested under the name of its destination service. Upstreams are listed twice: 1.8
 * servers know only `UpstreamIDs`, and later servers ignore that field.
 */
export function centralConfigRequest(service: NodeService, token: string, datacenter: string): CentralConfigRequest {
  const { MeshGateway, Mode, Upstreams, DestinationServiceName } = service.Proxy
  const request: CentralConfigRequest = { Name: service.Service, Datacenter: datacenter, Token: token }
  if (MeshGateway.Mode !== '') request.MeshGateway = MeshGateway
  if (Mode) request.Mode = Mode
  if (!isSidecar(service)) return request
  request.Name = DestinationServiceName
  const destinations = (Upstreams ?? []).filter(isServiceUpstream).map(destinationOf)
  if (destinations.length > 0) request.UpstreamServiceNames = destinations
  const local = destinations.filter(({ Peer }) => Peer === '')
  if (local.length > 0) request.UpstreamIDs = local.map(({ ServiceName }) => ({ ID: ServiceName.Name }))
  return request
}

function isServiceUpstream({ DestinationType }: Upstream): boolean {
  return DestinationType === '' || DestinationType === 'service'
}

function destinationOf({ DestinationName, DestinationPeer }: Upstream): PeeredServiceName {
  return { ServiceName: { Name: DestinationName }, Peer: DestinationPeer ?? '' }
}

/** A map key that identifies the service by peer and name. */
export function keyOf({ ServiceName, Peer }: PeeredServiceName): string {
  return `${Peer}/${ServiceName.Name}`
}

/** Returns the service with the defaults merged in, as it is registered in the catalog. */
export function mergedService(service: NodeService, defaults: CentralDefaults | undefined): NodeService {
  if (defaults === undefined) return service
  const { Mode: _mode, TransparentProxy, MutualTLSMode, AccessLogs, EnvoyExtensions: _replaced, ...own } = service.Proxy
  const Mode = service.Proxy.Mode || defaults.Mode
  const MeshGateway = { Mode: own.MeshGateway.Mode || defaults.MeshGateway.Mode }
  const extensions = (defaults.EnvoyExtensions ?? []).map(({ Name, Required, Arguments }) => ({
    Name,
    Required,
    Arguments,
    ConsulVersion: '',
    EnvoyVersion: '',
  }))
  const merged: ConnectProxyConfig = {
    ...own,
    Config: mergedMap(own.Config, defaults.ProxyConfig),
    Expose: mergedExpose(own.Expose, defaults.Expose),
    MeshGateway,
    Upstreams: mergedUpstreams(
      own.Upstreams,
      centralUpstreams(defaults),
      MeshGateway.Mode,
      // Adds centrally configured upstreams to sidecars only, because the catalog rejects a gateway that has upstreams.
      // Consul 1.16 agents do add them to gateways, and those registrations are rejected.
      Mode === TRANSPARENT && isSidecar(service),
    ),
    ...omitEmpty({
      Mode,
      TransparentProxy: fillEmpty(TransparentProxy, defaults.TransparentProxy),
      MutualTLSMode: MutualTLSMode || defaults.MutualTLSMode,
      AccessLogs: fillEmpty(AccessLogs, defaults.AccessLogs),
      EnvoyExtensions: extensions,
    }),
  }
  return { ...service, Proxy: merged }
}

function mergedExpose(own: ExposeConfig, defaults: ExposeConfig): ExposeConfig {
  return {
    Checks: own.Checks || defaults.Checks,
    Paths: isEmpty(own.Paths) ? (defaults.Paths ?? own.Paths) : own.Paths,
  }
}

/**
 * The central configuration of each upstream, from `UpstreamConfigs` (Consul 1.9 and later) or `UpstreamIDConfigs`
 * (1.8).
 */
function centralUpstreams({ UpstreamConfigs, UpstreamIDConfigs }: CentralDefaults): Map<string, UpstreamServiceConfig> {
  const configs = Array.isArray(UpstreamConfigs)
    ? UpstreamConfigs
    : (UpstreamIDConfigs ?? []).map(({ Upstream: { ID }, Config }) => ({
        Upstream: { ServiceName: { Name: ID }, Peer: '' },
        Config,
      }))
  return new Map(configs.map((one) => [keyOf(one.Upstream), one]))
}

/**
 * @param gateway the proxy's mesh gateway mode, which upstreams inherit if the server returns none for them (as 1.8
 *   servers do)
 * @param transparent the proxy has implicit upstreams, so centrally configured ones are added
 */
function mergedUpstreams(
  own: Upstream[] | null,
  central: ReadonlyMap<string, UpstreamServiceConfig>,
  gateway: string,
  transparent: boolean,
): Upstream[] | null {
  const merged = own?.map((upstream) => {
    if (!isServiceUpstream(upstream)) return upstream
    const centralConfig = central.get(keyOf(destinationOf(upstream)))
    const MeshGateway = { Mode: upstream.MeshGateway?.Mode || gatewayMode(centralConfig?.Config) || gateway }
    return { ...upstream, MeshGateway, Config: mergedUpstreamConfig(upstream, centralConfig?.Config) }
  })
  if (!transparent) return merged ?? null
  const known = new Set(own?.filter(isServiceUpstream).map((upstream) => keyOf(destinationOf(upstream))))
  const added = [...central].filter(([key]) => !known.has(key)).map(([, one]) => centralUpstream(one))
  return added.length === 0 ? (merged ?? null) : [...(merged ?? []), ...added]
}

/** The protocol of a peered service is determined by its own cluster, so the central one is not applied. */
function mergedUpstreamConfig(upstream: Upstream, defaults: UntypedMap | null | undefined): UntypedMap | null {
  if (defaults === undefined || defaults === null) return upstream.Config
  const { mesh_gateway: _movedToMeshGateway, ...merged } = mergedSettings(upstream.Config ?? {}, defaults)
  if (upstream.DestinationPeer) {
    delete merged.protocol
    if (upstream.Config?.protocol !== undefined) merged.protocol = upstream.Config.protocol
  }
  return isEmpty(merged) ? null : merged
}

/**
 * Merges the settings of an upstream, which have several spellings: `max_connections` in a registration is
 * `MaxConnections` in a config entry. The result has each setting once, in the registration's spelling.
 * @param isBlock in `limits` and `passive_health_check`, a zero is a value like any other
 */
function mergedSettings(own: UntypedMap, defaults: UntypedMap, isBlock = false): UntypedMap {
  const merged = { ...own }
  const spellings = new Map(Object.keys(own).map((key) => [settingName(key), key]))
  for (const [centralKey, value] of Object.entries(defaults)) {
    const key = spellings.get(settingName(centralKey)) ?? centralKey
    const before = merged[key]
    if (isBlock ? before === undefined || before === null : isEmpty(before)) merged[key] = value
    else if (isMap(value)) merged[key] = mergedBlock(before, value)
  }
  return merged
}

/** HCL writes a block as a list of one map. */
function mergedBlock(own: unknown, defaults: UntypedMap): unknown {
  if (Array.isArray(own) && own.length === 1) return [mergedBlock(own[0], defaults)]
  return isMap(own) ? mergedSettings(own, defaults, true) : own
}

/** The form in which the keys of a `Config` map are compared. */
export function settingName(key: string): string {
  return key.toLowerCase().replaceAll('_', '')
}

function centralUpstream({ Upstream, Config }: UpstreamServiceConfig): Upstream {
  return {
    DestinationType: '',
    DestinationNamespace: DEFAULT,
    DestinationPartition: DEFAULT,
    DestinationName: Upstream.ServiceName.Name,
    Datacenter: '',
    LocalBindAddress: '',
    LocalBindPort: 0,
    Config: isEmpty(Config) ? null : Config,
    MeshGateway: { Mode: gatewayMode(Config) },
    IngressHosts: null,
    ...omitEmpty({ DestinationPeer: Upstream.Peer }),
    CentrallyConfigured: true,
  }
}

function gatewayMode(config: UntypedMap | null | undefined): string {
  const given = config?.mesh_gateway
  const mode = isMap(given) ? (given.Mode ?? given.mode) : undefined
  return typeof mode === 'string' ? mode : ''
}

/** Fills the empty fields of `own` from `defaults`. */
function fillEmpty<T extends object>(own: T | undefined, defaults: T): T {
  return { ...defaults, ...omitEmpty(own ?? {}) }
}

/** Merges maps recursively. For lists and scalars, the value in `own` wins unless it is empty. */
function mergedMap(own: UntypedMap | null, defaults: UntypedMap | null): UntypedMap | null {
  if (defaults === null) return own
  const merged: UntypedMap = { ...own }
  for (const [key, value] of Object.entries(defaults)) {
    const before = merged[key]
    if (isEmpty(before)) merged[key] = value
    else if (isMap(before) && isMap(value)) merged[key] = mergedMap(before, value)
  }
  return merged
}

function isMap(value: unknown): value is UntypedMap {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function isEmpty(value: unknown): boolean {
  if (isMap(value)) return Object.keys(value).length === 0
  if (Array.isArray(value)) return value.length === 0
  return value === undefined || value === null || value === false || value === '' || value === 0 || value === 0n
}
