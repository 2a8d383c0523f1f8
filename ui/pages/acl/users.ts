/** What refers to an ACL object, and the confirmations of its deletion and its rename, which list that. */
import type { AclAuthMethod, AclBindingRule, AclRole, AclToken, AclTokenListed } from '../../../src/api/index.ts'
import type { NamedRule } from '../../../src/model/acl/rule-words.ts'
import {
  type Affected,
  type Confirmation,
  confirm,
  type Lookup,
  unread,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { primaryOf } from '../../primary.ts'
import { queriesWith } from '../lookups.ts'
import { mayBind } from './binds.ts'
import { HIDDEN } from './documents.ts'
import { aclLink, linksTo, tokenName } from './links.ts'
import { covers, policiesWith } from './role-rules.ts'
import type { Kind } from './store.ts'
import { useTexts } from './texts.ts'
import { useUserTexts } from './user-texts.ts'

export type Grant = 'policy' | 'role'

/** The fields that identify an ACL object of any kind. */
export type Identity = Partial<
  Pick<AclRole, 'ID' | 'Name'> & Pick<AclToken, 'SecretID' | 'Local'> & Pick<AclAuthMethod, 'TokenLocality'>
>

export function roleUsers(datacenter: string, roles: readonly AclRole[]): Affected[] {
  const kind = useTexts.current().bindTypes.role
  return roles.map(({ ID, Name }) => ({ kind, name: Name, href: aclLink(datacenter, 'roles', ID) }))
}

/** @param having the roles that have the policy */
export function tokenUsers(
  datacenter: string,
  tokens: readonly AclTokenListed[],
  of: Grant,
  id: string | undefined,
  having: readonly AclRole[],
): Affected[] {
  return tokens.flatMap((token) => {
    if (linksTo(of === 'role' ? token.Roles : token.Policies, id)) return tokenUser(datacenter, token)
    const role = having.find(({ ID }) => linksTo(token.Roles, ID))
    return role ? tokenUser(datacenter, token, role.Name) : []
  })
}

function tokenUser(datacenter: string, token: AclTokenListed, role?: string): Affected {
  const texts = useTexts.current()
  const kind = role ? `${texts.token}, ${texts.throughRole(role)}` : texts.token
  return { kind, name: tokenName(token), href: aclLink(datacenter, 'tokens', token.AccessorID) }
}

export function ruleUsers(datacenter: string, rules: readonly AclBindingRule[]): Affected[] {
  return rules.map(({ ID, AuthMethod, BindName }) => ({
    kind: useUserTexts.current().rule,
    name: `${AuthMethod} → ${BindName}`,
    href: aclLink(datacenter, 'auth-methods', AuthMethod, 'binding-rules', ID),
  }))
}

/** Whether a rule grants the policy or role, or a role that has the policy. */
export const grants = (of: Grant, name: string, having: readonly AclRole[]) => (rule: AclBindingRule) =>
  mayBind(rule, of, name) || having.some(({ Name }) => mayBind(rule, 'role', Name))

function rulesWith(datacenter: string, refers: (rule: AclBindingRule) => boolean): Lookup {
  return {
    what: useUserTexts.current().rules,
    datacenter,
    find: async ({ acl }, options) =>
      ruleUsers(datacenter, (await acl.bindingRules.list(options)).value.filter(refers)),
  }
}

function roleRulesWith(datacenter: string, refers: (rule: NamedRule) => boolean): Lookup {
  const what = useUserTexts.current().policies
  const find: Lookup['find'] = async (consul, options) => {
    const { users, isCut } = await policiesWith(datacenter, consul, options, refers)
    return isCut ? [...users, unread(what, datacenter)] : users
  }
  return { what, datacenter, find }
}

/** Policies and roles are replicated, but each datacenter has its own binding rules and local tokens. */
function everywhere(datacenter: string, lookupsIn: (where: string) => Lookup[]): Lookup[] {
  const what = useUserTexts.current().acls
  const ifRelated = (other: string): Lookup => ({
    what,
    datacenter: other,
    find: async () => ((await primaryOf(other)) === (await primaryOf(datacenter)) ? lookupsIn(other) : []),
  })
  const find: Lookup['find'] = async ({ catalog }, options) =>
    (await catalog.datacenters(options)).filter((name) => name !== datacenter).map(ifRelated)
  return [...lookupsIn(datacenter), { what, datacenter, find }]
}

function usersOfGrant(datacenter: string, of: Grant, { ID, Name = '' }: Identity): Lookup {
  const what = useUserTexts.current().acls
  const tokensIn = (where: string, having: readonly AclRole[]): Lookup => ({
    what,
    datacenter: where,
    async find({ acl }, options) {
      // The API's filter finds only direct links.
      const { value } = await acl.tokens.list({ ...options, ...(having.length === 0 && { [of]: ID }) })
      return tokenUsers(where, where === datacenter ? value : value.filter(({ Local }) => Local), of, ID, having)
    },
  })
  const find: Lookup['find'] = async ({ acl }, options) => {
    const having = of === 'policy' ? (await acl.roles.list({ ...options, policy: ID })).value : []
    const lookupsIn = (where: string) => [rulesWith(where, grants(of, Name, having)), tokensIn(where, having)]
    const policies = of === 'role' ? [roleRulesWith(datacenter, (rule) => covers(rule, Name))] : []
    return [...roleUsers(datacenter, having), ...policies, ...everywhere(datacenter, lookupsIn)]
  }
  return { what, datacenter, find }
}

/** Where the deletion of an object takes effect, and on what. */
export function effectOf(datacenter: string, kind: Kind, object: Identity): Pick<Confirmation, 'reach' | 'affects'> {
  const { Name, SecretID, Local, TokenLocality } = object
  if (kind === 'binding-rules') return {}
  if (kind === 'tokens') {
    // A team sees neither secret, and the placeholders would match.
    const affects = SecretID === HIDDEN ? [] : [queriesWith(datacenter, ({ Token }) => Token === SecretID)]
    return { reach: Local ? 'datacenter' : 'replicated', affects }
  }
  if (kind !== 'auth-methods')
    return { reach: 'replicated', affects: [usersOfGrant(datacenter, kind === 'roles' ? 'role' : 'policy', object)] }
  const find: Lookup['find'] = async ({ acl }, options) =>
    (await acl.tokens.list({ ...options, authMethod: Name })).value.map((token) => tokenUser(datacenter, token))
  const tokens = { what: useUserTexts.current().acls, datacenter, find }
  // The method is local, but its tokens are deleted with it.
  const reach = TokenLocality === 'global' ? 'replicated' : 'datacenter'
  return { reach, affects: [rulesWith(datacenter, ({ AuthMethod }) => AuthMethod === Name), tokens] }
}

/** Tokens and roles link by ID, so a rename affects only binding rules and the role rules of policies. */
export async function confirmRename(datacenter: string, of: Grant, from: string | undefined, to: string) {
  if (from === undefined || from === to) return true
  const { renameHelp, roleRulesHelp } = useUserTexts.current()
  const policies = of === 'role' ? [roleRulesWith(datacenter, (rule) => covers(rule, from) !== covers(rule, to))] : []
  const common = useCommonTexts.current()
  const changes = (rule: AclBindingRule) => mayBind(rule, of, from) !== mayBind(rule, of, to)
  return confirm({
    title: common.renameQuestion(from, to),
    body: of === 'role' ? `${renameHelp} ${roleRulesHelp}` : renameHelp,
    action: common.rename,
    danger: true,
    reach: 'replicated',
    affects: [...policies, ...everywhere(datacenter, (where) => [rulesWith(where, changes)])],
    onlyIfAffected: true,
  })
}
