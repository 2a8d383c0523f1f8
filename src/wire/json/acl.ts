/** JSON encoders for tokens, policies, roles, binding rules and auth methods, with fields in Consul's order. */
import {
  aclAuthMethod,
  aclAuthMethodListed,
  aclBindingRule,
  aclLink,
  aclPolicy,
  aclPolicyListed,
  aclRole,
  aclToken,
  aclTokenListed,
} from '../../model/acl/acl.ts'
import { always, boolean, integer, list, pointer, string, struct, time } from '../../model/fields.ts'
import { jsonOf } from './fields.ts'

const alwaysString = always(string)

export const aclTokenJson = jsonOf(aclToken)
/** Older clients read the secret from `ID`. */
export const aclBootstrapJson = jsonOf(struct('aclBootstrapResponse', { ID: alwaysString, ...aclToken.fields }))
export const aclRotationJson = jsonOf(struct('ACLTokenRotation', { ...aclToken.fields, GraceEndTime: always(time) }))
export const aclExpandedTokenJson = jsonOf(
  struct('ACLTokenExpanded', {
    ...aclToken.fields,
    ExpandedPolicies: always(list(aclPolicy)),
    ExpandedRoles: always(list(aclRole)),
    NamespaceDefaultPolicyIDs: always(list(string)),
    NamespaceDefaultRoleIDs: always(list(string)),
    AgentACLDefaultPolicy: alwaysString,
    AgentACLDownPolicy: alwaysString,
    ResolvedByAgent: alwaysString,
  }),
)
export const aclTokenListedJson = jsonOf(aclTokenListed)
export const aclPolicyJson = jsonOf(aclPolicy)
export const aclPolicyListedJson = jsonOf(aclPolicyListed)
export const aclRoleJson = jsonOf(aclRole)
export const aclBindingRuleJson = jsonOf(aclBindingRule)
export const aclAuthMethodJson = jsonOf(aclAuthMethod)
export const aclAuthMethodListedJson = jsonOf(aclAuthMethodListed)
export const aclTemplateJson = jsonOf(
  struct('ACLTemplatedPolicyResponse', {
    TemplateName: alwaysString,
    Schema: alwaysString,
    Template: alwaysString,
    Description: alwaysString,
  }),
)
export const aclReplicationJson = jsonOf(
  struct('ACLReplicationStatus', {
    Enabled: always(boolean),
    Running: always(boolean),
    SourceDatacenter: alwaysString,
    ReplicationType: alwaysString,
    ReplicatedIndex: always(integer),
    ReplicatedRoleIndex: always(integer),
    ReplicatedTokenIndex: always(integer),
    LastSuccess: always(time),
    LastError: always(time),
    LastErrorMessage: alwaysString,
  }),
)
export const aclPermissionJson = jsonOf(
  struct('ACLAuthorizationResponse', {
    Resource: alwaysString,
    Segment: string,
    Access: alwaysString,
    Allow: always(boolean),
  }),
)
export const aclExplainedJson = jsonOf(
  struct('AclExplained', {
    Resource: alwaysString,
    Segment: alwaysString,
    Access: alwaysString,
    Allow: always(boolean),
    AccessorID: alwaysString,
    Reason: struct('AclReason', {
      Kind: alwaysString,
      ID: string,
      Name: alwaysString,
      Role: pointer(aclLink),
      Rule: string,
    }),
  }),
)
