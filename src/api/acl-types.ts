/** Tokens, policies, roles, auth methods and binding rules in the shapes of Consul's HTTP API: times are RFC 3339, hashes base64. */

import type { Index } from '../base/units.ts'
import type * as model from '../model/acl.ts'
import type { Covers } from '../model/field-tables.ts'

interface Stored {
  CreateIndex: Index
  ModifyIndex: Index
  /** Of Consul Enterprise. */
  Namespace?: string
  /** Of Consul Enterprise. */
  Partition?: string
}

/** To a policy or role: by its id, or by its name in what is sent. */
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

/** What tokens and roles carry. */
interface Grants {
  Policies?: AclLink[]
  ServiceIdentities?: AclServiceIdentity[]
  NodeIdentities?: AclNodeIdentity[]
}

export interface AclToken extends Stored, Grants {
  /** By which it is named. */
  AccessorID: string
  /** What its bearer shows. */
  SecretID: string
  Description: string
  Roles?: AclLink[]
  Local: boolean
  AuthMethod?: string
  ExpirationTTL?: string
  ExpirationTime?: string
  CreateTime: string
  Hash: string
  /** Of tokens of the old system. */
  Rules?: string
}

/** The secret is hidden from whoever may not write tokens. */
export type AclTokenListed = Omit<AclToken, 'Rules' | 'ExpirationTTL'> & { Legacy?: boolean }

/** A token with all that decides what it may do. */
export interface AclTokenExpanded extends AclToken {
  /** Its own, those of its roles, and those that stand for identities. */
  ExpandedPolicies: AclPolicy[] | null
  ExpandedRoles: AclRole[] | null
  NamespaceDefaultPolicyIDs: string[] | null
  NamespaceDefaultRoleIDs: string[] | null
  AgentACLDefaultPolicy: string
  AgentACLDownPolicy: string
  /** Name of the node that answered. */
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
  /** An expression over what the auth method knows of the bearer; "" meets everyone. */
  Selector: string
  BindType: 'service' | 'node' | 'role'
  BindName: string
}

export interface AclAuthMethod extends Stored {
  Name: string
  /** `jwt`, `kubernetes`, `oidc`. */
  Type: string
  DisplayName?: string
  Description: string
  MaxTokenTTL?: string
  TokenLocality?: 'local' | 'global'
  /** As its type wants it. */
  Config: Record<string, unknown> | null
}

export type AclAuthMethodListed = Omit<AclAuthMethod, 'Config'>

// A new field of a table in model/acl.ts must be added to the types above, or be listed here as not exposed.
true satisfies Covers<model.AclToken, keyof AclToken | 'Type'>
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

/** A token of the old system. */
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

/** What decided whether a token may do something. */
export interface AclReason {
  Kind: 'policy' | 'service-identity' | 'node-identity' | 'default-policy' | 'agent'
  /** Of the policy. */
  ID?: string
  /** Of the policy, the service or the node; of the default policy `allow` or `deny`. */
  Name: string
  /** Through which the token has it; absent where it has it itself. */
  Role?: AclLink
  /** In the words of the rules language. */
  Rule?: string
}

export interface AclExplained extends AclAccess {
  Allow: boolean
  AccessorID: string
  Reason: AclReason
}

/** All optional: what is not said is made, or empty. Links may name either id or name. */
export type AclTokenWish = Partial<Omit<AclToken, 'Policies' | 'Roles'>> & {
  Policies?: Partial<AclLink>[]
  Roles?: Partial<AclLink>[]
}
export type AclPolicyWish = Partial<AclPolicy> & { Name: string }
export type AclRoleWish = Partial<Omit<AclRole, 'Policies'>> & { Name: string; Policies?: Partial<AclLink>[] }
export type AclBindingRuleWish = Partial<AclBindingRule> & Pick<AclBindingRule, 'AuthMethod'>
export type AclAuthMethodWish = Partial<AclAuthMethod> & Pick<AclAuthMethod, 'Name' | 'Type'>
