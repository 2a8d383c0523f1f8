/**
 * The command lines that the Consul and Proconsul CLIs both run against both agents, in this order. A row has the
 * arguments and the comparison mode. The exit code and which streams have output are always compared, and by default
 * their text too.
 *
 * Omitted: `kv put -base64` with invalid base64, for which Consul prints an error and then stores an empty value; and
 * `validate`, which has its own table (differential.test.ts).
 */
import { LIFE_COMMANDS } from './lifecycle-commands.ts'
import { MESH_COMMANDS } from './mesh-commands.ts'
import { NEWER_COMMANDS } from './newer-commands.ts'

export interface CliCommand {
  args: string[]
  input?: string
  env?: Record<string, string>
  /**
   * `all`: both streams exactly. `first-line`: the first line. `names`: the words before colons and equals signs.
   * `outcome`: only the exit code and which streams have output.
   */
  compare: 'all' | 'first-line' | 'names' | 'outcome'
  /** Why the comparison is not exact. */
  reason?: string
}

function all(...lines: (string | string[])[]): CliCommand[] {
  return lines.map((line) => ({ args: typeof line === 'string' ? line.split(' ') : line, compare: 'all' }))
}

function firstLine(reason: string, ...lines: string[]): CliCommand[] {
  return lines.map((line) => ({ args: line.split(' '), compare: 'first-line', reason }))
}

function outcome(reason: string, ...lines: string[]): CliCommand[] {
  return lines.map((line) => ({ args: line === '' ? [] : line.split(' '), compare: 'outcome', reason }))
}

const KV: CliCommand[] = [
  ...all('kv get missing', 'kv get', 'kv put', 'kv delete', 'kv get a b', 'kv put a b c'),
  ...all(
    'kv put app/one 1',
    'kv put app/two 2',
    'kv put -flags=42 app/three 3',
    'kv put app/dir/four',
    'kv put app/dir/ x',
  ),
  ...all(
    'kv get app/one',
    'kv get /app/one',
    'kv get -detailed app/three',
    'kv get -keys app/',
    'kv get -keys app',
    'kv get -keys',
  ),
  ...all(
    'kv get -recurse app/',
    'kv get -recurse app/dir',
    'kv get -recurse missing',
    'kv get -keys missing',
    'kv get app/',
  ),
  ...all('kv get -recurse -keys app', ['kv', 'get', '-keys', '-separator=', 'app'], 'kv get -separator=x -keys app'),
  ...all(
    'kv get -base64 app/two',
    'kv get -recurse -base64 app',
    'kv get -recurse -detailed app/dir',
    'kv get -stale app/one',
  ),
  ...all('kv get -datacenter=dc1 app/one'),
  ...all('kv put -base64 app/bin AAEC', 'kv get -base64 app/bin'),
  ...all('kv put -cas -modify-index=1 app/new 1', 'kv put -acquire app/lock 1'),
  ...all('kv put -release -session=nope app/lock 1', 'kv put -acquire -session=nope app/lock 1'),
  ...all(
    ['kv', 'put', 'app/é x', 'ü<>'],
    ['kv', 'get', 'app/é x'],
    ['kv', 'put', '', 'v'],
    ['kv', 'put', 'k', ''],
    'kv get k',
  ),
  ...all('kv put app/file @/no/such/file', 'kv put /lead/ing x', 'kv get lead/ing', ['kv', 'get', '']),
  { args: ['kv', 'put', 'app/stdin', '-'], input: 'from\nstdin\n', compare: 'all' },
  ...all('kv get app/stdin', 'kv export app/', 'kv export app/dir/', 'kv export missing', 'kv export a b'),
  {
    args: ['kv', 'import', '-'],
    input: '[{"key":"imp/a","flags":3,"value":"eA=="},{"key":"imp/b","value":""}]',
    compare: 'all',
  },
  {
    args: ['kv', 'import', '-'],
    input: '[{"KEY":"imp/c","Flags":5,"VALUE":"eA==","other":1},{"Key":"imp/d","flags":null,"value":null}]',
    compare: 'all',
  },
  {
    args: ['kv', 'import', '-'],
    input: '{',
    compare: 'outcome',
    reason: 'JSON errors are worded differently',
  },
  ...all('kv import', 'kv import @/no/such/file', 'kv export imp'),
  ...all('kv delete app/one', 'kv delete app/one', 'kv delete -cas app/two', 'kv delete -cas -modify-index=1 app/two'),
  ...all(
    'kv delete -recurse app/dir',
    'kv delete -recurse -cas app',
    'kv delete -modify-index=1 app/two',
    'kv delete a b',
  ),
  ...all('kv get -keys app/', ['kv', 'delete', ''], ['kv', 'delete', '-recurse', '']),
]

const CATALOG: CliCommand[] = [
  ...all(
    'catalog nodes',
    'catalog nodes -service=none',
    'catalog nodes -service=consul',
    'catalog nodes -node-meta=a=b',
  ),
  ...all(
    'catalog nodes -near=_agent',
    'catalog nodes extra',
    'catalog services',
    'catalog services -tags',
    'catalog services -node=x',
  ),
  ...all(
    'catalog services -node=none',
    'catalog services extra',
    'catalog datacenters',
    'catalog datacenters extra',
    'catalog nodes -detailed',
  ),
  ...all(
    'services register -name=cli -port=80 -tag=a -tag=b -address=1.2.3.4 -meta=k=v',
    'services register',
    'services register /no/such',
  ),
  ...all(
    'services register -name=bare',
    'services deregister',
    'services deregister -id=bare',
    'services deregister -id=none',
  ),
  ...all('services deregister -id=cli', 'services deregister a b'),
  ...all(
    'members -status=left',
    'members -status=(',
    'keyring -list',
    'keyring -list-primary',
    'keyring -list -local-only',
    'keyring -list -use=x',
    'keyring -list -relay-factor=6',
    'keyring -list-primary -local-only',
    'keyring -install=MDEyMzQ1Njc4OWFiY2RlZg==',
    'keyring -use=x',
    'keyring -remove=MDEyMzQ1Njc4OWFiY2RlZg== -relay-factor=1',
    'rtt nobody',
    'rtt -wan nobody.dc1',
    'rtt -wan nobody',
    'rtt -wan a.dc1 b.dc1',
  ),
]

const UNREACHABLE = '-http-addr=127.0.0.1:1'

const ERRORS: CliCommand[] = [
  ...all(
    `kv get ${UNREACHABLE} a`,
    `members ${UNREACHABLE}`,
    `catalog nodes ${UNREACHABLE}`,
    `info ${UNREACHABLE}`,
    `leave ${UNREACHABLE}`,
  ),
  ...all(
    `kv put ${UNREACHABLE} a b`,
    'kv get -http-addr=no.such.host.invalid:1 a',
    'kv get -http-addr=unix:///no/such.sock a',
  ),
  ...all('kv get -http-addr a'),
  { args: ['members'], env: { CONSUL_HTTP_ADDR: '127.0.0.1:1' }, compare: 'all' },
  { args: ['members'], env: { CONSUL_HTTP_SSL: 'maybe' }, compare: 'all' },
  { args: ['kv', 'get', 'a'], env: { CONSUL_HTTP_TOKEN_FILE: '/no/such/file' }, compare: 'all' },
  { args: ['kv', 'put', 'token/a', 'b'], env: { CONSUL_HTTP_TOKEN: 'anything' }, compare: 'all' },
  ...all('kv delete token/a'),
]

const AGENT: CliCommand[] = [
  ...all('agent -dev -datacenter=a!b', 'agent -server', 'agent'),
  ...all('agent -dev -client=nonsense', 'agent -config-file=/no/such/file'),
  ...all(
    'agent -dev -node-id=short',
    'agent -dev -bootstrap-expect=3',
    'agent -server -data-dir=/tmp/none -bootstrap -bootstrap-expect=3',
  ),
  ...all('agent -dev -retry-interval=x', 'agent -dev -dns-port=99999'),
  ...all('agent -dev -log-level=loud', 'agent -dev -advertise=0.0.0.0'),
]

/** The commands whose outcome depends on the agent. */
export const AGENT_DEPENDENT_COMMANDS: readonly CliCommand[] = [
  ...KV,
  ...CATALOG,
  { args: ['info'], compare: 'names', reason: 'the values differ between agents' },
]

export const CLI_COMMANDS: readonly CliCommand[] = [
  ...AGENT_DEPENDENT_COMMANDS,
  ...NEWER_COMMANDS,
  ...MESH_COMMANDS,
  ...ERRORS,
  ...AGENT,
  ...LIFE_COMMANDS,
  ...outcome('each prints its own version', 'version', '--version'),
  ...firstLine('our usage text differs', 'version -x'),
  ...firstLine(
    'the error is the same, but the usage text after it differs',
    ...['kv get -ns=x a', 'kv get -bogus a', 'kv put -flags=x a 1', 'kv put -flags=-1 a 1', 'kv put -cas=maybe a 1'],
    ...[
      'kv put -modify-index=x a 1',
      'members -bogus',
      'kv',
      'catalog',
      'services',
      'leave extra',
      'join',
      'force-leave',
      'exec',
    ],
    ...[
      'services register -name=x -meta=broken',
      'services register -name=x -port=y',
      'agent -bogus',
      'agent -dev extra',
    ],
    ...[
      'agent -dev -http-port=x',
      'agent -dev -server-port=0x',
      'agent -dev=maybe',
      'agent -bootstrap-expect=many',
      'agent --',
    ],
  ),
  ...all(
    'operator raft list-peers',
    'operator raft list-peers -stale',
    'operator raft remove-peer',
    'operator raft remove-peer -id=a -address=b',
    'operator raft remove-peer -id=a',
    'operator raft remove-peer -address=10.0.0.1:8300',
    'operator autopilot get-config',
    'operator autopilot set-config -min-quorum=3 -last-contact-threshold=1m -cleanup-dead-servers=false',
    'operator autopilot set-config -redundancy-zone-tag=zone -max-trailing-logs=7 -server-stabilization-time=90s',
    'operator autopilot get-config -stale',
    'snapshot inspect',
    'snapshot inspect a b',
    'snapshot inspect /none/such',
    'snapshot restore',
    'snapshot restore /none/such',
    'snapshot save',
    'snapshot save a b',
    'snapshot save -datacenter=nowhere /none/such',
  ),
  ...firstLine(
    'the error is the same, but the usage text after it differs',
    'operator raft list-peers -bogus',
    'operator autopilot set-config -max-trailing-logs=x',
    'operator autopilot set-config -last-contact-threshold=x',
    'operator autopilot set-config -cleanup-dead-servers=x',
  ),
  ...outcome('our usage text differs', 'operator', 'operator raft', 'operator autopilot', 'operator usage', 'snapshot'),
  ...outcome('Proconsul also prints the response of the agent', 'kv get -datacenter=none app/one'),
  ...outcome('Proconsul reports an invalid address, Consul a missing one', 'agent -dev -bind=nonsense'),
  ...outcome('regular expression errors are worded differently', 'members -status=('),
  { args: ['info', 'extra'], compare: 'names', reason: 'the values differ between agents' },
  ...outcome(
    'our usage text differs',
    '',
    'bogus',
    '--help',
    'kv --help',
    'kv get -h',
    'agent -help',
    'catalog bogus',
    '-bogus',
    '--bogus kv',
  ),
  // Last, so that autopilot has evaluated the servers by then.
  {
    args: ['operator', 'autopilot', 'state'],
    compare: 'first-line',
    reason: 'versions and indexes differ between agents',
  },
]
