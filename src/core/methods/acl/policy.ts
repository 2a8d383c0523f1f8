/** RPC methods for ACL policies and roles. Source: Consul's agent/consul/acl_endpoint.go. */

import { quoteGo } from '../../../base/go/quote.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import { uuidError } from '../../../base/uuid.ts'
import type { AclPolicy, AclRole } from '../../../model/acl/acl.ts'
import { policyHash, roleHash } from '../../../model/acl/hash.ts'
import { BUILTIN_POLICIES } from '../../../model/acl/policies.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { untracked } from '../../acl/denial-tracker.ts'
import { POLICY_NAME, ROLE_NAME } from '../../acl/names.ts'
import { parseRulesInSlices, repeatedKeyWarning, validateNewRules } from '../../acl/rules.ts'
import { withNormalizedTemplates } from '../../acl/templated.ts'
import { linksIndex, policyByName, roleByName, roleWithCurrentLinks } from '../../store/acl/acl-reads.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold } from '../../store/engine/tables.ts'
import { refused, requirePermission } from '../errors.ts'
import { PendingWork } from '../pending-work.ts'
import type { Checked, Env, MethodTable } from '../table.ts'
import { normalizeLinks, normalizeNodeIdentities, normalizeServiceIdentities } from './grants.ts'
import { vetId } from './ids.ts'
import { notFound } from './token.ts'
import { hasAclAccess, requireTokenAccess } from './token-reach.ts'

const POLICY_NAME_MAX = 128

export const aclPolicyMethods = {
  'ACL.PolicyRead': {
    kind: 'read',
    run(txn, { PolicyID = '', PolicyName = '' }, authorizer) {
      requirePermission(authorizer, 'acl', 'read', '')
      if (PolicyID !== '') vetId('policy', PolicyID)
      const Policy = PolicyID === '' ? policyByName(txn, PolicyName) : policy(txn, PolicyID)
      return { Index: txn.tableIndex('acl-policies'), Policy: Policy ?? null }
    },
  },

  'ACL.PolicySet': {
    kind: 'write',
    errorPrefix: 'Failed to apply policy upsert request: ',
    propose(txn, { Policy: requested }, authorizer, env, checked) {
      requirePermission(authorizer, 'acl', 'write', '')
      const ID = vetPolicy(txn, requested, env)
      const Policy = { ...requested, ID, Rules: requested.Rules.replace(BYTE_ORDER_MARK, '') }
      const Hash = checked ? policyHash(Policy) : null
      const allowsByDefault = authorizer.intentionDefaultAllow === true
      const unchanged = policy(txn, ID)?.Rules === requested.Rules
      return {
        command: { type: 'ACLPolicySet', body: { Policies: [{ ...Policy, Hash }] } },
        check: () => new PendingWork(checkRules(Policy, unchanged, allowsByDefault, env), () => {}),
      }
    },
    reply(_result, command, _index, _authorizer, state) {
      const id = command.type === 'ACLPolicySet' ? (command.body.Policies?.[0]?.ID ?? '') : ''
      const row = state.read((txn) => policy(txn, id))
      if (row === undefined) throw notFound('policy does not exist')
      return row
    },
  },

  'ACL.PolicyDelete': {
    kind: 'write',
    errorPrefix: 'Failed to apply policy delete request: ',
    propose(txn, { PolicyID }, authorizer) {
      requirePermission(authorizer, 'acl', 'write', '')
      vetId('policy', PolicyID)
      const row = policy(txn, PolicyID)
      if (row === undefined) throw notFound('policy does not exist')
      const builtin = BUILTIN_POLICIES.find(({ ID }) => ID === row.ID)
      if (builtin !== undefined) throw refused(`Delete operation not permitted on the builtin ${builtin.Name} policy`)
      return { command: { type: 'ACLPolicyDelete', body: { PolicyIDs: [row.ID] } }, done: row.Name }
    },
    reply: () => '',
  },

  'ACL.PolicyList': {
    kind: 'read',
    run(txn, _args, authorizer) {
      requirePermission(authorizer, 'acl', 'read', '')
      const rows = txn.by('acl-policies-by-name', '')
      const Policies = Array.from(rows, ({ Rules: _rules, Syntax: _syntax, ...rest }) => rest)
      return { Index: txn.tableIndex('acl-policies'), Policies }
    },
  },

  'ACL.PolicyBatchRead': {
    kind: 'read',
    run(txn, { PolicyIDs }, authorizer) {
      const Policies = authorizer.allowed('acl', 'read', '')
        ? (PolicyIDs ?? []).flatMap((id) => policy(txn, id) ?? [])
        : []
      return { Index: txn.tableIndex('acl-policies'), Policies }
    },
  },

  'ACL.PolicyResolve': { kind: 'handler' },
} satisfies Partial<MethodTable>

function withCurrentLinks(txn: ReadTxn, roles: readonly AclRole[]): { Index: number; Roles: AclRole[] } {
  const Index = Math.max(txn.tableIndex('acl-roles'), linksIndex(txn, roles))
  return { Index, Roles: roles.map((each) => roleWithCurrentLinks(txn, each)) }
}

function visibleRoles(authorizer: Authorizer, roles: AclRole[]): AclRole[] {
  return hasAclAccess(authorizer, 'read') ? roles : roles.filter(({ Name }) => authorizer.allowed('role', 'read', Name))
}

export const aclRoleMethods = {
  'ACL.RoleRead': {
    kind: 'read',
    run(txn, { RoleID = '', RoleName = '' }, authorizer) {
      requireTokenAccess(authorizer, 'read')
      if (RoleID !== '') vetId('role', RoleID)
      const row = RoleID === '' ? roleByName(txn, RoleName) : role(txn, RoleID)
      const { Index, Roles } = withCurrentLinks(
        txn,
        row === undefined ? [] : visibleRoles(untracked(authorizer), [row]),
      )
      return { Index, Role: Roles[0] ?? null }
    },
  },

  'ACL.RoleSet': {
    kind: 'write',
    errorPrefix: 'Failed to apply role upsert request: ',
    propose(txn, { Role: requested }, authorizer, env) {
      requirePermission(authorizer, 'acl', 'write', '')
      const normalized = {
        ...withNormalizedTemplates(requested),
        ID: vetRole(txn, requested, env),
        Policies: normalizeLinks(txn, 'policy', requested.Policies, 'role'),
        ServiceIdentities: normalizeServiceIdentities(requested.ServiceIdentities, 'role'),
        NodeIdentities: normalizeNodeIdentities(requested.NodeIdentities, 'role'),
      }
      const Roles = [{ ...normalized, Hash: roleHash(normalized) }]
      return { command: { type: 'ACLRoleSet', body: { Roles, AllowMissingLinks: false } } }
    },
    reply(_result, command, _index, _authorizer, state) {
      const id = command.type === 'ACLRoleSet' ? (command.body.Roles?.[0]?.ID ?? '') : ''
      return state.read((txn) => {
        const row = role(txn, id)
        if (row === undefined) throw notFound('role does not exist')
        return roleWithCurrentLinks(txn, row)
      })
    },
  },

  'ACL.RoleDelete': {
    kind: 'write',
    errorPrefix: 'Failed to apply role delete request: ',
    propose(txn, { RoleID }, authorizer) {
      requirePermission(authorizer, 'acl', 'write', '')
      vetId('role', RoleID)
      const row = role(txn, RoleID)
      if (row === undefined) throw notFound('role does not exist')
      return { command: { type: 'ACLRoleDelete', body: { RoleIDs: [row.ID] } }, done: row.Name }
    },
    reply: () => '',
  },

  'ACL.RoleList': {
    kind: 'read',
    run(txn, { Policy = '' }, authorizer) {
      requireTokenAccess(authorizer, 'read')
      const has = ({ Policies }: AclRole) => Policies?.some(({ ID }) => fold(ID) === fold(Policy)) === true
      if (Policy !== '') vetId('role', Policy)
      const all = Policy === '' ? txn.by('acl-roles-by-name', '') : txn.prefix('acl-roles', '')
      const visible = visibleRoles(authorizer, [...all])
      return withCurrentLinks(txn, Policy === '' ? visible : visible.filter(has))
    },
  },

  'ACL.RoleBatchRead': {
    kind: 'read',
    run(txn, { RoleIDs }, authorizer) {
      const found = authorizer.allowed('acl', 'read', '') ? (RoleIDs ?? []).flatMap((id) => role(txn, id) ?? []) : []
      return withCurrentLinks(txn, found)
    },
  },

  'ACL.RoleResolve': { kind: 'handler' },
} satisfies Partial<MethodTable>

const policy = (txn: ReadTxn, id: string): AclPolicy | undefined => txn.get('acl-policies', fold(id))
const role = (txn: ReadTxn, id: string): AclRole | undefined => txn.get('acl-roles', fold(id))

/** A leading byte order mark is stripped from policy rules, because Consul servers reject rules that begin with one. */
const BYTE_ORDER_MARK = /^\ufeff/

/** @returns the policy's ID, newly generated if it has none */
function vetPolicy(txn: ReadTxn, requested: AclPolicy, env: Env): string {
  const { ID, Name } = requested
  const nameError = policyNameError(Name)
  const existing = ID === '' ? undefined : policy(txn, ID)
  if (nameError !== undefined) throw refused(`Invalid Policy: ${nameError}`)
  const sameName = policyByName(txn, Name)
  if (ID === '') {
    if (sameName !== undefined) throw refused(`Invalid Policy: A Policy with Name ${quoteGo(Name)} already exists`)
    return env.uuid()
  }
  if (uuidError(ID) !== undefined) throw refused('Policy ID invalid UUID')
  if (existing === undefined) throw refused(`cannot find policy ${ID}`)
  if (existing.Name !== Name && sameName !== undefined) {
    throw refused(`Invalid Policy: A policy with name ${quoteGo(Name)} already exists`)
  }
  const builtin = BUILTIN_POLICIES.find((each) => each.ID === existing.ID)
  if (builtin !== undefined) {
    if (requested.Datacenters !== null && requested.Datacenters.length > 0) {
      throw refused(`Changing the Datacenters of the ${builtin.Name} policy is not permitted`)
    }
    if (requested.Rules !== existing.Rules) {
      throw refused(`Changing the Rules for the builtin ${builtin.Name} policy is not permitted`)
    }
  }
  return existing.ID
}

function policyNameError(name: string): string | undefined {
  if (name === '') return 'no Name is set'
  if (name.length > POLICY_NAME_MAX) {
    return `invalid Name. Length must be greater than 0 and less than ${POLICY_NAME_MAX}`
  }
  if (name.startsWith('/') || name.startsWith('builtin/')) {
    return "invalid Name. Names cannot be prefixed with '/' or 'builtin/'"
  }
  return POLICY_NAME.test(name)
    ? undefined
    : "invalid Name. Only alphanumeric characters, a single '/', '-' and '_' are allowed"
}

/** @returns the role's ID, newly generated if it has none */
function vetRole(txn: ReadTxn, { ID, Name }: AclRole, env: Env): string {
  if (Name === '') throw refused('Invalid Role: no Name is set')
  if (!ROLE_NAME.test(Name)) {
    throw refused("Invalid Role: invalid Name. Only alphanumeric characters, '-' and '_' are allowed")
  }
  const sameName = roleByName(txn, Name)
  if (ID === '') {
    if (sameName !== undefined) throw refused(`Invalid Role: A Role with Name ${quoteGo(Name)} already exists`)
    return env.uuid()
  }
  if (uuidError(ID) !== undefined) throw refused('Role ID invalid UUID')
  const existing = role(txn, ID)
  if (existing === undefined) throw refused(`cannot find role ${ID}`)
  if (existing.Name !== Name && sameName !== undefined) {
    throw refused(`Invalid Role: A role with name ${quoteGo(Name)} already exists`)
  }
  return existing.ID
}

/** Parsing 8 MiB of rules takes over a second. */
function* checkRules(
  { Name, Rules }: AclPolicy,
  unchanged: boolean,
  allowsByDefault: boolean,
  env: Env,
): Slices<Checked> {
  if (!unchanged) yield* validateNewRules(Rules, allowsByDefault)
  else yield* parseRulesInSlices(Rules, new SliceCounter(), (problem) => env.warn?.(repeatedKeyWarning(Name, problem)))
  return true
}
