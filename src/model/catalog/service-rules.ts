/**
 * Validates service definitions. Rejects proxies without a destination or with conflicting upstreams, gateways with
 * proxy settings, and nested sidecars, and reports all errors together.
 *
 * Source: Consul's agent/structs, `NodeService.Validate`. Since 1.9 Consul also rejects native services without a port;
 * they are accepted here so that 1.8 definitions keep working.
 */
import { joinHostPort, PORT_MAX } from '../../base/net/host-port.ts'
import { countValues, freeFormError, LISTED_PROBLEMS_MAX, nameLengthError, rowSizeError } from '../request-limits.ts'
import type { ExposePath, NodeService, ServiceKind, Upstream } from './catalog.ts'
import { portsError, withDefaultPort } from './service-ports.ts'

const GATEWAYS = new Set<ServiceKind>(['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'])
const EXPOSE_PROTOCOLS = ['http', 'http2']
const DESTINATION_TYPES = new Set(['', 'service', 'prepared_query'])
const WILDCARD = '*'
const UPSTREAM_ADDRESS = '127.0.0.1'

/** An agent shows a service's proxy settings only for these kinds. Consul accepts any other string as a kind. */
export function isProxyOrGateway(kind: ServiceKind): boolean {
  return kind === 'connect-proxy' || GATEWAYS.has(kind)
}

/** What raises the limits of a service in the catalog. Each is asked only above its limit. */
export interface ServiceAllowance {
  freeFormMax(): number
  stored(): NodeService | undefined
}

/** @returns all validation errors in Consul's multierror format, or undefined */
export function serviceError(given: NodeService, allowance?: ServiceAllowance): string | undefined {
  const tooLarge = rowSizeError('Service', given, () => allowance?.stored(), declaredValues)
  if (tooLarge !== undefined) return formatMultiError([tooLarge])
  const errors = [
    nameLengthError('Service name', given.Service),
    nameLengthError('Service ID', given.ID),
    nameLengthError('Proxy.DestinationServiceName', given.Proxy.DestinationServiceName),
    nameLengthError('Proxy.MeshGateway.Mode', given.Proxy.MeshGateway.Mode),
    portsError(given),
    freeFormError(freeFormMaps(given), allowance?.freeFormMax),
  ].filter((error) => error !== undefined)
  const service = withDefaultPort(given)
  if (service.Kind === 'connect-proxy') validateProxy(service, errors)
  if (GATEWAYS.has(service.Kind)) validateGateway(service, errors)
  validateSidecar(service.Connect.SidecarService, errors)
  return errors.length === 0 ? undefined : formatMultiError(errors)
}

export function freeFormMaps({ Proxy: { Config, Upstreams, EnvoyExtensions }, Connect }: NodeService): unknown[] {
  return [
    Config,
    Connect.SidecarService,
    ...(Upstreams ?? []).map((each) => each.Config),
    ...(EnvoyExtensions ?? []).map((each) => each.Arguments),
  ]
}

const declaredValues = (service: NodeService) => countValues(service, new Set(freeFormMaps(service)))

function isReachable({ Port, SocketPath = '' }: NodeService): boolean {
  return Port !== 0 || SocketPath !== ''
}

/** Formats several errors as HashiCorp's go-multierror does. */
export function formatMultiError(errors: string[], describe = (error: string) => error): string {
  const head = errors.length === 1 ? '1 error occurred:' : `${errors.length} errors occurred:`
  return `${head}\n\t* ${errors.slice(0, LISTED_PROBLEMS_MAX).map(describe).join('\n\t* ')}\n\n`
}

function validateProxy(service: NodeService, errors: string[]): void {
  if (!isReachable(service)) errors.push('Port or SocketPath must be set for a connect-proxy')
  if (service.Proxy.DestinationServiceName.trim() === '') {
    errors.push('Proxy.DestinationServiceName must be non-empty for Connect proxy services')
  }
  if (service.Proxy.DestinationServiceName === WILDCARD) {
    errors.push('Proxy.DestinationServiceName must not be a wildcard for Connect proxy services')
  }
  if (service.Connect.Native) errors.push('A Proxy cannot also be Connect Native, only typical services')
  validateUpstreams(service.Proxy.Upstreams ?? [], errors)
  validateExposePaths(service.Proxy.Expose.Paths ?? [], errors)
}

function validateUpstreams(upstreams: Upstream[], errors: string[]): void {
  const destinations = new Set<string>()
  /** A number is a port of the default address. */
  const binds = new Set<string | number>()
  for (const upstream of upstreams) {
    const error = upstreamError(upstream)
    if (error !== undefined) {
      errors.push(error)
      continue
    }
    const destination = destinationKey(upstream)
    if (destinations.has(destination)) {
      errors.push(`upstreams cannot contain duplicates of ${describeDestination(upstream)}`)
      continue
    }
    destinations.add(destination)
    const { LocalBindAddress: host, LocalBindPort: port, LocalBindSocketPath: path } = upstream
    const bind = path || (host === '' || host === UPSTREAM_ADDRESS ? port : joinHostPort(host, port))
    if (binds.has(bind) && !upstream.CentrallyConfigured) {
      const address = typeof bind === 'number' ? joinHostPort(UPSTREAM_ADDRESS, bind) : bind
      errors.push(
        `upstreams cannot contain duplicates by local bind address and port or unix path; "${address}" is specified twice`,
      )
      continue
    }
    binds.add(bind)
  }
}

/** Most destinations have only a name, and building a key for each of thousands is slow. */
function destinationKey(upstream: Upstream): string {
  const { DestinationType, DestinationName, DestinationPartition, DestinationNamespace, DestinationPeer } = upstream
  const isQualified = DestinationPartition || DestinationNamespace || DestinationPeer || upstream.Datacenter
  return isQualified ? describeDestination(upstream) : `${DestinationType} ${DestinationName}`
}

function describeDestination(upstream: Upstream): string {
  return (
    `[type="${upstream.DestinationType}", name="${upstream.DestinationName}", partition="${upstream.DestinationPartition ?? ''}", ` +
    `namespace="${upstream.DestinationNamespace}", peer="${upstream.DestinationPeer ?? ''}", datacenter="${upstream.Datacenter}"]`
  )
}

function upstreamError(upstream: Upstream): string | undefined {
  if (!DESTINATION_TYPES.has(upstream.DestinationType)) {
    return `unknown upstream destination type: "${upstream.DestinationType}"`
  }
  if (upstream.DestinationName === '') return 'upstream destination name cannot be empty'
  if (upstream.CentrallyConfigured) return undefined
  if (upstream.DestinationName === WILDCARD) return 'upstream destination name cannot be a wildcard'
  if (upstream.DestinationPeer && upstream.Datacenter !== '') {
    return 'upstream cannot specify both destination peer and datacenter'
  }
  const [port, path] = [upstream.LocalBindPort !== 0, Boolean(upstream.LocalBindSocketPath)]
  if (!port && !path) return 'upstream local bind port or local socket path must be defined and nonzero'
  return port && path
    ? 'only one of upstream local bind port or local socket path can be defined and nonzero'
    : undefined
}

function validateExposePaths(paths: ExposePath[], errors: string[]): void {
  const listeners = new Set<number>()
  for (const path of paths) {
    if (path.Path === '') errors.push('expose.paths: empty path exposed')
    if (listeners.has(path.ListenerPort)) errors.push('expose.paths: duplicate listener ports exposed')
    listeners.add(path.ListenerPort)
    if (path.ListenerPort <= 0 || path.ListenerPort > PORT_MAX) {
      errors.push(`expose.paths: invalid listener port: ${path.ListenerPort}`)
    }
    const protocol = path.Protocol.toLowerCase()
    if (protocol !== '' && !EXPOSE_PROTOCOLS.includes(protocol)) {
      const allowed = EXPOSE_PROTOCOLS.join(' ')
      errors.push(`protocol '${protocol}' not supported for path: ${path.Path}, must be in: [${allowed}]`)
    }
  }
}

function validateGateway(service: NodeService, errors: string[]): void {
  const { Kind, Proxy: proxy } = service
  if (service.Port === 0 && Kind !== 'ingress-gateway' && Kind !== 'api-gateway')
    errors.push(`Port must be non-zero for a ${Kind}`)
  if (service.Connect.SidecarService !== null) errors.push(`A ${Kind} cannot have a sidecar service defined`)
  const set: [name: string, isSet: boolean][] = [
    ['DestinationServiceName', proxy.DestinationServiceName !== ''],
    ['DestinationServiceID', proxy.DestinationServiceID !== ''],
    ['LocalServiceAddress', proxy.LocalServiceAddress !== ''],
    ['LocalServicePort', proxy.LocalServicePort !== 0],
    ['LocalServiceSocketPath', Boolean(proxy.LocalServiceSocketPath)],
    ['Upstreams', (proxy.Upstreams?.length ?? 0) > 0],
  ]
  for (const [name, isSet] of set) {
    if (isSet) errors.push(`The Proxy.${name} configuration is invalid for a ${Kind}`)
  }
}

/** A sidecar is a nested service definition; only `ID` and `Connect.SidecarService` are validated here. */
function validateSidecar(sidecar: unknown, errors: string[]): void {
  if (!isObject(sidecar)) return
  if (typeof sidecar.ID === 'string' && sidecar.ID !== '') {
    errors.push('A SidecarService cannot specify an ID as this is managed by the agent')
  }
  if (isObject(sidecar.Connect) && isObject(sidecar.Connect.SidecarService)) {
    errors.push('A SidecarService cannot have a nested SidecarService')
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}

/**
 * A service as the filter of `/v1/agent/services` sees it: with the effective weights, and with `Proxy` only for
 * proxies and gateways.
 */
export function agentView(service: NodeService): object {
  const { Weights: weights } = service
  return {
    ...service,
    Weights: { Passing: Math.max(weights?.Passing ?? 1, 1), Warning: weights?.Warning ?? 1 },
    Proxy: isProxyOrGateway(service.Kind) ? service.Proxy : null,
    Connect: service.Connect.Native ? service.Connect : null,
  }
}
