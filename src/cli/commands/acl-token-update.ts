/**
 * `consul acl token update`: replaces or extends a token's policies, roles and identities. What the flags do not mention
 * is kept, whereas Consul removes the identities.
 */

import type { AclToken } from '../../api/endpoints/acl.ts'
import type { Consul } from '../../api/index.ts'
import { CommandError, runWithAgent, withContext } from '../acl/errors.ts'
import {
  grantFlags,
  mergeLinks,
  mergeNodeIdentities,
  mergeServiceIdentities,
  nodeIdentities,
  policyLinks,
  roleLinks,
  serviceIdentities,
} from '../acl/grants.ts'
import { tokenAccessor } from '../acl/ids.ts'
import { TEMPLATED_UPDATE_FLAGS, updatedTemplates } from '../acl/templated.ts'
import { accessorFlags, accessorFromFlags, ROLE_FLAGS, TOKEN_META } from '../acl/token-flags.ts'
import { showToken } from '../acl/token-text.ts'
import { command, type Io } from '../command.ts'
import { boolFlag, FORMAT, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { listed } from '../terminal.ts'

const MERGE_FLAGS = {
  'merge-policies': '-append-policy-id or -append-policy-name',
  'merge-roles': '-append-role-id or -append-role-name',
  'merge-service-identities': '-append-service-identity',
  'merge-node-identities': '-append-node-identity',
} as const
type MergeFlag = keyof typeof MERGE_FLAGS

type GrantFlags = Partial<Record<MergeFlag | 'remove-identities', boolean>> & {
  [Name in Grant | `append-${Grant}`]?: string[]
}
type Grant = 'policy-id' | 'policy-name' | 'role-id' | 'role-name' | 'service-identity' | 'node-identity'

export const update = command({
  usage: 'consul acl token update [options]',
  about:
    'Updates a token. The given policies, roles and identities replace the existing ones; the -append flags add to them instead. What is not specified is kept. Whatever is removed is named on standard error.',
  flags: [
    ...ALL_HTTP_FLAGS,
    ...grantFlags('token'),
    ...ROLE_FLAGS,
    ...TEMPLATED_UPDATE_FLAGS,
    FORMAT,
    TOKEN_META,
    ...accessorFlags('update'),
    stringsFlag('append-node-identity', 'Node identity to add to the token. May be repeated.'),
    stringsFlag('append-policy-id', 'ID of a policy to add to the token. May be repeated.'),
    stringsFlag('append-policy-name', 'Name of a policy to add to the token. May be repeated.'),
    stringsFlag('append-role-id', 'ID of a role to add to the token. May be repeated.'),
    stringsFlag('append-role-name', 'Name of a role to add to the token. May be repeated.'),
    stringsFlag('append-service-identity', 'Service identity to add to the token. May be repeated.'),
    stringFlag('description', 'Description of the token.'),
    stringFlag('name', 'Name of the token.'),
    boolFlag('remove-identities', 'Remove the service identities and the node identities, unless a flag names some.'),
    boolFlag(
      'merge-node-identities',
      'Deprecated: use -append-node-identity. Adds the given node identities instead of replacing the existing ones.',
    ),
    boolFlag(
      'merge-policies',
      'Deprecated: use -append-policy-id or -append-policy-name. Adds the given policies instead of replacing the existing ones.',
    ),
    boolFlag(
      'merge-roles',
      'Deprecated: use -append-role-id or -append-role-name. Adds the given roles instead of replacing the existing ones.',
    ),
    boolFlag(
      'merge-service-identities',
      'Deprecated: use -append-service-identity. Adds the given service identities instead of replacing the existing ones.',
    ),
  ],
  async run(io, flags) {
    const prefix = accessorFromFlags(io, flags, 'Cannot update a token without specifying the -accessor-id parameter')
    if (prefix === undefined) return 1
    return runWithAgent(io, flags, async (consul) => {
      const { tokens } = consul.acl
      const accessor = await withContext('Error determining token ID', tokenAccessor(consul, prefix))
      const before = await withContext('Error when retrieving current token', tokens.read(accessor))
      rejectConflictingFlags(flags)
      warnDeprecatedFlags(io, flags)
      const request = {
        ...before,
        Name: flags.name || before.Name,
        Description: flags.description || before.Description,
        ...(await updatedLinks(consul, before, flags)),
        ...updatedIdentities(before, flags),
        TemplatedPolicies: updatedTemplates(io, flags, before.TemplatedPolicies),
      }
      const after = await withContext(`Failed to update token ${accessor}`, tokens.update(accessor, request))
      const kept = new Set(grantsOf(after))
      // A grant for all datacenters includes that for one.
      const removed = grantsOf(before).filter((grant) => !kept.has(grant) && !kept.has(grant.replace(/ in \S+$/, '')))
      for (const grant of removed) io.err(listed(io, `Removed from the token: ${grant}`))
      return showToken(io, flags, after)
    })
  },
})

/** One line for each thing that the token is granted. */
function grantsOf({ Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies }: AclToken): string[] {
  const where = (datacenters: readonly string[] | null | undefined) =>
    datacenters?.length ? datacenters.map((datacenter) => ` in ${datacenter}`) : ['']
  return [
    ...(Policies ?? []).map(({ Name }) => `policy ${Name}`),
    ...(Roles ?? []).map(({ Name }) => `role ${Name}`),
    ...(ServiceIdentities ?? []).flatMap(({ ServiceName, Datacenters }) =>
      where(Datacenters).map((scope) => `service identity ${ServiceName}${scope}`),
    ),
    ...(NodeIdentities ?? []).map(({ NodeName, Datacenter }) => `node identity ${NodeName} in ${Datacenter}`),
    ...(TemplatedPolicies ?? []).flatMap(({ TemplateName, TemplateVariables, Datacenters }) => {
      const subject = TemplateVariables?.Name ? ` for ${TemplateVariables.Name}` : ''
      return where(Datacenters).map((scope) => `templated policy ${TemplateName}${subject}${scope}`)
    }),
  ]
}

/**
 * Rejects combining a flag that replaces a list, such as -policy-id, with its -append counterpart.
 * @throws CommandError
 */
function rejectConflictingFlags(flagValues: GrantFlags): void {
  const groups: [Grant[], MergeFlag?][] = [
    [['service-identity']],
    [['node-identity']],
    [['policy-id', 'policy-name'], 'merge-policies'],
    [['role-id', 'role-name'], 'merge-roles'],
  ]
  for (const [names, mergeFlag] of groups) {
    const isSet = names.some((name) => flagValues[name] !== undefined)
    const isAppended = names.some((name) => flagValues[`append-${name}`] !== undefined)
    if (!isSet || !isAppended || (mergeFlag !== undefined && flagValues[mergeFlag])) continue
    const flags = names.map((name) => `-${name}`).join(' or ')
    const appending = names.map((name) => `-append-${name}`).join(' or ')
    throw new CommandError(
      `Cannot combine ${flags}, which replaces what the token has, with ${appending}, which adds to it.`,
    )
  }
}

function warnDeprecatedFlags(io: Io, flagValues: GrantFlags): void {
  for (const [flag, instead] of Object.entries(MERGE_FLAGS)) {
    if (flagValues[flag as MergeFlag]) io.err(`-${flag} is deprecated. Use ${instead} instead.`)
  }
}

async function updatedLinks(consul: Consul, before: AclToken, flagValues: GrantFlags) {
  const kinds = {
    Policies: ['policy', policyLinks, 'merge-policies'],
    Roles: ['role', roleLinks, 'merge-roles'],
  } as const
  const links = async (field: keyof typeof kinds) => {
    const [noun, find, mergeFlag] = kinds[field]
    const set = await find(consul, flagValues[`${noun}-name`], flagValues[`${noun}-id`])
    const appended = await find(consul, flagValues[`append-${noun}-name`], flagValues[`append-${noun}-id`])
    const isReplaced = set.length > 0 && !flagValues[mergeFlag]
    return isReplaced ? set : mergeLinks(before[field], [...set, ...appended])
  }
  return { Policies: await links('Policies'), Roles: await links('Roles') }
}

function updatedIdentities(before: AclToken, flagValues: GrantFlags) {
  const services = serviceIdentities(flagValues['append-service-identity'] ?? flagValues['service-identity'])
  const nodes = nodeIdentities(flagValues['append-node-identity'] ?? flagValues['node-identity'])
  const keeps = (kind: 'service' | 'node') =>
    flagValues[`merge-${kind}-identities`] ||
    flagValues[`append-${kind}-identity`] !== undefined ||
    (flagValues[`${kind}-identity`] === undefined && !flagValues['remove-identities'])
  return {
    ServiceIdentities: keeps('service') ? mergeServiceIdentities(before.ServiceIdentities, services) : services,
    NodeIdentities: keeps('node') ? mergeNodeIdentities(before.NodeIdentities, nodes) : nodes,
  }
}
