/**
 * Applies the ACL commands to tokens, policies, roles, binding rules and auth methods. Authorization itself is in
 * core/acl. Source: Consul's agent/consul/state/acl.go.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import {
  type AclAuthMethod,
  type AclBindingRule,
  type AclLink,
  type AclNodeIdentity,
  type AclPolicy,
  type AclPolicyBatchSetRequest,
  type AclRole,
  type AclRoleBatchSetRequest,
  type AclServiceIdentity,
  type AclToken,
  type AclTokenBatchSetRequest,
  type AclTokenBootstrapRequest,
  ANONYMOUS_TOKEN_ID,
  type LegacyAcl,
  type LegacyAclRequest,
  MANAGEMENT_POLICY_ID,
} from '../../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { countGrants, GRANT_KINDS, IDENTITY_KINDS } from '../../../model/acl/grant-kinds.ts'
import { tokenHash } from '../../../model/acl/hash.ts'
import { BUILTIN_POLICIES, OLDER_MANAGEMENT_RULES } from '../../../model/acl/policies.ts'
import type { Result } from '../../../model/command.ts'
import { ConsulError, ERRORS, refused } from '../../../model/errors.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { raiseTableIndex, setTableIndex } from '../engine/table-indexes.ts'
import { aclNamePrefix, authMethodTokensPrefix, exactKey, fold } from '../engine/tables.ts'
import { ROW_WRITE } from '../engine/write-costs.ts'

const TOKENS_INDEX_KEY = 'acl-tokens'
const POLICIES_INDEX_KEY = 'acl-policies'
const ROLES_INDEX_KEY = 'acl-roles'
const BINDING_RULES_INDEX_KEY = 'acl-binding-rules'
const AUTH_METHODS_INDEX_KEY = 'acl-auth-methods'
/** Key of the table index that records the ACL bootstrap. Bootstrapping is allowed while that index is 0. */
export const BOOTSTRAP_INDEX_KEY = 'acl-token-bootstrap'

const DONE: Result = { kind: 'done' }

/** The exact rule texts allowed for built-in policies: those written by Consul 1.8 and by later versions. */
const BUILTIN_RULES = new Map(
  BUILTIN_POLICIES.map(({ ID, Name, Rules }) => {
    return [ID, { name: Name, texts: ID === MANAGEMENT_POLICY_ID ? [Rules, OLDER_MANAGEMENT_RULES] : [Rules] }]
  }),
)

interface TokenOptions {
  cas?: boolean
  allowMissingLinks?: boolean
  prohibitUnprivileged?: boolean
  legacy?: boolean
  fromReplication?: boolean
}

/** @throws ConsulError `refused`, like every function in this file; the command is then rolled back */
export function applyTokenSet(txn: WriteTxn, index: Index, body: AclTokenBatchSetRequest): Result {
  const options: TokenOptions = {
    cas: body.CAS,
    allowMissingLinks: body.AllowMissingLinks,
    prohibitUnprivileged: body.ProhibitUnprivileged,
    fromReplication: body.FromReplication,
  }
  for (const token of body.Tokens ?? []) if (token !== null) setToken(txn, index, token, options)
  return DONE
}

export function applyTokenDelete(txn: WriteTxn, index: Index, accessors: string[] | null): Result {
  for (const accessor of accessors ?? []) {
    const token = tokenByAccessor(txn, accessor)
    if (token !== undefined) deleteToken(txn, index, token)
  }
  return DONE
}

export function applyBootstrap(txn: WriteTxn, index: Index, body: AclTokenBootstrapRequest): Result {
  return bootstrap(txn, index, body.Token, body.ResetIndex, {})
}

function bootstrap(txn: WriteTxn, index: Index, token: AclToken, reset: Index, options: TokenOptions): Result {
  const bootstrapIndex = txn.tableIndex(BOOTSTRAP_INDEX_KEY)
  if (bootstrapIndex > 0 && reset === 0) throw refused(ERRORS['acl-bootstrapped'].text)
  if (bootstrapIndex > 0 && reset !== bootstrapIndex) throw refused('Invalid ACL bootstrap reset index')
  try {
    setToken(txn, index, token, options)
  } catch (error) {
    if (error instanceof ConsulError) throw refused(`failed inserting bootstrap token: ${error.message}`)
    throw error
  }
  setTableIndex(txn, BOOTSTRAP_INDEX_KEY, index)
  return DONE
}

/** Applies a command of the legacy (pre-1.4) ACL system. Legacy tokens are still written with these commands. */
export function applyLegacyAcl(txn: WriteTxn, index: Index, { Op, ACL }: LegacyAclRequest): Result {
  switch (Op) {
    case 'set':
    case 'force-set':
      setToken(txn, index, tokenOfLegacy(ACL), { legacy: true })
      return { kind: 'text', value: ACL.ID }
    case 'delete': {
      const token = txn.get('acl-tokens', exactKey(ACL.ID))
      if (token !== undefined) deleteToken(txn, index, token)
      return DONE
    }
    case 'bootstrap-init':
      return { kind: 'bool', value: txn.tableIndex(BOOTSTRAP_INDEX_KEY) === 0 }
    case 'bootstrap-now':
      return bootstrap(txn, index, tokenOfLegacy(ACL), 0, { legacy: true })
    default:
      return { kind: 'failed', message: `Invalid ACL operation '${String(Op)}'` }
  }
}

export function tokenOfLegacy({ ID, Name, Type, Rules, CreateIndex, ModifyIndex }: LegacyAcl): AclToken {
  return withHash({ ...EMPTY_TOKEN, SecretID: ID, Description: Name, Type, Rules, CreateIndex, ModifyIndex })
}

function setToken(txn: WriteTxn, index: Index, requested: AclToken, options: TokenOptions): void {
  if (requested.SecretID === '') throw refused('Missing ACL Token SecretID')
  if (!options.legacy && requested.AccessorID === '') throw refused('Missing ACL Token AccessorID')
  if (options.fromReplication && requested.Local) throw refused('Cannot replicate local tokens')
  const before = existingToken(txn, requested)
  if (options.cas && (before?.ModifyIndex ?? 0) !== requested.ModifyIndex) return
  let token = requested
  if (options.legacy && before !== undefined) {
    if (usesNewFields(before)) {
      throw refused('failed inserting acl token: cannot use legacy endpoint to modify a non-legacy token')
    }
    token = { ...token, AccessorID: before.AccessorID }
  }
  const policies = resolvedLinks(token.Policies, 'policy', 'policies', 'Token', options, policyName(txn))
  const roles = resolvedLinks(token.Roles, 'role', 'roles', 'Token', options, roleName(txn))
  if (token.AuthMethod !== '' && !options.fromReplication && authMethod(txn, token.AuthMethod) === undefined) {
    throw refused(`No such auth method with Name: ${token.AuthMethod}`)
  }
  checkIdentities('Token', token)
  const identities = countGrants(token, IDENTITY_KINDS)
  if (options.prohibitUnprivileged && policies.found + roles.found + identities === 0) {
    throw refused('Token has no privileges')
  }
  if (before !== undefined && before.AccessorID !== '' && token.AccessorID !== before.AccessorID) {
    throw refused('The ACL Token AccessorID field is immutable')
  }
  if (before !== undefined && token.SecretID !== before.SecretID) {
    throw refused('The ACL Token SecretID field is immutable')
  }
  putToken(
    txn,
    withHash({
      ...token,
      Policies: policies.links,
      Roles: roles.links,
      CreateIndex: before?.CreateIndex ?? index,
      ModifyIndex: index,
    }),
  )
}

/** Finds the token to update by accessor ID, or by secret if it has no accessor yet. */
function existingToken(txn: ReadTxn, { AccessorID, SecretID }: AclToken): AclToken | undefined {
  const byAccessor = tokenByAccessor(txn, AccessorID)
  if (byAccessor !== undefined) return byAccessor
  const secret = txn.get('acl-tokens', exactKey(SecretID))
  return AccessorID === '' || secret?.AccessorID === '' ? secret : undefined
}

function putToken(txn: WriteTxn, token: AclToken): void {
  txn.put('acl-tokens', token)
  raiseTableIndex(txn, TOKENS_INDEX_KEY, token.ModifyIndex)
}

function deleteToken(txn: WriteTxn, index: Index, token: AclToken): void {
  if (token.AccessorID === ANONYMOUS_TOKEN_ID) {
    throw refused('Deletion of the builtin anonymous token is not permitted')
  }
  txn.delete('acl-tokens', exactKey(token.SecretID))
  raiseTableIndex(txn, TOKENS_INDEX_KEY, index)
}

function usesNewFields(token: AclToken): boolean {
  return (
    countGrants(token, GRANT_KINDS) > 0 ||
    token.Type === '' ||
    token.ExpirationTime !== null ||
    token.ExpirationTTL !== 0 ||
    token.AuthMethod !== ''
  )
}

/** Returns the links with their current names, and the number of links whose target exists. */
function resolvedLinks(
  links: AclLink[] | null,
  noun: string,
  nouns: string,
  owner: string,
  options: TokenOptions,
  nameOf: (id: string) => string | undefined,
): { links: AclLink[] | null; found: number } {
  if (links === null) return { links, found: 0 }
  let found = 0
  const resolved = links.map((link) => {
    if (link.ID === '') throw refused(`Encountered a ${owner} with ${nouns} linked by Name in the state store`)
    const Name = nameOf(link.ID)
    if (Name !== undefined) found += 1
    else if (!options.allowMissingLinks) throw refused(`No such ${noun} with ID: ${link.ID}`)
    return Name === undefined ? link : { ...link, Name }
  })
  return { links: resolved, found }
}

function policyName(txn: ReadTxn): (id: string) => string | undefined {
  return (id) => txn.get('acl-policies', fold(id))?.Name
}

function roleName(txn: ReadTxn): (id: string) => string | undefined {
  return (id) => txn.get('acl-roles', fold(id))?.Name
}

function checkIdentities(
  owner: string,
  row: { ServiceIdentities: AclServiceIdentity[] | null; NodeIdentities: AclNodeIdentity[] | null },
): void {
  const missing = (what: string): ConsulError =>
    refused(`Encountered a ${owner} with an empty ${what} in the state store`)
  if (row.ServiceIdentities?.some(({ ServiceName }) => ServiceName === '')) throw missing('service identity name')
  for (const { NodeName, Datacenter } of row.NodeIdentities ?? []) {
    if (NodeName === '') throw missing('node identity name')
    if (Datacenter === '') throw missing('node identity datacenter')
  }
}

/** Computes the hash of a token that has none. */
export function withHash(token: AclToken): AclToken {
  return token.Hash === null ? { ...token, Hash: tokenHash(token) } : token
}

export function tokenByAccessor(txn: ReadTxn, accessor: string): AclToken | undefined {
  if (accessor === '') return undefined
  for (const token of txn.by('acl-tokens-by-accessor', aclNamePrefix(accessor))) return token
  return undefined
}

export function applyPolicySet(txn: WriteTxn, index: Index, body: AclPolicyBatchSetRequest): Result {
  for (const policy of body.Policies ?? []) if (policy !== null) setPolicy(txn, index, policy)
  return DONE
}

function setPolicy(txn: WriteTxn, index: Index, policy: AclPolicy): void {
  if (policy.ID === '') throw refused('Missing ACL Policy ID')
  if (policy.Name === '') throw refused('Missing ACL Policy Name')
  const before = txn.get('acl-policies', fold(policy.ID))
  const builtin = before === undefined ? undefined : BUILTIN_RULES.get(policy.ID)
  if (builtin !== undefined) {
    if (!builtin.texts.includes(policy.Rules)) {
      throw refused(`Changing the Rules for the builtin ${builtin.name} policy is not permitted`)
    }
    if (policy.Datacenters !== null && policy.Datacenters.length > 0) {
      throw refused(`Changing the Datacenters of the builtin ${builtin.name} policy is not permitted`)
    }
  }
  for (const other of txn.by('acl-policies-by-name', aclNamePrefix(policy.Name))) {
    if (other.ID !== policy.ID) throw refused(`A policy with name "${policy.Name}" already exists`)
  }
  txn.put('acl-policies', { ...policy, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
  raiseTableIndex(txn, POLICIES_INDEX_KEY, index)
}

export function applyPolicyDelete(txn: WriteTxn, index: Index, ids: string[] | null): Result {
  for (const id of ids ?? []) {
    const policy = txn.get('acl-policies', fold(id))
    if (policy === undefined) continue
    const builtin = BUILTIN_RULES.get(policy.ID)
    if (builtin !== undefined) throw refused(`Deletion of the builtin ${builtin.name} policy is not permitted`)
    txn.delete('acl-policies', fold(id))
    raiseTableIndex(txn, POLICIES_INDEX_KEY, index)
  }
  return DONE
}

export function applyRoleSet(txn: WriteTxn, index: Index, body: AclRoleBatchSetRequest): Result {
  for (const role of body.Roles ?? []) if (role !== null) setRole(txn, index, role, body.AllowMissingLinks)
  return DONE
}

function setRole(txn: WriteTxn, index: Index, role: AclRole, allowMissingLinks: boolean): void {
  if (role.ID === '') throw refused('Missing ACL Role ID')
  if (role.Name === '') throw refused('Missing ACL Role Name')
  const before = txn.get('acl-roles', fold(role.ID))
  for (const other of txn.by('acl-roles-by-name', aclNamePrefix(role.Name))) {
    if (other.ID !== role.ID) throw refused(`A role with name "${role.Name}" already exists`)
  }
  const { links } = resolvedLinks(role.Policies, 'policy', 'policies', 'Role', { allowMissingLinks }, policyName(txn))
  checkIdentities('Role', role)
  txn.put('acl-roles', { ...role, Policies: links, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
  raiseTableIndex(txn, ROLES_INDEX_KEY, index)
}

export function applyRoleDelete(txn: WriteTxn, index: Index, ids: string[] | null): Result {
  for (const id of ids ?? []) {
    if (txn.get('acl-roles', fold(id)) === undefined) continue
    txn.delete('acl-roles', fold(id))
    raiseTableIndex(txn, ROLES_INDEX_KEY, index)
  }
  return DONE
}

export function applyBindingRuleSet(txn: WriteTxn, index: Index, rules: (AclBindingRule | null)[] | null): Result {
  for (const rule of rules ?? []) {
    if (rule === null) continue
    if (rule.ID === '') throw refused('Missing ACL Binding Rule ID')
    if (rule.AuthMethod === '') throw refused('Missing ACL Binding Rule Auth Method')
    if (authMethod(txn, rule.AuthMethod) === undefined) {
      throw refused('failed inserting acl binding rule: auth method not found')
    }
    const before = txn.get('acl-binding-rules', fold(rule.ID))
    txn.put('acl-binding-rules', { ...rule, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
    raiseTableIndex(txn, BINDING_RULES_INDEX_KEY, index)
  }
  return DONE
}

export function applyBindingRuleDelete(txn: WriteTxn, index: Index, ids: string[] | null): Result {
  for (const id of ids ?? []) {
    if (txn.get('acl-binding-rules', fold(id)) !== undefined) deleteBindingRule(txn, index, id)
  }
  return DONE
}

function deleteBindingRule(txn: WriteTxn, index: Index, id: string): void {
  txn.delete('acl-binding-rules', fold(id))
  raiseTableIndex(txn, BINDING_RULES_INDEX_KEY, index)
}

export function applyAuthMethodSet(txn: WriteTxn, index: Index, methods: (AclAuthMethod | null)[] | null): Result {
  for (const method of methods ?? []) {
    if (method === null) continue
    if (method.Name === '') throw refused('Missing ACL Auth Method Name')
    if (method.Type === '') throw refused('Missing ACL Auth Method Type')
    const before = authMethod(txn, method.Name)
    txn.put('acl-auth-methods', { ...method, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
    raiseTableIndex(txn, AUTH_METHODS_INDEX_KEY, index)
  }
  return DONE
}

/**
 * Also deletes the method's binding rules and the tokens that it issued in this datacenter. Only the primary issues
 * global tokens.
 */
export function* applyAuthMethodDelete(txn: WriteTxn, index: Index, names: string[] | null): Slices<Result> {
  for (const name of names ?? []) {
    const method = authMethod(txn, name)
    if (method === undefined) continue
    for (const rule of txn.prefix('acl-binding-rules', '')) {
      if (fold(rule.AuthMethod) === fold(name)) deleteBindingRule(txn, index, rule.ID)
      if (txn.slice.full(ROW_WRITE)) yield
    }
    const global = method.TokenLocality === 'global'
    for (const token of txn.by('acl-tokens-by-auth-method', authMethodTokensPrefix(method.Name))) {
      if (txn.slice.full(ROW_WRITE)) yield
      if (token.Local === global) continue
      txn.delete('acl-tokens', exactKey(token.SecretID))
      raiseTableIndex(txn, TOKENS_INDEX_KEY, index)
    }
    txn.delete('acl-auth-methods', fold(name))
    raiseTableIndex(txn, AUTH_METHODS_INDEX_KEY, index)
  }
  return DONE
}

function authMethod(txn: ReadTxn, name: string): AclAuthMethod | undefined {
  return txn.get('acl-auth-methods', fold(name))
}
