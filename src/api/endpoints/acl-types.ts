/**
 * Tokens, policies, roles, auth methods and binding rules as Consul's HTTP API represents them. Times are RFC 3339 and
 * hashes are base64.
 */

import type { Index } from '../../base/text/units.ts'
import type * as model from '../../model/acl/acl.ts'
import type { Covers } from '../../model/field-tables.ts'

interface Stored {
  CreateIndex: Index
  ModifyIndex: Index
  /** Consul Enterprise only. */
  Namespace?: string
  /** Consul Enterprise only. */
  Partition?: string
}

/** A link to a policy or role. In requests, either the ID or the name suffices. */
export interface AclLink {
  ID: string
  Name: string
}

export interface AclServiceIdentity {
  ServiceName: string
  Datacenters?: string[]
}

export interface AclNodeIdentity {
  NodeName: string
  Datacenter: string
}

export interface AclTemplateVariables {
  /** The name of the service, node or gateway. */
  Name?: string
}

/** A use of a built-in template, which generates a policy for the token or role. */
export interface AclTemplatedPolicy {
  /** Set by the servers. */
  TemplateID?: string
  /** For example `builtin/service`. */
  TemplateName: string
  TemplateVariables?: AclTemplateVariables
  /** The datacenters in which the policy applies; all if absent. */
  Datacenters?: string[]
}

export interface AclTemplate {
  TemplateName: string
  /** The JSON Schema of its variables; "" if it has none. */
  Schema: string
  /** Its rules, with `{{.Name}}` in place of the variable. */
  Template: string
  Description: string
}

/** The fields that tokens and roles share. */
interface Grants {
  Policies?: AclLink[]
  ServiceIdentities?: AclServiceIdentity[]
  NodeIdentities?: AclNodeIdentity[]
  TemplatedPolicies?: AclTemplatedPolicy[]
}

export interface AclToken extends Stored, Grants {
  /** Public identifier of the token. */
  AccessorID: string
  /** The secret that is sent with requests. */
  SecretID: string
  Name?: string
  Description: string
  Roles?: AclLink[]
  Local: boolean
  AuthMethod?: string
  ExpirationTTL?: string
  ExpirationTime?: string
  /** The accessor ID of the token to which this one has been rotated. */
  SuccessorID?: string
  CreateTime: string
  Hash: string
  /** Only for legacy tokens. */
  Rules?: string
}

/** The successor of a rotated token. */
export interface AclTokenRotation extends AclToken {
  /** When the rotated token expires. */
  GraceEndTime: string
}

/** The secret is redacted unless the caller has `acl:write`. */
export type AclTokenListed = Omit<AclToken, 'Rules' | 'ExpirationTTL'> & { Legacy?: boolean }

/** A token with everything that determines its permissions. */
export interface AclTokenExpanded extends AclToken {
  /** The token's own policies, those of its roles, and the synthetic policies of its identities. */
  ExpandedPolicies: AclPolicy[] | null
  ExpandedRoles: AclRole[] | null
  NamespaceDefaultPolicyIDs: string[] | null
  NamespaceDefaultRoleIDs: string[] | null
  AgentACLDefaultPolicy: string
  AgentACLDownPolicy: string
  /** Name of the node that served the request. */
  ResolvedByAgent: string
}

export interface AclPolicy extends Stored {
  ID: string
  Name: string
  Description: string
  Rules: string
  Datacenters?: string[]
  Hash: string
}

export type AclPolicyListed = Omit<AclPolicy, 'Rules'>

export interface AclRole extends Stored, Grants {
  ID: string
  Name: string
  Description: string
  Hash: string
}

export interface AclBindingRule extends Stored {
  ID: string
  Description: string
  AuthMethod: string
  /** A filter expression over the identity's attributes; "" matches every identity. */
  Selector: string
  BindType: 'service' | 'node' | 'role' | 'policy' | 'templated-policy'
  BindName: string
  /** Only for the type `templated-policy`. */
  BindVars?: AclTemplateVariables
}

export interface AclAuthMethod extends Stored {
  Name: string
  /** `aws-iam`, `jwt`, `kubernetes`, `oidc`. */
  Type: string
  DisplayName?: string
  Description: string
  MaxTokenTTL?: string
  TokenLocality?: 'local' | 'global'
  /** Template for the `Name` of its tokens. */
  TokenNameFormat?: string
  /** Depends on `Type`. */
  Config: Record<string, unknown> | null
}

export type AclAuthMethodListed = Omit<AclAuthMethod, 'Config'>

// Compile-time check: a new field of a struct in model/acl/acl.ts must be added to the types above, or be listed here
// as not exposed.
true satisfies Covers<model.AclToken, keyof AclToken | 'Type' | 'LoginIdentity'>
true satisfies Covers<model.AclPolicy, keyof AclPolicy | 'Syntax'>
true satisfies Covers<model.AclRole, keyof AclRole>
true satisfies Covers<model.AclBindingRule, keyof AclBindingRule>
true satisfies Covers<model.AclAuthMethod, keyof AclAuthMethod>

export interface AclReplicationStatus {
  Enabled: boolean
  Running: boolean
  SourceDatacenter: string
  ReplicationType: '' | 'legacy' | 'policies' | 'tokens'
  ReplicatedIndex: Index
  ReplicatedRoleIndex: Index
  ReplicatedTokenIndex: Index
  LastSuccess: string
  LastError: string
}

/** A legacy (pre-1.4) token. */
export interface LegacyAcl extends Stored {
  ID: string
  Name: string
  Type: 'client' | 'management'
  Rules: string
}

export interface AclAccess {
  Resource: string
  Segment?: string
  Access: string
}

/** The source of an authorization decision. */
export interface AclReason {
  Kind: 'policy' | 'service-identity' | 'node-identity' | 'templated-policy' | 'default-policy' | 'agent'
  /** Policy ID. */
  ID?: string
  /** Name of the policy, service, node or template. For the default policy, `allow` or `deny`. */
  Name: string
  /** The role through which the token has the rule; absent if it is linked directly. */
  Role?: AclLink
  /** The rule in HCL syntax. */
  Rule?: string
}

export interface AclExplained extends AclAccess {
  Allow: boolean
  AccessorID: string
  Reason: AclReason
}

/** All fields are optional: missing ones are generated or left empty. A link needs either an ID or a name. */
export type AclTokenInput = Partial<Omit<AclToken, 'Policies' | 'Roles'>> & {
  Policies?: Partial<AclLink>[]
  Roles?: Partial<AclLink>[]
}
export type AclPolicyInput = Partial<AclPolicy> & { Name: string }
export type AclRoleInput = Partial<Omit<AclRole, 'Policies'>> & { Name: string; Policies?: Partial<AclLink>[] }
export type AclBindingRuleInput = Partial<AclBindingRule> & Pick<AclBindingRule, 'AuthMethod'>
export type AclAuthMethodInput = Partial<AclAuthMethod> & Pick<AclAuthMethod, 'Name' | 'Type'>
