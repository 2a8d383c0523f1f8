/** The commands by task, for `consul help` and for the pages of docs/reference/commands. */

export interface CommandGroup {
  /** The name of its page. */
  file: string
  title: string
  /** Each includes its subcommands, unless an earlier group has them. Names that table.ts lacks are ignored. */
  names: readonly string[]
}

export const COMMAND_GROUPS: readonly CommandGroup[] = (
  [
    [
      'agent',
      'Running an agent',
      'agent, status, doctor, wait, dns, validate, configtest, reload, restart, monitor, info, debug, version, help',
    ],
    ['cluster', 'Operating a cluster', 'cluster, members, join, leave, force-leave, rtt, operator, peering'],
    ['snapshots', 'Snapshots and migration', 'snapshot, migrate'],
    [
      'services',
      'Services, events and watches',
      'services, containers, catalog, maint, drain, history, callers, notify, watch, event, exec',
    ],
    ['kv', 'Keys and locks', 'kv, lock, session'],
    ['apply', 'Configuration in a directory', 'export, diff, apply'],
    ['login', 'Logins and auth methods', 'login, logout, acl auth-method, acl binding-rule'],
    ['acl', 'Access control', 'acl'],
    ['encryption', 'TLS and gossip encryption', 'tls, keygen, keyring'],
    ['mesh', 'Service mesh', 'connect, config, intention, troubleshoot'],
  ] as const
).map(([file, title, names]) => ({ file, title, names: names.split(', ') }))
