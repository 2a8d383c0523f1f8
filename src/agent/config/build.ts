/**
 * Builds the runtime configuration from the merged sources (sources.ts), converting values and resolving addresses.
 * validate.ts checks the result. Source: agent/config/builder.go.
 */

import { pushAll } from '../../base/data/lists.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/quote.ts'
import type { Level } from '../../base/logging/log.ts'
import { NANOS_PER_MS, NANOS_PER_SECOND, type Nanos } from '../../base/text/units.ts'
import { buildAcl } from './blocks/acl.ts'
import { buildAgentless, buildExternalChecks } from './blocks/agentless.ts'
import { buildAudit } from './blocks/audit.ts'
import { buildAutoConfig } from './blocks/auto-config.ts'
import { buildServerBackup } from './blocks/backup.ts'
import { bootstrapEntries } from './blocks/bootstrap-entries.ts'
import { buildConnect } from './blocks/connect.ts'
import { buildDns } from './blocks/dns.ts'
import { buildEnrollment } from './blocks/enrollment.ts'
import { buildFeatureGates } from './blocks/feature-gates.ts'
import { buildGossip, isCidr } from './blocks/gossip.ts'
import { buildHistory } from './blocks/history.ts'
import { buildTelemetry } from './blocks/telemetry.ts'
import { buildTls, type TlsBuildInput, tlsProblems } from './blocks/tls.ts'
import { buildUi } from './blocks/ui.ts'
import { idCollisions } from './definitions/collisions.ts'
import { buildDefinitions, sidecarWarnings } from './definitions/definitions.ts'
import { ConfigError } from './error.ts'
import { SYNC_INTERVAL_MS } from './input/defaults.ts'
import { type ConfigDisk, isConfigFile, nodeConfigDisk } from './input/files.ts'
import { makeReader, type Reader } from './input/reader.ts'
import { type Settings, settingAt } from './input/settings.ts'
import { gatherSettings } from './input/sources.ts'
import { KEYS } from './keys.ts'
import { type AddressReader, type Interface, makeAddressReader } from './network/addresses.ts'
import { clusterAddresses } from './network/cluster-addresses.ts'
import { buildPortRanges, buildPorts, optionalGrpcPorts } from './network/ports.ts'
import { UNREAD_DURATIONS } from './rules.ts'
import type { RequestLimits, RuntimeConfig } from './runtime.ts'
import { type Validation, validateConfig } from './validate.ts'

export interface ConfigSources {
  /** The arguments after `agent`. */
  args: readonly string[]
  hostname: string
  /** Read only for a template or an address that must be detected, so a getter can spare the system calls. */
  interfaces: readonly Interface[]
  /** Settings in configuration file format, with the highest precedence. Port 0 picks a free port. */
  settings?: Record<string, unknown>
  /** Settings that replace the built-in defaults. */
  defaults?: Record<string, unknown>
  /** Settings from the servers (auto_config), which override only the defaults. */
  given?: Record<string, unknown>
  /** Overrides `auto_config.intro_token`. */
  introToken?: string
  disk?: ConfigDisk
}

export interface LoadedConfig {
  config: RuntimeConfig
  /** Warning messages, in the order found. */
  warnings: string[]
  /** The configuration files and directories, and the certificate paths. */
  paths: readonly string[]
  /** Whether a file in one of those directories is read. @param target its path, with links resolved */
  reads(folder: string, target: string): boolean
}

const diskOf = (sources: ConfigSources) => sources.disk ?? nodeConfigDisk

/** @throws ConfigError */
export function loadConfig(sources: ConfigSources): LoadedConfig {
  const disk = diskOf(sources)
  const { settings, dev, warnings, given, paths, format } = gatherSettings(sources, disk)
  const problems: string[] = []
  const certificateProblems: string[] = []
  const config = buildConfig(settings, dev, sources, { problems, certificateProblems, warnings })
  validateConfig({ config, settings, given, problems, certificateProblems, warnings, disk })
  pushAll(warnings, sidecarWarnings(config.services))
  pushAll(warnings, [...idCollisions(config.services).values()])
  return {
    config,
    warnings,
    paths: [...paths, ...config.tls.paths],
    reads: (folder, target) => config.tls.paths.includes(folder) || isConfigFile(target, format),
  }
}

function buildConfig(
  settings: Settings,
  dev: boolean,
  sources: ConfigSources,
  { problems, certificateProblems, warnings }: Pick<Validation, 'problems' | 'certificateProblems' | 'warnings'>,
): RuntimeConfig {
  const disk = diskOf(sources)
  const read = makeReader(settings, problems, { fallbacks: true })
  const reader = makeAddressReader(sources, problems, warnings)
  const scheduled = buildServerBackup(settings, problems, warnings)
  const definitions = buildDefinitions(settings, problems, scheduled === undefined ? [] : [scheduled.service])
  const ranges = buildPortRanges(read, problems)
  const dns = buildDns(settings, read, reader, problems)
  const server = read.isEnabled('server')
  const ports = buildPorts(read, server, problems)
  const cluster = clusterAddresses(read, reader, sources, problems)
  const raftMultiplier = readRaftMultiplier(read)
  const bootstrap = readBootstrap(read, warnings)
  checkDurations(read, problems)
  pushAll(problems, tlsProblems(settings))
  const entries = bootstrapEntries(settings)
  if (typeof entries === 'string') throw new ConfigError(entries)
  const clientAddrs = reader.ips('client_addr', read.string('client_addr'))
  const nodeName = (read.string('node_name') || sources.hostname).trim()
  const datacenter = (read.string('datacenter') ?? '').toLowerCase()
  const handshakeMs = millis(read, 'limits.https_handshake_timeout')
  const tlsInput = {
    settings,
    read,
    disk,
    nodeName,
    server,
    handshakeMs,
    warnings,
    problems: certificateProblems,
    serverName: `server.${datacenter}.${dns.domain.replace(/\.$/, '')}`,
  }
  return {
    settings,
    dev,
    server,
    ...bootstrap,
    nodeName,
    datacenter,
    ...buildNode(read, dev),
    backup: scheduled?.backup,
    ...buildHistory({ settings, read, disk, server, dev, problems, warnings }),
    ...cluster,
    ports,
    optionalGrpcPorts: optionalGrpcPorts(read, ports, dev || Boolean(read.string('proconsul.enrollment.directory'))),
    ...buildListeners(read, reader, clientAddrs),
    dns,
    gossip: buildGossip(gossipReader(settings, read, reader), cluster.bindAddr, dev),
    ...buildLogging(read),
    raftMultiplier,
    ...buildRaft(settings, read),
    ...buildLimits(read, problems),
    peering: { enabled: read.isEnabled('peering.enabled') },
    streaming: read.boolean('rpc.enable_streaming') ?? server,
    streamingBackend: read.isEnabled('use_streaming_backend'),
    serverRejoinAgeMax: atLeast('server_rejoin_age_max', REJOIN_AGE_MIN, read, problems) / NANOS_PER_MS,
    autoReload: read.isEnabled('auto_reload_config'),
    sessionTtlMin: read.duration('session_ttl_min'),
    leaveOnTerminate: read.boolean('leave_on_terminate') ?? !server,
    skipLeaveOnInterrupt: read.boolean('skip_leave_on_interrupt') ?? server,
    defaultQueryTime: queryTime(read, 'default_query_time'),
    maxQueryTime: queryTime(read, 'max_query_time'),
    httpResponseHeaders: read.map('http_config.response_headers'),
    http: buildHttp(read, problems),
    ui: buildUi(read, settings),
    translateWanAddrs: read.isEnabled('translate_wan_addrs'),
    pidFile: read.string('pid_file') ?? '',
    enableScriptChecks: read.isEnabled('enable_script_checks'),
    enableLocalScriptChecks: read.boolean('enable_local_script_checks') ?? read.isEnabled('enable_script_checks'),
    sidecarPorts: ranges.sidecar,
    exposePorts: ranges.expose,
    primaryDatacenter: (read.string('primary_datacenter') || read.string('datacenter') || '').toLowerCase(),
    configuredPrimary: (read.string('primary_datacenter') ?? '').toLowerCase(),
    bootstrapEntries: entries,
    featureGates: buildFeatureGates(settings, problems),
    acl: buildAcl(read, problems),
    audit: buildAudit(settings, problems, warnings),
    autoConfig: buildAutoConfig(read, settings),
    enrollment: buildEnrollment(read, problems),
    connect: buildConnect(settings, read, problems),
    ...buildTlsUsers(tlsInput, problems),
    agentless: buildAgentless(read, nodeName, problems),
    centralConfig: read.isEnabled('enable_central_service_config'),
    watches: (settings.watches ?? []) as Settings[],
    ...definitions,
    checkOutputMaxSize: read.integer('check_output_max_size'),
    checkUpdateInterval: millis(read, 'check_update_interval'),
    telemetry: buildTelemetry(read, warnings),
    discardCheckOutput: read.isEnabled('discard_check_output'),
    syncInterval: SYNC_INTERVAL_MS,
    rpcHoldTimeout: millis(read, 'performance.rpc_hold_timeout'),
    leaveDrainTime: millis(read, 'performance.leave_drain_time'),
  }
}

function buildTlsUsers(input: TlsBuildInput, problems: string[]) {
  const tls = buildTls(input)
  return { tls, externalChecks: buildExternalChecks(input, tls, problems) }
}

function buildNode(read: Reader, dev: boolean) {
  return {
    nodeId: (read.string('node_id') ?? '').toLowerCase(),
    disableRemoteExec: read.isEnabled('disable_remote_exec'),
    disableHostNodeId: read.isEnabled('disable_host_node_id'),
    nodeMeta: read.map('node_meta'),
    locality: buildLocality(read),
    cacheLimit: buildCacheLimit(read),
    dataDir: dev ? '' : (read.string('data_dir') ?? ''),
    encryption: {
      keyFile: read.string('proconsul.encryption.key_file') ?? '',
      enabled: read.isEnabled('proconsul.encryption.enabled'),
    },
    memoryLimitMb: read.integer('proconsul.memory_limit_mb'),
    keepsZeroWeights: read.isEnabled('proconsul.keep_zero_route_weights'),
    lastKnown: {
      enabled: read.isEnabled('proconsul.last_known_answers.enabled'),
      maxAgeMs: read.duration('proconsul.last_known_answers.max_age') / NANOS_PER_MS,
      http: read.isEnabled('proconsul.last_known_answers.http'),
      persist: read.isEnabled('proconsul.last_known_answers.persist'),
    },
    repetitionLimits: {
      repeatedChecks: read.integer('proconsul.limits.repeated_node_checks'),
      chainMb: read.integer('proconsul.limits.discovery_chain_mb'),
    },
    readWorkers: {
      min: read.integer('proconsul.read_workers.min'),
      max: read.isSet('proconsul.read_workers.max') ? read.integer('proconsul.read_workers.max') : undefined,
    },
  }
}

function buildListeners(read: Reader, reader: AddressReader, clientAddrs: string[]) {
  const listenerAddrs = (name: string) => listenerAddresses(`addresses.${name}`, read, reader, clientAddrs)
  return {
    clientAddrs,
    addresses: {
      http: listenerAddrs('http'),
      https: listenerAddrs('https'),
      dns: listenerAddrs('dns'),
      grpc: listenerAddrs('grpc'),
      grpcTls: listenerAddrs('grpc_tls'),
    },
    grpcKeepalive: {
      intervalMs: millis(read, 'performance.grpc_keepalive_interval'),
      timeoutMs: millis(read, 'performance.grpc_keepalive_timeout'),
    },
    xdsUpdatesPerSecond: read.integer('xds.update_max_per_second'),
    xdsLoadBalancing: read.isEnabled('performance.enable_xds_load_balancing'),
    federationSyncMs: millis(read, 'federation_state_anti_entropy_sync_interval'),
  }
}

/** An unset duration reads as 0, so that the pool's preset applies. */
function gossipReader(settings: Settings, read: Reader, reader: AddressReader): Parameters<typeof buildGossip>[0] {
  return {
    ...read,
    duration: (key) => (settingAt(settings, key) === undefined ? 0 : read.duration(key)),
    ip: (key) => reader.ip(key, read.string(key)),
  }
}

function buildLogging(read: Reader) {
  return {
    logLevel: readLevel(read.string('log_level') ?? ''),
    logJson: read.isEnabled('log_json'),
    logFile: {
      path: read.string('log_file') ?? '',
      rotateBytes: read.integer('log_rotate_bytes'),
      rotateMs: millis(read, 'log_rotate_duration'),
      maxFiles: read.integer('log_rotate_max_files'),
    },
    syslogFacility: read.boolean('enable_syslog') ? (read.string('syslog_facility') ?? '') : undefined,
  }
}

function buildRaft(settings: Settings, read: Reader) {
  return {
    raftProtocol: settingAt(settings, 'raft_protocol') === 2 ? 2 : 3,
    raftPreVote: !read.isEnabled('raft_prevote_disabled'),
    raftSnapshotThreshold: unlimitedBelowZero(read.integer('raft_snapshot_threshold')),
    raftSnapshotInterval: millis(read, 'raft_snapshot_interval'),
    raftTrailingLogs: unlimitedBelowZero(read.integer('raft_trailing_logs')),
    autopilot: {
      CleanupDeadServers: read.isEnabled('autopilot.cleanup_dead_servers'),
      LastContactThreshold: read.duration('autopilot.last_contact_threshold'),
      MaxTrailingLogs: read.integer('autopilot.max_trailing_logs'),
      MinQuorum: read.integer('autopilot.min_quorum'),
      ServerStabilizationTime: read.duration('autopilot.server_stabilization_time'),
      RedundancyZoneTag: read.string('autopilot.redundancy_zone_tag') ?? '',
      DisableUpgradeMigration: read.isEnabled('autopilot.disable_upgrade_migration'),
      UpgradeVersionTag: read.string('autopilot.upgrade_version_tag') ?? '',
    },
  } satisfies Partial<RuntimeConfig>
}

function readRaftMultiplier(read: Reader): number {
  const multiplier = read.integer('performance.raft_multiplier')
  if (multiplier >= 1 && multiplier <= 10) return multiplier
  throw new ConfigError(`performance.raft_multiplier cannot be ${multiplier}. Must be between 1 and 10`)
}

function readBootstrap(read: Reader, warnings: string[]): Pick<RuntimeConfig, 'bootstrap' | 'bootstrapExpect'> {
  const bootstrapExpect = read.integer('bootstrap_expect')
  if (bootstrapExpect !== 1) return { bootstrap: read.isEnabled('bootstrap'), bootstrapExpect }
  warnings.push('BootstrapExpect is set to 1; this is the same as Bootstrap mode.')
  return { bootstrap: true, bootstrapExpect: 0 }
}

function checkDurations(read: Reader, problems: string[]): void {
  for (const key of UNREAD_DURATIONS) read.duration(key)
  for (const key of ['interval', 'timeout']) {
    atLeast(`performance.grpc_keepalive_${key}`, NANOS_PER_SECOND, read, problems)
  }
}

function buildLimits(read: Reader, problems: string[]) {
  return {
    kvMaxValueSize: read.integer('limits.kv_max_value_size'),
    txnMaxReqLen: read.integer('limits.txn_max_req_len'),
    httpMaxConnsPerClient: read.integer('limits.http_max_conns_per_client'),
    grpcMaxConnsPerClient: positive(read.integer('limits.grpc_max_conns_per_client')) ?? Number.POSITIVE_INFINITY,
    rpcRate: readRate(read.integer('limits.rpc_rate')),
    rpcMaxBurst: read.integer('limits.rpc_max_burst'),
    requestLimits: readRequestLimits(read, problems),
    rpcMaxConnsPerClient: read.integer('limits.rpc_max_conns_per_client'),
    rpcHandshakeTimeout: millis(read, 'limits.rpc_handshake_timeout'),
    rpcClientTimeout: millis(read, 'limits.rpc_client_timeout'),
  }
}

function buildHttp(read: Reader, problems: string[]): RuntimeConfig['http'] {
  return {
    blockEndpoints: read.list('http_config.block_endpoints'),
    allowWriteFrom: read.list('http_config.allow_write_http_from').flatMap((text) => readCidr(text, problems)),
    allowedHosts: read.list('proconsul.allowed_http_hosts'),
    discoveryMaxStale: read.duration('discovery_max_stale'),
    useCache: read.isEnabled('http_config.use_cache'),
    printableOnly: !read.isEnabled('disable_http_unprintable_char_filter'),
    debug: read.isEnabled('enable_debug'),
    maxHeaderBytes: read.integer('http_config.max_header_bytes') || MAX_HEADER_BYTES,
    bodyBytesMax: read.integer('limits.http_max_request_body_size') || Number.POSITIVE_INFINITY,
    timeouts: {
      headersTimeoutMs: positive(millis(read, 'http_config.read_header_timeout')),
      requestTimeoutMs: positive(millis(read, 'http_config.read_timeout')),
      responseTimeoutMs: positive(millis(read, 'http_config.write_timeout')),
      idleTimeoutMs: positive(millis(read, 'http_config.idle_timeout')),
    },
    validateKeys: !read.isEnabled('disable_kv_key_validation'),
    socket: {
      user: read.string('unix_sockets.user') ?? '',
      group: read.string('unix_sockets.group') ?? '',
      mode: read.string('unix_sockets.mode') ?? '',
    },
  }
}

/** With less, the agents' own blocking queries would spin. */
const QUERY_TIME_MIN: Nanos = 50 * NANOS_PER_MS

/** A negative value is left for validation to refuse. */
function queryTime(read: Reader, key: string): Nanos {
  const nanos = read.duration(key)
  return nanos < 0 ? nanos : Math.max(nanos, QUERY_TIME_MIN)
}

const millis = (read: Reader, key: string) => read.duration(key) / NANOS_PER_MS
const positive = (value: number) => (value > 0 ? value : undefined)

function readCidr(given: string, problems: string[]): string[] {
  const text = given.trim()
  if (isCidr(text)) return [text]
  problems.push(`allow_write_http_from: invalid cidr: ${given}`)
  return []
}

/** Consul converts the value to an unsigned integer, so a negative one is effectively unlimited. */
function unlimitedBelowZero(count: number): number {
  return count < 0 ? Number.MAX_SAFE_INTEGER : count
}

/** A negative rate means unlimited. */
function readRate(perSecond: number): number {
  return perSecond < 0 ? Number.POSITIVE_INFINITY : perSecond
}

/** Default of `http_config.max_header_bytes`, also used if it is set to 0. */
const MAX_HEADER_BYTES = Number(KEYS.get('http_config.max_header_bytes')!.fallback)
const REJOIN_AGE_MIN = 6 * 3600 * NANOS_PER_SECOND

function atLeast(key: string, min: Nanos, read: Reader, problems: string[]): Nanos {
  const nanos = read.duration(key)
  if (nanos < min)
    problems.push(`${key} cannot be ${formatGoDuration(nanos)}. Must be at least ${formatGoDuration(min)}`)
  return nanos
}

const LIMIT_MODES = ['disabled', 'permissive', 'enforcing'] as const

function readRequestLimits(read: Reader, problems: string[]): RequestLimits {
  const text = read.string('limits.request_limits.mode') || 'disabled'
  const mode = LIMIT_MODES.find((known) => known === text)
  if (mode === undefined) {
    const known = LIMIT_MODES.join(', ')
    problems.push(`limits.request_limits.mode: unknown mode ${quoteGo(text)}, must be one of ${known}`)
  }
  return {
    mode: mode ?? 'disabled',
    readRate: readRate(read.integer('limits.request_limits.read_rate')),
    writeRate: readRate(read.integer('limits.request_limits.write_rate')),
  }
}

function listenerAddresses(key: string, read: Reader, reader: AddressReader, clientAddrs: string[]): string[] {
  const own = reader.all(key, read.string(key))
  if (own.length === 0) return clientAddrs
  const ips: string[] = []
  for (const address of own) {
    if (address.kind === 'ip') ips.push(address.ip)
    else if (key === 'addresses.dns') throw new ConfigError('DNS address cannot be a unix socket')
    else ips.push(`unix://${address.path}`)
  }
  return ips
}

const LEVELS: Record<string, Level> = {
  TRACE: 'trace',
  DEBUG: 'debug',
  INFO: 'info',
  WARN: 'warn',
  ERR: 'error',
  ERROR: 'error',
}

function readLevel(text: string): Level {
  const level = LEVELS[text.toUpperCase()]
  if (level !== undefined) return level
  throw new ConfigError(`Invalid log level: ${text}. Valid log levels are: [${Object.keys(LEVELS).join(' ')}]`)
}

function buildLocality(read: Reader): RuntimeConfig['locality'] {
  const [Region = '', Zone = ''] = [read.string('locality.region'), read.string('locality.zone')]
  return Region === '' && Zone === '' ? undefined : { Region, Zone }
}

function buildCacheLimit(read: Reader): RuntimeConfig['cacheLimit'] {
  const rate = read.integer('cache.entry_fetch_rate')
  return { perSecond: rate > 0 ? rate : Number.POSITIVE_INFINITY, burst: read.integer('cache.entry_fetch_max_burst') }
}
