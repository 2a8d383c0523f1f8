/** Endpoint declarations: logins, and the auth methods and binding rules behind them. */

import { OBJECT_BODY, SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, viaRpc } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, get, post, put, QUERY_HEADERS, READ_PARAMS } from '../common.ts'
import * as acl from './acl.ts'
import { CONDITIONAL } from './cas.ts'
import * as logins from './login.ts'

export const LOGIN_ENDPOINTS: readonly Endpoint[] = [
  post('/v1/acl/login', logins.login, SMALL_BODY, {
    summary: "Exchange an auth method's bearer token for an ACL token",
    permission: viaRpc('ACL.Login'),
    body: 'AclLogin',
    response: 'AclToken',
  }),
  post('/v1/acl/logout', logins.logout, SMALL_BODY, {
    summary: "Delete the request's token, which a login created",
    permission: viaRpc('ACL.Logout'),
    response: 'Boolean',
  }),
  post('/v1/acl/oidc/auth-url', logins.beginOidc, SMALL_BODY, {
    summary: "Start an OIDC login and get the provider's authorization URL",
    permission: viaRpc('ACL.OIDCAuthURL'),
    body: 'AclOidcBegin',
    response: 'AclOidcAuthUrl',
  }),
  post('/v1/acl/oidc/callback', logins.finishOidc, SMALL_BODY, {
    summary: 'Exchange an OIDC authorization code for an ACL token',
    permission: viaRpc('ACL.OIDCCallback'),
    body: 'AclOidcFinish',
    response: 'AclToken',
  }),
]

export const AUTH_METHOD_ENDPOINTS: readonly Endpoint[] = [
  get('/v1/acl/binding-rules', acl.bindingRules, {
    summary: 'List binding rules',
    permission: viaRpc('ACL.BindingRuleList'),
    parameters: [...BLOCKING_PARAMS, 'authmethod'],
    response: 'AclBindingRule[]',
    headers: QUERY_HEADERS,
  }),
  put('/v1/acl/binding-rule', acl.createBindingRule, OBJECT_BODY, {
    summary: 'Create a binding rule',
    permission: viaRpc('ACL.BindingRuleSet'),
    ...CONDITIONAL,
    body: 'GivenAclBindingRule',
    response: 'AclBindingRule',
  }),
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
  get('/v1/acl/auth-methods', acl.authMethods, {
    summary: 'List auth methods',
    permission: viaRpc('ACL.AuthMethodList'),
    parameters: BLOCKING_PARAMS,
    response: 'AclAuthMethodListed[]',
    headers: QUERY_HEADERS,
  }),
  put('/v1/acl/auth-method', acl.createAuthMethod, OBJECT_BODY, {
    summary: 'Create an auth method',
    permission: viaRpc('ACL.AuthMethodSet'),
    ...CONDITIONAL,
    body: 'GivenAclAuthMethod',
    response: 'AclAuthMethod',
  }),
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
