/** Requests and responses of the ACL RPC methods. The rows are in acl.ts. */

import type { Index, Nanos } from '../../base/text/units.ts'
import type { DCSpecificRequest } from '../catalog/catalog.ts'
import type { Infer } from '../fields.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from '../query.ts'
import type { GoTime } from '../time.ts'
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
import type { AclCasObjects, AclCasRequest } from './cas.ts'

export interface AclReadRequest extends QueryOptions, ToDatacenter {}
export interface AclWriteRequest extends WriteRequest, ToDatacenter {}

export interface AclBootstrapRequest extends DCSpecificRequest {
  /** The secret ID for the bootstrap token; "" to generate one. */
  BootstrapSecret?: string
}

export interface AclTokenSetRequest extends AclWriteRequest {
  ACLToken: AclToken
  /** Creates a token with the given accessor ID instead of updating one. */
  Create?: boolean
}

export interface AclTokenGetRequest extends AclReadRequest {
  TokenID: string
  TokenIDType: 'accessor' | 'secret'
  /** Also returns the token's roles and effective policies. */
  Expanded?: boolean
}

export interface AclTokenDeleteRequest extends AclWriteRequest {
  /** The accessor ID. */
  TokenID: string
}

export interface AclTokenRotateRequest extends AclWriteRequest {
  /** The accessor ID. */
  TokenID: string
  /** How long that token stays valid. */
  Grace: Nanos
}

export interface AclTokenRotation {
  /** The successor. */
  Token: AclToken
  /** When the rotated token expires. */
  GraceEndTime: GoTime
}

export interface AclTokenListRequest extends AclReadRequest {
  IncludeLocal: boolean
  IncludeGlobal: boolean
  /** This and the following filters match any token when "". Policy and role are IDs. */
  Policy?: string
  Role?: string
  AuthMethod?: string
  ServiceName?: string
}

export interface AclTokenBatchGetRequest extends AclReadRequest {
  AccessorIDs: string[] | null
}

export interface AclPolicySetRequest extends AclWriteRequest {
  Policy: AclPolicy
}

export interface AclPolicyGetRequest extends AclReadRequest {
  PolicyID?: string
  /** Used if no ID is given. */
  PolicyName?: string
}

export interface AclPolicyDeleteRequest extends AclWriteRequest {
  PolicyID: string
}

export interface AclPolicyBatchGetRequest extends AclReadRequest {
  PolicyIDs: string[] | null
}

export interface AclRoleSetRequest extends AclWriteRequest {
  Role: AclRole
}

export interface AclRoleGetRequest extends AclReadRequest {
  RoleID?: string
  /** Used if no ID is given. */
  RoleName?: string
}

export interface AclRoleDeleteRequest extends AclWriteRequest {
  RoleID: string
}

export interface AclRoleListRequest extends AclReadRequest {
  /** Filters by policy ID; "" for all roles. */
  Policy?: string
}

export interface AclRoleBatchGetRequest extends AclReadRequest {
  RoleIDs: string[] | null
}

export interface AclBindingRuleSetRequest extends AclWriteRequest {
  BindingRule: AclBindingRule
}

export interface AclBindingRuleGetRequest extends AclReadRequest {
  BindingRuleID: string
}

export interface AclBindingRuleDeleteRequest extends AclWriteRequest {
  BindingRuleID: string
}

export interface AclBindingRuleListRequest extends AclReadRequest {
  AuthMethod?: string
}

export interface AclAuthMethodSetRequest extends AclWriteRequest {
  AuthMethod: AclAuthMethod
}

export interface AclAuthMethodGetRequest extends AclReadRequest {
  AuthMethodName: string
}

export interface AclAuthMethodDeleteRequest extends AclWriteRequest {
  AuthMethodName: string
}

export interface AclLoginRequest extends AclWriteRequest {
  Auth: { AuthMethod: string; BearerToken: string; Meta: Record<string, string> | null } | null
}

/** The first step of an OIDC login, which returns the provider's authorization URL. */
export interface AclOidcAuthUrlRequest extends AclWriteRequest {
  Auth: {
    AuthMethod: string
    /** Where the provider redirects the browser after authentication. */
    RedirectURI: string
    /** Must be repeated in the callback; "" for none. */
    ClientNonce: string
    Meta: Record<string, string> | null
  }
}

/** The second step of an OIDC login, with the parameters of the provider's redirect. */
export interface AclOidcCallbackRequest extends AclWriteRequest {
  Auth: {
    AuthMethod: string
    State: string
    Code: string
    ClientNonce: string
    /** Overrides the metadata of the first step. */
    Meta: Record<string, string> | null
  }
}

export type AclOidcMethod = Pick<AclAuthMethod, 'Name' | 'DisplayName'>

export interface AclAuthorization {
  Resource: string
  Segment: string
  Access: string
}

export interface AclAuthorizeRequest extends AclReadRequest {
  Requests: AclAuthorization[] | null
}

export type AclTokenListed = Infer<typeof aclTokenListed>
export type AclPolicyListed = Infer<typeof aclPolicyListed>
export type AclAuthMethodListed = Infer<typeof aclAuthMethodListed>

/** Everything that determines a token's permissions, and which agent resolved it. */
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
  /** The secret is redacted. */
  Redacted: boolean
  SourceDatacenter: string
}

export interface AclTokenBatchResponse extends QueryMeta {
  Tokens: AclToken[] | null
  Redacted: boolean
  /** Some tokens were omitted because the caller may not read them. */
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
  /** A Proconsul extension. */
  'ACL.TokenRotate': { args: AclTokenRotateRequest; reply: AclTokenRotation }
  /** Returns the accessor ID. */
  'ACL.TokenDelete': { args: AclTokenDeleteRequest; reply: string }
  'ACL.TokenList': { args: AclTokenListRequest; reply: QueryMeta & { Tokens: AclTokenListed[] | null } }
  'ACL.TokenBatchRead': { args: AclTokenBatchGetRequest; reply: AclTokenBatchResponse }
  'ACL.PolicyRead': { args: AclPolicyGetRequest; reply: QueryMeta & { Policy: AclPolicy | null } }
  'ACL.PolicySet': { args: AclPolicySetRequest; reply: AclPolicy }
  /** Returns the policy's name. */
  'ACL.PolicyDelete': { args: AclPolicyDeleteRequest; reply: string }
  'ACL.PolicyList': { args: AclReadRequest; reply: QueryMeta & { Policies: AclPolicyListed[] | null } }
  'ACL.PolicyBatchRead': { args: AclPolicyBatchGetRequest; reply: QueryMeta & { Policies: AclPolicy[] | null } }
  /** Returns the requested policies that the calling token links to. */
  'ACL.PolicyResolve': { args: AclPolicyBatchGetRequest; reply: QueryMeta & { Policies: AclPolicy[] | null } }
  'ACL.RoleRead': { args: AclRoleGetRequest; reply: QueryMeta & { Role: AclRole | null } }
  'ACL.RoleSet': { args: AclRoleSetRequest; reply: AclRole }
  /** Returns the role's name. */
  'ACL.RoleDelete': { args: AclRoleDeleteRequest; reply: string }
  'ACL.RoleList': { args: AclRoleListRequest; reply: QueryMeta & { Roles: AclRole[] | null } }
  'ACL.RoleBatchRead': { args: AclRoleBatchGetRequest; reply: QueryMeta & { Roles: AclRole[] | null } }
  /** Returns the requested roles that the calling token links to. */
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
  'ACL.AuthMethodList': { args: AclReadRequest; reply: QueryMeta & { AuthMethods: AclAuthMethodListed[] | null } }
  /** A Proconsul extension. */
  'ACL.CheckAndSet': { args: AclCasRequest; reply: AclCasObjects }
  'ACL.Login': { args: AclLoginRequest; reply: AclToken }
  'ACL.Logout': { args: AclWriteRequest; reply: boolean }
  /** A Proconsul extension. Returns the OIDC methods for a login page, and needs no token. */
  'ACL.OIDCAuthMethods': { args: AclReadRequest; reply: QueryMeta & { AuthMethods: AclOidcMethod[] | null } }
  /** Returns the authorization URL. */
  'ACL.OIDCAuthURL': { args: AclOidcAuthUrlRequest; reply: string }
  'ACL.OIDCCallback': { args: AclOidcCallbackRequest; reply: AclToken }
  'ACL.Authorize': { args: AclAuthorizeRequest; reply: (AclAuthorization & { Allow: boolean })[] }
  'ACL.ReplicationStatus': { args: DCSpecificRequest; reply: AclReplicationStatus }
  /**
   * A Proconsul extension. Returns the ACL changes since the feed position `After`, and blocks while there are none.
   */
  'ACL.WatchChanges': { args: AclReadRequest & { After: number }; reply: AclChanges }
}

/** Tokens, policies and roles that were updated or deleted. */
export interface AclChanges {
  /** Position in the responding server's feed of ACL changes; not a Raft index. */
  Index: number
  /** The changes are not known individually: anything may have changed. */
  Reset: boolean
  /** Digests of the IDs of the changed tokens, policies and roles. */
  Changed: string[] | null
  /** Of the responding server's state, in the reply to index 0. */
  DataID?: string
}

/** What tokens and roles have in common. */
export interface Identities {
  ServiceIdentities: AclServiceIdentity[] | null
  NodeIdentities: AclNodeIdentity[] | null
}
