/** What a team consists of: three roles with a policy each, and the names that they cover. It makes no request. */
import { quoteGo } from '../../base/go/quote.ts'
import { setPrefix } from '../../model/kv/inventory.ts'

/** A team's name is also that of a service, and so a DNS label. This leaves room for `-sidecar-proxy`. */
const NAME_LENGTH_MAX = 48
const NAME = /^[a-z][a-z0-9]*(?:-[a-z0-9]+)*$/
const RESERVED: Readonly<Record<string, string>> = {
  consul: 'it is the service of the servers',
  proconsul: 'its keys are the inventories of "consul apply"',
}

export interface TeamOptions {
  /** Whether the roles may look up the services of others. */
  discovery: boolean
  /** The longest lifetime of a token that the team creates, as a Go duration. */
  maxTokenTtl: string | undefined
}

/** A role, and the policy of the same name that it links. */
export interface TeamRole {
  Name: string
  Description: string
  Rules: string
}

export function teamNameError(name: string): string | undefined {
  if (!NAME.test(name) || name.length > NAME_LENGTH_MAX)
    return `it must start with a letter, and have at most ${NAME_LENGTH_MAX} lower-case letters, digits and single dashes`
  return Object.hasOwn(RESERVED, name) ? RESERVED[name] : undefined
}

export const adminRoleName = (team: string): string => `${team}-admin`

/** The teams that would own this team's names: `pay` for `pay-eu`. */
export function enclosingTeams(team: string): string[] {
  const words = team.split('-')
  return words.slice(1).map((_, at) => words.slice(0, at + 1).join('-'))
}

export function teamRoles(team: string, options: TeamOptions): TeamRole[] {
  const role = (level: Level, who: string) => ({
    Name: `${team}-${level}`,
    Description: `Team ${team}: ${who}`,
    Rules: rulesOf(team, level, options),
  })
  return [role('read', 'readers'), role('app', 'applications'), role('admin', 'administrators')]
}

type Level = 'read' | 'app' | 'admin'

function rulesOf(team: string, level: Level, { discovery, maxTokenTtl }: TeamOptions): string {
  const isAdmin = level === 'admin'
  const use = level === 'read' ? 'read' : 'write'
  const manage = isAdmin ? 'write' : 'read'
  const rule = (block: string, name: string, policy: string, more = '') =>
    `${block} ${quoteGo(name)} { policy = "${policy}"${more} }`
  const named = (resource: string, more?: string) => [
    rule(resource, team, use, more),
    rule(`${resource}_prefix`, `${team}-`, use, more),
  ]
  const inventory = setPrefix(`@${team}`)
  const lines = [
    ...named('service', isAdmin ? '  intentions = "write"' : ''),
    ...named('event'),
    // A template named `pay` would also capture the lookups of `payroll`.
    rule('query_prefix', `${team}-`, manage),
    rule('key_prefix', `${team}/`, level === 'read' ? 'list' : 'write'),
    ...[inventory, `${inventory.slice(0, -1)}.`].map((prefix) =>
      rule('key_prefix', prefix, isAdmin ? 'write' : 'list'),
    ),
    // Sessions and instances are on nodes that all teams share.
    rule('session_prefix', '', use),
    rule('node_prefix', '', 'read'),
    ...(discovery ? [rule('service_prefix', '', 'read')] : []),
    ...(isAdmin
      ? [rule('role_prefix', `${team}-`, 'write', maxTokenTtl ? `  max_token_ttl = "${maxTokenTtl}"` : '')]
      : []),
  ]
  return `${lines.join('\n')}\n`
}
