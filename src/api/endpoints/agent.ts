/** The agent API: the local agent's configuration, members, services and checks. */

import type { Millis } from '../../base/text/units.ts'
import type { AclDenials } from '../../model/acl/denials.ts'
import type { NodeService, ServiceAddress, Weights } from '../../model/catalog/catalog.ts'
import type { CheckSettings } from '../../model/catalog/check-settings.ts'
import type { ConditionalTagState } from '../../model/catalog/conditional-tag-state.ts'
import type { DnsExplainedType, DnsExplanation } from '../../model/catalog/dns-explanation.ts'
import type { CheckStatus, HealthCheck } from '../../model/catalog/health.ts'
import type { ServiceSettings } from '../../model/catalog/service.ts'
import type { CertificateReport } from '../../model/cluster/certificates.ts'
import type { Diagnostics } from '../../model/cluster/diagnostics.ts'
import { RESTART_CHECK_MS, RESTART_PATH, RESTART_TIMEOUT_MS, type RestartStatus } from '../../model/cluster/restart.ts'
import type { TopReport } from '../../model/cluster/top.ts'
import type { Covers } from '../../model/field-tables.ts'
import type { ConnectProxyConfig, Upstream } from '../../model/mesh/proxy.ts'
import { bodyText, type Caller, decodeJson, escapePath, expectOk, type RequestOptions } from '../transport/client.ts'
import { type TopOptions, topParameters } from './top.ts'

/** A member of the gossip pool. */
export interface AgentMember {
  Name: string
  Addr: string
  Port: number
  Tags: Record<string, string>
  /** Serf status: 0 none, 1 alive, 2 leaving, 3 left, 4 failed. */
  Status: number
  ProtocolMin: number
  ProtocolMax: number
  ProtocolCur: number
  DelegateMin: number
  DelegateMax: number
  DelegateCur: number
}

/** A check registration. Set exactly one check type. Durations are Go duration strings. */
export interface CheckDefinition {
  CheckID?: string
  Name?: string
  Notes?: string
  Status?: CheckStatus
  TTL?: string
  HTTP?: string
  Method?: string
  Header?: Record<string, string[]>
  Body?: string
  DisableRedirects?: boolean
  TLSServerName?: string
  TLSSkipVerify?: boolean
  TCP?: string
  TCPUseTLS?: boolean
  UDP?: string
  H2PING?: string
  /** Default: true. */
  H2PingUseTLS?: boolean
  GRPC?: string
  GRPCUseTLS?: boolean
  Args?: string[]
  DockerContainerID?: string
  Shell?: string
  AliasNode?: string
  AliasService?: string
  Interval?: string
  Timeout?: string
  SuccessBeforePassing?: number
  FailuresBeforeCritical?: number
  DeregisterCriticalServiceAfter?: string
}

/** A tag that the instance has only while a probe passes. The probe is defined like a check with an interval. */
export interface ConditionalTagDefinition
  extends Omit<
    CheckDefinition,
    'CheckID' | 'Name' | 'Notes' | 'Status' | 'TTL' | 'AliasNode' | 'AliasService' | 'DeregisterCriticalServiceAfter'
  > {
  Tag: string
}

export interface ProxyDefinition {
  DestinationServiceName?: string
  DestinationServiceID?: string
  LocalServiceAddress?: string
  LocalServicePort?: number
  Config?: Record<string, unknown>
  Upstreams?: {
    DestinationName: string
    DestinationType?: 'service' | 'prepared_query'
    Datacenter?: string
    LocalBindAddress?: string
    LocalBindPort: number
    Config?: Record<string, unknown>
  }[]
}

export interface ServiceDefinition {
  /** Defaults to the name. */
  ID?: string
  Name: string
  Kind?: string
  Tags?: string[]
  /** A Proconsul extension. If it is omitted, a registered service keeps those that it has; `[]` removes them. */
  ConditionalTags?: ConditionalTagDefinition[]
  Port?: number
  /** Named ports, instead of `Port`. Exactly one is the default. */
  Ports?: { Name: string; Port: number; Default?: boolean }[]
  Address?: string
  /** Path of a Unix socket, instead of address and port. */
  SocketPath?: string
  TaggedAddresses?: Record<string, ServiceAddress>
  Meta?: Record<string, string>
  Weights?: Weights
  EnableTagOverride?: boolean
  /** Defaults to the agent's `locality`. */
  Locality?: { Region?: string; Zone?: string }
  /** Service mesh settings: native integration, or a sidecar proxy that is defined like a service. */
  Connect?: { Native?: boolean; SidecarService?: Partial<ServiceDefinition> }
  /** For proxies: the destination service and its upstreams. */
  Proxy?: ProxyDefinition
  Check?: CheckDefinition
  Checks?: CheckDefinition[]
}

// Compile-time check: a new field of a struct in src/model must be added to the definitions above, or be listed here as
// not exposed.
true satisfies Covers<ServiceSettings, keyof ServiceDefinition | 'Service'>
true satisfies Covers<
  ConnectProxyConfig,
  | keyof ProxyDefinition
  | 'MeshGateway'
  | 'Expose'
  | 'Mode'
  | 'MutualTLSMode'
  | 'TransparentProxy'
  | 'LocalServiceSocketPath'
  | 'EnvoyExtensions'
  | 'AccessLogs'
>
true satisfies Covers<
  Upstream,
  | keyof NonNullable<ProxyDefinition['Upstreams']>[number]
  | 'DestinationNamespace'
  | 'DestinationPartition'
  | 'DestinationPeer'
  | 'LocalBindSocketPath'
  | 'LocalBindSocketMode'
  | 'MeshGateway'
  | 'IngressHosts'
  | 'CentrallyConfigured'
>
true satisfies Covers<
  CheckSettings,
  keyof CheckDefinition | 'ScriptArgs' | 'OutputMaxSize' | 'FailuresBeforeWarning' | 'OSService'
>

/** A service as the agent stores it, without the catalog's indexes. */
export type AgentService = Omit<NodeService, 'CreateIndex' | 'ModifyIndex'> & { ContentHash: string }

export interface AgentHealth {
  /** "" if there is no such service. */
  status: CheckStatus | 'maintenance' | ''
  services: { AggregatedStatus: string; Service: NodeService | null; Checks: HealthCheck[] | null }[]
}

export interface MetricSummary {
  Name: string
  Count: number
  Rate: number
  Sum: number
  Min: number
  Max: number
  Mean: number
  Stddev: number
  Labels: Record<string, string>
}

export interface AgentVersion {
  SHA: string
  BuildDate: string
  HumanVersion: string
  FIPS: string
}

export interface AgentMetrics {
  Timestamp: string
  Gauges: { Name: string; Value: number; Labels: Record<string, string> }[]
  Points: { Name: string; Points: number[] }[]
  Counters: MetricSummary[]
  Samples: MetricSummary[]
}

export type ProfileKind = 'profile' | 'heap' | 'allocs' | 'goroutine' | 'trace' | 'block' | 'mutex' | 'threadcreate'

interface OwnNodeOptions extends RequestOptions {
  /** Another agent, as behind a load balancer, refuses the request. Consul's agents ignore it. */
  ifNode?: string
}

/**
 * The token names since Consul 1.4.3; agents still accept the older ones. `agent_master` is the pre-1.11 name of
 * `agent_recovery`.
 */
export type AgentTokenKind =
  'default' | 'agent' | 'agent_recovery' | 'agent_master' | 'replication' | 'config_file_service_registration' | 'dns'

export interface Agent {
  /** The agent's configuration, statistics and member information, by section. */
  self(options?: RequestOptions): Promise<Record<string, Record<string, unknown>>>
  /** @param options `segment`: one network segment, or `_all`. `filter`: a filter expression */
  members(options?: RequestOptions & { wan?: boolean; segment?: string; filter?: string }): Promise<AgentMember[]>
  services(options?: RequestOptions): Promise<Record<string, NodeService>>
  /** One local service with its content hash; null if it does not exist. With `hash`, blocks until the hash changes. */
  service(id: string, options?: RequestOptions & { hash?: string; waitMs?: Millis }): Promise<AgentService | null>
  /** The worst health status of the local services with this name or ID. */
  health(of: { id: string } | { name: string }, options?: RequestOptions): Promise<AgentHealth>
  /** Information about the agent's host. */
  host(options?: RequestOptions): Promise<Record<string, unknown>>
  /** The metrics of the last complete interval. */
  metrics(options?: RequestOptions): Promise<AgentMetrics>
  /** Streams the metrics of each interval as JSON until the signal aborts. Chunks need not align with objects. */
  metricsStream(options?: RequestOptions): Promise<AsyncIterable<Uint8Array>>
  /** When the certificates of the mesh's CA, the agent and its services expire. */
  certificates(options?: RequestOptions): Promise<CertificateReport>
  /** The callers that recently caused the most load on this agent. */
  top(options?: TopOptions): Promise<TopReport>
  /**
   * What ACLs have refused on this agent in the last hour. A Proconsul extension.
   * @param options `accessor`: only the denials of this token
   */
  denials(options?: RequestOptions & { accessor?: string }): Promise<AclDenials>
  /**
   * What the agent and the servers observe about their ports, tokens and resources. It can take 7 seconds.
   * @param options `brief`: without the tests of tokens, disks and ports, and so within a second
   */
  diagnostics(options?: RequestOptions & { brief?: boolean }): Promise<Diagnostics>
  /**
   * Why a DNS name has its answer on this agent. A Proconsul extension.
   * @param options `relative`: the name lacks the domain. `limit`: how many instances of each group to list
   */
  explainDns(
    name: string,
    options?: RequestOptions & { type?: DnsExplainedType; relative?: boolean; limit?: number },
  ): Promise<DnsExplanation>
  version(options?: RequestOptions): Promise<AgentVersion>
  /**
   * All metrics in the Prometheus text format. Requires Prometheus retention in the agent's telemetry configuration.
   */
  prometheus(options?: RequestOptions): Promise<string>
  checks(options?: RequestOptions): Promise<Record<string, HealthCheck>>
  /** The conditional tags of the local services. A Proconsul extension. */
  conditionalTags(options?: RequestOptions): Promise<ConditionalTagState[]>
  registerService(service: ServiceDefinition, options?: RequestOptions): Promise<void>
  deregisterService(id: string, options?: OwnNodeOptions): Promise<void>
  registerCheck(check: CheckDefinition & { ServiceID?: string }, options?: RequestOptions): Promise<void>
  deregisterCheck(id: string, options?: RequestOptions): Promise<void>
  /** Sets the status of a TTL check. */
  updateCheck(id: string, status: CheckStatus, output?: string, options?: RequestOptions): Promise<void>
  /** Marks a TTL check as passing, with an optional note. */
  passCheck(id: string, note?: string, options?: RequestOptions): Promise<void>
  warnCheck(id: string, note?: string, options?: RequestOptions): Promise<void>
  failCheck(id: string, note?: string, options?: RequestOptions): Promise<void>
  /** Joins the cluster of the agent at `address`. */
  join(address: string, options?: RequestOptions & { wan?: boolean }): Promise<void>
  /**
   * Marks a failed member as left. `prune` also removes it from the member list, and `wan` selects only the WAN pool.
   */
  forceLeave(name: string, options?: RequestOptions & { prune?: boolean; wan?: boolean }): Promise<void>
  /** Enables or disables maintenance mode for one service or, if `service` is omitted, for the node. */
  maintain(input: { enable: boolean; service?: string; reason?: string }, options?: OwnNodeOptions): Promise<void>
  /** Streams the agent's log until the signal aborts or the agent stops. Chunks need not align with lines. */
  monitor(input?: { level?: string; json?: boolean }, options?: RequestOptions): Promise<AsyncIterable<Uint8Array>>
  /**
   * A pprof profile of the agent's process. Timed profiles run for `seconds`. Proconsul lacks the Go-specific ones:
   * `trace`, `block`, `mutex`, `threadcreate`.
   */
  profile(kind: ProfileKind, options?: RequestOptions & { seconds?: number }): Promise<Uint8Array>
  /** A profile in text form, if it has one. @param options `full`: the detailed form */
  profileText(kind: ProfileKind, options?: RequestOptions & { full?: boolean }): Promise<string>
  /** The index page of the profiles. */
  profiles(options?: RequestOptions): Promise<string>
  /** The command line arguments of the agent's process. */
  commandLine(options?: RequestOptions): Promise<string[]>
  /** Resolves program addresses to symbol names. Proconsul resolves none. */
  symbols(addresses: readonly bigint[], options?: RequestOptions): Promise<Map<bigint, string>>
  /** Sets one of the agent's own tokens. */
  setToken(kind: AgentTokenKind, token: string, options?: RequestOptions): Promise<void>
  /** Reloads the agent's configuration. */
  reload(options?: RequestOptions): Promise<void>
  /**
   * Proconsul only: makes the agent run the installed version and configuration. Resolves just before that, with the
   * earlier status. Rejects unless a restart is safe within `safeWithinMs` (2 minutes), or forced. A job of
   * `consul exec` sets `fromJob`, since the agent would otherwise wait for it.
   */
  restart(
    options?: RequestOptions & { force?: boolean; safeWithinMs?: number; fromJob?: boolean },
  ): Promise<RestartStatus>
  /** Proconsul only: how often the agent has restarted, and whether it is healthy. */
  restartStatus(options?: RequestOptions): Promise<RestartStatus>
  /** Makes the agent leave the cluster and exit. */
  leave(options?: RequestOptions): Promise<void>
}

const RESTART_SLACK_MS = 10_000

export function makeAgent(caller: Caller): Agent {
  const read = async <T>(path: string, options?: RequestOptions, parameters = {}): Promise<T> =>
    decodeJson<T>(expectOk(await caller.send('GET', path, options, parameters)))
  const stream = async (
    path: string,
    options?: RequestOptions,
    parameters = {},
  ): Promise<AsyncIterable<Uint8Array>> => {
    const response = expectOk(await caller.send('GET', path, options, parameters, undefined, true))
    return response.chunks ?? once(response.body)
  }
  const put = async (path: string, options?: RequestOptions, body?: unknown, parameters = {}): Promise<void> => {
    const text = body === undefined ? undefined : JSON.stringify(body)
    expectOk(await caller.send('PUT', path, options, parameters, text))
  }
  const pprof = async (name: string, options?: RequestOptions, parameters = {}): Promise<string> =>
    bodyText(expectOk(await caller.send('GET', `/debug/pprof/${name}`, options, parameters)))
  const report = (state: string, id: string, note?: string, options?: RequestOptions) =>
    put(`/v1/agent/check/${state}/${escapePath(id)}`, options, undefined, { note: note || undefined })
  return {
    self: (options) => read('/v1/agent/self', options),
    async members(options) {
      const parameters = { segment: options?.segment, wan: options?.wan ? '1' : undefined }
      // A client agent lists the WAN pool as null.
      return (await read<AgentMember[] | null>('/v1/agent/members', options, parameters)) ?? []
    },
    services: (options) => read('/v1/agent/services', options),
    async service(id, options = {}) {
      const { hash, waitMs, ...rest } = options
      const response = await caller.send('GET', `/v1/agent/service/${escapePath(id)}`, { ...rest, waitMs }, { hash })
      return response.status === 404 ? null : decodeJson<AgentService>(expectOk(response))
    },
    async health(of, options) {
      const [by, what] = 'id' in of ? ['id', of.id] : ['name', of.name]
      const response = await caller.send('GET', `/v1/agent/health/service/${by}/${escapePath(what)}`, options)
      if (response.status === 404) return { status: '', services: [] }
      // The HTTP status reflects the service's health, so 429 and 503 are not errors here.
      if (![200, 429, 503].includes(response.status)) expectOk(response)
      const found = decodeJson<AgentHealth['services'] | AgentHealth['services'][number]>(response)
      const status = (response.header('X-Consul-Reason') ?? '') as AgentHealth['status']
      return { status, services: Array.isArray(found) ? found : [found] }
    },
    host: (options) => read('/v1/agent/host', options),
    metrics: (options) => read('/v1/agent/metrics', options),
    metricsStream: (options) => stream('/v1/agent/metrics/stream', options),
    certificates: (options) => read('/v1/agent/metrics/certificates', options),
    top: (options) => read('/v1/agent/top', options, topParameters(options)),
    denials: (options) => read('/v1/agent/denials', options, { accessor: options?.accessor || undefined }),
    diagnostics: (options) => read('/v1/agent/diagnostics', options, { brief: options?.brief }),
    explainDns(name, { type, relative, limit, ...options } = {}) {
      return read('/v1/agent/dns/explain', options, { name, type, relative, limit })
    },
    version: (options) => read('/v1/agent/version', options),
    async prometheus(options) {
      return bodyText(expectOk(await caller.send('GET', '/v1/agent/metrics', options, { format: 'prometheus' })))
    },
    checks: (options) => read('/v1/agent/checks', options),
    conditionalTags: (options) => read('/v1/agent/conditional-tags', options),
    registerService: (service, options) => put('/v1/agent/service/register', options, service),
    deregisterService: (id, options) =>
      put(`/v1/agent/service/deregister/${escapePath(id)}`, options, undefined, { 'if-node': options?.ifNode }),
    // Unlike a service's check, a standalone one has its ID in `ID`.
    registerCheck: ({ CheckID, ...check }, options) =>
      put('/v1/agent/check/register', options, { ID: CheckID, ...check }),
    deregisterCheck: (id, options) => put(`/v1/agent/check/deregister/${escapePath(id)}`, options),
    updateCheck: (id, status, output = '', options = {}) =>
      put(`/v1/agent/check/update/${escapePath(id)}`, options, { Status: status, Output: output }),
    passCheck: (id, note, options) => report('pass', id, note, options),
    warnCheck: (id, note, options) => report('warn', id, note, options),
    failCheck: (id, note, options) => report('fail', id, note, options),
    join: (address, options) =>
      put(`/v1/agent/join/${escapePath(address)}`, options, undefined, { wan: options?.wan ? '1' : undefined }),
    forceLeave: (name, options) =>
      put(`/v1/agent/force-leave/${escapePath(name)}`, options, undefined, {
        prune: options?.prune ? '1' : undefined,
        wan: options?.wan ? '1' : undefined,
      }),
    async maintain({ enable, service, reason }, options) {
      if (service === '') throw new RangeError('service is empty: omit it to act on the whole node')
      const path =
        service === undefined ? '/v1/agent/maintenance' : `/v1/agent/service/maintenance/${escapePath(service)}`
      return put(path, options, undefined, {
        enable: String(enable),
        reason: enable ? reason : undefined,
        'if-node': options?.ifNode,
      })
    },
    monitor: ({ level, json } = {}, options) =>
      stream('/v1/agent/monitor', options, { loglevel: level, logjson: json }),
    async profile(kind, { seconds, ...options } = {}) {
      return expectOk(await caller.send('GET', `/debug/pprof/${kind}`, options, { seconds })).body
    },
    async profileText(kind, { full, ...options } = {}) {
      return pprof(kind, options, { debug: full ? 2 : 1 })
    },
    profiles: (options) => pprof('', options),
    commandLine: async (options) => (await pprof('cmdline', options)).split('\0'),
    async symbols(addresses, options) {
      const body = addresses.map((address) => `0x${address.toString(16)}`).join('+')
      const response = expectOk(await caller.send('POST', '/debug/pprof/symbol', options, {}, body))
      const lines = bodyText(response).matchAll(/^(0x[0-9a-f]+) (.+)$/gim)
      return new Map([...lines].map(([, address, name]) => [BigInt(address!), name!]))
    },
    setToken: (kind, token, options) => put(`/v1/agent/token/${kind}`, options, { Token: token }),
    reload: (options) => put('/v1/agent/reload', options),
    async restart({ force, fromJob, safeWithinMs = RESTART_TIMEOUT_MS, ...options } = {}) {
      const parameters = { force, timeout: `${safeWithinMs}ms`, 'from-job': fromJob || undefined }
      const timed = { timeoutMs: safeWithinMs + RESTART_CHECK_MS + RESTART_SLACK_MS, ...options }
      return decodeJson<RestartStatus>(expectOk(await caller.send('PUT', RESTART_PATH, timed, parameters)))
    },
    restartStatus: (options) => read(RESTART_PATH, options),
    leave: (options) => put('/v1/agent/leave', options),
  }
}

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes
}
