/**
 * Finds the flags that one of Proconsul's own commands would not act on. Consul's commands stay silent, since
 * scripts pass flags that have no effect.
 */
import { parseGoFlags } from '../base/go/flags.ts'
import type { Command, Io } from './command-types.ts'
import { HTTP_FLAG_NAMES } from './http-flags.ts'

/** A name stands for its subcommands too. */
const OWN_COMMANDS = [
  ...['acl denials', 'acl explain', 'apply', 'catalog monitors', 'catalog renew', 'cluster', 'connect ca roots'],
  ...['containers', 'diff', 'dns', 'doctor', 'drain', 'export', 'history', 'kv diff', 'kv history', 'kv purge'],
  ...['kv restore', 'kv retention', 'migrate', 'notify', 'operator agentless', 'operator autopilot dismiss'],
  ...['operator raft skip-entry', 'operator replicas', 'operator top', 'restart', 'services heartbeat'],
  ...['services list', 'session', 'snapshot decrypt', 'snapshot serve', 'status', 'wait'],
  ...['acl team', 'acl token rotate', 'callers', 'kv replicate'],
]

/** Those that let any server answer with `-stale`. The others write, or ask the leader or the agent. */
const READS_STALE = [
  ...['acl explain', 'connect ca roots', 'drain list', 'history', 'kv diff', 'kv history', 'kv retention'],
  ...['notify list', 'services list', 'session list', 'session read'],
]

interface Given {
  flags: Readonly<Record<string, unknown>>
  args: readonly string[]
}

interface Rule {
  unused: readonly string[]
  /** Completes "-FLAG has no effect". */
  when: string
  applies(given: Given): boolean
}

const hasName = ({ args }: Given) => args[0] !== undefined && !args[0].startsWith('-')

/** The combinations that a command accepts although a flag is then unused. It refuses the others itself. */
const RULES: Readonly<Partial<Record<string, readonly Rule[]>>> = {
  'dns setup': [
    {
      unused: ['bridge', 'check-name', 'containers', 'dns-addr', 'domain'],
      when: 'with -undo',
      applies: ({ flags }) => Boolean(flags.undo),
    },
  ],
  doctor: [
    { unused: ['type'], when: 'without a name', applies: (given) => !hasName(given) },
    { unused: ['config-dir', 'config-file'], when: 'with a name', applies: hasName },
  ],
  'migrate check': [
    { unused: ['config-format'], when: 'without a directory', applies: ({ args }) => args.length === 0 },
  ],
  'migrate rehearse': [
    { unused: ['encryption-key-file'], when: 'without -snapshot', applies: ({ flags }) => !flags.snapshot },
  ],
  'migrate take-over': [
    { unused: ['force', 'guard', 'timeout'], when: 'with -find', applies: ({ flags }) => Boolean(flags.find) },
  ],
  'services list': [{ unused: ['stale'], when: 'with -local', applies: ({ flags }) => Boolean(flags.local) }],
}

/** Consul's command, whose `-data-dir` is our own. */
const RESTORE_RULE: Rule = {
  unused: [...HTTP_FLAG_NAMES],
  when: 'with -data-dir',
  applies: ({ flags }) => flags['data-dir'] !== undefined,
}

const STALE_RULE: Rule = { unused: ['stale'], when: 'on this command', applies: () => true }

export function warnOfUnusedFlags(io: Io, name: string, command: Command, argv: readonly string[]): void {
  const { values: flags, rest: args, errors, help } = parseGoFlags(command.flags, argv)
  // The command reports these.
  if (errors.length > 0 || help) return
  const isOwn = OWN_COMMANDS.some((own) => name === own || name.startsWith(`${own} `))
  const rules = [
    ...(RULES[name] ?? []),
    ...(isOwn && !READS_STALE.includes(name) ? [STALE_RULE] : []),
    ...(name === 'snapshot restore' ? [RESTORE_RULE] : []),
  ]
  const given: Given = { flags, args }
  for (const { unused, when } of rules.filter((rule) => rule.applies(given))) {
    for (const flag of unused) if (given.flags[flag]) io.err(`Warning: -${flag} has no effect ${when}.`)
  }
}
