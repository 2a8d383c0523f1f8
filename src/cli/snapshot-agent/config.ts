/**
 * Builds the configuration of `consul snapshot agent` from the `snapshot_agent` blocks of its files, then its flags.
 */
import { type BackupSettings, buildBackup } from '../../agent/config/blocks/backup.ts'
import { ConfigError } from '../../agent/config/error.ts'
import { decodeSettings, mergeSettings } from '../../agent/config/input/decode.ts'
import { readDuration } from '../../agent/config/input/duration.ts'
import { type ConfigDisk, nodeConfigDisk, parseSource, readSources } from '../../agent/config/input/files.ts'
import { type Setting, type Settings, settingAt, settingOf } from '../../agent/config/input/settings.ts'
import { struct, TEXT_MAP } from '../../agent/config/input/shapes.ts'
import { AWS_STORAGE, BACKUP_DESTINATIONS, LOCAL_STORAGE } from '../../agent/config/keys/backup.ts'
import { multiErrorText } from '../../base/go/multi-error.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { LEVELS, type Level } from '../../base/logging/log.ts'
import type { ConnectOptions } from '../../client/index.ts'
import { SNAPSHOT_LOCK_KEY } from '../../model/cluster/backup.ts'
import { FLAG_KEYS } from './flags.ts'

export interface SnapshotAgentConfig {
  backup: BackupSettings
  client: ConnectOptions
  stale: boolean
  lockKey: string
  failuresMax: number
  /** A Go duration; undefined for never. */
  deregisterAfter: string | undefined
  login: { method: string; bearerToken: string; bearerTokenFile: string; meta: Record<string, string> } | undefined
  logLevel: Level
  syslogFacility: string | undefined
  /** The values to redact from the log. */
  secrets: string[]
}

const BLOCK = 'snapshot_agent'
const BLOCK_SHAPE = struct(
  { string: 'http_addr token token_file datacenter ca_file ca_path cert_file key_file license_path tls_server_name' },
  {
    login: struct({ string: 'auth_method bearer_token bearer_token_file' }, { meta: TEXT_MAP }),
    log: struct({ string: 'level syslog_facility', bool: 'enable_syslog' }),
    snapshot: struct({
      string: 'interval service deregister_after lock_key local_scratch_path',
      int: 'retain max_failures',
      bool: 'stale',
    }),
    encryption: struct({ string: 'key_file' }),
    local_storage: LOCAL_STORAGE,
    aws_storage: AWS_STORAGE,
    backup_destinations: BACKUP_DESTINATIONS,
    azure_blob_storage: 'object',
    google_storage: 'object',
  },
)
const FILE_SHAPE = struct({}, { [BLOCK]: BLOCK_SHAPE })

/**
 * @param flags the parsed flags, by name
 * @throws ConfigError
 */
export function loadSnapshotAgentConfig(
  flags: Readonly<Record<string, unknown>>,
  disk: ConfigDisk = nodeConfigDisk,
): SnapshotAgentConfig {
  let block = readBlocks((flags['config-file'] ?? []) as string[], disk)
  // A token file takes precedence over a token, but not over a flag.
  if (flags.token !== undefined) block = { ...block, token_file: '' }
  for (const [name, key] of Object.entries(FLAG_KEYS)) {
    const value = flags[name] as Setting | undefined
    if (value !== undefined) block = mergeSettings(block, settingOf(key, value), BLOCK_SHAPE)
  }
  const problems: string[] = []
  const config = buildConfig(block, problems)
  if (problems.length > 0) throw new ConfigError(multiErrorText(problems))
  return config
}

/** All other keys are ignored, so that the files can be shared with an agent. */
function readBlocks(paths: readonly string[], disk: ConfigDisk): Settings {
  const blocks = readSources(paths, '', disk).sources.flatMap((source) => {
    const own = Object.entries(parseSource(source) ?? {}).filter(([key]) => key.toLowerCase() === BLOCK)
    const block = decodeSettings(source.name, Object.fromEntries(own), FILE_SHAPE).settings[BLOCK]
    return block === undefined ? [] : [block as Settings]
  })
  if (paths.length > 0 && blocks.length === 0) throw new ConfigError(`no configuration file has a ${BLOCK} block`)
  return blocks.reduce((merged, block) => mergeSettings(merged, block, BLOCK_SHAPE), {})
}

function buildConfig(block: Settings, problems: string[]): SnapshotAgentConfig {
  const text = (key: string) => String(settingAt(block, key) ?? '')
  const problem = (message: string) => problems.push(`${BLOCK}.${message}`)
  const backup = buildBackup(block, BLOCK, problems)
  if (backup.destinations.length === 0) backup.destinations.push({ kind: 'folder', path: '.' })
  const failuresMax = Number(settingAt(block, 'snapshot.max_failures') ?? 3)
  if (failuresMax < 1) problem(`snapshot.max_failures cannot be ${failuresMax}: the minimum is 1`)
  const lockKey = text('snapshot.lock_key') || SNAPSHOT_LOCK_KEY
  if (lockKey.startsWith('/')) problem('snapshot.lock_key must not begin with a slash')
  const deregisterAfter = text('snapshot.deregister_after') || '72h'
  const deregisterNanos = readDuration(`${BLOCK}.snapshot.deregister_after`, deregisterAfter, problems)
  if (deregisterNanos < 0) problem('snapshot.deregister_after must not be negative')
  const level = (text('log.level') || 'info').toLowerCase().replace(/^err$/, 'error')
  const logLevel = LEVELS.find((each) => each === level)
  if (logLevel === undefined) problem(`log.level cannot be ${quoteGo(level)}: expected one of ${LEVELS.join(', ')}`)
  const login = {
    method: text('login.auth_method'),
    bearerToken: text('login.bearer_token'),
    bearerTokenFile: text('login.bearer_token_file'),
    meta: (settingAt(block, 'login.meta') ?? {}) as Record<string, string>,
  }
  if (login.method !== '' && login.bearerToken === '' && login.bearerTokenFile === '') {
    problem('login.auth_method requires bearer_token or bearer_token_file')
  }
  const awsSecrets = backup.destinations.flatMap((each) =>
    each.kind === 's3' ? [each.secretAccessKey, each.sessionToken] : [],
  )
  return {
    backup,
    lockKey,
    failuresMax,
    logLevel: logLevel ?? 'info',
    client: {
      address: text('http_addr'),
      token: text('token'),
      tokenFile: text('token_file'),
      caFile: text('ca_file'),
      caPath: text('ca_path'),
      certFile: text('cert_file'),
      keyFile: text('key_file'),
      datacenter: text('datacenter').toLowerCase() || undefined,
      serverName: text('tls_server_name'),
    },
    stale: settingAt(block, 'snapshot.stale') === true,
    deregisterAfter: deregisterNanos === 0 ? undefined : deregisterAfter,
    login: login.method === '' ? undefined : login,
    syslogFacility: settingAt(block, 'log.enable_syslog') ? text('log.syslog_facility') || 'LOCAL0' : undefined,
    secrets: [text('token'), login.bearerToken, ...awsSecrets],
  }
}
