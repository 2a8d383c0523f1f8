/** Schemas of the ACL API: tokens, policies, roles, auth methods, binding rules and legacy ACLs. */

import {
  type AclToken,
  aclAuthMethod,
  aclBindingRule,
  aclPolicy,
  aclPolicyListed,
  aclRole,
  aclToken,
} from '../../../../model/acl/acl.ts'
import { legacyAcl } from '../../../../wire/structs/acl.ts'
import { aclDenial, aclDenials } from '../../../../wire/structs/denials.ts'
import { callerUse, callerUses, unseenTokens, useGap } from '../../../../wire/structs/use.ts'
import {
  anyOf,
  body,
  boolean,
  goDuration,
  integer,
  list,
  listOrNull,
  map,
  mapOrNull,
  object,
  ref,
  requestBody,
  requestDuration,
  row,
  type Schema,
  string,
  time,
  type View,
} from './schema.ts'

const links = list(ref('AclLink'))
const variables = object({ name: string, Name: string }, ['name', 'Name'])
const identities = {
  ServiceIdentities: list(object({ ServiceName: string, Datacenters: list(string) }, ['Datacenters'])),
  NodeIdentities: list(object({ NodeName: string, Datacenter: string })),
  TemplatedPolicies: list(
    object({ TemplateID: string, TemplateName: string, TemplateVariables: variables, Datacenters: list(string) }, [
      'TemplateID',
      'TemplateVariables',
      'Datacenters',
    ]),
  ),
}
const grants = { Policies: links, Roles: links, ...identities }
const OPTIONAL: (keyof AclToken)[] = [
  'Policies',
  'Roles',
  'ServiceIdentities',
  'NodeIdentities',
  'TemplatedPolicies',
  'AuthMethod',
  'ExpirationTime',
]
/** In a request, a link needs only its ID or its name. */
const requestGrants: Record<string, Schema> = {
  Policies: listOrNull(body({ ID: string, Name: string })),
  Roles: listOrNull(body({ ID: string, Name: string })),
  ServiceIdentities: listOrNull(body({ ServiceName: string, Datacenters: listOrNull(string) })),
  NodeIdentities: listOrNull(body({ NodeName: string, Datacenter: string })),
}
const { Roles: _, ...requestRoleGrants } = requestGrants
const RESOURCE = { Resource: string, Segment: string, Access: string }

const TOKEN: View<AclToken> = {
  as: { ...grants, ExpirationTTL: goDuration },
}
const EXPANDED = {
  ExpandedPolicies: listOrNull(ref('AclPolicy')),
  ExpandedRoles: listOrNull(ref('AclRole')),
  NamespaceDefaultPolicyIDs: listOrNull(string),
  NamespaceDefaultRoleIDs: listOrNull(string),
  AgentACLDefaultPolicy: string,
  AgentACLDownPolicy: string,
  ResolvedByAgent: string,
}

export const ACL_SCHEMAS = {
  AclLink: object({ ID: string, Name: string }),
  AclToken: row(aclToken, TOKEN),
  /** The bootstrap token also has its secret in `ID`. */
  AclFirstToken: row(aclToken, { ...TOKEN, more: { ID: string } }),
  /** The successor, and when the rotated token expires. */
  AclTokenRotation: row(aclToken, { ...TOKEN, more: { GraceEndTime: time } }),
  AclTokenExpanded: row(aclToken, { ...TOKEN, more: EXPANDED }),
  AclTokenRead: anyOf(ref('AclToken'), ref('AclTokenExpanded')),
  AclTokenListed: object(
    {
      AccessorID: string,
      SecretID: string,
      Name: string,
      Description: string,
      ...grants,
      Local: boolean,
      AuthMethod: string,
      ExpirationTime: time,
      SuccessorID: string,
      CreateTime: time,
      Hash: string,
      CreateIndex: integer,
      ModifyIndex: integer,
      Legacy: boolean,
    },
    [...OPTIONAL, 'Name', 'SuccessorID', 'Legacy'],
  ),
  GivenAclToken: requestBody(aclToken, {
    as: { ...requestGrants, ExpirationTTL: requestDuration },
  }),
  AclTokenCopy: body({ Description: string }),
  AclPolicy: row(aclPolicy),
  AclPolicyListed: row(aclPolicyListed),
  GivenAclPolicy: requestBody(aclPolicy, { required: ['Name'] }),
  AclRole: row(aclRole, {
    as: { Policies: links, ...identities },
  }),
  GivenAclRole: requestBody(aclRole, {
    as: requestRoleGrants,
    required: ['Name'],
  }),
  AclTemplate: object({ TemplateName: string, Schema: string, Template: string, Description: string }),
  AclTemplates: map(ref('AclTemplate')),
  AclTemplateVariables: body({ Name: string }),
  AclBindingRule: row(aclBindingRule),
  GivenAclBindingRule: requestBody(aclBindingRule, { hidden: ['CreateIndex', 'ModifyIndex'] }),
  AclAuthMethod: row(aclAuthMethod, {
    as: { MaxTokenTTL: goDuration },
  }),
  AclAuthMethodListed: row(aclAuthMethod, {
    as: { MaxTokenTTL: goDuration },
    hidden: ['Config'],
  }),
  GivenAclAuthMethod: requestBody(aclAuthMethod, {
    hidden: ['CreateIndex', 'ModifyIndex'],
    as: { MaxTokenTTL: requestDuration },
    required: ['Name', 'Type'],
  }),
  AclLogin: body({ AuthMethod: string, BearerToken: string, Meta: mapOrNull(string) }, ['AuthMethod', 'BearerToken']),
  AclOidcBegin: body({ AuthMethod: string, RedirectURI: string, ClientNonce: string, Meta: mapOrNull(string) }, [
    'AuthMethod',
    'RedirectURI',
  ]),
  AclOidcMethod: object({ Name: string, DisplayName: string }),
  AclOidcAuthUrl: object({ AuthURL: string }),
  AclOidcFinish: body(
    { AuthMethod: string, State: string, Code: string, ClientNonce: string, Meta: mapOrNull(string) },
    ['AuthMethod', 'State', 'Code'],
  ),
  AclReplication: object({
    Enabled: boolean,
    Running: boolean,
    SourceDatacenter: string,
    ReplicationType: string,
    ReplicatedIndex: integer,
    ReplicatedRoleIndex: integer,
    ReplicatedTokenIndex: integer,
    LastSuccess: time,
    LastError: time,
    LastErrorMessage: string,
  }),
  AclBootstrap: body({ BootstrapSecret: string }),
  AclDenial: row(aclDenial),
  AclDenials: row(aclDenials, { as: { Denials: list(ref('AclDenial')) } }),
  CallerUse: row(callerUse),
  CallerUses: row(callerUses, { as: { Callers: list(ref('CallerUse')), Gaps: list(ref('UseGap')) } }),
  UnseenTokens: row(unseenTokens, { as: { Gaps: list(ref('UseGap')) } }),
  UseGap: row(useGap),
  AclExplained: object({
    ...RESOURCE,
    Allow: boolean,
    AccessorID: string,
    Reason: object({ Kind: string, ID: string, Name: string, Role: ref('AclLink'), Rule: string }, [
      'ID',
      'Role',
      'Rule',
    ]),
  }),
  AclQuestions: list(body(RESOURCE, ['Resource', 'Access'])),
  AclPermission: object({ ...RESOURCE, Allow: boolean }, ['Segment']),
  LegacyAcl: row(legacyAcl),
  GivenLegacyAcl: requestBody(legacyAcl, { hidden: ['CreateIndex', 'ModifyIndex'] }),
}
