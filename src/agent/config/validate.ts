/**
 * Validates a configuration: names, mutually exclusive modes, address conflicts and unusable security settings. It
 * reads the disk only to inspect the data directory. Source: agent/config/builder.go (Validate).
 */

import { pushAll } from '../../base/data/lists.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/flags.ts'
import { multiErrorText } from '../../base/go/multi-error.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { bytesFromText } from '../../base/text/text.ts'
import { trimTrailing } from '../../base/text/trim.ts'
import { uuidError } from '../../base/uuid.ts'
import { ConfigError } from './error.ts'
import { type ConfigDisk, reasonOf } from './input/files.ts'
import { type Settings, settingAt } from './input/settings.ts'
import { isAnyAddress } from './network/addresses.ts'
import { firstRuleError, lateRuleError, ruleWarnings } from './rules.ts'
import type { RuntimeConfig } from './runtime.ts'

export interface Validation {
  config: RuntimeConfig
  /** The merged settings. */
  settings: Settings
  /** The keys as written. */
  given: readonly string[]
  /** Malformed values, which are reported after the simpler errors. */
  problems: string[]
  /** Certificate errors, which are reported last. */
  certificateProblems: string[]
  /** Warnings are appended here. */
  warnings: string[]
  disk: ConfigDisk
}

/** @throws ConfigError for the first error */
export function validateConfig(validation: Validation): void {
  checkNames(validation)
  checkSegments(validation.settings)
  checkMode(validation.config)
  throwIfError(firstRuleError(validation))
  checkNumbers(validation)
  checkNodeMeta(validation.config.nodeMeta)
  checkKeys(validation)
  checkLegacyData(validation)
  checkAddressConflicts(validation.config)
  if (validation.problems.length > 0) throw new ConfigError(multiErrorText([...new Set(validation.problems)]))
  throwIfError(lateRuleError(validation))
  checkNodeId(validation.config.nodeId)
  if (validation.certificateProblems.length > 0) throw new ConfigError(multiErrorText(validation.certificateProblems))
  warnBootstrap(validation)
  pushAll(validation.warnings, ruleWarnings(validation))
}

function throwIfError(reason: string | undefined): void {
  if (reason !== undefined) throw new ConfigError(reason)
}

const DATACENTER = /^[a-z0-9_-]+$/
const NOT_DNS = /[^A-Za-z0-9\\-]/
const DNS_LABEL_BYTES_MAX = 63

function checkNames({ config, warnings, disk }: Validation): void {
  const { datacenter, nodeName, dataDir } = config
  if (datacenter === '') throw new ConfigError('datacenter cannot be empty')
  if (!DATACENTER.test(datacenter)) {
    throw new ConfigError(`datacenter cannot be ${quoteGo(datacenter)}. Please use only [a-z0-9-_]`)
  }
  if (!config.dev) checkDataDir(dataDir, disk)
  if (nodeName === '') throw new ConfigError('node_name cannot be empty')
  const dnsProblem = NOT_DNS.test(nodeName)
    ? 'invalid characters. Valid characters include all alpha-numerics and dashes.'
    : bytesFromText(nodeName).length > DNS_LABEL_BYTES_MAX
      ? 'it being too long. Valid lengths are between 1 and 63 bytes.'
      : undefined
  if (dnsProblem !== undefined) {
    warnings.push(`Node name ${quoteGo(nodeName)} will not be discoverable via DNS due to ${dnsProblem}`)
  }
}

function checkDataDir(dataDir: string, disk: ConfigDisk): void {
  if (dataDir === '') throw new ConfigError('data_dir cannot be empty', 'refused', 'data_dir')
  let kind: ReturnType<ConfigDisk['kind']>
  try {
    kind = disk.kind(dataDir)
  } catch (problem) {
    throw new ConfigError(
      `Error getting info on data_dir: stat ${dataDir}: ${reasonOf(problem)}`,
      'refused',
      'data_dir',
    )
  }
  if (kind === 'file') throw new ConfigError(`data_dir ${quoteGo(dataDir)} is not a directory`, 'refused', 'data_dir')
}

function checkMode(config: RuntimeConfig): void {
  const { server, dev, bootstrap, bootstrapExpect, dns, datacenter } = config
  if (dns.recursors.some(isAnyAddress)) throw new ConfigError('DNS recursor address cannot be 0.0.0.0, :: or [::]')
  const reserved = ['service', 'connect', 'node', 'query', 'addr', datacenter]
  if (reserved.some((label) => dns.altDomain.startsWith(`${label}.`))) {
    throw new ConfigError(`alt_domain cannot start with {${reserved.join(',')}}`)
  }
  if (bootstrap && !server) throw new ConfigError("'bootstrap = true' requires 'server = true'")
  if (bootstrapExpect < 0) {
    throw new ConfigError(`bootstrap_expect cannot be ${bootstrapExpect}. Must be greater than or equal to zero`)
  }
  if (bootstrapExpect === 0) return
  if (!server) throw new ConfigError("'bootstrap_expect > 0' requires 'server = true'")
  if (dev) throw new ConfigError("'bootstrap_expect > 0' not allowed in dev mode")
  if (bootstrap) throw new ConfigError("'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive")
}

function checkNumbers({ config, problems }: Validation): void {
  if (config.checkOutputMaxSize < 1) {
    throw new ConfigError(
      'check_output_max_size must be positive, to discard check output use the discard_check_output flag',
    )
  }
  for (const [key, value] of [
    ['dns_config.udp_answer_limit', config.dns.udpAnswerLimit],
    ['dns_config.a_record_limit', config.dns.aRecordLimit],
    ['autopilot.max_trailing_logs', config.autopilot.MaxTrailingLogs],
    ['proconsul.memory_limit_mb', config.memoryLimitMb],
    ['proconsul.limits.repeated_node_checks', config.repetitionLimits.repeatedChecks],
    ['proconsul.limits.discovery_chain_mb', config.repetitionLimits.chainMb],
    ['proconsul.read_workers.min', config.readWorkers.min],
    ['proconsul.read_workers.max', config.readWorkers.max ?? 0],
    ['limits.http_max_conns_per_client', Math.max(0, config.httpMaxConnsPerClient)],
  ] as const) {
    if (value < 0) throw new ConfigError(`${key} cannot be ${value}. Must be greater than or equal to zero`)
  }
  const { min, max = min } = config.readWorkers
  if (min > max) throw new ConfigError(`proconsul.read_workers.min cannot be ${min}. Must be at most max (${max})`)
  for (const [key, nanos] of [
    ['default_query_time', config.defaultQueryTime],
    ['max_query_time', config.maxQueryTime],
    ['dns_config.node_ttl', config.dns.nodeTtlSeconds * 1e9],
    ['raft_snapshot_interval', config.raftSnapshotInterval * 1e6],
    ['check_update_interval', config.checkUpdateInterval * 1e6],
    ['performance.rpc_hold_timeout', config.rpcHoldTimeout * 1e6],
    ['performance.leave_drain_time', config.leaveDrainTime * 1e6],
  ] as const) {
    if (nanos < 0) problems.push(`${key} cannot be ${formatGoDuration(nanos)}. Must not be negative`)
  }
  if (config.lastKnown.maxAgeMs <= 0)
    problems.push('proconsul.last_known_answers.max_age must be positive; set enabled = false to turn them off')
  for (const [name, seconds] of Object.entries(config.dns.serviceTtlSeconds)) {
    if (seconds < 0) problems.push(`dns_config.service_ttl[${quoteGo(name)}] cannot be negative`)
  }
}

/** Limits of node metadata. Source: agent/structs/structs.go (validateMetadata). */
const META_PAIRS_MAX = 64
const META_KEY_BYTES_MAX = 128
const META_VALUE_BYTES_MAX = 512

function checkNodeMeta(meta: Record<string, string>): void {
  const pairs = Object.entries(meta)
  if (pairs.length > META_PAIRS_MAX) {
    throw new ConfigError(`node_meta invalid: Node metadata cannot contain more than ${META_PAIRS_MAX} key/value pairs`)
  }
  for (const [key, value] of pairs) {
    const problem = metaProblem(key, value)
    if (problem === undefined) continue
    throw new ConfigError(`node_meta invalid: Couldn't load metadata pair ('${key}', '${value}'): ${problem}`)
  }
}

function metaProblem(key: string, value: string): string | undefined {
  if (key === '') return 'Key cannot be blank'
  if (!/^[a-zA-Z0-9_-]+$/.test(key)) return 'Key contains invalid characters'
  if (key.length > META_KEY_BYTES_MAX) return `Key is too long (limit: ${META_KEY_BYTES_MAX} characters)`
  if (key.startsWith('consul-')) return "Key prefix 'consul-' is reserved for internal use"
  if (bytesFromText(value).length > META_VALUE_BYTES_MAX) {
    return `Value is too long (limit: ${META_VALUE_BYTES_MAX} characters)`
  }
  return undefined
}

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/

function checkSegments(settings: Settings): void {
  for (const { name = '', port = 0 } of (settings.segments ?? []) as Settings[]) {
    if (Number(port) <= 0) throw new ConfigError(`Port for segment ${quoteGo(String(name))} cannot be <= 0`)
  }
  if (!settingAt(settings, 'segment') && !(settingAt(settings, 'segments') as unknown[] | undefined)?.length) return
  throw new ConfigError('Network segments are not supported in this version of Consul')
}

function checkKeys({ settings }: Validation): void {
  const encrypt = settingAt(settings, 'encrypt')
  if (typeof encrypt === 'string' && !BASE64.test(encrypt)) {
    throw new ConfigError('encrypt has invalid key: illegal base64 data', 'refused', 'encrypt')
  }
}

/**
 * Servers of Consul 0.5 and earlier stored their data in `mdb`. Starting next to it would silently begin with an empty
 * state.
 */
function checkLegacyData({ config, disk }: Validation): void {
  if (!config.server || config.dataDir === '') return
  const path = `${trimTrailing(config.dataDir, '/')}/mdb`
  try {
    if (disk.kind(path) === 'missing') return
  } catch (problem) {
    throw new ConfigError(
      `data_dir ${quoteGo(config.dataDir)}: ${reasonOf(problem)}. The user that runs the agent must own the directory or have access to it`,
    )
  }
  throw new ConfigError(`CRITICAL: Deprecated data folder found at ${quoteGo(path)}!
Consul will refuse to boot with this directory present.
It is the Raft log of Consul 0.5.0 or earlier, which Proconsul cannot read. Use another data_dir.`)
}

/** Rejects two listeners on the same address. Disabled and ephemeral ports never conflict. */
function checkAddressConflicts(config: RuntimeConfig): void {
  const { ports, addresses } = config
  const inUse = new Map<string, string>()
  const claim = (name: string, hosts: readonly string[], port: number) => {
    if (port <= 0) return
    for (const host of hosts) {
      const address = joinHostPort(host, port)
      const other = inUse.get(address)
      if (other !== undefined) throw new ConfigError(`${name} address ${address} already configured for ${other}`)
      inUse.set(address, name)
    }
  }
  claim('DNS', addresses.dns, ports.dns)
  claim('HTTP', addresses.http, ports.http)
  claim('HTTPS', addresses.https, ports.https)
  claim('RPC Advertise', [config.advertiseAddr], ports.server)
  claim('Serf Advertise LAN', [config.advertiseAddr], ports.serfLan)
  claim('Serf Advertise WAN', [config.advertiseAddrWan], ports.serfWan)
}

function checkNodeId(id: string): void {
  const error = id === '' ? undefined : uuidError(id)
  if (error !== undefined) throw new ConfigError(`failed to setup node ID: specified NodeID is invalid: ${error}`)
}

const SERVER_COUNT_ADVICE = 'Use 3 or 5 servers.'

function warnBootstrap({ config, warnings }: Validation): void {
  const { server, dev, bootstrap, bootstrapExpect } = config
  if (!server) return
  if (bootstrap) {
    warnings.push('bootstrap = true: do not enable unless necessary')
    return
  }
  if (bootstrapExpect === 2) {
    warnings.push(
      `bootstrap_expect = 2: A cluster with 2 servers will provide no failure tolerance. ${SERVER_COUNT_ADVICE}`,
    )
  } else if (bootstrapExpect > 2 && bootstrapExpect % 2 === 0) {
    warnings.push(
      `bootstrap_expect is even number: A cluster with an even number of servers does not achieve optimum fault tolerance. ${SERVER_COUNT_ADVICE}`,
    )
  }
  if (!dev && bootstrapExpect > 1) warnings.push(`bootstrap_expect > 0: expecting ${bootstrapExpect} servers`)
}
