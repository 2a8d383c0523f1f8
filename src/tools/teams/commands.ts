/**
 * `consul acl team create`: writes a team's policies, roles and retention rule. It checks everything before the first
 * write, and skips what is already there, so a second run finishes an interrupted one. A Proconsul extension.
 */
import type { AclPolicy, AclRole, Consul } from '../../api/index.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { runWithAgent, withContext } from '../../cli/acl/errors.ts'
import { ordered, show } from '../../cli/acl/output.ts'
import { POLICY_FIELDS } from '../../cli/acl/policy-text.ts'
import { ROLE_FIELDS } from '../../cli/acl/role-text.ts'
import { command, fail, group } from '../../cli/command.ts'
import { boolFlag, durationFlag, FORMAT, formatProblem, stringFlag } from '../../cli/flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../../cli/http-flags.ts'
import { parseSize, showBytes } from '../../cli/kv/display.ts'
import { ANONYMOUS_SECRET, TOKEN_TTL_MIN } from '../../model/acl/acl.ts'
import { type Found, inspect } from './inspect.ts'
import { teamNameError, teamRoles } from './roles.ts'

const create = command({
  usage: 'consul acl team create [options] NAME',
  about: `Sets up a team, and prints its roles: NAME-app for applications, NAME-read for readers, and NAME-admin for administrators, who manage the tokens of the roles NAME-….

    $ consul acl team create -max-token-ttl=2160h pay
    $ consul acl token create -role-name=pay-admin -description="administrator of pay"

The team owns the services and events NAME and NAME-…, the prepared queries NAME-…, the keys below NAME/, and the intentions to its services. Its keys get a history. The roles and their policies are ordinary ones, which you can change later.`,
  flags: [
    ...ALL_HTTP_FLAGS,
    FORMAT,
    boolFlag('discovery', 'Let the team look up the services of others.', 'true'),
    stringFlag('history-bytes', "Limit of the earlier versions of the team's keys in this datacenter.", '64MiB'),
    durationFlag('max-token-ttl', 'Longest lifetime of a token that the team creates. By default there is no limit.'),
  ],
  async run(io, flags, args) {
    const { discovery = true, 'max-token-ttl': ttl, 'history-bytes': size } = flags
    const [team] = args
    if (team === undefined || args.length > 1) return fail(io, 'This command takes one argument, the name of the team')
    const bytes = size === undefined ? undefined : parseSize(size)
    const nameError = teamNameError(team)
    const problem =
      (nameError && `Invalid team name ${quoteGo(team)}: ${nameError}`) ??
      (ttl !== undefined && ttl < TOKEN_TTL_MIN ? '-max-token-ttl must be at least 1m' : undefined) ??
      (size !== undefined && !bytes ? '-history-bytes must be a size above 0, such as 64MiB' : undefined) ??
      formatProblem(flags.format)
    if (problem !== undefined) return fail(io, problem)
    const wanted = teamRoles(team, { discovery, maxTokenTtl: ttl === undefined ? undefined : formatGoDuration(ttl) })

    return runWithAgent(io, flags, async (consul) => {
      const { found, retention } = await withContext(
        `Cannot create the team ${quoteGo(team)}`,
        inspect(consul, team, wanted, bytes),
      )
      const unfinished = `Failed to finish the team ${quoteGo(team)}. Run the command again`
      if (retention.isNew) await withContext(unfinished, consul.kv.retention.set(`${team}/`, retention.limits))
      const made = await withContext(unfinished, createRoles(consul, found))
      if (await isOpenToAll(consul, team))
        io.err(`Warning: callers without a token may write ${team}/. Teams need default_policy = "deny".`)
      const History = { Prefix: `${team}/`, Bytes: retention.limits.bytes }
      return show(io, flags, { made, History }, teamText, () => ({
        Name: team,
        Policies: made.map(({ policy }) => ordered(policy, POLICY_FIELDS)),
        Roles: made.map(({ role }) => ordered(role, ROLE_FIELDS)),
        History,
      }))
    })
  },
})

async function createRoles({ acl }: Consul, found: readonly Found[]) {
  const made: { policy: AclPolicy; role: AclRole }[] = []
  for (const { wanted, ...existing } of found) {
    const { Name, Description } = wanted
    const policy = existing.policy ?? (await acl.policies.create(wanted))
    made.push({
      policy,
      role: existing.role ?? (await acl.roles.create({ Name, Description, Policies: [{ ID: policy.ID }] })),
    })
  }
  return made
}

async function isOpenToAll({ acl }: Consul, team: string): Promise<boolean> {
  const asked = acl.authorize([{ Resource: 'key', Access: 'write', Segment: `${team}/` }], { token: ANONYMOUS_SECRET })
  const decisions = await asked.catch(ignoreError('the team is complete, and this is only for a warning'))
  return decisions?.[0]?.Allow === true
}

function teamText({
  made,
  History,
}: {
  made: { policy: AclPolicy }[]
  History: { Prefix: string; Bytes: number }
}): string {
  const roles = made.map(({ policy: { Name, Description, Rules } }) => {
    return `Role and policy ${Name} (${Description})\n${Rules.replaceAll(/^(?=.)/gm, '   ')}\n`
  })
  return `${roles.join('')}History of ${History.Prefix}: up to ${showBytes(History.Bytes)}`
}

export const commands = {
  'acl team': group(
    'consul acl team <subcommand> [options] [args]',
    `Sets up teams that manage their own tokens.

    $ consul acl team create pay

Each subcommand has its own help.`,
  ),
  'acl team create': create,
}
