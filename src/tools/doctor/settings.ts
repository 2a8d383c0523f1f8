/** The settings that every version shows in `DebugConfig`, so that they can be compared between agents and with files. */
import type { AgentSelf } from './facts.ts'

/** By configuration key. None is a secret. */
const FIELDS = {
  node_name: 'NodeName',
  datacenter: 'Datacenter',
  primary_datacenter: 'PrimaryDatacenter',
  server: 'ServerMode',
  bind_addr: 'BindAddr',
  advertise_addr: 'AdvertiseAddrLAN',
  advertise_addr_wan: 'AdvertiseAddrWAN',
  client_addr: 'ClientAddrs',
  domain: 'DNSDomain',
  recursors: 'DNSRecursors',
  enable_script_checks: 'EnableRemoteScriptChecks',
  enable_local_script_checks: 'EnableLocalScriptChecks',
  session_ttl_min: 'SessionTTLMin',
  'ports.dns': 'DNSPort',
  'ports.http': 'HTTPPort',
  'ports.https': 'HTTPSPort',
  'ports.grpc': 'GRPCPort',
  'ports.grpc_tls': 'GRPCTLSPort',
  'ui_config.enabled': 'UIConfig.Enabled',
  'acl.enabled': 'ACLsEnabled',
  'acl.default_policy': 'ACLResolverSettings.ACLDefaultPolicy',
  'acl.enable_token_replication': 'ACLTokenReplication',
  'acl.enable_key_list_policy': 'ACLEnableKeyListPolicy',
  'auto_encrypt.allow_tls': 'AutoEncryptAllowTLS',
  'connect.enabled': 'ConnectEnabled',
  'connect.enable_mesh_gateway_wan_federation': 'ConnectMeshGatewayWANFederationEnabled',
  'peering.enabled': 'PeeringEnabled',
  'limits.kv_max_value_size': 'KVMaxValueSize',
  'limits.txn_max_req_len': 'TxnMaxReqLen',
  'limits.http_max_conns_per_client': 'HTTPMaxConnsPerClient',
  'telemetry.prometheus_retention_time': 'Telemetry.PrometheusOpts.Expiration',
  'autopilot.cleanup_dead_servers': 'AutopilotCleanupDeadServers',
  'autopilot.last_contact_threshold': 'AutopilotLastContactThreshold',
  'autopilot.max_trailing_logs': 'AutopilotMaxTrailingLogs',
  'autopilot.min_quorum': 'AutopilotMinQuorum',
  'autopilot.server_stabilization_time': 'AutopilotServerStabilizationTime',
} as const

export type ShownKey = keyof typeof FIELDS

export const isShown = (key: string): key is ShownKey => Object.hasOwn(FIELDS, key)

/** @returns the value as JSON; undefined if the agent's version does not show it */
export function settingOf({ DebugConfig }: Pick<AgentSelf, 'DebugConfig'>, key: ShownKey): string | undefined {
  const value = FIELDS[key]
    .split('.')
    .reduce<unknown>((at, field) => (at as Record<string, unknown> | null)?.[field], DebugConfig)
  return value === undefined ? undefined : JSON.stringify(value ?? [])
}
