/** Endpoint declarations: logins, and the auth methods and binding rules behind them. */

import { OBJECT_BODY, SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, viaRpc } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, QUERY_HEADERS, READ_PARAMS } from '../common.ts'
import * as acl from './acl.ts'
import { CONDITIONAL } from './cas.ts'
import * as logins from './login.ts'

export const LOGIN_ENDPOINTS: readonly Endpoint[] = [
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
]

export const AUTH_METHOD_ENDPOINTS: readonly Endpoint[] = [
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
]
