/**
 * Refuses a command line of which a part would be dropped or would widen the action: a stray argument, a flag after an
 * argument, an empty selector, or a selector that is given twice. Go's flag syntax accepts all of these silently.
 */
import { type FlagSpec, parseGoFlags } from '../base/go/flags.ts'
import { quoteGo } from '../base/go/quote.ts'
import type { Command } from './command-types.ts'

/** Consul's commands that change something, take no arguments, and do not refuse them themselves. */
export const WITHOUT_ARGUMENTS: readonly string[] = [
  ...['auth-method', 'binding-rule', 'policy', 'role', 'token'].flatMap((noun) =>
    ['create', 'update', 'delete'].map((verb) => `acl ${noun} ${verb}`),
  ),
  ...['acl token clone', 'config delete', 'connect ca set-config', 'connect expose', 'connect redirect-traffic'],
  ...['acl token rotate', 'keyring', 'maint', 'operator autopilot set-config', 'operator raft remove-peer'],
  ...['operator raft skip-entry', 'operator raft transfer-leader', 'peering delete', 'peering establish'],
  ...['peering generate-token', 'services export', 'tls cert create'],
]

/** By command, the flags whose empty value, as from an unset shell variable, would mean "all", "any" or "erase". */
export const NEEDS_VALUE: Readonly<Partial<Record<string, readonly string[]>>> = {
  'acl policy update': ['rules'],
  'cluster token create': ['node'],
  event: ['node', 'service', 'tag'],
  exec: ['node', 'service', 'tag'],
  'kv import': ['prefix'],
  maint: ['service'],
  'migrate go-back': ['unit'],
  'migrate take-over': ['unit'],
  'operator raft transfer-leader': ['id'],
  'operator replicas rebuild': ['from'],
}

/** They say what a command acts on. For a setting such as `-token`, the last value wins, which wrappers rely on. */
const SELECTORS = new Set([
  ...['accessor-id', 'id', 'name', 'node', 'service', 'service-id', 'tag', 'key', 'kind', 'peer', 'prefix', 'unit'],
  ...['filename', 'filter', 'rules', 'selector', 'install', 'remove', 'use', 'check-ttl', 'consumer-partitions'],
  ...['consumer-peers', 'server-external-addresses', 'templated-policy', 'templated-policy-file'],
  ...['append', 'replace'].flatMap((verb) => [`${verb}-templated-policy`, `${verb}-templated-policy-file`]),
])
/** In these, flags with such names are settings. */
const WITHOUT_SELECTORS = /^(?:connect envoy|connect proxy|lock|snapshot agent|tls cert create)$/

/** An argument of these is data, or belongs to another program. */
const TAKES_ANY_TEXT = ['connect envoy', 'event', 'help', 'kv put']

/** @returns the error message, or undefined if the command may run */
export function lostArgumentError(name: string, command: Command, argv: readonly string[]): string | undefined {
  const { values, rest, errors, help } = parseGoFlags(command.flags.map(keepingRepeats), argv)
  // The command reports these.
  if (errors.length > 0 || help) return undefined
  const valuesOf = (flag: string) => [values[flag] ?? []].flat()
  const takesAnyText = command.childAt !== undefined || TAKES_ANY_TEXT.includes(name) || argv.includes('--')
  const misplaced = takesAnyText ? undefined : rest.find((word) => flagOf(command, word) !== undefined)
  if (misplaced !== undefined)
    return `The flag ${misplaced.split('=')[0]} follows an argument. Put the options before the arguments.`
  const swallowed =
    name in NEEDS_VALUE || WITHOUT_ARGUMENTS.includes(name) ? flagAsValue(command, argv, rest) : undefined
  if (swallowed !== undefined) return `${swallowed} has no value, and would take the next flag for one.`
  const stray = WITHOUT_ARGUMENTS.includes(name) ? strayError(name, command, argv, rest) : undefined
  if (stray !== undefined) return stray
  const empty = NEEDS_VALUE[name]?.find((flag) => valuesOf(flag).includes(''))
  if (empty !== undefined) return `-${empty} is empty. Give it a value, or omit it.`
  const repeated = command.flags.find(
    (flag) => isSingleSelector(name, flag) && new Set(valuesOf(flag.name).filter(Boolean)).size > 1,
  )
  return repeated && `-${repeated.name} is given more than once, but takes only one value.`
}

function keepingRepeats(flag: FlagSpec): FlagSpec {
  return flag.kind === 'string' || flag.kind === 'duration' ? { ...flag, kind: 'strings' } : flag
}

function flagOf({ flags }: Command, word = ''): FlagSpec | undefined {
  const name = /^--?([^=]+)/.exec(word)?.[1]
  return flags.find((flag) => flag.name === name)
}

/** Finds a flag whose value was an unset variable without quotes, as in `-reason $WHY -service=web`. */
function flagAsValue(command: Command, argv: readonly string[], rest: readonly string[]): string | undefined {
  const options = argv.slice(0, argv.length - rest.length)
  const takesNext = (word: string) => !word.includes('=') && (flagOf(command, word)?.kind ?? 'bool') !== 'bool'
  return options.find((word, at) => takesNext(word) && flagOf(command, options[at + 1]) !== undefined)
}

function isSingleSelector(name: string, flag: FlagSpec): boolean {
  if (flag.kind === 'strings' || WITHOUT_SELECTORS.test(name)) return false
  return SELECTORS.has(flag.name) || (name === 'operator raft remove-peer' && flag.name === 'address')
}

function strayError(name: string, command: Command, argv: readonly string[], rest: string[]): string | undefined {
  const previous = argv.at(-rest.length - 1)
  const flag = previous?.includes('=') ? undefined : flagOf(command, previous)
  const switchName = flag?.kind === 'bool' ? flag.name : undefined
  // `-local true` does what it says. An empty word is an unset variable, which matters only if it was to select.
  const [stray] = rest.filter(
    (word, at) => !(at === 0 && switchName !== undefined && word === 'true') && (word !== '' || name in NEEDS_VALUE),
  )
  if (stray === undefined) return undefined
  const advice =
    switchName !== undefined && stray === 'false'
      ? `Write -${switchName}=false.`
      : name === 'maint'
        ? 'To select a service, use -service=ID.'
        : 'This command takes only options. Quote a value that has spaces.'
  // The word may be a misplaced secret, such as a gossip key.
  return `Unexpected argument${name === 'keyring' ? '' : ` ${quoteGo(stray)}`}. ${advice}`
}
