/** Normalizes and validates gateway, route and exported-services entries. */

import { PORT_MAX } from '../../base/net/host-port.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import { countSet, findDuplicate, firstError, isDomainName, isHttpMethod, tlsError } from '../catalog/meta-rules.ts'
import type { ResourceReference } from './common.ts'
import type {
  ApiGateway,
  ExportedServices,
  HttpRoute,
  IngressGateway,
  IngressListener,
  IngressService,
  Sds,
  TcpRoute,
  TerminatingGateway,
} from './gateways.ts'
import { limitsError, passiveCheckError, prefixed } from './rules-proxy.ts'
import { RETRY_CONDITIONS } from './rules-routing.ts'

const WILDCARD = '*'
const PROTOCOLS = ['tcp', 'http', 'http2', 'grpc']

export function normalizedIngress(entry: IngressGateway): IngressGateway {
  const listener = (each: IngressListener) => ({ ...each, Protocol: (each.Protocol || 'tcp').toLowerCase() })
  return { ...entry, Listeners: entry.Listeners?.map(listener) ?? null }
}

/** Its services may list a million hosts in all, which take up to half a second. */
export function* ingressError({ TLS, Listeners }: IngressGateway): Slices<string | undefined> {
  const tls = tlsError(TLS.TLSMinVersion, TLS.TLSMaxVersion, TLS.CipherSuites)
  if (tls !== undefined) return tls
  const ports = new Set<number>()
  const slice = new SliceCounter()
  for (const listener of Listeners ?? []) {
    if (ports.has(listener.Port)) return `port ${listener.Port} declared on two listeners`
    ports.add(listener.Port)
    const error = yield* listenerError(listener, TLS, slice)
    if (error !== undefined) return error
  }
  return undefined
}

function* listenerError(
  listener: IngressListener,
  gatewayTls: IngressGateway['TLS'],
  slice: SliceCounter,
): Slices<string | undefined> {
  const { Port, Protocol, TLS, Services } = listener
  const where = `(listener on port ${Port})`
  if (!PROTOCOLS.includes(Protocol)) {
    return `protocol must be 'tcp', 'http', 'http2', or 'grpc'. '${Protocol}' is an unsupported protocol`
  }
  if (Services === null || Services.length === 0) return `No service declared for listener with port ${Port}`
  if (Protocol === 'tcp' && Services.length > 1) {
    return `Multiple services per listener are only supported for the protocols 'http', 'http2' and 'grpc' ${where}`
  }
  const tls = TLS === null ? undefined : tlsError(TLS.TLSMinVersion, TLS.TLSMaxVersion, TLS.CipherSuites)
  if (tls !== undefined) return tls
  const hosts = new Set<string>()
  for (const service of Services) {
    const error = ingressServiceError(service, Protocol, where) ?? sdsError(gatewayTls, listener, service, where)
    if (error !== undefined) return error
    if (slice.full(1 + (service.Hosts?.length ?? 0))) yield
    for (const host of service.Hosts ?? []) {
      if (hosts.has(host)) return `Hosts must be unique within a specific listener ${where}`
      hosts.add(host)
      const invalid = hostError(host, gatewayTls.Enabled)
      if (invalid !== undefined) return invalid
    }
  }
  return undefined
}

function ingressServiceError(service: IngressService, protocol: string, where: string): string | undefined {
  const { Name, Hosts } = service
  const count = Hosts?.length ?? 0
  if (protocol === 'tcp') {
    for (const name of ['RequestHeaders', 'ResponseHeaders'] as const) {
      const isSet = Object.values(service[name] ?? {}).some((each) => each !== null && Object.keys(each).length > 0)
      if (isSet) return `${name} of service "${Name}" are only valid for http, http2 and grpc protocols ${where}`
    }
    if (Name === WILDCARD) return `Wildcard service name is only valid for protocol = 'http' ${where}`
    if (count > 0) return `Associating hosts to a service is not supported for the ${protocol} protocol ${where}`
  }
  if (Name === '') return `Service name cannot be blank ${where}`
  if (Name === WILDCARD && count > 0) return `Associating hosts to a wildcard service is not supported ${where}`
  const check = passiveCheckError(service.PassiveHealthCheck)
  return check === undefined ? undefined : `PassiveHealthCheck.${check} ${where}`
}

/**
 * Validates the SDS (Envoy secret discovery service) settings of gateway, listener and service. A setting that a
 * service or listener omits must be set by the enclosing listener or gateway.
 */
function sdsError(
  { SDS: gateway }: IngressGateway['TLS'],
  { TLS }: IngressListener,
  service: IngressService,
  where: string,
): string | undefined {
  const listener = TLS?.SDS ?? null
  const cluster = listener?.ClusterName || gateway?.ClusterName
  if (gateway?.CertResource && !gateway.ClusterName) return 'TLS.SDS.ClusterName is required if CertResource is set'
  if ((gateway?.ClusterName && !gateway.CertResource) || listener?.ClusterName) {
    if (!listener?.CertResource) return `TLS.SDS.CertResource is required if ClusterName is set ${where}`
  }
  if (listener?.CertResource && !cluster) return `TLS.SDS.ClusterName is required if CertResource is set ${where}`
  const own = service.TLS?.SDS ?? null
  if (!own?.CertResource) return undefined
  const what = `service "${service.Name}" ${where}`
  if ((service.Hosts ?? []).length === 0) return `TLS.SDS.CertResource needs at least one item in Hosts: ${what}`
  return own.ClusterName || cluster ? undefined : `TLS.SDS.ClusterName is required if CertResource is set: ${what}`
}

function hostError(host: string, tls: boolean): string | undefined {
  if (host === WILDCARD) {
    if (!tls) return undefined
    return "Host '*' is not allowed when TLS is enabled, all hosts must be valid DNS records to add as a DNSSAN"
  }
  if (!isDomainName(host)) return `Host "${host}" must be a valid DNS hostname`
  return hasInnerWildcard(host)
    ? `Host "${host}" is not valid, a wildcard specifier is only allowed as the leftmost label`
    : undefined
}

function hasInnerWildcard(host: string): boolean {
  return host.includes(WILDCARD, host.startsWith('*.') ? 2 : 0)
}

export function terminatingGatewayError({ Services }: TerminatingGateway): string | undefined {
  const seen = new Set<string>()
  for (const { Name, CAFile, CertFile, KeyFile } of Services ?? []) {
    if (Name === '') return 'Service name cannot be blank.'
    if (seen.has(Name)) return `Service "${Name}" was specified more than once within a namespace`
    seen.add(Name)
    if ((CertFile !== '' || KeyFile !== '') && countSet(CAFile, CertFile, KeyFile) < 3) {
      return `Service "${Name}" must have a CertFile, CAFile, and KeyFile specified for TLS origination`
    }
  }
  return undefined
}

export function normalizedApiGateway(entry: ApiGateway): ApiGateway {
  const certificate = (each: ResourceReference) => ({ ...each, Kind: each.Kind || 'inline-certificate' })
  return {
    ...entry,
    Listeners:
      entry.Listeners?.map((each) => ({
        ...each,
        Protocol: each.Protocol.toLowerCase(),
        TLS: { ...each.TLS, Certificates: each.TLS.Certificates?.map(certificate) ?? null },
      })) ?? null,
  }
}

const CERTIFICATE_KINDS = ['inline-certificate', 'file-system-certificate']

/** A listener's settings override the gateway's one by one. */
function apiSdsError(own: Sds | null | undefined, gateway?: Sds | null): string | undefined {
  if (own?.ClusterName && !own.CertResource && !gateway?.CertResource)
    return 'TLS.SDS.CertResource is required if ClusterName is set'
  const lacksCluster = own?.CertResource && !own.ClusterName && !gateway?.ClusterName
  return lacksCluster ? 'TLS.SDS.ClusterName is required if CertResource is set' : undefined
}

/** Its `ClusterName` may be that of the listener, which is in another entry. */
export function routedServiceError({ TLS, Limits }: NonNullable<TcpRoute['Services']>[number]): string | undefined {
  if (TLS?.SDS?.ClusterName && !TLS.SDS.CertResource) return '.TLS.SDS.CertResource is required if ClusterName is set'
  return prefixed('.Limits.', limitsError(Limits))
}

const LISTENER_LABEL = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/

export function apiGatewayError({ Listeners, TLS: common, Defaults }: ApiGateway): string | undefined {
  const listeners = Listeners ?? []
  if (listeners.length === 0) return 'api gateway must have at least one listener'
  const commonError =
    (common && tlsError(common.TLSMinVersion, common.TLSMaxVersion, common.CipherSuites)) ??
    // A cluster alone is the default for listeners and routes.
    (common?.SDS?.CertResource ? apiSdsError(common.SDS) : undefined) ??
    prefixed('Defaults.', limitsError(Defaults))
  if (commonError !== undefined) return commonError
  const duplicate = findDuplicate(listeners.map(({ Name }) => Name))
  if (duplicate !== undefined) return `found multiple listeners with the name "${duplicate}"`
  const firstOnPort = new Map(listeners.toReversed().map((listener) => [listener.Port, listener]))
  for (const one of listeners) {
    const other = firstOnPort.get(one.Port)!
    if (other.Hostname !== one.Hostname || other.Protocol !== one.Protocol) {
      return `listeners "${other.Name}" and "${one.Name}" share port ${one.Port}, so their Hostname and Protocol must agree`
    }
  }
  return firstError(listeners, 'Listeners', ({ Name, Hostname, Port, Protocol, TLS }) => {
    if (!Name.split('.').every((label) => LISTENER_LABEL.test(label)))
      return `: the name "${Name}" is invalid: lower case letters, digits, dashes and dots`
    if (!PROTOCOLS.includes(Protocol))
      return `: unsupported listener protocol "${Protocol}", only ${PROTOCOLS.join(', ')}`
    if (Protocol === 'tcp' && Hostname !== '') return ': Hostname is not supported for the protocol tcp'
    if (Port < 1 || Port > PORT_MAX) return `: listener port ${Port} not in the range 1-65535`
    if (hasInnerWildcard(Hostname)) return `: host "${Hostname}": a wildcard is only allowed as the left-most label`
    for (const { Kind, Name: name } of TLS.Certificates ?? []) {
      if (!CERTIFICATE_KINDS.includes(Kind))
        return `: unsupported certificate kind: "${Kind}", must be 'inline-certificate' or 'file-system-certificate'`
      if (name === '') return ': certificate reference must have a name'
    }
    if (TLS.SDS?.CertResource && TLS.Certificates?.length)
      return ': TLS.SDS and TLS.Certificates are mutually exclusive'
    return prefixed(
      ': ',
      tlsError(TLS.MinVersion, TLS.MaxVersion, TLS.CipherSuites) ?? apiSdsError(TLS.SDS, common?.SDS),
    )
  })
}

export function withParentKinds(parents: ResourceReference[] | null): ResourceReference[] | null {
  return parents?.map((each) => ({ ...each, Kind: each.Kind || 'api-gateway' })) ?? null
}

export function parentsError(parents: ResourceReference[] | null): string | undefined {
  const invalid = parents?.find(({ Kind }) => Kind !== 'api-gateway')
  if (invalid !== undefined) return `unsupported parent kind: "${invalid.Kind}", must be 'api-gateway'`
  const duplicate = findDuplicate((parents ?? []).map(({ Name, SectionName }) => `${Name}/${SectionName}`))
  return duplicate === undefined ? undefined : `route parents must be unique: ${duplicate}`
}

type Rule = NonNullable<HttpRoute['Rules']>[number]
type Match = NonNullable<Rule['Matches']>[number]

/**
 * The Go client sends 0 for an omitted weight, so a 0 is kept only in a rule that has a positive weight too.
 * @param keepsZeroWeights keeps it in every rule
 */
export function normalizedHttpRoute(entry: HttpRoute, keepsZeroWeights: boolean): HttpRoute {
  function weighted(services: NonNullable<Rule['Services']>) {
    const keepsZero = keepsZeroWeights || services.some(({ Weight }) => Weight > 0)
    return services.map((each) => ({ ...each, Weight: each.Weight === 0 && keepsZero ? 0 : Math.max(1, each.Weight) }))
  }
  const match = (each: Match): Match => ({
    ...each,
    Method: each.Method.toUpperCase(),
    Path: each.Path.Match === '' ? { ...each.Path, Match: 'prefix', Value: '/' } : each.Path,
  })
  const rule = (each: Rule): Rule => ({
    ...each,
    Matches: each.Matches?.map(match) ?? null,
    Services: each.Services ? weighted(each.Services) : null,
  })
  return { ...entry, Parents: withParentKinds(entry.Parents), Rules: entry.Rules?.map(rule) ?? null }
}

export function httpRouteError({ Hostnames, Parents, Rules }: HttpRoute): string | undefined {
  for (const host of Hostnames ?? []) {
    if (!isDomainName(host)) return `host "${host}" must be a valid DNS hostname`
    if (host.includes(WILDCARD)) return `host "${host}" must not be a wildcard`
  }
  return parentsError(Parents) ?? firstError(Rules, 'Rules', ruleError)
}

function ruleError({ Matches, Filters, Services }: Rule): string | undefined {
  return (
    firstError(Matches, '.Matches', matchError) ??
    filtersError(Filters) ??
    firstError(Services, '.Services', (service) => filtersError(service.Filters) ?? routedServiceError(service))
  )
}

function filtersError({ RetryFilter, TimeoutFilter }: Rule['Filters']): string | undefined {
  const unknown = RetryFilter?.RetryOn?.find((condition) => !RETRY_CONDITIONS.has(condition))
  if (unknown !== undefined) return `.Filters.RetryFilter contains an invalid retry condition: "${unknown}"`
  const isNegative = TimeoutFilter && Math.min(TimeoutFilter.RequestTimeout, TimeoutFilter.IdleTimeout) < 0
  return isNegative ? '.Filters.TimeoutFilter: a timeout cannot be negative' : undefined
}

export const PATH_MATCHES = ['exact', 'prefix', 'regex']
export const QUERY_MATCHES = ['exact', 'present', 'regex']
export const HEADER_MATCHES = [...QUERY_MATCHES, 'prefix', 'suffix']

function matchError({ Headers, Method, Path, Query }: Match): string | undefined {
  if (Method !== '' && !isHttpMethod(Method)) return `.Method: invalid method "${Method}"`
  const named = (kinds: readonly string[]) => (each: { Match: string; Name: string }) => {
    if (each.Name === '') return ': missing required Name field'
    return kinds.includes(each.Match) ? undefined : `: Match should be one of ${kinds.join(', ')}`
  }
  const error =
    firstError(Query, '.Query', named(QUERY_MATCHES)) ?? firstError(Headers, '.Headers', named(HEADER_MATCHES))
  if (error !== undefined) return error
  if (!PATH_MATCHES.includes(Path.Match)) return '.Path: Match should be one of exact, prefix, regex'
  if (Path.Match !== 'regex' && !Path.Value.startsWith('/')) return `.Path: "${Path.Value}" doesn't start with '/'`
  return undefined
}

export function exportedServicesError({ Name, Services }: ExportedServices): string | undefined {
  if (Name !== 'default') return 'exported-services Name must be "default"'
  return firstError(Services, 'Services', (service) => {
    if (service.Name === '') return ': service name cannot be empty'
    if (service.Namespace === WILDCARD && service.Name !== WILDCARD) {
      return ': service name must be wildcard if namespace is wildcard'
    }
    if ((service.Consumers ?? []).length === 0) return ': must have at least one consumer'
    return firstError(service.Consumers, '.Consumers', ({ Partition, Peer, SamenessGroup }) => {
      if (SamenessGroup !== '') return ': sameness-groups are an enterprise-only feature'
      if (countSet(Partition, Peer) > 1) return ': must define at most one of Peer and Partition'
      return Peer === WILDCARD ? ': exporting to all peers (wildcard) is not supported' : undefined
    })
  })
}
