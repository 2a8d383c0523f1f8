/** Phrases and commands that several checks share. */
import { isIP } from 'node:net'
import type { Facts } from './facts.ts'
import { shell } from './finding.ts'

const NAMES_MAX = 5

/** "a", "a and b", or "a, b, c, d, e and 7 more". */
export function listOf(names: Iterable<string>, max = NAMES_MAX): string {
  const all = [...new Set(names)].sort()
  const shown = all.length > max ? [...all.slice(0, max), `${all.length - max} more`] : all
  return shown.length < 2 ? shown.join('') : `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}`
}

const EVIDENCE_MAX = 6

export function firstLines(lines: readonly string[]): string[] {
  const rest = lines.length - EVIDENCE_MAX
  return rest > 1 ? [...lines.slice(0, EVIDENCE_MAX), `and ${rest} more`] : [...lines]
}

/** One of these precedes every step that can lose data (test/repo/doctor.test.ts). */
export const BACKUP = {
  snapshot: 'save a backup with "consul snapshot save -stale FILE"',
  directory: 'copy data_dir to a safe place',
  command: 'consul snapshot save "before-repair-$(date +%s).snap"',
}

export const LAST_RESORT = `Only if most servers are lost for good, stop the others, ${BACKUP.directory} on each, and recover with peers.json.`

const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
] as const

/** A duration in the largest unit of which it has two, such as "5 days". The sign is ignored. */
export function spanOf(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, each]) => Math.abs(ms) >= 2 * each) ?? ['second', 1000]
  const count = Math.round(Math.abs(ms) / unitMs)
  return `${count} ${unit}${count === 1 ? '' : 's'}`
}

/** "in 5 days" or "3 hours ago". */
export function relativeTime(time: string, nowMs: number): string {
  const ms = Date.parse(time) - nowMs
  return ms > 0 ? `in ${spanOf(ms)}` : `${spanOf(ms)} ago`
}

/** @returns the command, behind `ssh` if the address is another machine's; none if the address is unknown */
export function onMachine({ ownAddresses }: Facts, address: string | undefined, command: string): string[] {
  if (address === undefined || isIP(address) === 0) return []
  return [ownAddresses.includes(address) ? command : shell`ssh ${address} ${command}`]
}

/** Without the unit, the agents are run in some other way, and no command would be right. */
export function systemctl(facts: Facts, verb: 'start' | 'restart', address = '127.0.0.1'): string[] {
  return facts.hasUnit ? onMachine(facts, address, `sudo systemctl ${verb} consul`) : []
}

/**
 * Creates a token and hands it to the agent. The secret appears neither on the screen nor in a program's arguments, and
 * the agent keeps its token if none can be created.
 */
export function newTokenCommand(kind: string, flags: string): string {
  const secret = `echo "$token" | awk '/^SecretID:/ {printf "%s", $2}'`
  return `token=$(consul acl token create ${flags}) && ${secret} | consul acl set-agent-token ${kind} -`
}

export const USE_THE_AGENT =
  'Register it with that agent, by "consul services register" or /v1/agent/service/register. For an external service, use a node name that no agent has.'

/** By the cause of a removal that nobody has asked for. */
export const REMOVALS: Partial<Record<string, [cause: string, remedy: string]>> = {
  'unknown-to-agent': [
    "its node's agent did not know it: it was registered through the catalog, or the agent has restarted without it, as after its data_dir was emptied",
    USE_THE_AGENT,
  ],
  'critical-timeout': [
    'a check stayed critical for its deregister_critical_service_after',
    'Repair the instance or its check, and register it again: it does not return by itself.',
  ],
}
