/**
 * The part of `DebugConfig` that comes from raw settings, with Consul's defaults: features that are not implemented or
 * have no runtime setting here. Tools read these fields; Nomad reads `ConnectEnabled`, for example. Secrets are
 * redacted. Source: Consul's agent/config/builder.go, runtime.go.
 */

import { formatGoDuration } from '../../../base/go/duration.ts'
import { trimBoth } from '../../../base/text/trim.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import { withoutUrlPath, withoutUrlSecrets } from '../../../base/text/url-secrets.ts'
import { makeReader, type Reader } from '../input/reader.ts'
import { HIDDEN, redactAddress, redactAll, redactValue, redactWatch } from '../input/secrets.ts'
import { settingAt } from '../input/settings.ts'
import type { RuntimeConfig } from '../runtime.ts'
import { BUILD_DATE } from '../version.ts'

type DebugFields = Record<string, unknown>

export function rawSettings(config: RuntimeConfig): DebugFields {
  // Invalid values were already rejected when the configuration was loaded.
  const read = makeReader(config.settings, [])
  return {
    ...aclSettings(config, read),
    ...clusterSettings(config, read),
    ...constants(config),
    ...tlsSettings(config, read),
    Telemetry: telemetry(config, read),
    UIConfig: ui(config, read),
  }
}

const text = (read: Reader, key: string) => read.string(key) ?? ''
const url = (read: Reader, key: string) => withoutUrlSecrets(text(read, key))
const flag = (read: Reader, key: string, otherwise = false) => read.boolean(key) ?? otherwise
const time = (read: Reader, key: string) => formatGoDuration(read.duration(key))
const ms = (milliseconds: number) => formatGoDuration(milliseconds * NANOS_PER_MS)
/** JSON has no infinity; Go reports the largest float instead. */
export const debugRate = (perSecond: number) => (Number.isFinite(perSecond) ? perSecond : Number.MAX_VALUE)

function aclSettings(config: RuntimeConfig, read: Reader): DebugFields {
  const enabled = flag(read, 'acl.enabled')
  return {
    ACLEnableKeyListPolicy: flag(read, 'acl.enable_key_list_policy'),
    ACLInitialManagementToken: HIDDEN,
    ACLResolverSettings: {
      ACLDefaultPolicy: text(read, 'acl.default_policy'),
      ACLDownPolicy: text(read, 'acl.down_policy'),
      ACLPolicyTTL: time(read, 'acl.policy_ttl'),
      ACLRoleTTL: time(read, 'acl.role_ttl'),
      ACLTokenTTL: time(read, 'acl.token_ttl'),
      ACLsEnabled: enabled,
      Datacenter: config.datacenter,
      EnterpriseMeta: {},
      NodeName: config.nodeName,
    },
    ACLTokenReplication: flag(read, 'acl.enable_token_replication'),
    ACLTokens: {
      ACLAgentRecoveryToken: HIDDEN,
      ACLAgentToken: HIDDEN,
      ACLConfigFileRegistrationToken: HIDDEN,
      ACLDefaultToken: HIDDEN,
      ACLReplicationToken: HIDDEN,
      DataDir: config.dataDir,
      EnablePersistence: flag(read, 'acl.enable_token_persistence'),
      EnterpriseConfig: {},
    },
    ACLsEnabled: enabled,
  }
}

function clusterSettings(config: RuntimeConfig, read: Reader): DebugFields {
  const { requestLimits, connect } = config
  return {
    AutoConfig: autoConfig(config, read),
    Cache: {
      EntryFetchMaxBurst: read.isSet('cache.entry_fetch_max_burst') ? read.integer('cache.entry_fetch_max_burst') : 2,
      EntryFetchRate: read.isSet('cache.entry_fetch_rate')
        ? read.integer('cache.entry_fetch_rate')
        : debugRate(Number.POSITIVE_INFINITY),
      Logger: null,
    },
    Cloud: {
      AuthURL: url(read, 'cloud.auth_url'),
      ClientID: text(read, 'cloud.client_id'),
      ClientSecret: HIDDEN,
      Hostname: text(read, 'cloud.hostname'),
      ManagementToken: HIDDEN,
      NodeID: '',
      NodeName: config.nodeName,
      ResourceID: text(read, 'cloud.resource_id'),
      ScadaAddress: text(read, 'cloud.scada_address'),
      TLSConfig: null,
    },
    ConfigEntryBootstrap: redactValue(config.bootstrapEntries),
    ConnectCAConfig: redactValue(connect.caConfig),
    ConnectCAProvider: text(read, 'connect.ca_provider'),
    ConnectEnabled: connect.enabled,
    ConnectMeshGatewayWANFederationEnabled: flag(read, 'connect.enable_mesh_gateway_wan_federation'),
    DisableAnonymousSignature: flag(read, 'disable_anonymous_signature'),
    DisableUpdateCheck: flag(read, 'disable_update_check'),
    Experiments: read.list('experiments'),
    ExposeMaxPort: read.integer('ports.expose_max_port'),
    ExposeMinPort: read.integer('ports.expose_min_port'),
    GRPCKeepaliveInterval: time(read, 'performance.grpc_keepalive_interval'),
    GRPCKeepaliveTimeout: time(read, 'performance.grpc_keepalive_timeout'),
    HTTPMaxHeaderBytes: read.integer('http_config.max_header_bytes'),
    HTTPSHandshakeTimeout: time(read, 'limits.https_handshake_timeout'),
    Locality: read.isSet('locality')
      ? { Region: text(read, 'locality.region'), Zone: text(read, 'locality.zone') }
      : null,
    PeeringEnabled: flag(read, 'peering.enabled'),
    PrimaryGateways: read.list('primary_gateways').map(redactAddress),
    PrimaryGatewaysInterval: time(read, 'primary_gateways_interval'),
    ReconnectTimeoutLAN: time(read, 'reconnect_timeout'),
    ReconnectTimeoutWAN: time(read, 'reconnect_timeout_wan'),
    RPCConfig: { EnableStreaming: flag(read, 'rpc.enable_streaming', config.server) },
    RPCProtocol: read.integer('protocol'),
    RaftLogStoreConfig: {
      Backend: text(read, 'raft_logstore.backend'),
      BoltDB: { NoFreelistSync: flag(read, 'raft_logstore.boltdb.no_freelist_sync') },
      DisableLogCache: flag(read, 'raft_logstore.disable_log_cache'),
      Verification: {
        Enabled: flag(read, 'raft_logstore.verification.enabled'),
        Interval: time(read, 'raft_logstore.verification.interval'),
      },
      WAL: { SegmentSize: read.integer('raft_logstore.wal.segment_size_mb') * 1024 * 1024 },
    },
    ReadReplica: flag(read, 'read_replica'),
    Reporting: { License: { Enabled: flag(read, 'reporting.license.enabled') } },
    RequestLimitsMode: ['disabled', 'permissive', 'enforcing'].indexOf(requestLimits.mode),
    RequestLimitsReadRate: debugRate(requestLimits.readRate),
    RequestLimitsWriteRate: debugRate(requestLimits.writeRate),
    SegmentName: text(read, 'segment'),
    UseStreamingBackend: flag(read, 'use_streaming_backend', true),
    Watches: redactWatch(config.watches),
    XDSUpdateRateLimit: read.integer('xds.update_max_per_second'),
  }
}

/** Values that are not configurable in Consul. Some apply here too; the rest are reported with Consul's values. */
function constants({ dev, raftMultiplier }: RuntimeConfig): DebugFields {
  return {
    AutoReloadConfigCoalesceInterval: '1s',
    BuildDate: BUILD_DATE.replace('T', ' ').replace('Z', ' +0000 UTC'),
    CheckDeregisterIntervalMin: '1m0s',
    CheckReapInterval: '30s',
    ConnectTestCALeafRootChangeSpread: '0s',
    ConsulCoordinateUpdateBatchSize: 128,
    ConsulCoordinateUpdateMaxBatches: 5,
    ConsulCoordinateUpdatePeriod: dev ? '100ms' : '5s',
    ConsulRaftElectionTimeout: ms((dev ? 52 : 1000) * raftMultiplier),
    ConsulRaftHeartbeatTimeout: ms((dev ? 35 : 1000) * raftMultiplier),
    ConsulRaftLeaderLeaseTimeout: ms((dev ? 20 : 500) * raftMultiplier),
    ConsulServerHealthInterval: dev ? '10ms' : '2s',
    EnterpriseRuntimeConfig: {},
    LocalProxyConfigResyncInterval: '30s',
    PeeringTestAllowPeerRegistrations: false,
    SegmentLimit: 64,
    SegmentNameLimit: 64,
    Segments: [],
    SyncCoordinateIntervalMin: '15s',
    SyncCoordinateRateTarget: 64,
    VersionMetadata: '',
  }
}

function autoConfig({ settings }: RuntimeConfig, read: Reader): DebugFields {
  const at = (key: string) => `auto_config.${key}`
  const given = (key: string) => settingAt(settings, at(`authorization.static.${key}`)) ?? null
  return {
    Authorizer: {
      AllowReuse: flag(read, at('authorization.static.allow_reuse')),
      AuthMethod: {
        ACLAuthMethodEnterpriseFields: {},
        Config: {
          BoundAudiences: given('bound_audiences'),
          BoundIssuer: text(read, at('authorization.static.bound_issuer')),
          ClaimMappings: given('claim_mappings'),
          ClockSkewLeeway: read.duration(at('authorization.static.clock_skew_leeway')),
          ExpirationLeeway: read.duration(at('authorization.static.expiration_leeway')),
          JWKSCACert: text(read, at('authorization.static.jwks_ca_cert')),
          JWKSURL: url(read, at('authorization.static.jwks_url')),
          JWTSupportedAlgs: given('jwt_supported_algs'),
          JWTValidationPubKeys: given('jwt_validation_pub_keys'),
          ListClaimMappings: given('list_claim_mappings'),
          NotBeforeLeeway: read.duration(at('authorization.static.not_before_leeway')),
          OIDCDiscoveryCACert: text(read, at('authorization.static.oidc_discovery_ca_cert')),
          OIDCDiscoveryURL: url(read, at('authorization.static.oidc_discovery_url')),
        },
        Description: '',
        DisplayName: '',
        EnterpriseMeta: {},
        MaxTokenTTL: '0s',
        Name: 'Auto Config Authorizer',
        RaftIndex: { CreateIndex: 0, ModifyIndex: 0 },
        TokenLocality: '',
        Type: 'jwt',
      },
      ClaimAssertions: read.list(at('authorization.static.claim_assertions')),
      Enabled: flag(read, at('authorization.enabled')),
    },
    DNSSANs: read.list(at('dns_sans')),
    Enabled: flag(read, at('enabled')),
    IPSANs: read.list(at('ip_sans')),
    IntroToken: HIDDEN,
    IntroTokenFile: text(read, at('intro_token_file')),
    ServerAddresses: read.list(at('server_addresses')).map(redactAddress),
  }
}

function tlsSettings(config: RuntimeConfig, read: Reader): DebugFields {
  const block = (name: 'grpc' | 'https' | 'internal_rpc') => {
    const key = (field: string) => {
      const own = `tls.${name}.${field}`
      return read.isSet(own) ? own : `tls.defaults.${field}`
    }
    const hostname = flag(read, `tls.${name}.verify_server_hostname`)
    return {
      CAFile: text(read, key('ca_file')),
      CAPath: text(read, key('ca_path')),
      CertFile: text(read, key('cert_file')),
      CipherSuites: text(read, key('tls_cipher_suites')).split(',').filter(Boolean),
      KeyFile: HIDDEN,
      TLSMinVersion: text(read, key('tls_min_version')),
      UseAutoCert: flag(read, `tls.${name}.use_auto_cert`),
      VerifyIncoming: flag(read, key('verify_incoming')),
      // There is no outgoing gRPC, and verifying the host name implies verifying the certificate.
      VerifyOutgoing: name !== 'grpc' && (hostname || flag(read, key('verify_outgoing'))),
      VerifyServerHostname: hostname,
    }
  }
  const autoTls = flag(read, 'auto_encrypt.tls')
  const checks = flag(read, 'enable_agent_tls_for_checks')
  return {
    AutoEncryptAllowTLS: flag(read, 'auto_encrypt.allow_tls'),
    AutoEncryptDNSSAN: read.list('auto_encrypt.dns_san'),
    AutoEncryptIPSAN: read.list('auto_encrypt.ip_san'),
    AutoEncryptTLS: autoTls,
    EnableAgentTLSForChecks: checks,
    ServerName: text(read, 'server_name'),
    TLS: {
      AutoTLS: autoTls || flag(read, 'auto_config.enabled'),
      Domain: config.dns.domain,
      EnableAgentTLSForChecks: checks,
      GRPC: block('grpc'),
      HTTPS: block('https'),
      InternalRPC: block('internal_rpc'),
      NodeName: config.nodeName,
      ServerMode: config.server,
      ServerName: text(read, 'server_name'),
    },
  }
}

const CIRCONUS = {
  CirconusAPIApp: 'api_app',
  CirconusBrokerID: 'broker_id',
  CirconusBrokerSelectTag: 'broker_select_tag',
  CirconusCheckDisplayName: 'check_display_name',
  CirconusCheckForceMetricActivation: 'check_force_metric_activation',
  CirconusCheckID: 'check_id',
  CirconusCheckInstanceID: 'check_instance_id',
  CirconusCheckSearchTag: 'check_search_tag',
  CirconusCheckTags: 'check_tags',
  CirconusSubmissionInterval: 'submission_interval',
}

function telemetry({ telemetry: sent }: RuntimeConfig, read: Reader): DebugFields {
  return {
    AllowedPrefixes: sent.allow,
    BlockedPrefixes: sent.block,
    ...Object.fromEntries(
      Object.entries(CIRCONUS).map(([name, key]) => [name, text(read, `telemetry.circonus_${key}`)]),
    ),
    CirconusAPIToken: HIDDEN,
    CirconusAPIURL: url(read, 'telemetry.circonus_api_url'),
    CirconusSubmissionURL: withoutUrlPath(text(read, 'telemetry.circonus_submission_url')),
    Disable: false,
    DisableHostname: flag(read, 'telemetry.disable_hostname'),
    DogstatsdAddr: sent.dogstatsdAddress,
    DogstatsdTags: sent.dogstatsdTags,
    EnableHostMetrics: sent.hostMetrics,
    FilterDefault: sent.filterDefault,
    MetricsPrefix: sent.prefix,
    PrometheusOpts: {
      CounterDefinitions: [],
      Expiration: ms(sent.prometheusRetention),
      GaugeDefinitions: [],
      Name: sent.prefix,
      Registerer: null,
      SummaryDefinitions: [],
    },
    RetryFailedConfiguration: sent.retryFailedConnection,
    StatsdAddr: sent.statsdAddress,
    StatsiteAddr: sent.statsiteAddress,
  }
}

function ui({ settings, ui }: RuntimeConfig, read: Reader): DebugFields {
  const headers = (settingAt(settings, 'ui_config.metrics_proxy.add_headers') ?? []) as { name?: string }[]
  const path = trimBoth(text(read, 'ui_config.content_path'), '/')
  return {
    ContentPath: path === '' ? '/ui/' : `/${path}/`,
    DashboardURLTemplates: redactValue(read.map('ui_config.dashboard_url_templates')),
    Dir: text(read, 'ui_config.dir'),
    Enabled: flag(read, 'ui_config.enabled'),
    HCPEnabled: false,
    MetricsProvider: text(read, 'ui_config.metrics_provider'),
    MetricsProviderFiles: read.list('ui_config.metrics_provider_files'),
    MetricsProviderOptionsJSON: redactAll(text(read, 'ui_config.metrics_provider_options_json')),
    MetricsProxy: {
      AddHeaders: headers.map(({ name = '' }) => ({ Name: name, Value: HIDDEN })),
      BaseURL: url(read, 'ui_config.metrics_proxy.base_url'),
      PathAllowlist: ui.metrics.proxy.paths,
    },
  }
}
