/**
 * Validation rules that involve several configuration keys, for both implemented and unimplemented features: errors and
 * warnings. Each rule is one entry in a table. Rules about names, modes, ports and addresses are in validate.ts.
 * Source: agent/config/builder.go (Build, Validate).
 */
import { quoteGo } from '../../base/go/quote.ts'
import { checkRunError } from '../../model/catalog/registration-rules.ts'
import { serviceError } from '../../model/catalog/service-rules.ts'
import type { CheckDefinition } from '../../serve/http/decode/definitions.ts'
import { authorizationError } from './blocks/auto-config.ts'
import { autoJoinWarning } from './blocks/auto-join.ts'
import { bootstrapEntries } from './blocks/bootstrap-entries.ts'
import { validateCaConfig } from './blocks/ca.ts'
import { joinedTagsWarning, missingLocalityWarning } from './blocks/selection.ts'
import { misplacedTls } from './blocks/tls.ts'
import { uiError } from './blocks/ui.ts'
import { type Settings, settingAt } from './input/settings.ts'
import { parseIp } from './network/addresses.ts'
import type { RuntimeConfig } from './runtime.ts'

/** The input of a rule. */
export interface RuleInput {
  config: RuntimeConfig
  settings: Settings
}

type Rule = (input: RuleInput & Accessors) => string | undefined | false

interface Accessors {
  isEnabled(key: string): boolean
  /** Whether a TLS option is enabled for internal RPC, directly or through `tls.defaults`. */
  rpcTlsEnabled(name: string): boolean
  string(key: string): string
  /** Undefined if the key is not set. */
  integer(key: string): number | undefined
  count(key: string): number
}

const CA_PROVIDERS = new Set(['', 'consul', 'vault', 'aws-pca'])
const DATACENTER = /^[a-z0-9_-]+$/
/** Error rules. The first that returns a message aborts startup. */
const ERROR_RULES: readonly Rule[] = [
  ({ settings }) => {
    const entries = bootstrapEntries(settings)
    return typeof entries === 'string' && entries
  },
  ({ isEnabled }) =>
    isEnabled('connect.enable_mesh_gateway_wan_federation') &&
    !isEnabled('connect.enabled') &&
    !isEnabled('auto_encrypt.allow_tls') &&
    !isEnabled('auto_config.enabled') &&
    "'connect.enable_mesh_gateway_wan_federation=true' requires 'connect.enabled=true'",
  ({ integer }) => strictlyPositive('cache.entry_fetch_max_burst', integer('cache.entry_fetch_max_burst')),
  // A negative rate means unlimited.
  ({ integer }) => integer('cache.entry_fetch_rate') === 0 && strictlyPositive('cache.entry_fetch_rate', 0),
  ({ config }) => {
    const { cacheMs, criticalDays, warningDays, infoDays } = config.telemetry.certificate
    return (
      Math.min(cacheMs, criticalDays, warningDays, infoDays) < 0 && 'telemetry.certificate cannot have negative values'
    )
  },
  ({ config, settings }) => uiError(settings, config.dev),
  ({ integer }) => {
    const logs = integer('autopilot.max_trailing_logs') ?? 0
    return logs < 0 && `autopilot.max_trailing_logs cannot be ${logs}. Must be greater than or equal to zero`
  },
  ({ string }) => {
    const name = string('primary_datacenter').toLowerCase()
    return (
      name !== '' &&
      !DATACENTER.test(name) &&
      `primary_datacenter cannot be ${quoteGo(name)}. Please use only [a-z0-9-_]`
    )
  },
  ({ config, isEnabled, count }) => {
    if (!isEnabled('connect.enable_mesh_gateway_wan_federation')) return undefined
    const enabled = "'connect.enable_mesh_gateway_wan_federation = true'"
    if (!config.server) return `${enabled} requires 'server = true'`
    if (config.nodeName.includes('/')) return `${enabled} requires that 'node_name' not contain '/' characters`
    if (count('start_join_wan') > 0) return `'start_join_wan' is incompatible with ${enabled}`
    return count('retry_join_wan') > 0 && `'retry_join_wan' is incompatible with ${enabled}`
  },
  ({ integer }) => {
    // Consul 1.8 servers accepted 2, and configurations migrated from there must still start.
    const version = integer('raft_protocol') ?? 3
    return (version < 2 || version > 3) && `raft_protocol cannot be ${version}: must be 3`
  },
  ({ config, string, count }) => {
    if (count('primary_gateways') === 0) return undefined
    if (!config.server) return "'primary_gateways' requires 'server = true'"
    const primary = (string('primary_datacenter') || config.datacenter).toLowerCase()
    return primary === config.datacenter && "'primary_gateways' should only be configured in a secondary datacenter"
  },
  ({ settings }) => misplacedTls(settings),
  ({ config, settings, isEnabled, string }) => {
    const hasCertificate = string('tls.grpc.cert_file') !== '' || string('tls.defaults.cert_file') !== ''
    const hasAutoCert =
      isEnabled('tls.grpc.use_auto_cert') && (isEnabled('auto_encrypt.tls') || isEnabled('auto_config.enabled'))
    return (
      (hasCertificate || hasAutoCert) &&
      config.ports.grpc > 0 &&
      settingAt(settings, 'ports.grpc_tls') === undefined &&
      'ports.grpc has no TLS since Consul 1.14, and a certificate is configured for gRPC: set ports.grpc_tls as well (-1 for none)'
    )
  },
  ({ config, integer }) => {
    if (!config.server) return undefined
    const size = integer('raft_logstore.wal.segment_size_mb') ?? 64
    return (
      (size < 1 || size > 1024) && `raft_logstore.wal.segment_size_mb cannot be ${size}. Must be between 1 and 1024`
    )
  },
  ({ config, string }) => {
    const backend = string('raft_logstore.backend')
    return (
      config.server &&
      !['boltdb', 'wal'].includes(backend) &&
      `raft_logstore.backend cannot be ${quoteGo(backend)}. Must be "boltdb" or "wal"`
    )
  },
]

/** Error rules that run after malformed values have been reported. */
const LATE_ERROR_RULES: readonly Rule[] = [
  ({ config }) => {
    for (const { service, checks } of config.services) {
      const error = checksError(checks) ?? serviceError(service)
      if (error !== undefined) return `service ${quoteGo(service.Service)}: ${error}`
    }
    return checksError(config.checks)
  },
  ({ config, string }) => {
    const provider = string('connect.ca_provider')
    if (!CA_PROVIDERS.has(provider)) return `${provider} is not a valid CA provider`
    return validateCaConfig(provider, config.connect, config.datacenter === config.primaryDatacenter)
  },
  ({ config, string }) =>
    config.server &&
    string('advertise_reconnect_timeout') !== '' &&
    'advertise_reconnect_timeout can only be set on client agents',
  ({ isEnabled, string }) =>
    isEnabled('proconsul.encryption.enabled') &&
    string('proconsul.encryption.key_file') === '' &&
    'proconsul.encryption.enabled cannot be set to true without proconsul.encryption.key_file',
  ({ config, isEnabled }) =>
    config.server && isEnabled('auto_encrypt.tls') && 'auto_encrypt.tls can only be used on a client.',
  ({ config, isEnabled }) =>
    !config.server && isEnabled('auto_encrypt.allow_tls') && 'auto_encrypt.allow_tls can only be used on a server.',
  ({ isEnabled }) =>
    isEnabled('auto_config.enabled') &&
    isEnabled('auto_encrypt.tls') &&
    'both auto_encrypt.tls and auto_config.enabled cannot be set to true.',
  ({ config, isEnabled, string }) => {
    if (!isEnabled('auto_config.authorization.enabled')) return undefined
    const key = 'auto_config.authorization.enabled'
    const { acl, datacenter, primaryDatacenter, autoConfig: hasAutoCert } = config
    if (acl.enabled && !acl.tokenReplication && datacenter !== primaryDatacenter) {
      return `${key} in a secondary datacenter creates local tokens: set acl.enable_token_replication as well`
    }
    if (!config.server) return `${key} cannot be set to true for client agents`
    const certificate = string('tls.internal_rpc.cert_file') || string('tls.defaults.cert_file')
    if (certificate === '') return `${key} cannot be set without providing a TLS certificate for the server`
    return authorizationError(hasAutoCert.authorization!)
  },
  ({ config, isEnabled, rpcTlsEnabled, string, count }) => {
    if (!isEnabled('auto_config.enabled')) return undefined
    if (!rpcTlsEnabled('verify_outgoing') && !rpcTlsEnabled('verify_server_hostname')) {
      return 'auto_config.enabled cannot be set without configuring TLS for server communications'
    }
    if (config.server) return 'auto_config.enabled cannot be set to true for server agents.'
    if (string('auto_config.intro_token') === '' && string('auto_config.intro_token_file') === '') {
      return 'One of auto_config.intro_token, auto_config.intro_token_file or the CONSUL_INTRO_TOKEN environment variable must be set to enable auto_config'
    }
    return (
      count('auto_config.server_addresses') === 0 && 'auto_config.enabled is set without providing a list of addresses'
    )
  },
]

const WARNINGS: readonly Rule[] = [
  ({ isEnabled, string }) =>
    isEnabled('auto_config.enabled') &&
    string('auto_config.intro_token') !== '' &&
    string('auto_config.intro_token_file') !== '' &&
    'Both an intro token and intro token file are set. The intro token will be used instead of the file',
  ({ isEnabled, rpcTlsEnabled }) =>
    isEnabled('auto_encrypt.allow_tls') &&
    !rpcTlsEnabled('verify_incoming') &&
    'auto_encrypt.allow_tls without tls.internal_rpc.verify_incoming or tls.defaults.verify_incoming: enable one of them once all agents use TLS',
  ({ config }) =>
    config.raftProtocol === 2 &&
    'raft_protocol = 2 is obsolete since Consul 1.9: remove the key, and replace the servers one at a time',
  ({ settings }) =>
    settings.acl_disabled_ttl !== undefined &&
    'acl_disabled_ttl has no effect, and Consul rejects it since 1.9: remove it',
  ({ settings }) =>
    settingAt(settings, 'acl.disabled_ttl') !== undefined &&
    'acl.disabled_ttl has no effect, and Consul rejects it since 1.9: remove it',
  ({ config }) =>
    config.dev &&
    config.encryption.keyFile !== '' &&
    'proconsul.encryption has no effect with -dev, which keeps nothing on disk',
  ({ settings }) => missingLocalityWarning(settings),
  ({ settings }) => joinedTagsWarning(settings),
  ({ config, settings }) =>
    config.server &&
    settings.use_streaming_backend !== false &&
    settingAt(settings, 'rpc.enable_streaming') === false &&
    'use_streaming_backend requires rpc.enable_streaming, which is disabled',
  ({ config, isEnabled }) =>
    !config.server && isEnabled('rpc.enable_streaming') && 'rpc.enable_streaming has no effect on client agents',
  ({ config, isEnabled, count }) =>
    config.enableScriptChecks &&
    !isEnabled('acl.enabled') &&
    count('http_config.allow_write_http_from') === 0 &&
    'using enable-script-checks without ACLs and without allow_write_http_from is DANGEROUS, use enable-local-script-checks instead: anyone who reaches the HTTP API can run commands on this machine',
]

/** Duration keys that are not always read, but must still be well formed. */
export const UNREAD_DURATIONS: readonly string[] = [
  'acl.token_ttl',
  'acl.policy_ttl',
  'acl.role_ttl',
  'auto_config.authorization.static.expiration_leeway',
  'auto_config.authorization.static.not_before_leeway',
  'auto_config.authorization.static.clock_skew_leeway',
  'raft_logstore.verification.interval',
]

export function firstRuleError(input: RuleInput): string | undefined {
  return firstOf(ERROR_RULES, input)
}

export function lateRuleError(input: RuleInput): string | undefined {
  return firstOf(LATE_ERROR_RULES, input)
}

export function ruleWarnings(input: RuleInput): string[] {
  const all = { ...input, ...accessors(input.settings) }
  return [
    ...addressWarnings(input.settings),
    ...autoJoinWarnings(input.settings),
    ...WARNINGS.map((rule) => rule(all)).filter((text) => typeof text === 'string'),
  ]
}

const AUTO_JOIN_KEYS = [
  ...['retry_join', 'retry_join_wan', 'start_join', 'start_join_wan'],
  ...['primary_gateways', 'auto_config.server_addresses'],
]

function autoJoinWarnings(settings: Settings): string[] {
  return AUTO_JOIN_KEYS.flatMap((key) =>
    ((settingAt(settings, key) ?? []) as string[]).flatMap((address) => autoJoinWarning(key, address) ?? []),
  )
}

function addressWarnings(settings: Settings): string[] {
  return [
    ['auto_encrypt.ip_san', 'AutoEncrypt.IPSAN'],
    ['auto_config.ip_sans', 'auto_config.ip_sans'],
  ].flatMap(([key = '', shown]) =>
    ((settingAt(settings, key) ?? []) as string[])
      .filter((text) => parseIp(text) === undefined)
      .map((text) => `Cannot parse ip ${quoteGo(text)} from ${shown}`),
  )
}

function firstOf(rules: readonly Rule[], input: RuleInput): string | undefined {
  const all = { ...input, ...accessors(input.settings) }
  for (const rule of rules) {
    const text = rule(all)
    if (typeof text === 'string') return text
  }
  return undefined
}

function accessors(settings: Settings): Accessors {
  const at = (key: string) => settingAt(settings, key)
  return {
    isEnabled: (key) => at(key) === true,
    rpcTlsEnabled: (name) => (at(`tls.internal_rpc.${name}`) ?? at(`tls.defaults.${name}`)) === true,
    string(key) {
      const value = at(key)
      return typeof value === 'string' ? value : ''
    },
    integer(key) {
      const value = at(key)
      return typeof value === 'number' ? value : undefined
    },
    count(key) {
      const value = at(key)
      return Array.isArray(value) ? value.filter((each) => each !== '').length : 0
    },
  }
}

function checksError(checks: readonly CheckDefinition[]): string | undefined {
  for (const { name, run } of checks) {
    const error = checkRunError(run)
    if (error !== undefined) return `check ${quoteGo(name)}: ${error}`
  }
  return undefined
}

function strictlyPositive(key: string, value: number | undefined): string | undefined {
  return value !== undefined && value <= 0 ? `${key} must be strictly positive, was: ${value}` : undefined
}
