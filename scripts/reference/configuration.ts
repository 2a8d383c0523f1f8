/** The reference of configuration keys, by subject, from the key declarations and the agent's flags. */
import { CHECK, SERVICE } from '../../src/agent/config/definitions/keys.ts'
import { AGENT_FLAGS } from '../../src/agent/config/input/flags.ts'
import type { ConfigKey, DefaultValue, Inactive } from '../../src/agent/config/keys/key.ts'
import { KEYS, RENAMED_KEYS } from '../../src/agent/config/keys.ts'
import { checkSettings } from '../../src/model/catalog/check-settings.ts'
import { type FieldTable, hclName } from '../../src/model/fields.ts'
import { fromShape } from './declared.ts'
import { BLOCK_KEYS, CA_SETTINGS, WATCH_KEYS, WATCH_TYPES } from './descriptions/configuration.ts'
import { CHECK_DEFINITION, SERVICE_DEFINITION } from './descriptions/services.ts'
import { FieldTables, undescribed } from './field-tables.ts'
import {
  anchor,
  byName,
  code,
  codes,
  grouped,
  type Page,
  page,
  pageEnd,
  type Row,
  relinked,
  table,
} from './markdown.ts'

/** A key is listed under the first subject that matches. */
const SUBJECTS = (
  [
    [
      'agent',
      'Node',
      /^(node_|datacenter|data_dir|server$|pid_file|locality|auto_reload|disable_host|leave_on|skip_leave)/,
    ],
    ['agent', 'Services, checks and watches', /^(services?$|check|watches|enable_\w+_checks|discard_|disable_remote)/],
    ['agent', 'Logs', /^(log_|enable_syslog|syslog_|audit\.)/],
    ['agent', 'Metrics', /^(telemetry\.|proconsul\.(otlp|health_metrics))/],
    ['agent', 'Limits and performance', /^(limits\.|performance\.|proconsul\.(limits|memory|read_workers))/],
    ['network', 'Addresses', /^(bind_addr|client_addr|advertise_addr|addresses|serf_.an$|tagged_|translate_|unix_)/],
    ['network', 'Ports', /^ports\./],
    ['network', 'Joining', /^(retry_|start_join|rejoin_)/],
    ['network', 'Gossip', /^(gossip_|serf_|reconnect_|advertise_reconnect|disable_coordinates)/],
    ['interfaces', 'DNS', /^(dns_config\.|domain|alt_domain|recursors|proconsul\.(instance_selection|last_known))/],
    [
      'interfaces',
      'HTTP API',
      /^(http_config\.|proconsul\.allowed_http|\w+_query_time|discovery_max|disable_http|disable_kv|enable_debug)/,
    ],
    ['interfaces', 'Cache and streaming', /^(cache\.|use_streaming|rpc\.)/],
    ['interfaces', 'Web UI', /^ui_config\./],
    ['security', 'ACLs', /^acl\./],
    ['security', 'TLS', /^(tls\.|server_name)/],
    ['security', 'Gossip encryption', /^(encrypt|disable_keyring)/],
    ['security', 'Auto-encrypt and auto-config', /^auto_(encrypt|config)\./],
    ['security', 'Enrollment', /^proconsul\.enrollment\./],
    ['security', 'Encryption at rest', /^proconsul\.encryption\./],
    ['servers', 'Raft and autopilot', /^(bootstrap|raft_|autopilot\.|server_rejoin|session_ttl)/],
    ['servers', 'Services without an agent', /^proconsul\.(agentless|external_checks)\./],
    ['servers', 'History and notifications', /^proconsul\.(history\.|notify)/],
    ['servers', 'Backups', /^proconsul\.snapshot_agent\./],
    ['servers', 'Federation and peering', /^(primary_|federation_state|peering\.)/],
    [
      'servers',
      'Service mesh',
      /^(connect\.|default_intention|config_entries|feature_gates|enable_central|xds\.|proconsul\.(envoy|vault|keep_zero))/,
    ],
  ] as const
).map(([file, title, pattern]) => ({ file, title, pattern }))

const TITLES = {
  agent: 'Agent',
  network: 'Network',
  interfaces: 'DNS, HTTP and UI',
  security: 'Security',
  servers: 'Servers',
}

const INTRODUCTION =
  'A dot separates a block from its key: `ports.http` is `ports { http = 8500 }`. A key that is not marked as ' +
  '[reloadable](../configuration.md#reload) needs a restart. [Configuration](../configuration.md#keys-of-a-file) explains the types.'

/** Shapes declare these as strings. A service has durations only in its checks. */
const DURATIONS = new Set([
  'rotate_duration',
  ...Object.entries(checkSettings.fields as FieldTable)
    .filter(([, { kind }]) => kind === 'duration' || kind === 'nanos')
    .map(([name, field]) => hclName(name, field)),
])

export function configurationPages(): Page[] {
  const keys = [...KEYS.values()].sort(byName)
  const active = keys.filter(({ inactive }) => inactive === undefined)
  const subjects = grouped(SUBJECTS, active, ({ name }) => name, 'scripts/reference/configuration.ts')
  const pages = Object.entries(TITLES).map(([file, title]) =>
    page(`configuration/${file}.md`, `Configuration keys: ${title}`, [
      INTRODUCTION,
      ...subjects.flatMap(([subject, members]) =>
        subject.file === file ? [`## ${subject.title}`, keyTable(members)] : [],
      ),
      ...(file === 'servers' ? CA_SECTION : []),
    ]),
  )
  const index = subjects.map(([{ file, title }, members]) => [
    `[${title}](configuration/${file}.md#${anchor(title)})`,
    codes([...new Set(members.map(({ name }) => /^(proconsul\.)?\w+/.exec(name)![0]))]),
  ])
  return [
    ...pages,
    definitionsPage(),
    unusedPage(keys),
    pageEnd('configuration.md', [table(['subject', 'keys'], index)]),
  ]
}

function keyTable(keys: readonly ConfigKey[]): string {
  const rows = keys.flatMap((key): Row[] => [
    [code(key.name), key.type, defaultOf(key), key.reload ? 'yes' : 'no', flagsOf(key), describe(key)],
    ...innerRows(key).map(([name, type, text]) => [name!, type!, '', key.reload ? 'yes' : 'no', '', text!]),
  ])
  return table(['key', 'type', 'default', 'reloadable', 'flag', 'description'], rows)
}

/** The keys inside a key that is declared as one object, or as a list or map of objects. */
function innerRows({ name, shape }: ConfigKey): Row[] {
  const { type, fields } = fromShape(shape, DURATIONS)
  if (fields === undefined || /^(service|check)s?$/.test(name)) return []
  const described = BLOCK_KEYS[name]
  if (described === undefined) throw undescribed('configuration', `the keys in ${name}`)
  const prefix = `${name}${type.startsWith('list') ? '[]' : type.startsWith('map') ? '.NAME' : ''}.`
  const tables = new FieldTables('key')
  return tables.rows(name, prefix, fields(), described)
}

const describe = ({ description }: ConfigKey) => relinked(description, 'configuration.md')
const flagsOf = ({ name }: ConfigKey) => codes(AGENT_FLAGS.filter(({ key }) => key === name).map((f) => `-${f.name}`))

const ZERO_VALUES: Record<string, DefaultValue> = { boolean: false, integer: 0, duration: '0s' }

function defaultOf(key: ConfigKey): string {
  const format = (value: DefaultValue | undefined) => (value === undefined ? '' : code(JSON.stringify(value)))
  const regular = key.defaultText ?? format(key.default ?? key.fallback ?? ZERO_VALUES[key.type])
  return key.devDefault === undefined ? regular : `${regular}; ${format(key.devDefault)} with \`-dev\``
}

const CA_SECTION = [
  '## CA settings',
  'The keys of `connect.ca_config`, which applies only when a cluster starts for the first time. Later, change them with ' +
    '`consul connect ca set-config`, whose `Config` takes the API names.',
  table(
    ['key', 'API name', 'type', 'provider', 'description'],
    CA_SETTINGS.map(([key, name, ...rest]) => [code(key), name && code(name), ...rest]),
  ),
]

function definitionsPage(): Page {
  const tables = new FieldTables('key')
  tables.link(fromShape(SERVICE, DURATIONS), SERVICE_DEFINITION)
  tables.link(fromShape(CHECK, DURATIONS), CHECK_DEFINITION)
  return page('configuration/definitions.md', 'Configuration keys: services, checks and watches', [
    'The keys inside `service`, `check` and `watches`. All are reloadable. ' +
      'The [guide](../../guides/services.md) has examples. `[]` marks the elements of a list.',
    ...tables.sections('##'),
    '## Watch',
    table(
      ['key', 'type', 'description'],
      WATCH_KEYS.map(([key, ...rest]) => [code(key), ...rest]),
    ),
    table(
      ['`type`', 'keys', 'the handler gets'],
      Object.entries(WATCH_TYPES).map(([type, { keys, result }]) => [code(type), codes(keys), result]),
    ),
  ])
}

const STATUSES = {
  enterprise: 'Enterprise only',
  internal: 'internal to Consul',
  ignored: 'ignored',
  rejected: 'rejected',
}

const statusOf = (inactive: Inactive) =>
  typeof inactive === 'string' ? STATUSES[inactive] : 'missing' in inactive ? 'not implemented' : STATUSES.ignored

function unusedPage(keys: readonly ConfigKey[]): Page {
  const inactive = keys.flatMap((key) =>
    key.inactive === undefined ? [] : [[code(key.name), key.type, statusOf(key.inactive), flagsOf(key), describe(key)]],
  )
  return page('configuration/deprecated.md', 'Configuration keys: deprecated and inactive', [
    '## Deprecated names',
    'These still work, and have the type of their replacement.',
    table(
      ['key', 'replaced by', 'note'],
      RENAMED_KEYS.map(({ name, renamedTo, note }) => [code(name), code(renamedTo), note]),
    ),
    '## Inactive keys',
    "These are accepted, so that Consul's files load, but [have no effect](../configuration.md#keys-without-effect).",
    table(['key', 'type', 'status', 'flag', 'purpose in Consul'], inactive),
  ])
}
