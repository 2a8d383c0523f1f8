/** Finds what exists of a team, and whether the rest can be created. It only reads. */
import type { AclPolicy, AclRole, Consul, RetentionLimits } from '../../api/index.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { CommandError } from '../../cli/acl/errors.ts'
import { showBytes } from '../../cli/kv/display.ts'
import { hasRoleRules } from '../../core/acl/rules.ts'
import { serverLacking, unsupportedMessage } from '../../core/gossip/feature-support.ts'
import { RETENTION_RULES_MAX } from '../../model/kv/history.ts'
import { adminRoleName, enclosingTeams, type TeamRole } from './roles.ts'

const HISTORY_BYTES_DEFAULT = 64 << 20
const CONSISTENT = { consistent: true }

/** What exists of one of the team's roles. */
export interface Found {
  wanted: TeamRole
  policy: AclPolicy | undefined
  role: AclRole | undefined
}

/** @throws CommandError, or the error of a request */
export async function inspect(consul: Consul, team: string, wanted: readonly TeamRole[], bytes: number | undefined) {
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
    if (hasRoleRules(Rules)) throw new CommandError(`its names belong to the team ${quoteGo(other)}`)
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
  const server = serverLacking(await agent.members(), 'role-rules')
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
