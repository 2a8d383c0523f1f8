/** Access control as it is asked for: tokens, policies, roles, binding rules, auth methods, logins. Rows are in acl.ts. */

import type { Index } from '../base/units.ts'
import type {
  AclAuthMethod,
  AclBindingRule,
  AclNodeIdentity,
  AclPolicy,
  AclRole,
  AclServiceIdentity,
  AclToken,
  aclAuthMethodListed,
  aclPolicyListed,
  aclTokenListed,
} from './acl.ts'
import type { DCSpecificRequest } from './catalog.ts'
import type { Infer } from './fields.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from './query.ts'
import type { GoTime } from './time.ts'

export interface Reading extends QueryOptions, ToDatacenter {}
interface Writing extends WriteRequest, ToDatacenter {}

export interface AclBootstrapRequest extends DCSpecificRequest {
  /** "" for one that is made. */
  BootstrapSecret?: string
}

export interface AclTokenSetRequest extends Writing {
  ACLToken: AclToken
  /** An accessor id that is given is then that of a new token. */
  Create?: boolean
}

export interface AclTokenGetRequest extends Reading {
  TokenID: string
  TokenIDType: 'accessor' | 'secret'
  /** With its roles, and the policies that count for it. */
  Expanded?: boolean
}

export interface AclTokenDeleteRequest extends Writing {
  /** The accessor id. */
  TokenID: string
}

export interface AclTokenListRequest extends Reading {
  IncludeLocal: boolean
  IncludeGlobal: boolean
  /** Ids, and names; "" for any. */
  Policy?: string
  Role?: string
  AuthMethod?: string
  ServiceName?: string
}

export interface AclTokenBatchGetRequest extends Reading {
  AccessorIDs: string[] | null
}

export interface AclPolicySetRequest extends Writing {
  Policy: AclPolicy
}

export interface AclPolicyGetRequest extends Reading {
  PolicyID?: string
  /** Counts where there is no id. */
  PolicyName?: string
}

export interface AclPolicyDeleteRequest extends Writing {
  PolicyID: string
}

export interface AclPolicyBatchGetRequest extends Reading {
  PolicyIDs: string[] | null
}

export interface AclRoleSetRequest extends Writing {
  Role: AclRole
}

export interface AclRoleGetRequest extends Reading {
  RoleID?: string
  /** Counts where there is no id. */
  RoleName?: string
}

export interface AclRoleDeleteRequest extends Writing {
  RoleID: string
}

export interface AclRoleListRequest extends Reading {
  /** The id of a policy that they have; "" for any. */
  Policy?: string
}

export interface AclRoleBatchGetRequest extends Reading {
  RoleIDs: string[] | null
}

export interface AclBindingRuleSetRequest extends Writing {
  BindingRule: AclBindingRule
}

export interface AclBindingRuleGetRequest extends Reading {
  BindingRuleID: string
}

export interface AclBindingRuleDeleteRequest extends Writing {
  BindingRuleID: string
}

export interface AclBindingRuleListRequest extends Reading {
  AuthMethod?: string
}

export interface AclAuthMethodSetRequest extends Writing {
  AuthMethod: AclAuthMethod
}

export interface AclAuthMethodGetRequest extends Reading {
  AuthMethodName: string
}

export interface AclAuthMethodDeleteRequest extends Writing {
  AuthMethodName: string
}

export interface AclLoginRequest extends Writing {
  Auth: { AuthMethod: string; BearerToken: string; Meta: Record<string, string> | null } | null
}

/** The first half of a login by way of a browser. */
export interface AclOidcAuthUrlRequest extends Writing {
  Auth: {
    AuthMethod: string
    /** Where the provider sends the browser once it is done. */
    RedirectURI: string
    /** The second half must say it again; "" for none. */
    ClientNonce: string
    Meta: Record<string, string> | null
  }
}

/** The second: what the provider has sent the browser back with. */
export interface AclOidcCallbackRequest extends Writing {
  Auth: {
    AuthMethod: string
    State: string
    Code: string
    ClientNonce: string
    /** In place of that of the first half. */
    Meta: Record<string, string> | null
  }
}

export interface AclAuthorization {
  Resource: string
  Segment: string
  Access: string
}

export interface AclAuthorizeRequest extends Reading {
  Requests: AclAuthorization[] | null
}

export type AclTokenListed = Infer<typeof aclTokenListed>
export type AclPolicyListed = Infer<typeof aclPolicyListed>
export type AclAuthMethodListed = Infer<typeof aclAuthMethodListed>

/** All that decides what a token may do, and who says so. */
export interface ExpandedToken {
  ExpandedPolicies: AclPolicy[] | null
  ExpandedRoles: AclRole[] | null
  NamespaceDefaultPolicyIDs: string[] | null
  NamespaceDefaultRoleIDs: string[] | null
  AgentACLDefaultPolicy: string
  AgentACLDownPolicy: string
  ResolvedByAgent: string
}

export interface AclTokenResponse extends QueryMeta, ExpandedToken {
  Token: AclToken | null
  /** The secret is hidden. */
  Redacted: boolean
  SourceDatacenter: string
}

export interface AclTokenBatchResponse extends QueryMeta {
  Tokens: AclToken[] | null
  Redacted: boolean
  /** Some are hidden whole. */
  Removed: boolean
}

export interface AclReplicationStatus {
  Enabled: boolean
  Running: boolean
  SourceDatacenter: string
  ReplicationType: '' | 'policies' | 'tokens'
  ReplicatedIndex: Index
  ReplicatedRoleIndex: Index
  ReplicatedTokenIndex: Index
  LastSuccess: GoTime
  LastError: GoTime
  LastErrorMessage: string
}

export interface AclMethods {
  'ACL.BootstrapTokens': { args: AclBootstrapRequest; reply: AclToken }
  'ACL.TokenRead': { args: AclTokenGetRequest; reply: AclTokenResponse }
  'ACL.TokenSet': { args: AclTokenSetRequest; reply: AclToken }
  'ACL.TokenClone': { args: AclTokenSetRequest; reply: AclToken }
  /** Replies with the accessor id. */
  'ACL.TokenDelete': { args: AclTokenDeleteRequest; reply: string }
  'ACL.TokenList': { args: AclTokenListRequest; reply: QueryMeta & { Tokens: AclTokenListed[] | null } }
  'ACL.TokenBatchRead': { args: AclTokenBatchGetRequest; reply: AclTokenBatchResponse }
  'ACL.PolicyRead': { args: AclPolicyGetRequest; reply: QueryMeta & { Policy: AclPolicy | null } }
  'ACL.PolicySet': { args: AclPolicySetRequest; reply: AclPolicy }
  /** Replies with the name. */
  'ACL.PolicyDelete': { args: AclPolicyDeleteRequest; reply: string }
  'ACL.PolicyList': { args: Reading; reply: QueryMeta & { Policies: AclPolicyListed[] | null } }
  'ACL.PolicyBatchRead': { args: AclPolicyBatchGetRequest; reply: QueryMeta & { Policies: AclPolicy[] | null } }
  /** Of the policies of the token that asks, those with these ids. */
  'ACL.PolicyResolve': { args: AclPolicyBatchGetRequest; reply: QueryMeta & { Policies: AclPolicy[] | null } }
  'ACL.RoleRead': { args: AclRoleGetRequest; reply: QueryMeta & { Role: AclRole | null } }
  'ACL.RoleSet': { args: AclRoleSetRequest; reply: AclRole }
  /** Replies with the name. */
  'ACL.RoleDelete': { args: AclRoleDeleteRequest; reply: string }
  'ACL.RoleList': { args: AclRoleListRequest; reply: QueryMeta & { Roles: AclRole[] | null } }
  'ACL.RoleBatchRead': { args: AclRoleBatchGetRequest; reply: QueryMeta & { Roles: AclRole[] | null } }
  /** Of the roles of the token that asks, those with these ids. */
  'ACL.RoleResolve': { args: AclRoleBatchGetRequest; reply: QueryMeta & { Roles: AclRole[] | null } }
  'ACL.BindingRuleRead': { args: AclBindingRuleGetRequest; reply: QueryMeta & { BindingRule: AclBindingRule | null } }
  'ACL.BindingRuleSet': { args: AclBindingRuleSetRequest; reply: AclBindingRule }
  'ACL.BindingRuleDelete': { args: AclBindingRuleDeleteRequest; reply: boolean }
  'ACL.BindingRuleList': {
    args: AclBindingRuleListRequest
    reply: QueryMeta & { BindingRules: AclBindingRule[] | null }
  }
  'ACL.AuthMethodRead': { args: AclAuthMethodGetRequest; reply: QueryMeta & { AuthMethod: AclAuthMethod | null } }
  'ACL.AuthMethodSet': { args: AclAuthMethodSetRequest; reply: AclAuthMethod }
  'ACL.AuthMethodDelete': { args: AclAuthMethodDeleteRequest; reply: boolean }
  'ACL.AuthMethodList': { args: Reading; reply: QueryMeta & { AuthMethods: AclAuthMethodListed[] | null } }
  'ACL.Login': { args: AclLoginRequest; reply: AclToken }
  'ACL.Logout': { args: Writing; reply: boolean }
  /** Replies with where the browser goes. */
  'ACL.OIDCAuthURL': { args: AclOidcAuthUrlRequest; reply: string }
  'ACL.OIDCCallback': { args: AclOidcCallbackRequest; reply: AclToken }
  'ACL.Authorize': { args: AclAuthorizeRequest; reply: (AclAuthorization & { Allow: boolean })[] }
  'ACL.ReplicationStatus': { args: DCSpecificRequest; reply: AclReplicationStatus }
  /** Proconsul's own. Blocks while `After` is the server's latest `Index`. */
  'ACL.WatchChanges': { args: Reading & { After: number }; reply: AclChanges }
}

/** Tokens, policies and roles that were updated or deleted. */
export interface AclChanges {
  /** Position in one server's feed; not a Raft index. */
  Index: number
  /** The changes are not known individually: anything may have changed. */
  Reset: boolean
  /** Digests of their IDs. */
  Changed: string[] | null
}

/** What tokens and roles have in common. */
export interface Identities {
  ServiceIdentities: AclServiceIdentity[] | null
  NodeIdentities: AclNodeIdentity[] | null
}
