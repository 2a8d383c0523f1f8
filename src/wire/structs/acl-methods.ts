/** Wire structs of the ACL RPC methods (docs/internals/rpc.md; newer fields follow Consul 1.16). */

import type { AclToken } from '../../model/acl/acl.ts'
import { aclAuthMethodListed, aclPolicyListed, aclTokenListed } from '../../model/acl/acl.ts'
import type { AclCasMethod, AclCasObjects, AclCasRequest } from '../../model/acl/cas.ts'
import type {
  AclAuthorization,
  AclLoginRequest,
  AclMethods,
  AclOidcAuthUrlRequest,
  AclOidcCallbackRequest,
  AclOidcMethod,
  AclReplicationStatus,
} from '../../model/acl/methods.ts'
import { time } from '../go-time.ts'
import {
  bool,
  type Codec,
  filled,
  int,
  list,
  map,
  pointer,
  sparse,
  struct,
  text,
  textOf,
  WRITE_REQUEST,
} from '../schema.ts'
import { aclAuthMethod, aclBindingRule, aclPolicy, aclRole, aclToken } from './acl.ts'
import { closedCodecOf, extendedStruct } from './fields.ts'
import { QUERY_META, QUERY_OPTIONS, querySource, TO_DATACENTER } from './query.ts'

type Codecs = { [M in keyof AclMethods]: { args: Codec<AclMethods[M]['args']>; reply: Codec<AclMethods[M]['reply']> } }

const READ_FIELDS = { ...QUERY_OPTIONS, ...TO_DATACENTER }
const WRITE_FIELDS = { ...WRITE_REQUEST, ...TO_DATACENTER }

/** `BootstrapSecret` was added in Consul 1.13. */
const bootstrap = extendedStruct<AclMethods['ACL.BootstrapTokens']['args']>(
  { ...READ_FIELDS, NodeMetaFilters: map(text), Source: querySource, BootstrapSecret: text },
  ['BootstrapSecret'],
)

const tokenListed = closedCodecOf(aclTokenListed)
const policyListed = closedCodecOf(aclPolicyListed)
const authMethodListed = closedCodecOf(aclAuthMethodListed)
const tokenSet = struct<AclMethods['ACL.TokenSet']['args']>({ ...WRITE_FIELDS, ACLToken: aclToken, Create: bool })
const policyBatch = struct<AclMethods['ACL.PolicyResolve']['args']>({ ...READ_FIELDS, PolicyIDs: list(text) })
const policies = struct<AclMethods['ACL.PolicyResolve']['reply']>({ ...QUERY_META, Policies: list(aclPolicy) })
const roleBatch = struct<AclMethods['ACL.RoleResolve']['args']>({ ...READ_FIELDS, RoleIDs: list(text) })
const roles = struct<AclMethods['ACL.RoleResolve']['reply']>({ ...QUERY_META, Roles: list(aclRole) })
const authorization = { Resource: text, Segment: text, Access: text }
const casObjects = {
  ACLToken: pointer<AclToken>(aclToken),
  Policy: pointer(aclPolicy),
  Role: pointer(aclRole),
  BindingRule: pointer(aclBindingRule),
  AuthMethod: pointer(aclAuthMethod),
}

export const ACL_METHOD_CODECS: Codecs = {
  'ACL.BootstrapTokens': { args: bootstrap, reply: aclToken },
  'ACL.TokenRead': {
    args: struct({ ...READ_FIELDS, TokenID: text, TokenIDType: textOf<'accessor' | 'secret'>(), Expanded: bool }),
    reply: struct({
      ...QUERY_META,
      Token: pointer<AclToken>(aclToken),
      Redacted: bool,
      SourceDatacenter: text,
      ExpandedPolicies: list(aclPolicy),
      ExpandedRoles: list(aclRole),
      NamespaceDefaultPolicyIDs: list(text),
      NamespaceDefaultRoleIDs: list(text),
      AgentACLDefaultPolicy: text,
      AgentACLDownPolicy: text,
      ResolvedByAgent: text,
    }),
  },
  'ACL.TokenSet': { args: tokenSet, reply: aclToken },
  'ACL.TokenClone': { args: tokenSet, reply: aclToken },
  'ACL.TokenRotate': {
    args: struct({ ...WRITE_FIELDS, TokenID: text, Grace: int }),
    reply: struct({ Token: aclToken, GraceEndTime: time }),
  },
  'ACL.TokenDelete': { args: struct({ ...WRITE_FIELDS, TokenID: text }), reply: text },
  'ACL.TokenList': {
    args: struct({
      ...READ_FIELDS,
      IncludeLocal: bool,
      IncludeGlobal: bool,
      Policy: text,
      Role: text,
      AuthMethod: text,
      ServiceName: text,
    }),
    reply: struct({ ...QUERY_META, Tokens: list(tokenListed) }),
  },
  'ACL.TokenBatchRead': {
    args: struct({ ...READ_FIELDS, AccessorIDs: list(text) }),
    reply: struct({ ...QUERY_META, Tokens: list(aclToken), Redacted: bool, Removed: bool }),
  },
  'ACL.PolicyRead': {
    args: struct({ ...READ_FIELDS, PolicyID: text, PolicyName: text }),
    reply: struct({ ...QUERY_META, Policy: pointer(aclPolicy) }),
  },
  'ACL.PolicySet': { args: struct({ ...WRITE_FIELDS, Policy: aclPolicy }), reply: aclPolicy },
  'ACL.PolicyDelete': { args: struct({ ...WRITE_FIELDS, PolicyID: text }), reply: text },
  'ACL.PolicyList': { args: struct(READ_FIELDS), reply: struct({ ...QUERY_META, Policies: list(policyListed) }) },
  'ACL.PolicyBatchRead': { args: policyBatch, reply: policies },
  'ACL.PolicyResolve': { args: policyBatch, reply: policies },
  'ACL.RoleRead': {
    args: struct({ ...READ_FIELDS, RoleID: text, RoleName: text }),
    reply: struct({ ...QUERY_META, Role: pointer(aclRole) }),
  },
  'ACL.RoleSet': { args: struct({ ...WRITE_FIELDS, Role: aclRole }), reply: aclRole },
  'ACL.RoleDelete': { args: struct({ ...WRITE_FIELDS, RoleID: text }), reply: text },
  'ACL.RoleList': { args: struct({ ...READ_FIELDS, Policy: text }), reply: roles },
  'ACL.RoleBatchRead': { args: roleBatch, reply: roles },
  'ACL.RoleResolve': { args: roleBatch, reply: roles },
  'ACL.WatchChanges': {
    args: struct({ ...READ_FIELDS, After: int }),
    reply: struct({ Index: int, Reset: bool, Changed: list(text), DataID: sparse(text) }),
  },
  'ACL.BindingRuleRead': {
    args: struct({ ...READ_FIELDS, BindingRuleID: text }),
    reply: struct({ ...QUERY_META, BindingRule: pointer(aclBindingRule) }),
  },
  'ACL.BindingRuleSet': { args: struct({ ...WRITE_FIELDS, BindingRule: aclBindingRule }), reply: aclBindingRule },
  'ACL.BindingRuleDelete': { args: struct({ ...WRITE_FIELDS, BindingRuleID: text }), reply: bool },
  'ACL.BindingRuleList': {
    args: struct({ ...READ_FIELDS, AuthMethod: text }),
    reply: struct({ ...QUERY_META, BindingRules: list(aclBindingRule) }),
  },
  'ACL.AuthMethodRead': {
    args: struct({ ...READ_FIELDS, AuthMethodName: text }),
    reply: struct({ ...QUERY_META, AuthMethod: pointer(aclAuthMethod) }),
  },
  'ACL.AuthMethodSet': { args: struct({ ...WRITE_FIELDS, AuthMethod: aclAuthMethod }), reply: aclAuthMethod },
  'ACL.AuthMethodDelete': { args: struct({ ...WRITE_FIELDS, AuthMethodName: text }), reply: bool },
  'ACL.AuthMethodList': {
    args: struct(READ_FIELDS),
    reply: struct({ ...QUERY_META, AuthMethods: list(authMethodListed) }),
  },
  'ACL.CheckAndSet': {
    args: struct<AclCasRequest>({
      ...WRITE_FIELDS,
      ...casObjects,
      Method: textOf<AclCasMethod>(),
      Index: int,
      Create: bool,
      TokenID: text,
      PolicyID: text,
      RoleID: text,
      BindingRuleID: text,
      AuthMethodName: text,
    }),
    reply: struct<AclCasObjects>(casObjects),
  },
  'ACL.OIDCAuthMethods': {
    args: struct(READ_FIELDS),
    reply: struct({ ...QUERY_META, AuthMethods: list(struct<AclOidcMethod>({ Name: text, DisplayName: text })) }),
  },
  'ACL.Login': {
    args: struct({
      ...WRITE_FIELDS,
      Auth: pointer(
        struct<NonNullable<AclLoginRequest['Auth']>>({ AuthMethod: text, BearerToken: text, Meta: map(text) }),
      ),
    }),
    reply: aclToken,
  },
  'ACL.Logout': { args: struct(WRITE_FIELDS), reply: bool },
  'ACL.OIDCAuthURL': {
    args: struct({
      ...WRITE_FIELDS,
      Auth: struct<AclOidcAuthUrlRequest['Auth']>({
        AuthMethod: text,
        RedirectURI: text,
        ClientNonce: text,
        Meta: map(text),
      }),
    }),
    reply: text,
  },
  'ACL.OIDCCallback': {
    args: struct({
      ...WRITE_FIELDS,
      Auth: struct<AclOidcCallbackRequest['Auth']>({
        AuthMethod: text,
        State: text,
        Code: text,
        ClientNonce: text,
        Meta: map(text),
      }),
    }),
    reply: aclToken,
  },
  'ACL.Authorize': {
    args: struct({ ...READ_FIELDS, Requests: list(struct<AclAuthorization>(authorization)) }),
    reply: filled(list(struct<AclAuthorization & { Allow: boolean }>({ ...authorization, Allow: bool })), () => []),
  },
  'ACL.ReplicationStatus': {
    args: struct(READ_FIELDS),
    reply: struct<AclReplicationStatus>({
      Enabled: bool,
      Running: bool,
      SourceDatacenter: text,
      ReplicationType: textOf<AclReplicationStatus['ReplicationType']>(),
      ReplicatedIndex: int,
      ReplicatedRoleIndex: int,
      ReplicatedTokenIndex: int,
      LastSuccess: time,
      LastError: time,
      LastErrorMessage: text,
    }),
  },
}
