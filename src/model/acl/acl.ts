/**
 * ACL rows (tokens, policies, roles, binding rules and auth methods) and the commands that change them. Authorization
 * is in core/acl.
 */
import { type Index, NANOS_PER_SECOND, type Nanos } from '../../base/text/units.ts'
import { RAFT_INDEX_FIELDS } from '../catalog/node.ts'
import { omit } from '../field-tables.ts'
import {
  alsoSpelled,
  always,
  boolean,
  bytes,
  duration,
  type Infer,
  integer,
  list,
  map,
  nanos,
  plainStruct,
  pointer,
  skipJson,
  sparse,
  string,
  time,
  untyped,
  withJsonOrder,
} from '../fields.ts'
import type { RaftIndex, ToDatacenter, WriteRequest } from '../query.ts'

/** Accessor ID of the anonymous token, which is used for requests without a token and cannot be deleted. */
export const ANONYMOUS_TOKEN_ID = '00000000-0000-0000-0000-000000000002'
/** The description of a token that `auto_config` creates, up to the node's name. */
export const AUTO_CONFIG_TOKEN_PREFIX = 'Auto Config Token for Node '
export const ANONYMOUS_SECRET = 'anonymous'
/** Names of Consul's root authorizers, which cannot be used as token secrets. */
export const ROOT_SECRETS: ReadonlySet<string> = new Set(['allow', 'deny', 'manage'])

/** The shortest lifetime of a token that expires. */
export const TOKEN_TTL_MIN: Nanos = 60 * NANOS_PER_SECOND

/** Whether the request has a token other than the anonymous one. */
export function isAuthenticated(secret = ''): boolean {
  return secret !== '' && secret !== ANONYMOUS_SECRET
}

/** Accessor ID shown in permission errors when the token could not be resolved. */
export const DOWN_ACCESSOR = 'primary-dc-down'

/** The global-management policy. It can be renamed, but not otherwise changed or deleted. */
export const MANAGEMENT_POLICY_ID = '00000000-0000-0000-0000-000000000001'

export const aclLink = plainStruct('ACLLink', { ID: always(string), Name: always(string) })
/**
 * A reference to a policy or role. The ID is authoritative; `Name` is the name that the target had when the link was
 * created.
 */
export interface AclLink extends Infer<typeof aclLink> {}

export const aclServiceIdentity = plainStruct('ACLServiceIdentity', {
  ServiceName: always(string),
  Datacenters: list(string),
})
export interface AclServiceIdentity extends Infer<typeof aclServiceIdentity> {}

export const aclNodeIdentity = plainStruct('ACLNodeIdentity', { NodeName: always(string), Datacenter: always(string) })
export interface AclNodeIdentity extends Infer<typeof aclNodeIdentity> {}

/** Consul's agents respond with `name`; its documentation and its Go client have `Name`. */
export const aclTemplateVariables = plainStruct('ACLTemplatedPolicyVariables', { Name: alsoSpelled('name', string) })
export interface AclTemplateVariables extends Infer<typeof aclTemplateVariables> {}

export const aclTemplatedPolicy = plainStruct('ACLTemplatedPolicy', {
  /** Set by the servers, and not used: the name selects the template (templates.ts). */
  TemplateID: string,
  TemplateName: string,
  TemplateVariables: pointer(aclTemplateVariables),
  Datacenters: list(string),
})
export interface AclTemplatedPolicy extends Infer<typeof aclTemplatedPolicy> {}

/** The grants that generate synthetic policies. */
export const IDENTITY_FIELDS = {
  ServiceIdentities: list(aclServiceIdentity),
  NodeIdentities: list(aclNodeIdentity),
  TemplatedPolicies: sparse(list(aclTemplatedPolicy)),
}

/** All kinds of grants (grant-kinds.ts). A role has all but `Roles`. */
export const GRANT_FIELDS = { Policies: list(aclLink), Roles: list(aclLink), ...IDENTITY_FIELDS }

export const aclToken = plainStruct('ACLToken', {
  /** The UUID that identifies the token; "" for a legacy token. */
  AccessorID: always(string),
  /** The bearer secret, and the key of the row. */
  SecretID: always(string),
  /** A label for people. It need not be unique. */
  Name: sparse(string),
  Description: always(string),
  ...GRANT_FIELDS,
  /** Legacy tokens only: "client" or "management". */
  Type: skipJson(string),
  /** Legacy tokens only. */
  Rules: skipJson(string),
  Local: always(boolean),
  AuthMethod: string,
  /** Who has logged in (core/login/login-identity.ts). Only a login sets it. Read it with `loginIdentityOf`. */
  LoginIdentity: sparse(skipJson(string)),
  ExpirationTime: pointer(time),
  ExpirationTTL: nanos,
  /** The accessor ID of the token to which this one has been rotated. A Proconsul extension. */
  SuccessorID: sparse(string),
  CreateTime: always(time),
  Hash: always(bytes),
  ...RAFT_INDEX_FIELDS,
})
export interface AclToken extends Infer<typeof aclToken> {}

/** An earlier release stores any field that it does not know, also for a token that no login has created. */
export function loginIdentityOf(token: AclToken | undefined): string | undefined {
  return (token?.AuthMethod && token.LoginIdentity) || undefined
}

/** Replaces any identity that the token has, such as one from a request. */
export function withLoginIdentity({ LoginIdentity: _, ...token }: AclToken, identity: string | undefined): AclToken {
  return identity === undefined ? token : { ...token, LoginIdentity: identity }
}

export const aclTokenListed = plainStruct(
  'ACLTokenListStub',
  omit(aclToken.fields, 'Type', 'Rules', 'ExpirationTTL', 'LoginIdentity'),
)

export const aclPolicy = plainStruct('ACLPolicy', {
  ID: always(string),
  Name: always(string),
  Description: always(string),
  Rules: always(string),
  /** The version of the rule syntax; 0 for the current one. */
  Syntax: skipJson(integer),
  Datacenters: list(string),
  Hash: always(bytes),
  ...RAFT_INDEX_FIELDS,
})
export interface AclPolicy extends Infer<typeof aclPolicy> {}

export const aclPolicyListed = plainStruct('ACLPolicyListStub', {
  ...omit(aclPolicy.fields, 'Rules', 'Syntax'),
  Datacenters: always(list(string)),
})

export const aclRole = plainStruct('ACLRole', {
  ID: always(string),
  Name: always(string),
  Description: always(string),
  Policies: list(aclLink),
  ...IDENTITY_FIELDS,
  Hash: always(bytes),
  ...RAFT_INDEX_FIELDS,
})
export interface AclRole extends Infer<typeof aclRole> {}

export const aclBindingRule = plainStruct('ACLBindingRule', {
  ID: always(string),
  Description: always(string),
  AuthMethod: always(string),
  Selector: always(string),
  BindType: always(string),
  BindName: always(string),
  /** Only for the type `templated-policy`. */
  BindVars: sparse(pointer(aclTemplateVariables)),
  ...RAFT_INDEX_FIELDS,
})
export interface AclBindingRule extends Infer<typeof aclBindingRule> {}

export const aclAuthMethod = withJsonOrder(
  plainStruct('ACLAuthMethod', {
    Name: always(string),
    Type: always(string),
    DisplayName: string,
    Description: string,
    MaxTokenTTL: duration,
    TokenLocality: string,
    TokenNameFormat: sparse(string),
    Config: always(map(untyped)),
    ...RAFT_INDEX_FIELDS,
  }),
  ['MaxTokenTTL'],
)
export interface AclAuthMethod extends Infer<typeof aclAuthMethod> {}

export const aclAuthMethodListed = withJsonOrder(
  plainStruct('ACLAuthMethodListStub', {
    ...omit(aclAuthMethod.fields, 'Config'),
    // Consul 1.8 omits these two fields when it lists auth methods.
    MaxTokenTTL: sparse(duration),
    TokenLocality: sparse(string),
  }),
  ['MaxTokenTTL'],
)

/** A token of the legacy ACL system, as stored in its commands and in old snapshots. */
export interface LegacyAcl extends RaftIndex {
  ID: string
  Name: string
  Type: string
  Rules: string
}

export interface LegacyAclRequest extends WriteRequest, ToDatacenter {
  Op: 'set' | 'force-set' | 'delete' | 'bootstrap-init' | 'bootstrap-now'
  ACL: LegacyAcl
}

export interface AclTokenBatchSetRequest {
  Tokens: (AclToken | null)[] | null
  /** Skips tokens whose `ModifyIndex` differs from the stored one. */
  CAS: boolean
  AllowMissingLinks: boolean
  ProhibitUnprivileged: boolean
  FromReplication: boolean
}

export interface AclTokenBatchDeleteRequest {
  /** Accessor IDs. */
  TokenIDs: string[] | null
}

export interface AclTokenBootstrapRequest {
  Token: AclToken
  /** Index of the previous bootstrap when resetting it; 0 for the first. */
  ResetIndex: Index
}

export interface AclPolicyBatchSetRequest {
  Policies: (AclPolicy | null)[] | null
}

export interface AclPolicyBatchDeleteRequest {
  PolicyIDs: string[] | null
}

export interface AclRoleBatchSetRequest {
  Roles: (AclRole | null)[] | null
  AllowMissingLinks: boolean
}

export interface AclRoleBatchDeleteRequest {
  RoleIDs: string[] | null
}

export interface AclBindingRuleBatchSetRequest {
  BindingRules: (AclBindingRule | null)[] | null
}

export interface AclBindingRuleBatchDeleteRequest {
  BindingRuleIDs: string[] | null
}

export interface AclAuthMethodBatchSetRequest {
  AuthMethods: (AclAuthMethod | null)[] | null
}

export interface AclAuthMethodBatchDeleteRequest {
  AuthMethodNames: string[] | null
}
