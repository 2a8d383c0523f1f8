/**
 * `consul acl team create`: writes a team's policies, roles and retention rule. It checks everything before the first
 * write, and skips what is already there, so a second run finishes an interrupted one. A Proconsul extension.
 */
import type { AclPolicy, AclRole, Consul, RetentionLimits } from '../../api/index.ts'
import { attempt } from '../../base/attempt.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { parseRules } from '../../core/acl/rules.ts'
import { lacksFeature, type TaggedMember, unsupportedMessage } from '../../core/gossip/feature-support.ts'
import { ANONYMOUS_SECRET, TOKEN_TTL_MIN } from '../../model/acl/acl.ts'
import { RETENTION_RULES_MAX } from '../../model/kv/history.ts'
import { CommandError, runWithAgent, withContext } from '../acl/errors.ts'
import { ordered, show } from '../acl/output.ts'
import { POLICY_FIELDS } from '../acl/policy-text.ts'
import { ROLE_FIELDS } from '../acl/role-text.ts'
import { adminRoleName, enclosingTeams, type TeamRole, teamNameError, teamRoles } from '../acl/team.ts'
import { command, fail, group } from '../command.ts'
import { boolFlag, durationFlag, FORMAT, formatProblem, stringFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { parseSize, showBytes } from '../kv/display.ts'

const HISTORY_BYTES_DEFAULT = 64 << 20
const CONSISTENT = { consistent: true }
/** Serf's status of a member that has left. */
const LEFT = 3

/** What exists of one of the team's roles. */
interface Found {
  wanted: TeamRole
  policy: AclPolicy | undefined
  role: AclRole | undefined
}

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

/** @throws CommandError, or the error of a request */
async function inspect(consul: Consul, team: string, wanted: readonly TeamRole[], bytes: number | undefined) {
  const decisions = await consul.acl.authorize(['acl', 'operator'].map((Resource) => ({ Resource, Access: 'write' })))
  if (!decisions.every(({ Allow }) => Allow)) throw new CommandError('the token needs acl:write and operator:write')
  await requireSupport(consul)
  const [{ value: policies }, { value: roles }] = await Promise.all([
    consul.acl.policies.list(CONSISTENT),
    consul.acl.roles.list(CONSISTENT),
  ])
  const readPolicy = async (name: string) => {
    const listed = policies.find(({ Name }) => Name.toLowerCase() === name)
    return listed && (await consul.acl.policies.read(listed.ID, CONSISTENT))
  }
  for (const other of enclosingTeams(team)) {
    const { Rules = '' } = (await readPolicy(adminRoleName(other))) ?? {}
    if (attempt(() => parseRules(Rules))?.some(({ resource }) => resource === 'role'))
      throw new CommandError(`its names belong to the team ${quoteGo(other)}`)
  }
  const found: Found[] = []
  for (const each of wanted) {
    const policy = await readPolicy(each.Name)
    if (policy !== undefined && (policy.Name !== each.Name || policy.Rules !== each.Rules))
      throw new CommandError(
        `the policy ${quoteGo(policy.Name)} exists with other rules. To change a team, update its policies`,
      )
    found.push({ wanted: each, policy, role: roles.find((role) => role.Name === each.Name && linksOnly(role, policy)) })
  }
  const foreign = roles.find(
    (role) => role.Name.toLowerCase().startsWith(`${team}-`) && !found.some((each) => each.role === role),
  )
  if (foreign !== undefined)
    throw new CommandError(`its administrators could hand out the role ${quoteGo(foreign.Name)}, which already exists`)
  return { found, retention: await retentionFor(consul, `${team}/`, bytes) }
}

function linksOnly(
  { Policies = [], ServiceIdentities, NodeIdentities, TemplatedPolicies }: AclRole,
  policy: AclPolicy | undefined,
): boolean {
  const hasIdentities = [ServiceIdentities, NodeIdentities, TemplatedPolicies].some((grants) => grants?.length)
  return !hasIdentities && Policies.length === 1 && Policies[0]!.ID === policy?.ID
}

/** Such a server would store the rules, and refuse the team's administrators whenever it leads. */
async function requireSupport({ agent }: Consul): Promise<void> {
  const members = (await agent.members()).map(
    ({ Name: name, Tags: tags, Status }): TaggedMember => ({ name, tags, status: Status === LEFT ? 'left' : 'alive' }),
  )
  const server = members.find((member) => lacksFeature(member, 'role-rules'))
  if (server !== undefined) throw new CommandError(unsupportedMessage('role-rules', server))
}

/** A new rule takes the keys over from a broader one. It keeps that rule's other limits, and must not drop its versions. */
async function retentionFor({ kv }: Consul, prefix: string, bytes: number | undefined) {
  const { value: rules } = await kv.retention.list(CONSISTENT)
  const [current] = rules
    .filter(({ Prefix }) => prefix.startsWith(Prefix))
    .sort((a, b) => b.Prefix.length - a.Prefix.length)
  const hasOwn = current?.Prefix === prefix
  if (!hasOwn && rules.length >= RETENTION_RULES_MAX)
    throw new CommandError(`its keys need a retention rule, and there are already ${RETENTION_RULES_MAX}`)
  if (
    !hasOwn &&
    bytes === undefined &&
    (current?.UsedBytes ?? 0) > HISTORY_BYTES_DEFAULT &&
    (await kv.keys(prefix, { separator: '/' })).value.length > 0
  )
    throw new CommandError(
      `${prefix} may have more than ${showBytes(HISTORY_BYTES_DEFAULT)} of history: choose a limit with -history-bytes`,
    )
  const limits = {
    versions: current?.Versions,
    ageMs: current?.AgeMs,
    bytes: bytes ?? (hasOwn ? current.Bytes : HISTORY_BYTES_DEFAULT),
  } satisfies RetentionLimits
  return { limits, isNew: !hasOwn || limits.bytes !== current.Bytes }
}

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
