/**
 * RPC methods for auth methods, which authenticate logins, and binding rules, which determine the permissions of a
 * login. Source: Consul's agent/consul/acl_endpoint.go.
 */

import { formatGoDuration } from '../../../base/go/duration.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { uuidError } from '../../../base/uuid.ts'
import type { AclAuthMethod, AclBindingRule } from '../../../model/acl/acl.ts'
import { TOKEN_TTL_MIN } from '../../../model/acl/acl.ts'
import { providerConfigError } from '../../../model/request-limits.ts'
import { bindingRuleError } from '../../login/bindings.ts'
import { configOf } from '../../login/config.ts'
import { blankIdentity } from '../../login/identity.ts'
import { tokenName } from '../../login/token-name.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold } from '../../store/engine/tables.ts'
import { refused, requirePermission } from '../errors.ts'
import type { Env, MethodTable } from '../table.ts'
import { vetId } from './ids.ts'
import { notFound, writtenToken } from './token.ts'

const METHOD_NAME = /^[A-Za-z0-9_-]{1,128}$/
const METHOD_TYPES: readonly string[] = ['aws-iam', 'jwt', 'kubernetes', 'oidc']

export const aclLoginMethods = {
  'ACL.BindingRuleRead': {
    kind: 'read',
    run(txn, { BindingRuleID }, authorizer) {
      requirePermission(authorizer, 'acl', 'read', '')
      vetId('binding rule', BindingRuleID)
      return { Index: txn.tableIndex('acl-binding-rules'), BindingRule: rule(txn, BindingRuleID) ?? null }
    },
  },

  'ACL.BindingRuleSet': {
    kind: 'write',
    errorPrefix: 'Failed to apply binding rule upsert request: ',
    propose(txn, { BindingRule: requested }, authorizer, env) {
      requirePermission(authorizer, 'acl', 'write', '')
      requireLocalTokens(env)
      return { command: { type: 'ACLBindingRuleSet', body: { BindingRules: [normalizeRule(txn, requested, env)] } } }
    },
    reply(_result, command, _index, _authorizer, state) {
      const id = command.type === 'ACLBindingRuleSet' ? (command.body.BindingRules?.[0]?.ID ?? '') : ''
      const row = state.read((txn) => rule(txn, id))
      if (row === undefined) throw notFound('binding rule does not exist')
      return row
    },
  },

  'ACL.BindingRuleDelete': {
    kind: 'write',
    errorPrefix: 'Failed to apply binding rule delete request: ',
    propose(txn, { BindingRuleID }, authorizer, env) {
      requirePermission(authorizer, 'acl', 'write', '')
      requireLocalTokens(env)
      vetId('binding rule', BindingRuleID)
      if (rule(txn, BindingRuleID) === undefined) throw notFound('binding rule does not exist')
      return { command: { type: 'ACLBindingRuleDelete', body: { BindingRuleIDs: [BindingRuleID] } } }
    },
    reply: () => true,
  },

  'ACL.BindingRuleList': {
    kind: 'read',
    run(txn, { AuthMethod = '' }, authorizer) {
      requirePermission(authorizer, 'acl', 'read', '')
      const all = [...txn.prefix('acl-binding-rules', '')]
      const BindingRules = all.filter((each) => AuthMethod === '' || fold(each.AuthMethod) === fold(AuthMethod))
      return { Index: txn.tableIndex('acl-binding-rules'), BindingRules }
    },
  },

  'ACL.AuthMethodRead': {
    kind: 'read',
    run(txn, { AuthMethodName }, authorizer) {
      requirePermission(authorizer, 'acl', 'read', '')
      return { Index: txn.tableIndex('acl-auth-methods'), AuthMethod: method(txn, AuthMethodName) ?? null }
    },
  },

  'ACL.AuthMethodSet': {
    kind: 'write',
    errorPrefix: 'Failed to apply auth method upsert request: ',
    async before(state, { AuthMethod: requested }, authorizer, env) {
      requirePermission(authorizer, 'acl', 'write', '')
      requireLocalTokens(env)
      const normalized = state.read((txn) => normalizeMethod(txn, requested, env))
      const problem = await env.validateAuthMethod?.(normalized)
      if (problem !== undefined) throw refused(`Invalid Auth Method: ${problem}`)
    },
    propose(txn, { AuthMethod: requested }, authorizer, env) {
      requirePermission(authorizer, 'acl', 'write', '')
      requireLocalTokens(env)
      return { command: { type: 'ACLAuthMethodSet', body: { AuthMethods: [normalizeMethod(txn, requested, env)] } } }
    },
    reply(_result, command, _index, _authorizer, state) {
      const name = command.type === 'ACLAuthMethodSet' ? (command.body.AuthMethods?.[0]?.Name ?? '') : ''
      const row = state.read((txn) => method(txn, name))
      if (row === undefined) throw notFound('auth method does not exist')
      return row
    },
  },

  'ACL.AuthMethodDelete': {
    kind: 'write',
    errorPrefix: 'Failed to apply auth method delete request: ',
    propose(txn, { AuthMethodName }, authorizer, env) {
      requirePermission(authorizer, 'acl', 'write', '')
      requireLocalTokens(env)
      if (method(txn, AuthMethodName) === undefined) throw notFound('auth method does not exist')
      return { command: { type: 'ACLAuthMethodDelete', body: { AuthMethodNames: [AuthMethodName] } } }
    },
    reply: () => true,
  },

  'ACL.AuthMethodList': {
    kind: 'read',
    run(txn, _args, authorizer) {
      requirePermission(authorizer, 'acl', 'read', '')
      const AuthMethods = Array.from(txn.prefix('acl-auth-methods', ''), ({ Config: _config, ...rest }) => rest)
      return { Index: txn.tableIndex('acl-auth-methods'), AuthMethods }
    },
  },

  /** Lists only the methods that let a browser return to a web UI. Anyone who reaches the login page may see them. */
  'ACL.OIDCAuthMethods': {
    kind: 'once',
    skipToken: true,
    run(txn) {
      const methods = [...txn.prefix('acl-auth-methods', '')].filter(allowsUiLogin)
      return { AuthMethods: methods.map(({ Name, DisplayName }) => ({ Name, DisplayName })) }
    },
  },

  'ACL.Login': { kind: 'handler', replay: ({ command }, state) => writtenToken(state, command) },
  'ACL.Logout': { kind: 'handler', replay: () => true },
  'ACL.OIDCAuthURL': { kind: 'handler' },
  'ACL.OIDCCallback': { kind: 'handler' },
} satisfies Partial<MethodTable>

const rule = (txn: ReadTxn, id: string): AclBindingRule | undefined => txn.get('acl-binding-rules', fold(id))
const method = (txn: ReadTxn, name: string): AclAuthMethod | undefined => txn.get('acl-auth-methods', fold(name))

/** The UI's redirect URI ends like this under any content path. The excluded one is the default of `consul login`. */
const UI_CALLBACK = /^https?:\/\/(?!localhost:8550\/oidc\/callback$).+\/oidc\/callback$/

function allowsUiLogin(method: AclAuthMethod): boolean {
  const config = method.Type === 'oidc' ? configOf(method) : ''
  return (
    typeof config !== 'string' &&
    'AllowedRedirectURIs' in config &&
    config.AllowedRedirectURIs.some((uri) => UI_CALLBACK.test(uri))
  )
}

/** A login creates a token in the local datacenter, so that datacenter must store tokens. */
export function requireLocalTokens({ tokens = 'all' }: Pick<Env, 'tokens'>): void {
  if (tokens === 'none') throw refused('Token replication is required for auth methods to function', 'no-local-tokens')
}

function normalizeRule(txn: ReadTxn, requested: AclBindingRule, env: Env): AclBindingRule {
  const { ID } = requested
  if (ID !== '' && uuidError(ID) !== undefined) throw refused('Binding Rule ID invalid UUID')
  const before = ID === '' ? undefined : rule(txn, ID)
  if (ID !== '' && before === undefined) throw refused(`cannot find binding rule ${ID}`)
  const AuthMethod = requested.AuthMethod || (before?.AuthMethod ?? '')
  if (before !== undefined && before.AuthMethod !== AuthMethod) {
    throw refused('the AuthMethod field of an Binding Rule is immutable')
  }
  if (AuthMethod === '') throw refused('Invalid Binding Rule: no AuthMethod is set')
  const authMethod = method(txn, AuthMethod)
  if (authMethod === undefined) throw refused(`cannot find auth method with name ${quoteGo(AuthMethod)}`)
  const config = configOf(authMethod)
  if (typeof config === 'string') {
    throw refused(
      `auth method validator for ${quoteGo(authMethod.Name)} could not be initialized: ${config}`,
      'server-failure',
    )
  }
  const problem = bindingRuleError(requested, blankIdentity(config))
  if (problem !== undefined) throw refused(problem)
  return { ...requested, ID: ID === '' ? env.uuid() : ID, AuthMethod }
}

function normalizeMethod(txn: ReadTxn, requested: AclAuthMethod, env: Env): AclAuthMethod {
  const { Name, MaxTokenTTL: ttl, TokenLocality } = requested
  if (Name === '') throw refused('Invalid Auth Method: no Name is set')
  if (!METHOD_NAME.test(Name)) {
    throw refused("Invalid Auth Method: invalid Name. Only alphanumeric characters, '-' and '_' are allowed")
  }
  const before = method(txn, Name)
  const Type = requested.Type || (before?.Type ?? '')
  if (before !== undefined && before.Type !== Type) throw refused('the Type field of an Auth Method is immutable')
  if (!METHOD_TYPES.includes(Type)) {
    throw refused(`Invalid Auth Method: Type should be one of: [${METHOD_TYPES.join(' ')}]`)
  }
  if (ttl !== 0 && ttl < TOKEN_TTL_MIN) {
    throw refused(`MaxTokenTTL ${formatGoDuration(ttl)} cannot be less than ${formatGoDuration(TOKEN_TTL_MIN)}`)
  }
  if (!['', 'local', 'global'].includes(TokenLocality)) {
    throw refused("Invalid Auth Method: TokenLocality should be one of 'local' or 'global'")
  }
  if (TokenLocality === 'global' && env.tokens === 'local') {
    throw refused("Invalid Auth Method: TokenLocality 'global' can only be used in the primary datacenter")
  }
  const config = providerConfigError(requested.Config) ?? configOf({ ...requested, Type })
  if (typeof config === 'string') throw refused(`Invalid Auth Method: ${config}`)
  tokenName({ ...requested, Type }, blankIdentity(config).names)
  return { ...requested, Type }
}
