/** Tokens, policies, roles, binding rules and auth methods as JSON, told as data: fields in the order in which Consul writes them. */
import {
  always,
  boolean,
  bytes,
  duration,
  integer,
  list,
  map,
  nanos,
  pointer,
  string,
  struct,
  time,
  untyped,
} from '../../model/fields.ts'
import { jsonOf } from './fields.ts'

const alwaysString = always(string)
const INDEXES = { CreateIndex: always(integer), ModifyIndex: always(integer) }
const links = list(struct('ACLLink', { ID: alwaysString, Name: alwaysString }))
const GRANTS = {
  Policies: links,
  Roles: links,
  ServiceIdentities: list(struct('ACLServiceIdentity', { ServiceName: alwaysString, Datacenters: list(string) })),
  NodeIdentities: list(struct('ACLNodeIdentity', { NodeName: alwaysString, Datacenter: alwaysString })),
}
const { Roles: _roles, ...ROLE_GRANTS } = GRANTS

const TOKEN = {
  ...{
    AccessorID: alwaysString,
    SecretID: alwaysString,
    Description: alwaysString,
    ...GRANTS,
    Local: always(boolean),
    AuthMethod: string,
  },
  ExpirationTime: pointer(time),
}
const TOKEN_END = { CreateTime: always(time), Hash: always(bytes), ...INDEXES }

const policy = struct('ACLPolicy', {
  ...{
    ID: alwaysString,
    Name: alwaysString,
    Description: alwaysString,
    Rules: alwaysString,
    Datacenters: list(string),
    Hash: always(bytes),
    ...INDEXES,
  },
})
const role = struct('ACLRole', {
  ID: alwaysString,
  Name: alwaysString,
  Description: alwaysString,
  ...ROLE_GRANTS,
  Hash: always(bytes),
  ...INDEXES,
})
const token = { ...TOKEN, ExpirationTTL: nanos, ...TOKEN_END }

const METHOD = {
  MaxTokenTTL: duration,
  Name: alwaysString,
  Type: alwaysString,
  DisplayName: string,
  Description: string,
  TokenLocality: string,
}

export const aclTokenJson = jsonOf(struct('ACLToken', token))
/** With the secret under a second name, which older clients read. */
export const aclBootstrapJson = jsonOf(struct('aclBootstrapResponse', { ID: alwaysString, ...token }))
export const aclExpandedTokenJson = jsonOf(
  struct('ACLTokenExpanded', {
    ...token,
    ...{ ExpandedPolicies: always(list(policy)), ExpandedRoles: always(list(role)) },
    ...{ NamespaceDefaultPolicyIDs: always(list(string)), NamespaceDefaultRoleIDs: always(list(string)) },
    ...{ AgentACLDefaultPolicy: alwaysString, AgentACLDownPolicy: alwaysString, ResolvedByAgent: alwaysString },
  }),
)
export const aclTokenListedJson = jsonOf(struct('ACLTokenListStub', { ...TOKEN, ...TOKEN_END }))
export const aclPolicyJson = jsonOf(policy)
export const aclPolicyListedJson = jsonOf(
  struct('ACLPolicyListStub', {
    ...{
      ID: alwaysString,
      Name: alwaysString,
      Description: alwaysString,
      Datacenters: always(list(string)),
      Hash: always(bytes),
      ...INDEXES,
    },
  }),
)
export const aclRoleJson = jsonOf(role)
export const aclBindingRuleJson = jsonOf(
  struct('ACLBindingRule', {
    ...{
      ID: alwaysString,
      Description: alwaysString,
      AuthMethod: alwaysString,
      Selector: alwaysString,
      BindType: alwaysString,
      BindName: alwaysString,
      ...INDEXES,
    },
  }),
)
export const aclAuthMethodJson = jsonOf(
  struct('ACLAuthMethod', { ...METHOD, Config: always(map(untyped)), ...INDEXES }),
)
export const aclAuthMethodListedJson = jsonOf(struct('ACLAuthMethodListStub', { ...METHOD, ...INDEXES }))
export const aclReplicationJson = jsonOf(
  struct('ACLReplicationStatus', {
    ...{
      Enabled: always(boolean),
      Running: always(boolean),
      SourceDatacenter: alwaysString,
      ReplicationType: alwaysString,
    },
    ...{
      ReplicatedIndex: always(integer),
      ReplicatedRoleIndex: always(integer),
      ReplicatedTokenIndex: always(integer),
    },
    ...{ LastSuccess: always(time), LastError: always(time), LastErrorMessage: alwaysString },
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
    ...{
      Resource: alwaysString,
      Segment: alwaysString,
      Access: alwaysString,
      Allow: always(boolean),
      AccessorID: alwaysString,
    },
    Reason: struct('AclReason', {
      ...{
        Kind: alwaysString,
        ID: string,
        Name: alwaysString,
        Role: pointer(struct('ACLLink', { ID: alwaysString, Name: alwaysString })),
        Rule: string,
      },
    }),
  }),
)
