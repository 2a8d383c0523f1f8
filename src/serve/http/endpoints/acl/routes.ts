/** Endpoint declarations: ACLs. */

import { DOCUMENT_BODY, OBJECT_BODY, SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, NO_PERMISSION, requires, viaRpc } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, get, post, put, QUERY_HEADERS, READ_PARAMS } from '../common.ts'
import * as acl from './acl.ts'
import { CONDITIONAL } from './cas.ts'
import { serverDenials } from './denials.ts'
import { LEGACY_RULE_ENDPOINTS, LEGACY_TOKEN_ENDPOINTS } from './legacy-routes.ts'
import * as logins from './login.ts'
import { AUTH_METHOD_ENDPOINTS, LOGIN_ENDPOINTS } from './login-routes.ts'
import { rotateToken } from './rotate.ts'
import * as templated from './templated.ts'

const ACL_READ = requires('acl:read')

export const ACL_ENDPOINTS: readonly Endpoint[] = [
  put('/v1/acl/bootstrap', acl.bootstrap, SMALL_BODY, {
    summary: 'Create the initial management token',
    permission: viaRpc('ACL.BootstrapTokens'),
    body: 'AclBootstrap',
    response: 'AclFirstToken',
  }),
  ...LEGACY_TOKEN_ENDPOINTS,
  ...LOGIN_ENDPOINTS,
  get('/v1/acl/replication', acl.replication, {
    summary: 'Read the ACL replication status',
    permission: viaRpc('ACL.ReplicationStatus'),
    parameters: ['dc'],
    response: 'AclReplication',
  }),
  get('/v1/acl/explain', acl.explainHandler, {
    summary: 'Check whether a token has a permission, and which rule decides',
    // `?accessor` reads another token, which requires `acl:read`.
    permission: NO_PERMISSION,
    parameters: ['resource', 'access', 'name', 'accessor', 'dc', 'stale'],
    response: 'AclExplained',
  }),
  get('/v1/acl/denials', serverDenials, {
    summary: 'List what ACLs have refused on the servers',
    permission: viaRpc('Operator.Denials'),
    parameters: ['dc', 'accessor'],
    response: 'AclDenials',
  }),
  get('/v1/acl/policies', acl.policies, {
    summary: 'List policies',
    permission: viaRpc('ACL.PolicyList'),
    parameters: BLOCKING_PARAMS,
    response: 'AclPolicyListed[]',
    headers: QUERY_HEADERS,
  }),
  put('/v1/acl/policy', acl.createPolicy, DOCUMENT_BODY, {
    summary: 'Create a policy',
    permission: viaRpc('ACL.PolicySet'),
    ...CONDITIONAL,
    body: 'GivenAclPolicy',
    response: 'AclPolicy',
  }),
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
  get('/v1/acl/policy/name/{name}', acl.policyByName, {
    summary: 'Read a policy by name',
    permission: viaRpc('ACL.PolicyRead'),
    parameters: READ_PARAMS,
    response: 'AclPolicy',
    headers: QUERY_HEADERS,
  }),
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
  post('/v1/acl/templated-policy/preview/{name}', templated.preview, SMALL_BODY, {
    summary: 'Show the policy that a template generates',
    permission: ACL_READ,
    body: 'AclTemplateVariables',
    response: 'AclPolicy',
  }),
  get('/v1/acl/roles', acl.roles, {
    summary: 'List roles',
    permission: viaRpc('ACL.RoleList'),
    parameters: [...BLOCKING_PARAMS, 'policy'],
    response: 'AclRole[]',
    headers: QUERY_HEADERS,
  }),
  put('/v1/acl/role', acl.createRole, OBJECT_BODY, {
    summary: 'Create a role',
    permission: viaRpc('ACL.RoleSet'),
    ...CONDITIONAL,
    body: 'GivenAclRole',
    response: 'AclRole',
  }),
  get('/v1/acl/role/name/{name}', acl.roleByName, {
    summary: 'Read a role by name',
    permission: viaRpc('ACL.RoleRead'),
    parameters: READ_PARAMS,
    response: 'AclRole',
    headers: QUERY_HEADERS,
  }),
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
  get('/v1/acl/tokens', acl.tokens, {
    summary: 'List tokens',
    permission: viaRpc('ACL.TokenList'),
    parameters: [...BLOCKING_PARAMS, 'policy', 'role', 'authmethod', 'servicename'],
    response: 'AclTokenListed[]',
    headers: QUERY_HEADERS,
  }),
  put('/v1/acl/token', acl.createToken, OBJECT_BODY, {
    summary: 'Create a token',
    permission: viaRpc('ACL.TokenSet'),
    ...CONDITIONAL,
    body: 'GivenAclToken',
    response: 'AclToken',
  }),
  get('/v1/acl/token/self', acl.ownToken, {
    summary: "Read the request's own token",
    // Knowing a token's secret is sufficient to read it.
    permission: NO_PERMISSION,
    parameters: READ_PARAMS,
    response: 'AclToken',
    headers: QUERY_HEADERS,
  }),
  put('/v1/acl/token/rotate/{accessor}', rotateToken, SMALL_BODY, {
    summary: 'Create the successor of a token, and end the token after a grace period',
    permission: viaRpc('ACL.TokenRotate'),
    parameters: ['dc', 'grace'],
    response: 'AclTokenRotation',
  }),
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
  get('/v1/internal/ui/oidc-auth-methods', logins.oidcMethods, {
    summary: 'List the OIDC auth methods with which the web UI can log in',
    permission: viaRpc('ACL.OIDCAuthMethods'),
    parameters: ['dc'],
    response: 'AclOidcMethod[]',
  }),
  post('/v1/internal/acl/authorize', acl.authorize, SMALL_BODY, {
    summary: "Check a list of permissions for the request's token",
    permission: NO_PERMISSION,
    body: 'AclQuestions',
    response: 'AclPermission[]',
  }),
]
