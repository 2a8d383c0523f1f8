/**
 * What a proxy or gateway takes over from the cluster's configuration entries: which question asks for it, and how the
 * answer is laid under what was registered. Whoever registers has the last word; only what was left empty is filled.
 * Sources: Consul's agent/configentry/merge_service_config.go and agent/service_manager.go, which merge maps as
 * github.com/imdario/mergo does.
 */
import type { ConnectProxyConfig, ExposeConfig, NodeService, Upstream } from '../catalog.ts'
import { omitEmpty } from '../omit-empty.ts'
import type {
  PeeredServiceName,
  ServiceConfigRequest,
  ServiceConfigResponse,
  UntypedMap,
  UpstreamServiceConfig,
} from './config-entry.ts'

/** Of an answer, what is used. */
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

export type CentralQuestion = Pick<
  ServiceConfigRequest,
  'Name' | 'Datacenter' | 'Token' | 'MeshGateway' | 'Mode' | 'UpstreamServiceNames' | 'UpstreamIDs'
>

/** Real servers name the upstreams in another order each time. */
export function usedDefaults(answer: CentralDefaults): CentralDefaults {
  const { ProxyConfig, UpstreamConfigs, UpstreamIDConfigs, MeshGateway, Expose } = answer
  const { Mode, TransparentProxy, MutualTLSMode, AccessLogs, EnvoyExtensions } = answer
  return {
    ...{ ProxyConfig, UpstreamIDConfigs, MeshGateway, Expose },
    ...{ Mode, TransparentProxy, MutualTLSMode, AccessLogs, EnvoyExtensions },
    UpstreamConfigs: Array.isArray(UpstreamConfigs)
      ? [...UpstreamConfigs].sort((a, b) => (keyOf(a.Upstream) < keyOf(b.Upstream) ? -1 : 1))
      : null,
  }
}

const GATEWAYS: ReadonlySet<string> = new Set(['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'])
const TRANSPARENT = 'transparent'
/** Namespace and partition of all that is in neither. */
const DEFAULT = 'default'

/** Other services have nothing that could be set for all. */
export function isCentral(service: NodeService): boolean {
  return isSidecar(service) || GATEWAYS.has(service.Kind)
}

function isSidecar(service: NodeService): boolean {
  const { DestinationServiceID, DestinationServiceName } = service.Proxy
  return service.Kind === 'connect-proxy' && (DestinationServiceID !== '' || DestinationServiceName !== '')
}

/**
 * A sidecar is asked for by the name of the service that it stands for. Its upstreams are named twice: servers of 1.8 know
 * only `UpstreamIDs`, and later ones pass over those.
 */
export function centralQuestion(service: NodeService, token: string, datacenter: string): CentralQuestion {
  const { MeshGateway, Mode, Upstreams, DestinationServiceName } = service.Proxy
  const asked: CentralQuestion = { Name: service.Service, Datacenter: datacenter, Token: token }
  if (MeshGateway.Mode !== '') asked.MeshGateway = MeshGateway
  if (Mode) asked.Mode = Mode
  if (!isSidecar(service)) return asked
  asked.Name = DestinationServiceName
  const destinations = (Upstreams ?? []).filter(isServiceUpstream).map(destinationOf)
  if (destinations.length > 0) asked.UpstreamServiceNames = destinations
  const local = destinations.filter(({ Peer }) => Peer === '')
  if (local.length > 0) asked.UpstreamIDs = local.map(({ ServiceName }) => ({ ID: ServiceName.Name }))
  return asked
}

function isServiceUpstream({ DestinationType }: Upstream): boolean {
  return DestinationType === '' || DestinationType === 'service'
}

function destinationOf({ DestinationName, DestinationPeer }: Upstream): PeeredServiceName {
  return { ServiceName: { Name: DestinationName }, Peer: DestinationPeer ?? '' }
}

/** The same for equal names. */
export function keyOf({ ServiceName, Peer }: PeeredServiceName): string {
  return `${Peer}/${ServiceName.Name}`
}

/** The service as the catalog shall know it. */
export function mergedService(service: NodeService, defaults: CentralDefaults | undefined): NodeService {
  if (defaults === undefined) return service
  const { Mode: _mode, TransparentProxy, MutualTLSMode, AccessLogs, EnvoyExtensions: _replaced, ...own } = service.Proxy
  const Mode = service.Proxy.Mode || defaults.Mode
  const MeshGateway = { Mode: own.MeshGateway.Mode || defaults.MeshGateway.Mode }
  const extensions = (defaults.EnvoyExtensions ?? []).map(({ Name, Required, Arguments }) => ({
    ...{ Name, Required, Arguments },
    ...{ ConsulVersion: '', EnvoyVersion: '' },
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
      // Gateways have no upstreams: the catalog refuses those that do, and so what agents of Consul 1.16 make of them.
      Mode === TRANSPARENT && isSidecar(service),
    ),
    ...omitEmpty({
      Mode,
      TransparentProxy: filled(TransparentProxy, defaults.TransparentProxy),
      MutualTLSMode: MutualTLSMode || defaults.MutualTLSMode,
      AccessLogs: filled(AccessLogs, defaults.AccessLogs),
      EnvoyExtensions: extensions,
    }),
  }
  return { ...service, Proxy: merged }
}

function mergedExpose(own: ExposeConfig, under: ExposeConfig): ExposeConfig {
  return {
    Checks: own.Checks || under.Checks,
    Paths: isEmpty(own.Paths) ? (under.Paths ?? own.Paths) : own.Paths,
  }
}

/** What is said of each upstream, in whichever form the server answered. */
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
 * @param gateway mode of the proxy, which upstreams take over where the server says nothing of theirs, as those of 1.8 do
 * @param transparent the proxy has upstreams that nobody registered: those that have a configuration are added
 */
function mergedUpstreams(
  own: Upstream[] | null,
  central: ReadonlyMap<string, UpstreamServiceConfig>,
  gateway: string,
  transparent: boolean,
): Upstream[] | null {
  const merged = own?.map((upstream) => {
    if (!isServiceUpstream(upstream)) return upstream
    const said = central.get(keyOf(destinationOf(upstream)))
    const MeshGateway = { Mode: upstream.MeshGateway?.Mode || gatewayMode(said?.Config) || gateway }
    return { ...upstream, MeshGateway, Config: mergedUpstreamConfig(upstream, said?.Config) }
  })
  if (!transparent) return merged ?? null
  const known = new Set(own?.filter(isServiceUpstream).map((upstream) => keyOf(destinationOf(upstream))))
  const added = [...central].filter(([key]) => !known.has(key)).map(([, one]) => centralUpstream(one))
  return added.length === 0 ? (merged ?? null) : [...(merged ?? []), ...added]
}

/** How a peered service wants to be called, its own cluster says. */
function mergedUpstreamConfig(upstream: Upstream, under: UntypedMap | null | undefined): UntypedMap | null {
  if (under === undefined || under === null) return upstream.Config
  const { mesh_gateway: _inItsOwnField, ...merged } = mergedMap(upstream.Config, under) ?? {}
  if (upstream.DestinationPeer) {
    delete merged.protocol
    if (upstream.Config?.protocol !== undefined) merged.protocol = upstream.Config.protocol
  }
  return isEmpty(merged) ? null : merged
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

/** Field by field. */
function filled<T extends object>(own: T | undefined, under: T): T {
  return { ...under, ...omitEmpty(own ?? {}) }
}

/** Maps are merged at every depth; of lists, and of all else, the first that is not empty stays. */
function mergedMap(own: UntypedMap | null, under: UntypedMap | null): UntypedMap | null {
  if (under === null) return own
  const merged: UntypedMap = { ...own }
  for (const [key, value] of Object.entries(under)) {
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
