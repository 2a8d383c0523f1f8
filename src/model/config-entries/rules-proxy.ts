/** What service-defaults, proxy-defaults and mesh may say by themselves. */

import { allOf, firstFault, isDomainName, repeated, tlsFault } from '../meta-rules.ts'
import type { EnvoyExtension, PassiveHealthCheck } from './common.ts'
import type { Mesh, ProxyDefaults, ServiceDefaults, UpstreamConfig } from './proxy.ts'

const WILDCARD = '*'
const PORT_MAX = 65535
const PERCENT_MAX = 100
const BALANCES = ['', 'exact_balance']
const MUTUAL_TLS_MODES = ['', 'strict', 'permissive']
const EXTENSIONS = [
  'builtin/aws/lambda',
  'builtin/ext-authz',
  'builtin/lua',
  'builtin/property-override',
  'builtin/wasm',
]

type Upstreams = NonNullable<ServiceDefaults['UpstreamConfig']>

export function normalizedUpstreams({ Overrides, Defaults }: Upstreams): Upstreams {
  const normalized = (each: UpstreamConfig): UpstreamConfig => ({
    ...each,
    Protocol: each.Protocol.toLowerCase(),
    ConnectTimeoutMs: Math.max(0, each.ConnectTimeoutMs),
  })
  return { Overrides: Overrides?.map(normalized) ?? null, Defaults: Defaults && normalized(Defaults) }
}

export function serviceDefaultsFault(entry: ServiceDefaults): string | undefined {
  const { UpstreamConfig: upstreams, Destination } = entry
  const faults: (string | undefined)[] = [balanceFault('BalanceInboundConnections', entry.BalanceInboundConnections)]
  if (upstreams !== null && Destination !== null) {
    faults.push('UpstreamConfig and Destination are mutually exclusive for service defaults')
  }
  if (upstreams !== null) {
    faults.push(
      firstFault(upstreams.Overrides, 'UpstreamConfig.Overrides', (each) => {
        if (each.Name === '') return ': Name is required'
        if (each.Name === WILDCARD) return ': Wildcard name is not supported'
        return prefixed(': ', upstreamFault(each))
      }),
    )
    const { Defaults } = upstreams
    if (Defaults !== null) {
      const fault = Defaults.Name === '' ? upstreamFault(Defaults) : 'Name must be empty'
      faults.push(prefixed('UpstreamConfig.Defaults: ', fault))
    }
  }
  if (Destination !== null) for (const fault of destinationFaults(Destination)) faults.push(fault)
  faults.push(extensionsFault(entry.EnvoyExtensions), mutualTlsFault(entry.MutualTLSMode))
  return allOf(faults.filter((fault) => fault !== undefined))
}

function prefixed(prefix: string, fault: string | undefined): string | undefined {
  return fault === undefined ? undefined : `${prefix}${fault}`
}

function upstreamFault({ PassiveHealthCheck: check, Limits, BalanceOutboundConnections }: UpstreamConfig) {
  for (const [name, limit] of Object.entries(Limits ?? {})) {
    if (typeof limit === 'number' && limit < 0) return `Limits.${name} cannot be negative`
  }
  return (
    prefixed('PassiveHealthCheck.', passiveCheckFault(check)) ??
    balanceFault('BalanceOutboundConnections', BalanceOutboundConnections)
  )
}

export function passiveCheckFault(check: PassiveHealthCheck | null): string | undefined {
  if (check === null) return undefined
  if (check.Interval < 0) return 'Interval cannot be negative'
  if ((check.BaseEjectionTime ?? 0) < 0) return 'BaseEjectionTime cannot be negative'
  for (const name of ['EnforcingConsecutive5xx', 'MaxEjectionPercent'] as const) {
    if ((check[name] ?? 0) > PERCENT_MAX) return `${name} must be a percentage between 0 and ${PERCENT_MAX}`
  }
  return undefined
}

function balanceFault(name: string, value: string): string | undefined {
  return BALANCES.includes(value) ? undefined : `invalid value for ${name}: ${value}`
}

function destinationFaults({ Addresses, Port }: NonNullable<ServiceDefaults['Destination']>): string[] {
  const faults: string[] = []
  const addresses = Addresses ?? []
  if (addresses.length === 0) faults.push('Destination must contain at least one valid address')
  const twice = repeated(addresses)
  if (twice !== undefined) faults.push(`Duplicate address '${twice}' is not allowed`)
  for (const address of new Set(addresses)) {
    // Which an IP address is too, by these rules.
    if (isDomainName(address) && !address.includes('*')) continue
    faults.push(`Destination address '${address}' is neither an IP address nor a host's name`)
  }
  if (Port < 1 || Port > PORT_MAX) faults.push(`Invalid Port number ${Port}`)
  return faults
}

function extensionsFault(extensions: readonly EnvoyExtension[] | null): string | undefined {
  return firstFault(extensions, 'invalid EnvoyExtensions', ({ Name }) => {
    if (Name === '') return ': Name is required'
    return EXTENSIONS.includes(Name) ? undefined : `[${Name}]: name "${Name}" is not a built-in extension`
  })
}

function mutualTlsFault(mode: string): string | undefined {
  return MUTUAL_TLS_MODES.includes(mode) ? undefined : `Invalid MutualTLSMode "${mode}": it is "strict" or "permissive"`
}

/** Envoy's own sockets must have short paths. */
const SOCKET_FOLDER_MAX = 70

export function proxyDefaultsFault(entry: ProxyDefaults): string | undefined {
  const logs = accessLogsFault(entry.AccessLogs)
  if (logs !== undefined) return logs
  const folder = entry.Config?.envoy_hcp_metrics_bind_socket_dir
  if (typeof folder === 'string' && folder.length > SOCKET_FOLDER_MAX) {
    return `Config: envoy_hcp_metrics_bind_socket_dir length ${folder.length} exceeds max ${SOCKET_FOLDER_MAX}`
  }
  const extensions = extensionsFault(entry.EnvoyExtensions)
  if (extensions !== undefined) return extensions
  if (!['', 'sequential', 'order-by-locality'].includes(entry.FailoverPolicy?.Mode ?? '')) {
    return "FailoverPolicy.Mode must be 'sequential' or 'order-by-locality'"
  }
  if ((entry.PrioritizeByLocality?.Mode ?? '') !== '') return 'PrioritizeByLocality requires Consul Enterprise'
  return mutualTlsFault(entry.MutualTLSMode)
}

function accessLogsFault({ Type, Path, JSONFormat, TextFormat }: ProxyDefaults['AccessLogs']): string | undefined {
  if (!['', 'stderr', 'stdout', 'file'].includes(Type)) return `invalid access log type: ${Type}`
  if (Type === 'file' && Path === '') return 'AccessLogs.Path must be set when Type is "file"'
  if (Type !== 'file' && Path !== '') return 'AccessLogs.Path is only valid when Type is "file"'
  if (JSONFormat !== '' && TextFormat !== '') return 'AccessLogs cannot have both a JSONFormat and a TextFormat'
  if (JSONFormat === '') return undefined
  try {
    JSON.parse(JSONFormat)
    return undefined
  } catch {
    return 'AccessLogs.JSONFormat is no JSON'
  }
}

export function meshFault({ TLS }: Mesh): string | undefined {
  for (const name of ['Incoming', 'Outgoing'] as const) {
    const way = TLS?.[name] ?? null
    const fault = way === null ? undefined : tlsFault(way.TLSMinVersion, way.TLSMaxVersion, way.CipherSuites)
    if (fault !== undefined) return `TLS.${name}: ${fault}`
  }
  return undefined
}
