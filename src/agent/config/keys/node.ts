/** Configuration keys: the node's identity, process, logs, local services and checks, and our own `proconsul` block. */
import { REPETITION_KEYS, REPETITION_LIMITS } from '../../../model/request-limits.ts'
import { CHECK, SERVICE } from '../definitions/keys.ts'
import { boolean, duration, integer, objectList, ofType, string, stringList, stringMap } from './key.ts'

export const NODE_KEYS = [
  string('datacenter', "Name of the agent's datacenter.", { default: 'dc1' }),
  string(
    'primary_datacenter',
    'Datacenter that is authoritative for ACLs, config entries, intentions and the root CA.',
    { defaultText: '`datacenter`' },
  ),
  string('node_name', "The node's name, which no other node of the datacenter may have.", {
    defaultText: 'the host name',
  }),
  string('node_id', 'UUID of this node.', { defaultText: 'generated, and stored in `data_dir`' }),
  boolean('disable_host_node_id', 'Generates a random node ID instead of deriving it from the host.', {
    default: true,
  }),
  stringMap('node_meta', 'Metadata of this node in the catalog, up to 64 pairs.', { reload: 'nodeMeta' }),
  string('locality.region', 'Region in which the node runs. Its services [inherit it](#locality).'),
  string('locality.zone', 'Availability zone in which the node runs. Its services inherit it.'),
  string('data_dir', 'Directory for persistent state. Required except with `-dev`, which ignores it.'),
  string('pid_file', 'File to which the process ID is written.'),
  boolean('auto_reload_config', 'Reloads the configuration when one of its files or certificates changes.'),
  boolean('leave_on_terminate', 'Leaves the cluster gracefully on SIGTERM.', {
    defaultText: '`true` on clients, `false` on servers',
    reload: 'leaveOnTerminate',
  }),
  boolean('skip_leave_on_interrupt', 'Stops on SIGINT without leaving the cluster.', {
    defaultText: '`false` on clients, `true` on servers',
    reload: 'skipLeaveOnInterrupt',
  }),
  boolean('disable_remote_exec', 'Ignores `consul exec` requests.', { default: true }),
  string('log_level', 'Minimum log level: `trace`, `debug`, `info`, `warn` or `error`.', {
    default: 'INFO',
    devDefault: 'DEBUG',
    reload: 'logLevel',
  }),
  boolean('log_json', 'Writes one JSON object per log line.'),
  string('log_file', 'Also writes the log to this file, or to `consul.log` in this directory if it ends in `/`.'),
  integer('log_rotate_bytes', 'Size at which the log file is rotated; 0 disables rotation by size.'),
  duration('log_rotate_duration', 'Age at which the log file is rotated.', { defaultText: '`"24h"`' }),
  integer('log_rotate_max_files', 'Number of rotated log files to keep; 0 keeps all, a negative number none.'),
  boolean('enable_syslog', 'Also sends the log to syslog.'),
  string('syslog_facility', 'Syslog facility used with `enable_syslog`.', { default: 'LOCAL0' }),
  ofType('service', SERVICE)(
    'service',
    'A [service definition](configuration/definitions.md#service); added to `services`.',
    {
      reload: 'services',
    },
  ),
  ofType('list of services', { kind: 'list', of: SERVICE })(
    'services',
    '[Service definitions](configuration/definitions.md#service) to register with this agent.',
    { reload: 'services' },
  ),
  ofType('check', CHECK)('check', 'A [check definition](configuration/definitions.md#check); added to `checks`.', {
    reload: 'checks',
  }),
  ofType('list of checks', { kind: 'list', of: CHECK })(
    'checks',
    '[Check definitions](configuration/definitions.md#check) to register with this agent.',
    { reload: 'checks' },
  ),
  objectList('watches', '[Watches](configuration/definitions.md#watch) that this agent runs.', { reload: 'watches' }),
  boolean('enable_script_checks', 'Allows checks that run programs, including those registered over HTTP.'),
  boolean('enable_local_script_checks', 'Allows checks that run programs in configuration files.', {
    defaultText: '`enable_script_checks`',
    reload: 'enableLocalScriptChecks',
  }),
  integer('check_output_max_size', 'Maximum bytes of output stored per check.', { default: 4096 }),
  duration(
    'check_update_interval',
    "Delay before a check's new output is synced to the catalog if its status is unchanged. A new check's first output is not delayed.",
    { default: '5m' },
  ),
  boolean('discard_check_output', 'Drops the output of checks instead of storing it.', {
    reload: 'discardCheckOutput',
  }),
  string(
    'proconsul.encryption.key_file',
    'File with the keys for [encryption at rest](../guides/encryption-at-rest.md). A reload can rotate them.',
    { reload: 'encryption' },
  ),
  boolean('proconsul.encryption.enabled', 'With `key_file`: `false` decrypts the data directory at the next start.', {
    fallback: true,
  }),
  stringList(
    'proconsul.vault_credential_dirs',
    "Directories whose files a CA update over HTTP may send to any Vault. Any entry also gives it the server's AWS identity.",
  ),
  stringList(
    'proconsul.allowed_http_hosts',
    'Public names under which a [browser](security.md#web-pages) may use the API on loopback. `.example.com` is a whole domain.',
  ),
  string('proconsul.otlp_endpoint', 'URL of an OpenTelemetry collector that receives metrics over OTLP/HTTP.'),
  integer(
    'proconsul.memory_limit_mb',
    'Memory limit for live data, in MiB; 0 derives it from the host and the cgroup.',
    { reload: 'memoryLimitMb' },
  ),
  integer(
    REPETITION_KEYS.repeatedChecks,
    "[Limit](limits.md#what-to-set) of a node's own checks times its instances of one service.",
    { fallback: REPETITION_LIMITS.repeatedChecks },
  ),
  integer(REPETITION_KEYS.chainMb, '[Limit](limits.md#what-to-set) of what one discovery chain repeats, in MiB.', {
    fallback: REPETITION_LIMITS.chainMb,
  }),
  integer(
    'proconsul.read_workers.min',
    'Number of [read workers](read-workers.md) that a server runs even without load.',
    {
      reload: 'readWorkers',
    },
  ),
  integer('proconsul.read_workers.max', 'Maximum number of read workers; 0 disables them.', {
    defaultText: 'the usable cores, up to 8; 0 with one core',
    reload: 'readWorkers',
  }),
  boolean(
    'proconsul.envoy_overrides_need_mesh_write',
    'Requires `mesh:write` to set Envoy overrides; `false` accepts `service:write` alone.',
    { fallback: true },
  ),
  boolean(
    'proconsul.keep_zero_route_weights',
    'On servers: a rule of an `http-route` whose weights are all 0 keeps them, instead of dividing its traffic equally.',
  ),
]
