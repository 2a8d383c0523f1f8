/** Endpoint declarations: ACLs. */

import { DOCUMENT_BODY, OBJECT_BODY, SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, NO_PERMISSION, requires, viaRpc } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, QUERY_HEADERS, READ_PARAMS } from '../common.ts'
import * as acl from './acl.ts'
import { CONDITIONAL } from './cas.ts'
import { LEGACY_RULE_ENDPOINTS, LEGACY_TOKEN_ENDPOINTS } from './legacy-routes.ts'
import * as logins from './login.ts'
import { AUTH_METHOD_ENDPOINTS, LOGIN_ENDPOINTS } from './login-routes.ts'
import * as templated from './templated.ts'

const ACL_READ = requires('acl:read')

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
  ...LEGACY_TOKEN_ENDPOINTS,
  ...LOGIN_ENDPOINTS,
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
  ...AUTH_METHOD_ENDPOINTS,
  ...LEGACY_RULE_ENDPOINTS,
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
