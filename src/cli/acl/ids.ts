/** Resolves ID prefixes and names of ACL objects to full IDs. */
import type { Consul } from '../../api/index.ts'
import { ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import { BUILTIN_POLICIES } from '../../model/acl/policies.ts'
import { CommandError } from './errors.ts'

/** Length of a full UUID, which needs no lookup. */
const ID_LENGTH = 36

/** @throws CommandError unless exactly one ID has the prefix */
async function expandPrefix(prefix: string, noun: string, ids: () => Promise<string[]>): Promise<string> {
  if (prefix === '') throw new CommandError(`The ${noun} ID is empty`)
  if (prefix.length === ID_LENGTH) return prefix
  const [found, another] = (await ids()).filter((id) => id.startsWith(prefix))
  if (another !== undefined) throw new CommandError(`Partial ${noun} ID is not unique`)
  if (found === undefined) throw new CommandError(`No such ${noun} ID with prefix: ${prefix}`)
  return found
}

export async function tokenAccessor({ acl }: Consul, prefix: string): Promise<string> {
  if (prefix === 'anonymous') return ANONYMOUS_TOKEN_ID
  return expandPrefix(prefix, 'token', async () => (await acl.tokens.list()).value.map(({ AccessorID }) => AccessorID))
}

/** Also accepts the name of a built-in policy. */
export async function policyId({ acl }: Consul, prefix: string): Promise<string> {
  const builtin = BUILTIN_POLICIES.find(({ Name }) => Name === prefix)
  if (builtin !== undefined) return builtin.ID
  return expandPrefix(prefix, 'policy', async () => (await acl.policies.list()).value.map(({ ID }) => ID))
}

export function roleId({ acl }: Consul, prefix: string): Promise<string> {
  return expandPrefix(prefix, 'role', async () => (await acl.roles.list()).value.map(({ ID }) => ID))
}

export async function roleIdByName({ acl }: Consul, name: string): Promise<string> {
  const found = (await acl.roles.list()).value.find(({ Name }) => Name === name)
  if (found === undefined) throw new CommandError(`No such role with name ${name}`)
  return found.ID
}

export function bindingRuleId({ acl }: Consul, prefix: string): Promise<string> {
  return expandPrefix(prefix, 'rule', async () => (await acl.bindingRules.list()).value.map(({ ID }) => ID))
}
