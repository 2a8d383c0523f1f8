/** Wire structs of access control (docs/internals/rpc.md). */
import type {
  AclAuthMethod,
  AclAuthMethodBatchDeleteRequest,
  AclAuthMethodBatchSetRequest,
  AclBindingRule,
  AclBindingRuleBatchDeleteRequest,
  AclBindingRuleBatchSetRequest,
  AclLink,
  AclNodeIdentity,
  AclPolicy,
  AclPolicyBatchDeleteRequest,
  AclPolicyBatchSetRequest,
  AclRole,
  AclRoleBatchDeleteRequest,
  AclRoleBatchSetRequest,
  AclServiceIdentity,
  AclToken,
  AclTokenBatchDeleteRequest,
  AclTokenBatchSetRequest,
  AclTokenBootstrapRequest,
  LegacyAcl,
  LegacyAclRequest,
} from '../../model/acl.ts'
import { time } from '../go-time.ts'
import {
  bool,
  bytes,
  int,
  list,
  map,
  openStruct,
  pointer,
  RAFT_INDEX,
  struct,
  text,
  textOf,
  untyped,
  WRITE_REQUEST,
} from '../schema.ts'

export const aclLinks = list(openStruct<AclLink>({ ID: text, Name: text }))
export const ACL_IDENTITIES = {
  ServiceIdentities: list(openStruct<AclServiceIdentity>({ ServiceName: text, Datacenters: list(text) })),
  NodeIdentities: list(openStruct<AclNodeIdentity>({ NodeName: text, Datacenter: text })),
}

export const aclToken = openStruct<AclToken>({
  ...RAFT_INDEX,
  ...ACL_IDENTITIES,
  AccessorID: text,
  SecretID: text,
  Description: text,
  Policies: aclLinks,
  Roles: aclLinks,
  Type: text,
  Rules: text,
  Local: bool,
  AuthMethod: text,
  ExpirationTime: pointer(time),
  ExpirationTTL: int,
  CreateTime: time,
  Hash: bytes,
})

export const aclPolicy = openStruct<AclPolicy>({
  ...RAFT_INDEX,
  ID: text,
  Name: text,
  Description: text,
  Rules: text,
  Syntax: int,
  Datacenters: list(text),
  Hash: bytes,
})

export const aclRole = openStruct<AclRole>({
  ...RAFT_INDEX,
  ...ACL_IDENTITIES,
  ID: text,
  Name: text,
  Description: text,
  Policies: aclLinks,
  Hash: bytes,
})

export const aclBindingRule = openStruct<AclBindingRule>({
  ...RAFT_INDEX,
  ID: text,
  Description: text,
  AuthMethod: text,
  Selector: text,
  BindType: text,
  BindName: text,
})

export const aclAuthMethod = openStruct<AclAuthMethod>({
  ...RAFT_INDEX,
  Name: text,
  Type: text,
  DisplayName: text,
  Description: text,
  MaxTokenTTL: int,
  TokenLocality: text,
  Config: map(untyped),
})

export const legacyAcl = struct<LegacyAcl>({ ...RAFT_INDEX, ID: text, Name: text, Type: text, Rules: text })
export const legacyAclRequest = struct<LegacyAclRequest>({
  ...WRITE_REQUEST,
  Op: textOf<LegacyAclRequest['Op']>(),
  ACL: legacyAcl,
})

/** Whether the first token may still be made, as snapshots before 1.4 say it. */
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
