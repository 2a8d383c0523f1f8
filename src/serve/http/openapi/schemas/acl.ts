/** Schemas of the ACL API: tokens, policies, roles, auth methods, binding rules and legacy ACLs. */
import {
  type AclToken,
  aclAuthMethod,
  aclBindingRule,
  aclPolicy,
  aclPolicyListed,
  aclRole,
  aclToken,
} from '../../../../model/acl.ts'
import { legacyAcl } from '../../../../wire/structs/acl.ts'
import {
  anyOf,
  body,
  flag,
  given,
  givenDuration,
  goDuration,
  list,
  listOrNull,
  mapOrNull,
  object,
  ref,
  row,
  type Schema,
  text,
  time,
  type View,
  whole,
} from './schema.ts'

const links = list(ref('AclLink'))
const identities = {
  ServiceIdentities: list(object({ ServiceName: text, Datacenters: list(text) }, ['Datacenters'])),
  NodeIdentities: list(object({ NodeName: text, Datacenter: text })),
}
const grants = { Policies: links, Roles: links, ...identities }
const OPTIONAL: (keyof AclToken)[] = [
  'Policies',
  'Roles',
  'ServiceIdentities',
  'NodeIdentities',
  'AuthMethod',
  'ExpirationTime',
]
/** In a request, a link needs only its ID or its name. */
const requestGrants: Record<string, Schema> = {
  Policies: listOrNull(body({ ID: text, Name: text })),
  Roles: listOrNull(body({ ID: text, Name: text })),
  ServiceIdentities: listOrNull(body({ ServiceName: text, Datacenters: listOrNull(text) })),
  NodeIdentities: listOrNull(body({ NodeName: text, Datacenter: text })),
}
const { Roles: _, ...requestRoleGrants } = requestGrants
const RESOURCE = { Resource: text, Segment: text, Access: text }

const TOKEN: View<AclToken> = {
  as: { ...grants, ExpirationTTL: goDuration },
}
const EXPANDED = {
  ...{ ExpandedPolicies: listOrNull(ref('AclPolicy')), ExpandedRoles: listOrNull(ref('AclRole')) },
  ...{ NamespaceDefaultPolicyIDs: listOrNull(text), NamespaceDefaultRoleIDs: listOrNull(text) },
  ...{ AgentACLDefaultPolicy: text, AgentACLDownPolicy: text, ResolvedByAgent: text },
}

export const ACL_SCHEMAS = {
  AclLink: object({ ID: text, Name: text }),
  AclToken: row(aclToken, TOKEN),
  /** The bootstrap token also has its secret in `ID`. */
  AclFirstToken: row(aclToken, { ...TOKEN, more: { ID: text } }),
  AclTokenExpanded: row(aclToken, { ...TOKEN, more: EXPANDED }),
  AclTokenRead: anyOf(ref('AclToken'), ref('AclTokenExpanded')),
  AclTokenListed: object(
    {
      ...{
        AccessorID: text,
        SecretID: text,
        Description: text,
        ...grants,
        Local: flag,
        AuthMethod: text,
        ExpirationTime: time,
      },
      ...{ CreateTime: time, Hash: text, CreateIndex: whole, ModifyIndex: whole, Legacy: flag },
    },
    [...OPTIONAL, 'Legacy'],
  ),
  GivenAclToken: given(aclToken, {
    as: { ...requestGrants, ExpirationTTL: givenDuration },
  }),
  AclTokenCopy: body({ Description: text }),
  AclPolicy: row(aclPolicy),
  AclPolicyListed: row(aclPolicyListed),
  GivenAclPolicy: given(aclPolicy, { required: ['Name'] }),
  AclRole: row(aclRole, {
    as: { Policies: links, ...identities },
  }),
  GivenAclRole: given(aclRole, {
    as: requestRoleGrants,
    required: ['Name'],
  }),
  AclBindingRule: row(aclBindingRule),
  GivenAclBindingRule: given(aclBindingRule, { hidden: ['CreateIndex', 'ModifyIndex'] }),
  AclAuthMethod: row(aclAuthMethod, {
    as: { MaxTokenTTL: goDuration },
  }),
  AclAuthMethodListed: row(aclAuthMethod, {
    as: { MaxTokenTTL: goDuration },
    hidden: ['Config'],
  }),
  GivenAclAuthMethod: given(aclAuthMethod, {
    hidden: ['CreateIndex', 'ModifyIndex'],
    as: { MaxTokenTTL: givenDuration },
    required: ['Name', 'Type'],
  }),
  AclLogin: body({ AuthMethod: text, BearerToken: text, Meta: mapOrNull(text) }, ['AuthMethod', 'BearerToken']),
  AclOidcBegin: body({ AuthMethod: text, RedirectURI: text, ClientNonce: text, Meta: mapOrNull(text) }, [
    'AuthMethod',
    'RedirectURI',
  ]),
  AclOidcAuthUrl: object({ AuthURL: text }),
  AclOidcFinish: body({ AuthMethod: text, State: text, Code: text, ClientNonce: text, Meta: mapOrNull(text) }, [
    'AuthMethod',
    'State',
    'Code',
  ]),
  AclReplication: object({
    ...{ Enabled: flag, Running: flag, SourceDatacenter: text, ReplicationType: text, ReplicatedIndex: whole },
    ...{ ReplicatedRoleIndex: whole, ReplicatedTokenIndex: whole, LastSuccess: time, LastError: time },
    LastErrorMessage: text,
  }),
  AclBootstrap: body({ BootstrapSecret: text }),
  AclExplained: object({
    ...{ ...RESOURCE, Allow: flag, AccessorID: text },
    Reason: object({ Kind: text, ID: text, Name: text, Role: ref('AclLink'), Rule: text }, ['ID', 'Role', 'Rule']),
  }),
  AclQuestions: list(body(RESOURCE, ['Resource', 'Access'])),
  AclPermission: object({ ...RESOURCE, Allow: flag }, ['Segment']),
  LegacyAcl: row(legacyAcl),
  GivenLegacyAcl: given(legacyAcl, { hidden: ['CreateIndex', 'ModifyIndex'] }),
}
