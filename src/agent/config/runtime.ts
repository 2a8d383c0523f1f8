/**
 * The agent's runtime configuration: defaults, files and flags are merged, addresses are resolved, and every field has
 * a definite value. Fields for unimplemented features are added along with the feature.
 */

import type { Level } from '../../base/logging/log.ts'
import type { Millis, Nanos } from '../../base/text/units.ts'
import type { MemberlistConfig } from '../../core/gossip/config.ts'
import type { DiskEncryption, HttpTimeouts } from '../../host/host.ts'
import type { Locality } from '../../model/catalog/node.ts'
import type { StrictTags } from '../../model/catalog/roles.ts'
import type { SelectionPolicy } from '../../model/catalog/selection.ts'
import type { AutopilotConfig } from '../../model/cluster/autopilot.ts'
import type { GateSettings } from '../../model/cluster/feature-gates.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import type { PortRange } from '../../model/mesh/sidecar.ts'
import type { RepetitionLimits } from '../../model/request-limits.ts'
import type { AclConfig } from './blocks/acl.ts'
import type { AgentlessConfig, ExternalChecksConfig } from './blocks/agentless.ts'
import type { AuditSink } from './blocks/audit.ts'
import type { AutoConfigSettings } from './blocks/auto-config.ts'
import type { BackupSettings } from './blocks/backup.ts'
import type { ConnectConfig } from './blocks/connect.ts'
import type { EnrollmentConfig } from './blocks/enrollment.ts'
import type { HistorySettings } from './blocks/history.ts'
import type { TelemetryConfig } from './blocks/telemetry.ts'
import type { TlsConfig } from './blocks/tls.ts'
import type { Definitions } from './definitions/definitions.ts'
import type { Settings } from './input/settings.ts'

export interface FetchLimit {
  /** Infinity for no limit. */
  perSecond: number
  burst: number
}

export interface Ports {
  /** -1 disables a listener; 0 picks a free port (for tests and embedding). */
  http: number
  https: number
  dns: number
  /** Plaintext gRPC. */
  grpc: number
  grpcTls: number
  serfLan: number
  serfWan: number
  server: number
}

/** The block `proconsul.last_known_answers`. */
export interface LastKnownConfig {
  enabled: boolean
  maxAgeMs: Millis
  /** Also for stale health and catalog reads. */
  http: boolean
  persist: boolean
}

export interface DnsConfig {
  /** Lower case, with trailing dot. */
  domain: string
  altDomain: string
  nodeTtlSeconds: number
  /** By service name; "*" and "prefix*" are patterns. */
  serviceTtlSeconds: Record<string, number>
  /** In order of precedence. They also apply to prepared queries over HTTP. */
  selectionPolicies: SelectionPolicy[]
  /** In order of precedence. They are also roles of this agent's own instances. */
  strictTags: StrictTags[]
  onlyPassing: boolean
  aRecordLimit: number
  udpAnswerLimit: number
  enableTruncate: boolean
  disableCompression: boolean
  soa: { refresh: number; retry: number; expire: number; minttl: number }
  nodeMetaTxt: boolean
  recursors: string[]
  /** Order in which recursors are tried. */
  recursorStrategy: 'sequential' | 'random'
  /** Timeout per recursor. */
  recursorTimeout: Millis
  /** Any server may respond if it has heard from the leader within `maxStale`. */
  allowStale: boolean
  maxStale: Millis
  /**
   * Serve lookups from the agent cache. Entries without background refresh are limited to `cacheMaxAge`; 0 means any
   * age.
   */
  useCache: boolean
  cacheMaxAge: Nanos
}

/**
 * Addresses to join. `atStart` is tried once before startup completes, and is then retried like `retry` until a join
 * succeeds.
 */
export interface JoinConfig {
  atStart: string[]
  retry: string[]
  retryIntervalMs: Millis
  /** 0 means unlimited. */
  attemptsMax: number
}

export interface PoolConfig {
  bindAddr: string
  memberlist: MemberlistConfig
  join: JoinConfig
  /** Failed members are removed after this long. */
  reconnectTimeoutMs: Millis
  /** If not empty, only members with an address in one of these CIDR blocks are accepted. */
  allowedCidrs: string[]
}

export interface GossipConfig {
  lan: PoolConfig
  wan: PoolConfig
  /** Gossip encryption key; undefined for no encryption. */
  key: Uint8Array | undefined
  verifyIncoming: boolean
  verifyOutgoing: boolean
  /** Persist the keyring in the data directory, where it takes precedence over `key`. */
  keyringFile: boolean
  /** Send this agent's network coordinate to the servers, and serve coordinates over HTTP. */
  coordinates: boolean
  /** Time after which other members remove this agent if it fails; 0 for their own default. */
  advertisedReconnectMs: Millis
  /** Rejoin the cluster at startup even after a graceful leave. */
  rejoinAfterLeave: boolean
}

export interface UiConfig {
  enabled: boolean
  /** Directory of a custom UI; "" for the built-in one. */
  folder: string
  /** URL path, with leading and trailing slash. */
  contentPath: string
  /**
   * URL templates of external service dashboards, by name. `{{Service.Name}}`, `{{Datacenter}}` and others are
   * substituted.
   */
  dashboards: Record<string, string>
  metrics: UiMetrics
}

/** Source of the proxy metrics in the web UI. */
export interface UiMetrics {
  /** `prometheus`, or a provider registered by `files`; "" for none. */
  provider: string
  /** Scripts that register custom providers. */
  files: string[]
  /** Provider options as a JSON object, or "". */
  options: string
  proxy: MetricsProxy
}

/** The agent's proxy from the UI to the metrics backend. */
export interface MetricsProxy {
  /** "" disables the proxy. */
  baseUrl: string
  /** Headers added to proxied requests. */
  headers: [name: string, value: string][]
  /** Allowed paths; empty allows all. */
  paths: string[]
}

/** Access restrictions and socket settings of the HTTP API. */
export interface HttpConfig {
  /** Path prefixes that are rejected. */
  blockEndpoints: string[]
  /** If not empty, only addresses in these CIDR blocks may make write requests. */
  allowWriteFrom: string[]
  /** Further names under which a browser may reach the API on loopback. */
  allowedHosts: string[]
  /** Default staleness allowed for catalog and health reads; 0 reads from the leader. */
  discoveryMaxStale: Nanos
  /** `?cached` is honoured. */
  useCache: boolean
  /** Reject paths with unprintable characters. */
  printableOnly: boolean
  debug: boolean
  /** Maximum size of the request line and headers. */
  maxHeaderBytes: number
  /** Infinity leaves each endpoint its own limit. */
  bodyBytesMax: number
  timeouts: HttpTimeouts
  /** Refuse writes of keys that could be misread as paths. */
  validateKeys: boolean
  /** Owner and octal mode of Unix sockets; "" leaves the default. */
  socket: { user: string; group: string; mode: string }
}

export interface LogFileConfig {
  /** "" for no log file. With a trailing slash it is a directory, and the default file name is used. */
  path: string
  /** Size limit for rotation; 0 for none. */
  rotateBytes: number
  /** Age limit for rotation; 0 means 24 hours. */
  rotateMs: Millis
  /** Number of rotated files to keep: 0 keeps all, a negative number keeps none. */
  maxFiles: number
}

/** A server's rate limits for reads and writes, in requests per second; Infinity for no limit. */
export interface RequestLimits {
  /** `permissive` only reports requests that exceed a limit. */
  mode: 'disabled' | 'permissive' | 'enforcing'
  readRate: number
  writeRate: number
}

export interface RuntimeConfig extends Definitions, HistorySettings {
  /** The merged settings and defaults under their current key names, for `DebugConfig` and secret redaction. */
  settings: Settings
  /** Dev mode: all state in memory, pretty-printed responses, and elections within milliseconds. */
  dev: boolean
  server: boolean
  bootstrap: boolean
  bootstrapExpect: number
  nodeName: string
  /** If empty, the ID is read from the data directory or generated. */
  nodeId: string
  /** Generate a random node ID instead of deriving it from the machine ID. */
  disableHostNodeId: boolean
  /** Ignore `consul exec` jobs. */
  disableRemoteExec: boolean
  nodeMeta: Record<string, string>
  /** Undefined if neither a region nor a zone is set. */
  locality: Locality | undefined
  /** Limits how often each entry of the agent cache is fetched. */
  cacheLimit: FetchLimit
  datacenter: string
  /** Empty in dev mode. */
  dataDir: string
  /** Encryption of the data directory. */
  encryption: DiskEncryption
  /** If 0, derived from the machine's memory and the cgroup limit. */
  memoryLimitMb: number
  repetitionLimits: RepetitionLimits
  keepsZeroWeights: boolean
  lastKnown: LastKnownConfig
  /** If `max` is undefined, it follows the number of cores. */
  readWorkers: { min: number; max: number | undefined }
  /** Scheduled backups; undefined on client agents and without the block. */
  backup: BackupSettings | undefined
  /** Undefined unless `consul cluster init` or `join` has set this agent up. */
  enrollment: EnrollmentConfig | undefined
  agentless: AgentlessConfig
  /** Undefined unless this agent runs the checks of external nodes. */
  externalChecks: ExternalChecksConfig | undefined
  bindAddr: string
  advertiseAddr: string
  advertiseAddrWan: string
  /** The node's tagged addresses: lan, wan, lan_ipv4, lan_ipv6, wan_ipv4, wan_ipv6, and any custom ones. */
  taggedAddresses: Record<string, string>
  clientAddrs: string[]
  /** Bind addresses of each listener; default to `clientAddrs`. */
  addresses: { http: string[]; https: string[]; dns: string[]; grpc: string[]; grpcTls: string[] }
  /** The gRPC ports without which the agent starts if it cannot bind them. */
  optionalGrpcPorts: ('grpc' | 'grpcTls')[]
  ports: Ports
  grpcKeepalive: { intervalMs: Millis; timeoutMs: Millis }
  /** Zero or less means no limit. */
  xdsUpdatesPerSecond: number
  xdsLoadBalancing: boolean
  /** Infinity for no limit. */
  grpcMaxConnsPerClient: number
  dns: DnsConfig
  gossip: GossipConfig
  logLevel: Level
  logJson: boolean
  logFile: LogFileConfig
  /** Undefined if syslog is disabled. */
  syslogFacility: string | undefined
  /** 1..10; scales Raft's timeouts. */
  raftMultiplier: number
  /** Below 3, Raft identifies servers by address. */
  raftProtocol: 2 | 3
  raftPreVote: boolean
  raftSnapshotThreshold: number
  raftSnapshotInterval: Millis
  raftTrailingLogs: number
  /** Initial autopilot configuration, written by the cluster's first leader. */
  autopilot: Omit<AutopilotConfig, 'CreateIndex' | 'ModifyIndex'>
  kvMaxValueSize: number
  txnMaxReqLen: number
  httpMaxConnsPerClient: number
  /** Sustained rate (per second; Infinity for no limit) and burst size of a client agent's RPCs. */
  rpcRate: number
  rpcMaxBurst: number
  requestLimits: RequestLimits
  /** Maximum connections to a server's RPC port from one address; 0 for no limit. */
  rpcMaxConnsPerClient: number
  /** Timeout for a new connection to the RPC port to send its protocol byte. */
  rpcHandshakeTimeout: Millis
  /** Timeout of a client agent's RPCs. Blocking queries have their own. */
  rpcClientTimeout: Millis
  /** A server without it keeps its peerings and their imports, but neither creates nor runs any. */
  peering: { enabled: boolean }
  /** Whether this server serves streaming subscriptions. */
  streaming: boolean
  /** Whether this agent uses streaming instead of blocking queries for service health. */
  streamingBackend: boolean
  /** A server that has been down for longer refuses to rejoin its cluster. */
  serverRejoinAgeMax: Millis
  /** Reload automatically when the configuration files change. */
  autoReload: boolean
  /** Minimum session TTL. */
  sessionTtlMin: Nanos
  leaveOnTerminate: boolean
  skipLeaveOnInterrupt: boolean
  defaultQueryTime: Nanos
  maxQueryTime: Nanos
  httpResponseHeaders: Record<string, string>
  http: HttpConfig
  ui: UiConfig
  /** Return WAN addresses for nodes and services in other datacenters. */
  translateWanAddrs: boolean
  pidFile: string
  /** Whether checks registered over HTTP may run scripts. */
  enableScriptChecks: boolean
  /** Whether checks in configuration files may run scripts. */
  enableLocalScriptChecks: boolean
  /** Port range for sidecars that do not specify a port. */
  sidecarPorts: PortRange
  exposePorts: PortRange
  /** Merge config entries into the registrations of proxies and gateways. */
  centralConfig: boolean
  acl: AclConfig
  /** Audit log sinks; empty if auditing is disabled. */
  audit: AuditSink[]
  tls: TlsConfig
  /** Auto-config and auto-encrypt. */
  autoConfig: AutoConfigSettings
  /** The service mesh and its CA. */
  connect: ConnectConfig
  /** The datacenter that is authoritative for config entries and intentions; defaults to this one. */
  primaryDatacenter: string
  /** Empty where `primaryDatacenter` is the default. */
  configuredPrimary: string
  /** Minimum time between publications of this datacenter's mesh gateways. */
  federationSyncMs: Millis
  /** Config entries that the primary datacenter's leader creates if they do not exist. */
  bootstrapEntries: ConfigEntry[]
  /** Stored by the leader unless a gate was ever set. */
  featureGates: GateSettings
  /** Watch definitions, unparsed. */
  watches: Settings[]
  /** Maximum bytes of output stored per check. */
  checkOutputMaxSize: number
  /** Delay before syncing a check whose output changed but whose status did not; 0 syncs immediately. */
  checkUpdateInterval: Millis
  discardCheckOutput: boolean
  telemetry: TelemetryConfig
  syncInterval: Millis
  /** How long an RPC waits for a leader before it fails (performance.rpc_hold_timeout). */
  rpcHoldTimeout: Millis
  /** How long a leaving server keeps serving requests before it stops. */
  leaveDrainTime: Millis
}
