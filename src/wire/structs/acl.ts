/** Wire structs of ACLs (docs/internals/rpc.md). */

import type {
  AclAuthMethod,
  AclAuthMethodBatchDeleteRequest,
  AclAuthMethodBatchSetRequest,
  AclBindingRule,
  AclBindingRuleBatchDeleteRequest,
  AclBindingRuleBatchSetRequest,
  AclPolicy,
  AclPolicyBatchDeleteRequest,
  AclPolicyBatchSetRequest,
  AclRole,
  AclRoleBatchDeleteRequest,
  AclRoleBatchSetRequest,
  AclToken,
  AclTokenBatchDeleteRequest,
  AclTokenBatchSetRequest,
  AclTokenBootstrapRequest,
  LegacyAcl,
  LegacyAclRequest,
} from '../../model/acl/acl.ts'
import * as acl from '../../model/acl/acl.ts'
import { bool, type Codec, int, list, pointer, RAFT_INDEX, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'
import { codecOf } from './fields.ts'

export const aclToken: Codec<AclToken> = codecOf(acl.aclToken)
export const aclPolicy: Codec<AclPolicy> = codecOf(acl.aclPolicy)
export const aclRole: Codec<AclRole> = codecOf(acl.aclRole)
export const aclBindingRule: Codec<AclBindingRule> = codecOf(acl.aclBindingRule)
export const aclAuthMethod: Codec<AclAuthMethod> = codecOf(acl.aclAuthMethod)

export const legacyAcl = struct<LegacyAcl>({ ...RAFT_INDEX, ID: text, Name: text, Type: text, Rules: text })
export const legacyAclRequest = struct<LegacyAclRequest>({
  ...WRITE_REQUEST,
  Op: textOf<LegacyAclRequest['Op']>(),
  ACL: legacyAcl,
})

/** The bootstrap record in snapshots from before Consul 1.4. */
export const legacyBootstrap = struct<{ AllowBootstrap: boolean; CreateIndex: number; ModifyIndex: number }>({
  ...RAFT_INDEX,
  AllowBootstrap: bool,
})

export const tokenBatchSet = struct<AclTokenBatchSetRequest>({
  Tokens: list<AclToken | null>(pointer(aclToken)),
  CAS: bool,
  AllowMissingLinks: bool,
  ProhibitUnprivileged: bool,
  FromReplication: bool,
})
export const tokenBatchDelete = struct<AclTokenBatchDeleteRequest>({ TokenIDs: list(text) })
export const tokenBootstrap = struct<AclTokenBootstrapRequest>({ Token: aclToken, ResetIndex: int })
export const policyBatchSet = struct<AclPolicyBatchSetRequest>({ Policies: list<AclPolicy | null>(pointer(aclPolicy)) })
export const policyBatchDelete = struct<AclPolicyBatchDeleteRequest>({ PolicyIDs: list(text) })
export const roleBatchSet = struct<AclRoleBatchSetRequest>({
  Roles: list<AclRole | null>(pointer(aclRole)),
  AllowMissingLinks: bool,
})
export const roleBatchDelete = struct<AclRoleBatchDeleteRequest>({ RoleIDs: list(text) })
export const bindingRuleBatchSet = struct<AclBindingRuleBatchSetRequest>({
  BindingRules: list<AclBindingRule | null>(pointer(aclBindingRule)),
})
export const bindingRuleBatchDelete = struct<AclBindingRuleBatchDeleteRequest>({ BindingRuleIDs: list(text) })
export const authMethodBatchSet = struct<AclAuthMethodBatchSetRequest>({
  AuthMethods: list<AclAuthMethod | null>(pointer(aclAuthMethod)),
})
export const authMethodBatchDelete = struct<AclAuthMethodBatchDeleteRequest>({ AuthMethodNames: list(text) })
