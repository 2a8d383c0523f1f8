/** Endpoint declarations: ACLs. */

import { DOCUMENT_BODY, OBJECT_BODY, SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, NO_PERMISSION, requires, viaRpc } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, QUERY_HEADERS, READ_PARAMS } from '../common.ts'
import * as acl from './acl.ts'
import * as logins from './login.ts'
import * as templated from './templated.ts'

const ACL_READ = requires('acl:read')
/** A write that takes `?cas` (cas.ts). */
const CONDITIONAL = {
  parameters: ['dc', 'cas'],
  statuses: { 409: { description: 'The ModifyIndex is not the one in cas. Nothing was written', response: 'text' } },
} as const

export const ACL_ENDPOINTS: readonly Endpoint[] = [
  {
    path: '/v1/acl/bootstrap',
    handler: acl.bootstrap,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Create the initial management token',
        permission: viaRpc('ACL.BootstrapTokens'),
        body: 'AclBootstrap',
        response: 'AclFirstToken',
      },
    },
  },
  {
    path: '/v1/acl/create',
    handler: acl.legacy,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Create a legacy token (removed: returns 404)',
        permission: NO_PERMISSION,
        body: 'GivenLegacyAcl',
        response: 'Id',
      },
    },
  },
  {
    path: '/v1/acl/update',
    handler: acl.legacy,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Update a legacy token (removed: returns 404)',
        permission: NO_PERMISSION,
        body: 'GivenLegacyAcl',
        response: 'Id',
      },
    },
  },
  {
    path: '/v1/acl/destroy/{id}',
    handler: acl.legacy,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Delete a legacy token (removed: returns 404)',
        permission: NO_PERMISSION,
        response: 'Boolean',
      },
    },
  },
  {
    path: '/v1/acl/info/{id}',
    handler: acl.legacy,
    methods: {
      GET: {
        summary: 'Read a legacy token (removed: returns 404)',
        permission: NO_PERMISSION,
        parameters: BLOCKING_PARAMS,
        response: 'LegacyAcl[]',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/clone/{id}',
    handler: acl.legacy,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Clone a legacy token (removed: returns 404)',
        permission: NO_PERMISSION,
        response: 'Id',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/list',
    handler: acl.legacy,
    methods: {
      GET: {
        summary: 'List legacy tokens (removed: returns 404)',
        permission: NO_PERMISSION,
        parameters: BLOCKING_PARAMS,
        response: 'LegacyAcl[]',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/login',
    handler: logins.login,
    bodyLimit: SMALL_BODY,
    methods: {
      POST: {
        summary: "Exchange an auth method's bearer token for an ACL token",
        permission: viaRpc('ACL.Login'),
        body: 'AclLogin',
        response: 'AclToken',
      },
    },
  },
  {
    path: '/v1/acl/logout',
    handler: logins.logout,
    bodyLimit: SMALL_BODY,
    methods: {
      POST: {
        summary: "Delete the request's token, which a login created",
        permission: viaRpc('ACL.Logout'),
        response: 'Boolean',
      },
    },
  },
  {
    path: '/v1/acl/oidc/auth-url',
    handler: logins.beginOidc,
    bodyLimit: SMALL_BODY,
    methods: {
      POST: {
        summary: "Start an OIDC login and get the provider's authorization URL",
        permission: viaRpc('ACL.OIDCAuthURL'),
        body: 'AclOidcBegin',
        response: 'AclOidcAuthUrl',
      },
    },
  },
  {
    path: '/v1/acl/oidc/callback',
    handler: logins.finishOidc,
    bodyLimit: SMALL_BODY,
    methods: {
      POST: {
        summary: 'Exchange an OIDC authorization code for an ACL token',
        permission: viaRpc('ACL.OIDCCallback'),
        body: 'AclOidcFinish',
        response: 'AclToken',
      },
    },
  },
  {
    path: '/v1/acl/replication',
    handler: acl.replication,
    methods: {
      GET: {
        summary: 'Read the ACL replication status',
        permission: viaRpc('ACL.ReplicationStatus'),
        parameters: ['dc'],
        response: 'AclReplication',
      },
    },
  },
  {
    path: '/v1/acl/explain',
    handler: acl.explainHandler,
    methods: {
      GET: {
        summary: 'Check whether a token has a permission, and which rule decides',
        // `?accessor` reads another token, which requires `acl:read`.
        permission: NO_PERMISSION,
        parameters: ['resource', 'access', 'name', 'accessor', 'dc', 'stale'],
        response: 'AclExplained',
      },
    },
  },
  {
    path: '/v1/acl/policies',
    handler: acl.policies,
    methods: {
      GET: {
        summary: 'List policies',
        permission: viaRpc('ACL.PolicyList'),
        parameters: BLOCKING_PARAMS,
        response: 'AclPolicyListed[]',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/policy',
    handler: acl.createPolicy,
    bodyLimit: DOCUMENT_BODY,
    methods: {
      PUT: {
        summary: 'Create a policy',
        permission: viaRpc('ACL.PolicySet'),
        ...CONDITIONAL,
        body: 'GivenAclPolicy',
        response: 'AclPolicy',
      },
    },
  },
  {
    path: '/v1/acl/policy/{id}',
    handler: acl.policyById,
    bodyLimit: DOCUMENT_BODY,
    methods: {
      GET: {
        summary: 'Read a policy',
        permission: viaRpc('ACL.PolicyRead'),
        parameters: READ_PARAMS,
        response: 'AclPolicy',
        headers: QUERY_HEADERS,
      },
      PUT: {
        summary: 'Update a policy',
        permission: viaRpc('ACL.PolicySet'),
        ...CONDITIONAL,
        body: 'GivenAclPolicy',
        response: 'AclPolicy',
      },
      DELETE: {
        summary: 'Delete a policy',
        permission: viaRpc('ACL.PolicyDelete'),
        ...CONDITIONAL,
        response: 'Boolean',
      },
    },
  },
  {
    path: '/v1/acl/policy/name/{name}',
    handler: acl.policyByName,
    methods: {
      GET: {
        summary: 'Read a policy by name',
        permission: viaRpc('ACL.PolicyRead'),
        parameters: READ_PARAMS,
        response: 'AclPolicy',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/templated-policies',
    handler: templated.list,
    methods: {
      GET: { summary: 'List the templates of templated policies', permission: ACL_READ, response: 'AclTemplates' },
    },
  },
  {
    path: '/v1/acl/templated-policy/name/{name}',
    handler: templated.read,
    methods: { GET: { summary: 'Read a template by name', permission: ACL_READ, response: 'AclTemplate' } },
  },
  {
    path: '/v1/acl/templated-policy/preview/{name}',
    handler: templated.preview,
    bodyLimit: SMALL_BODY,
    methods: {
      POST: {
        summary: 'Show the policy that a template generates',
        permission: ACL_READ,
        body: 'AclTemplateVariables',
        response: 'AclPolicy',
      },
    },
  },
  {
    path: '/v1/acl/roles',
    handler: acl.roles,
    methods: {
      GET: {
        summary: 'List roles',
        permission: viaRpc('ACL.RoleList'),
        parameters: [...BLOCKING_PARAMS, 'policy'],
        response: 'AclRole[]',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/role',
    handler: acl.createRole,
    bodyLimit: OBJECT_BODY,
    methods: {
      PUT: {
        summary: 'Create a role',
        permission: viaRpc('ACL.RoleSet'),
        ...CONDITIONAL,
        body: 'GivenAclRole',
        response: 'AclRole',
      },
    },
  },
  {
    path: '/v1/acl/role/name/{name}',
    handler: acl.roleByName,
    methods: {
      GET: {
        summary: 'Read a role by name',
        permission: viaRpc('ACL.RoleRead'),
        parameters: READ_PARAMS,
        response: 'AclRole',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/role/{id}',
    handler: acl.roleById,
    bodyLimit: OBJECT_BODY,
    methods: {
      GET: {
        summary: 'Read a role',
        permission: viaRpc('ACL.RoleRead'),
        parameters: READ_PARAMS,
        response: 'AclRole',
        headers: QUERY_HEADERS,
      },
      PUT: {
        summary: 'Update a role',
        permission: viaRpc('ACL.RoleSet'),
        ...CONDITIONAL,
        body: 'GivenAclRole',
        response: 'AclRole',
      },
      DELETE: {
        summary: 'Delete a role',
        permission: viaRpc('ACL.RoleDelete'),
        ...CONDITIONAL,
        response: 'Boolean',
      },
    },
  },
  {
    path: '/v1/acl/binding-rules',
    handler: acl.bindingRules,
    methods: {
      GET: {
        summary: 'List binding rules',
        permission: viaRpc('ACL.BindingRuleList'),
        parameters: [...BLOCKING_PARAMS, 'authmethod'],
        response: 'AclBindingRule[]',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/binding-rule',
    handler: acl.createBindingRule,
    bodyLimit: OBJECT_BODY,
    methods: {
      PUT: {
        summary: 'Create a binding rule',
        permission: viaRpc('ACL.BindingRuleSet'),
        ...CONDITIONAL,
        body: 'GivenAclBindingRule',
        response: 'AclBindingRule',
      },
    },
  },
  {
    path: '/v1/acl/binding-rule/{id}',
    handler: acl.bindingRuleById,
    bodyLimit: OBJECT_BODY,
    methods: {
      GET: {
        summary: 'Read a binding rule',
        permission: viaRpc('ACL.BindingRuleRead'),
        parameters: READ_PARAMS,
        response: 'AclBindingRule',
        headers: QUERY_HEADERS,
      },
      PUT: {
        summary: 'Update a binding rule',
        permission: viaRpc('ACL.BindingRuleSet'),
        ...CONDITIONAL,
        body: 'GivenAclBindingRule',
        response: 'AclBindingRule',
      },
      DELETE: {
        summary: 'Delete a binding rule',
        permission: viaRpc('ACL.BindingRuleDelete'),
        ...CONDITIONAL,
        response: 'Boolean',
      },
    },
  },
  {
    path: '/v1/acl/auth-methods',
    handler: acl.authMethods,
    methods: {
      GET: {
        summary: 'List auth methods',
        permission: viaRpc('ACL.AuthMethodList'),
        parameters: BLOCKING_PARAMS,
        response: 'AclAuthMethodListed[]',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/auth-method',
    handler: acl.createAuthMethod,
    bodyLimit: OBJECT_BODY,
    methods: {
      PUT: {
        summary: 'Create an auth method',
        permission: viaRpc('ACL.AuthMethodSet'),
        ...CONDITIONAL,
        body: 'GivenAclAuthMethod',
        response: 'AclAuthMethod',
      },
    },
  },
  {
    path: '/v1/acl/auth-method/{name}',
    handler: acl.authMethodByName,
    bodyLimit: OBJECT_BODY,
    methods: {
      GET: {
        summary: 'Read an auth method',
        permission: viaRpc('ACL.AuthMethodRead'),
        parameters: READ_PARAMS,
        response: 'AclAuthMethod',
        headers: QUERY_HEADERS,
      },
      PUT: {
        summary: 'Update an auth method',
        permission: viaRpc('ACL.AuthMethodSet'),
        ...CONDITIONAL,
        body: 'GivenAclAuthMethod',
        response: 'AclAuthMethod',
      },
      DELETE: {
        summary: 'Delete an auth method',
        permission: viaRpc('ACL.AuthMethodDelete'),
        ...CONDITIONAL,
        response: 'Boolean',
      },
    },
  },
  {
    path: '/v1/acl/rules/translate',
    handler: acl.legacy,
    bodyLimit: SMALL_BODY,
    methods: {
      POST: {
        summary: 'Translate legacy rules (removed: returns 404)',
        permission: NO_PERMISSION,
        body: 'text',
        response: 'text',
      },
    },
  },
  {
    path: '/v1/acl/rules/translate/{accessor}',
    handler: acl.legacy,
    methods: {
      GET: {
        summary: 'Translate the rules of a legacy token (removed: returns 404)',
        permission: NO_PERMISSION,
        response: 'text',
      },
    },
  },
  {
    path: '/v1/acl/tokens',
    handler: acl.tokens,
    methods: {
      GET: {
        summary: 'List tokens',
        permission: viaRpc('ACL.TokenList'),
        parameters: [...BLOCKING_PARAMS, 'policy', 'role', 'authmethod', 'servicename'],
        response: 'AclTokenListed[]',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/token',
    handler: acl.createToken,
    bodyLimit: OBJECT_BODY,
    methods: {
      PUT: {
        summary: 'Create a token',
        permission: viaRpc('ACL.TokenSet'),
        ...CONDITIONAL,
        body: 'GivenAclToken',
        response: 'AclToken',
      },
    },
  },
  {
    path: '/v1/acl/token/self',
    handler: acl.ownToken,
    methods: {
      GET: {
        summary: "Read the request's own token",
        // Knowing a token's secret is sufficient to read it.
        permission: NO_PERMISSION,
        parameters: READ_PARAMS,
        response: 'AclToken',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/acl/token/{accessor}',
    handler: acl.tokenById,
    bodyLimit: OBJECT_BODY,
    methods: {
      GET: {
        summary: 'Read a token',
        permission: viaRpc('ACL.TokenRead'),
        parameters: [...READ_PARAMS, 'expanded'],
        response: 'AclTokenRead',
        headers: QUERY_HEADERS,
      },
      PUT: {
        summary: 'Update a token; append /clone to the path to clone it',
        permission: viaRpc('ACL.TokenSet'),
        ...CONDITIONAL,
        body: 'GivenAclToken',
        response: 'AclToken',
      },
      DELETE: {
        summary: 'Delete a token',
        permission: viaRpc('ACL.TokenDelete'),
        ...CONDITIONAL,
        response: 'Boolean',
      },
    },
  },
]

export const INTERNAL_ACL_ENDPOINTS: readonly Endpoint[] = [
  {
    path: '/v1/internal/ui/oidc-auth-methods',
    handler: logins.oidcMethods,
    methods: {
      GET: {
        summary: 'List the OIDC auth methods with which the web UI can log in',
        permission: viaRpc('ACL.OIDCAuthMethods'),
        parameters: ['dc'],
        response: 'AclOidcMethod[]',
      },
    },
  },
  {
    path: '/v1/internal/acl/authorize',
    handler: acl.authorize,
    bodyLimit: SMALL_BODY,
    methods: {
      POST: {
        summary: "Check a list of permissions for the request's token",
        permission: NO_PERMISSION,
        body: 'AclQuestions',
        response: 'AclPermission[]',
      },
    },
  },
]
