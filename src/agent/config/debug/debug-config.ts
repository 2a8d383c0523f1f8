/**
 * Builds `DebugConfig` of `/v1/agent/self`: the agent's configuration under the field names of Consul's runtime config
 * (agent/config/runtime.go), with secrets redacted. Settings that take effect come from the runtime configuration, and
 * the rest from the raw settings (debug-settings.ts). A test compares names and defaults with Consul's.
 */
import { formatGoDuration } from '../../../base/go/duration.ts'
import { joinHostPort, socketPath } from '../../../base/net/host-port.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import { HIDDEN, redactAddress, redactValue } from '../input/secrets.ts'
import type { PoolConfig, RuntimeConfig } from '../runtime.ts'
import { CONSUL_API_VERSION } from '../version.ts'
import { debugCheck, debugService } from './debug-definitions.ts'
import { debugRate, rawSettings } from './debug-settings.ts'

export function debugConfig(config: RuntimeConfig, nodeId: string): Record<string, unknown> {
  return {
    ...rawSettings(config),
    ...addresses(config),
    ...dnsSettings(config),
    ...gossipSettings(config),
    ...limits(config),
    ...generalSettings(config),
    NodeID: nodeId,
    Version: CONSUL_API_VERSION,
    VersionPrerelease: '',
    Revision: '',
  }
}

const duration = (ms: number): string => formatGoDuration(ms * NANOS_PER_MS)

function addresses(config: RuntimeConfig): Record<string, unknown> {
  const { ports } = config
  const at = (scheme: string, port: number, hosts: readonly string[]) =>
    port < 0
      ? []
      : hosts.map((host) => (socketPath(host) === undefined ? `${scheme}://${joinHostPort(host, port)}` : host))
  const bound = (port: number) => `tcp://${joinHostPort(config.bindAddr, port)}`
  return {
    AdvertiseAddrLAN: config.advertiseAddr,
    AdvertiseAddrWAN: config.advertiseAddrWan,
    BindAddr: config.bindAddr,
    ClientAddrs: config.clientAddrs,
    DNSAddrs: [...at('tcp', ports.dns, config.addresses.dns), ...at('udp', ports.dns, config.addresses.dns)],
    DNSPort: ports.dns,
    GRPCAddrs: at('tcp', ports.grpc, config.addresses.grpc),
    GRPCPort: ports.grpc,
    GRPCTLSAddrs: at('tcp', ports.grpcTls, config.addresses.grpcTls),
    GRPCTLSPort: ports.grpcTls,
    HTTPAddrs: at('tcp', ports.http, config.addresses.http),
    HTTPPort: ports.http,
    HTTPSAddrs: at('tcp', ports.https, config.addresses.https),
    HTTPSPort: ports.https,
    RPCAdvertiseAddr: `tcp://${joinHostPort(config.advertiseAddr, ports.server)}`,
    RPCBindAddr: bound(ports.server),
    SerfAdvertiseAddrLAN: `tcp://${joinHostPort(config.advertiseAddr, ports.serfLan)}`,
    SerfAdvertiseAddrWAN: `tcp://${joinHostPort(config.advertiseAddrWan, ports.serfWan)}`,
    SerfBindAddrLAN: bound(ports.serfLan),
    SerfBindAddrWAN: bound(ports.serfWan),
    SerfPortLAN: ports.serfLan,
    SerfPortWAN: ports.serfWan,
    ServerPort: ports.server,
    TaggedAddresses: config.taggedAddresses,
    TranslateWANAddrs: config.translateWanAddrs,
    UnixSocketGroup: config.http.socket.group,
    UnixSocketMode: config.http.socket.mode,
    UnixSocketUser: config.http.socket.user,
  }
}

function dnsSettings({ dns }: RuntimeConfig): Record<string, unknown> {
  const ttls = Object.entries(dns.serviceTtlSeconds).map(([name, seconds]) => [name, duration(seconds * 1000)])
  return {
    DNSARecordLimit: dns.aRecordLimit,
    DNSAllowStale: dns.allowStale,
    DNSAltDomain: dns.altDomain,
    DNSCacheMaxAge: formatGoDuration(dns.cacheMaxAge),
    DNSDisableCompression: dns.disableCompression,
    DNSDomain: dns.domain,
    DNSEnableTruncate: dns.enableTruncate,
    DNSMaxStale: duration(dns.maxStale),
    DNSNodeMetaTXT: dns.nodeMetaTxt,
    DNSNodeTTL: duration(dns.nodeTtlSeconds * 1000),
    DNSOnlyPassing: dns.onlyPassing,
    DNSRecursorStrategy: dns.recursorStrategy,
    DNSRecursorTimeout: duration(dns.recursorTimeout),
    DNSRecursors: dns.recursors,
    DNSSOA: { Expire: dns.soa.expire, Minttl: dns.soa.minttl, Refresh: dns.soa.refresh, Retry: dns.soa.retry },
    DNSServiceTTL: Object.fromEntries(ttls),
    DNSUDPAnswerLimit: dns.udpAnswerLimit,
    DNSUseCache: dns.useCache,
  }
}

function gossipSettings({ gossip, disableRemoteExec }: RuntimeConfig): Record<string, unknown> {
  return {
    ...poolSettings('LAN', gossip.lan),
    ...poolSettings('WAN', gossip.wan),
    AdvertiseReconnectTimeout: duration(gossip.advertisedReconnectMs),
    DisableCoordinates: !gossip.coordinates,
    DisableKeyringFile: !gossip.keyringFile,
    DisableRemoteExec: disableRemoteExec,
    EncryptKey: HIDDEN,
    EncryptVerifyIncoming: gossip.verifyIncoming,
    EncryptVerifyOutgoing: gossip.verifyOutgoing,
    RejoinAfterLeave: gossip.rejoinAfterLeave,
    StaticRuntimeConfig: {
      EncryptVerifyIncoming: gossip.verifyIncoming,
      EncryptVerifyOutgoing: gossip.verifyOutgoing,
    },
  }
}

function poolSettings(pool: 'LAN' | 'WAN', { memberlist, join, allowedCidrs }: PoolConfig): Record<string, unknown> {
  return {
    [`Gossip${pool}GossipInterval`]: duration(memberlist.gossipIntervalMs),
    [`Gossip${pool}GossipNodes`]: memberlist.gossipNodes,
    [`Gossip${pool}ProbeInterval`]: duration(memberlist.probeIntervalMs),
    [`Gossip${pool}ProbeTimeout`]: duration(memberlist.probeTimeoutMs),
    [`Gossip${pool}RetransmitMult`]: memberlist.retransmitMult,
    [`Gossip${pool}SuspicionMult`]: memberlist.suspicionMult,
    [`RetryJoin${pool}`]: [...join.retry, ...join.atStart].map(redactAddress),
    [`RetryJoinInterval${pool}`]: duration(join.retryIntervalMs),
    [`RetryJoinMaxAttempts${pool}`]: join.attemptsMax,
    [`SerfAllowedCIDRs${pool}`]: allowedCidrs,
    [`StartJoinAddrs${pool}`]: join.atStart.map(redactAddress),
  }
}

function limits(config: RuntimeConfig): Record<string, unknown> {
  const { autopilot } = config
  return {
    AEInterval: duration(config.syncInterval),
    AutopilotCleanupDeadServers: autopilot.CleanupDeadServers,
    AutopilotDisableUpgradeMigration: autopilot.DisableUpgradeMigration,
    AutopilotLastContactThreshold: formatGoDuration(autopilot.LastContactThreshold),
    AutopilotMaxTrailingLogs: autopilot.MaxTrailingLogs,
    AutopilotMinQuorum: autopilot.MinQuorum,
    AutopilotRedundancyZoneTag: autopilot.RedundancyZoneTag,
    AutopilotServerStabilizationTime: formatGoDuration(autopilot.ServerStabilizationTime),
    AutopilotUpgradeVersionTag: autopilot.UpgradeVersionTag,
    CheckOutputMaxSize: config.checkOutputMaxSize,
    CheckUpdateInterval: duration(config.checkUpdateInterval),
    ConnectSidecarMaxPort: config.sidecarPorts.max,
    ConnectSidecarMinPort: config.sidecarPorts.min,
    DefaultQueryTime: formatGoDuration(config.defaultQueryTime),
    DiscoveryMaxStale: formatGoDuration(config.http.discoveryMaxStale),
    HTTPMaxConnsPerClient: config.httpMaxConnsPerClient,
    KVMaxValueSize: config.kvMaxValueSize,
    LeaveDrainTime: duration(config.leaveDrainTime),
    MaxQueryTime: formatGoDuration(config.maxQueryTime),
    RPCClientTimeout: duration(config.rpcClientTimeout),
    RPCHandshakeTimeout: duration(config.rpcHandshakeTimeout),
    RPCHoldTimeout: duration(config.rpcHoldTimeout),
    RPCMaxBurst: config.rpcMaxBurst,
    RPCMaxConnsPerClient: config.rpcMaxConnsPerClient,
    RPCRateLimit: debugRate(config.rpcRate),
    RaftProtocol: config.raftProtocol,
    RaftSnapshotInterval: duration(config.raftSnapshotInterval),
    RaftSnapshotThreshold: config.raftSnapshotThreshold,
    RaftTrailingLogs: config.raftTrailingLogs,
    ServerRejoinAgeMax: duration(config.serverRejoinAgeMax),
    SessionTTLMin: formatGoDuration(config.sessionTtlMin),
    TxnMaxReqLen: config.txnMaxReqLen,
  }
}

/** The agent's identity, mode and general behaviour. */
function generalSettings(config: RuntimeConfig): Record<string, unknown> {
  const { http, logFile } = config
  return {
    AutoReloadConfig: config.autoReload,
    AllowWriteHTTPFrom: http.allowWriteFrom,
    Bootstrap: config.bootstrap,
    BootstrapExpect: config.bootstrapExpect,
    Checks: config.checks.map(debugCheck),
    DataDir: config.dataDir,
    Datacenter: config.datacenter,
    DevMode: config.dev,
    DisableHTTPUnprintableCharFilter: !http.printableOnly,
    DisableHostNodeID: config.disableHostNodeId,
    DiscardCheckOutput: config.discardCheckOutput,
    EnableCentralServiceConfig: config.centralConfig,
    EnableDebug: http.debug,
    EnableLocalScriptChecks: config.enableLocalScriptChecks,
    EnableRemoteScriptChecks: config.enableScriptChecks,
    HTTPBlockEndpoints: http.blockEndpoints,
    HTTPResponseHeaders: redactValue(config.httpResponseHeaders),
    HTTPUseCache: http.useCache,
    LeaveOnTerm: config.leaveOnTerminate,
    Logging: {
      EnableSyslog: config.syslogFacility !== undefined,
      LogFilePath: logFile.path,
      LogJSON: config.logJson,
      LogLevel: config.logLevel.toUpperCase(),
      LogRotateBytes: logFile.rotateBytes,
      LogRotateDuration: duration(logFile.rotateMs),
      LogRotateMaxFiles: logFile.maxFiles,
      Name: '',
      SyslogFacility: config.syslogFacility ?? 'LOCAL0',
    },
    NodeMeta: redactValue(config.nodeMeta),
    NodeName: config.nodeName,
    PidFile: config.pidFile,
    PrimaryDatacenter: config.primaryDatacenter,
    ServerMode: config.server,
    Services: config.services.map(debugService),
    SkipLeaveOnInt: config.skipLeaveOnInterrupt,
  }
}
